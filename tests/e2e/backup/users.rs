//! Users, passwords and ACLs in a backup.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use caudal_harness::broker_bin::caudal_with;
use caudal_harness::cluster_key::KeyFile;
use caudal_harness::wait::polls;

use super::*;

/// A broker with a cluster key of its own.
struct Secured {
    site: Site,
    key: KeyFile,
    _directory: TempDir,
}

impl Secured {
    fn start() -> Secured {
        let directory = tempfile::tempdir().unwrap();
        let key = KeyFile::create(directory.path()).unwrap();
        Secured { site: Site::start(1, &[&key.setting()]), key, _directory: directory }
    }

    #[track_caller]
    fn ok(&self, line: &str, stdin: &str) -> String {
        let words: Vec<&str> = line.split(' ').chain(["--timeout", "100s"]).collect();
        let output = self.key.caudal(&self.site.cluster.addresses(), &words, stdin.as_bytes()).unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn stderr(&self, line: &str) -> String {
        let words: Vec<&str> = line.split(' ').chain(["--timeout", "100s"]).collect();
        String::from_utf8(self.key.caudal(&self.site.cluster.addresses(), &words, b"").unwrap().stderr)
            .unwrap()
    }

    /// The stderr of a command that fails.
    fn error_as_ann(&self, password: &str, line: &str) -> Option<String> {
        let (brokers, authority) = (self.site.cluster.addresses(), self.ok("security authority", ""));
        let variables = [
            ("CAUDAL_BROKERS", brokers.as_str()),
            ("CAUDAL_AUTHORITY", authority.trim()),
            ("CAUDAL_USER", "ann"),
            ("CAUDAL_PASSWORD", password),
        ];
        let words: Vec<&str> = line.split(' ').chain(["--timeout", "100s"]).collect();
        let output = caudal_with(&variables, &words, b"").unwrap();
        (!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned())
    }

    fn users_and_acls(&self) -> (Value, String) {
        let mut users: Value = serde_json::from_str(&self.ok("user list --json", "")).unwrap();
        for user in users["users"].as_array_mut().unwrap() {
            user.as_object_mut().unwrap().remove("id");
        }
        (users, self.ok("access list", ""))
    }
}

#[test]
fn users_keep_their_passwords_quotas_and_acls_in_a_cluster_with_another_key() {
    let (source, backup) = (Secured::start(), Directory::new());
    source.ok("topic create t", "");
    source.ok("user create ann --password-stdin --fetch-quota 5MiB --oidc-subject ann-1", "first-password");
    source.ok("user create root --admin --no-password --certificate-subject CN=root", "");
    source.ok(&format!("user key ann --for pubsub --file {backup}-key.json"), "");
    source.ok(&format!("user key ann --for kinesis --file {backup}-key.credentials"), "");
    let keys = |site: &Secured| {
        serde_json::from_str::<Value>(&site.ok("user keys --json", "")).unwrap()["keys"].take()
    };
    source.ok("access allow ann read t* --group g", "");
    source.ok("access deny * write t --host 192.0.2.1", "");
    let denied = source.error_as_ann("first-password", &format!("backup create {backup}")).unwrap();
    assert!(denied.contains("--no-users"), "{denied}");
    assert!(polls().any(|()| source.ok("topic list", "").contains("__audit")));
    source.ok(&format!("backup create {backup}"), "");
    source.ok(&format!("backup create {backup} --no-credentials"), "");
    let credentials: Vec<_> = fs::read_dir(backup.path().join("credentials")).unwrap().flatten().collect();
    let modes: Vec<_> =
        credentials.iter().map(|it| it.metadata().unwrap().permissions().mode() & 0o777).collect();
    assert_eq!(modes, [0o600]);

    let target = Secured::start();
    target.ok(&format!("backup restore {backup} --run 1"), "");
    assert_eq!(target.users_and_acls(), source.users_and_acls());
    assert_eq!(keys(&target), keys(&source));
    assert_eq!(target.error_as_ann("first-password", "consume t -e"), None);

    target.ok(&format!("backup restore {backup} --topic __audit --as old-audit"), "");

    // An existing user is not overwritten.
    for key in keys(&source).as_array().unwrap() {
        target.ok(&format!("user revoke-key ann {} --yes", key["id"].as_str().unwrap()), "");
    }
    target.ok("user password ann --password-stdin", "second-password");
    target.ok(&format!("backup restore {backup} --run 1 --skip-existing"), "");
    assert_eq!(target.error_as_ann("second-password", "consume t -e"), None);
    assert_eq!(keys(&target), json!([]));

    // Protected topics do not reach an open cluster unnoticed.
    let open = Site::start(1, &[]);
    open.fails(&format!("backup restore {backup}"), "--no-users");
    open.ok(&format!("backup restore {backup} --no-users"));
    assert!(!open.ok("topic list").contains("__audit"));
}

#[test]
fn removed_users_and_acls_return_only_with_a_warning_and_not_with_the_advised_command() {
    let (source, successor, backup) = (Secured::start(), Secured::start(), Directory::new());
    source.ok("topic create t kept", "");
    source.ok("user create ann --admin --password-stdin", "first-password");
    source.ok("user create bob --no-password", "");
    source.ok("access allow bob read t", "");
    source.ok(&format!("backup create {backup}"), "");
    let restore = format!("backup restore {backup}");
    assert!(!successor.stderr(&restore).contains("brings back"));
    for site in [source, successor] {
        let original = site.users_and_acls();
        site.ok("user delete ann --yes", "");
        site.ok("access revoke bob read t", "");
        site.ok("topic delete t --yes", "");
        let (revoked, error) = (site.users_and_acls(), site.stderr(&restore));
        site.ok(&format!("{restore} {}", error.trim().rsplit_once("or pass ").unwrap().1), "");
        site.ok("topic describe t", "");
        assert_eq!(site.users_and_acls(), revoked);

        let warnings = site.stderr(&format!("{restore} --skip-existing --quiet"));
        for text in [r#"administrator "ann" with its old"#, r#"allows user "bob" read on topic "t""#] {
            assert!(warnings.contains(text), "{warnings}");
        }
        assert_eq!(site.users_and_acls(), original);
    }
}
