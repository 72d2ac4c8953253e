//! Users, passwords and ACLs in a backup.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use caudal_tests::login::as_user;

use super::*;

fn users_and_acls(cli: &Cli) -> (Value, String) {
    let mut users = cli.json("user list");
    for user in users["users"].as_array_mut().unwrap() {
        user.as_object_mut().unwrap().remove("id");
    }
    (users, cli.ok("access list"))
}

#[test]
fn users_keep_their_passwords_quotas_and_acls_in_a_cluster_with_another_key() {
    let (source, backup) = (Fixture::new().secured().broker(), Directory::new());
    source.ok("topic create t");
    source
        .input("first-password")
        .ok("user create ann --password-stdin --fetch-quota 5MiB --oidc-subject ann-1");
    source.ok("user create root --admin --no-password --certificate-subject CN=root");
    source.ok(format!("user key ann --for pubsub --file {backup}-key.json"));
    source.ok(format!("user key ann --for kinesis --file {backup}-key.credentials"));
    let keys = |cli: &Cli| cli.json("user keys")["keys"].take();
    source.ok("access allow ann read t* --group g");
    source.ok("access deny * write t --host 192.0.2.1");
    let denied = as_user(&source, "ann", "first-password").run(format!("backup create {backup} --topic t"));
    assert!(denied.code != 0 && denied.stderr.contains("--no-users"), "{denied:?}");
    wait::until("the audit topic exists", || wait::contains(source.ok("topic list"), "__audit"));
    source.ok(format!("backup create {backup}"));
    source.ok(format!("backup create {backup} --no-credentials"));
    let credentials: Vec<_> = fs::read_dir(backup.path().join("credentials")).unwrap().flatten().collect();
    let modes: Vec<_> =
        credentials.iter().map(|it| it.metadata().unwrap().permissions().mode() & 0o777).collect();
    assert_eq!(modes, [0o600]);

    let target = Fixture::new().secured().broker();
    target.ok(format!("backup restore {backup} --run 1"));
    assert_eq!(users_and_acls(&target), users_and_acls(&source));
    assert_eq!(keys(&target), keys(&source));
    as_user(&target, "ann", "first-password").ok("consume t -e");

    target.ok(format!("backup restore {backup} --topic __audit --as old-audit"));

    // An existing user is not overwritten.
    for key in keys(&source).as_array().unwrap() {
        target.ok(format!("user revoke-key ann {} --yes", key["id"].as_str().unwrap()));
    }
    target.input("second-password").ok("user password ann --password-stdin");
    target.ok(format!("backup restore {backup} --run 1 --skip-existing"));
    as_user(&target, "ann", "second-password").ok("consume t -e");
    assert_eq!(keys(&target), json!([]));

    // Protected topics do not reach an open cluster unnoticed.
    let open = Site::start();
    open.run(format!("backup restore {backup}")).assert_fails(1, "--no-users");
    open.ok(format!("backup restore {backup} --no-users"));
    assert!(!open.ok("topic list").contains("__audit"));
}

#[test]
fn removed_users_and_acls_return_only_with_confirmation_and_not_with_the_advised_command() {
    let (source, successor, backup) =
        (Fixture::new().secured().broker(), Fixture::new().secured().broker(), Directory::new());
    source.ok("topic create t kept");
    source.input("first-password").ok("user create ann --admin --password-stdin");
    source.ok("user create bob --no-password");
    source.ok("access allow bob read t");
    source.ok(format!("backup create {backup}"));
    let restore = format!("backup restore {backup}");
    assert!(!successor.run(&restore).stderr.contains("brings back"));
    for site in [source, successor] {
        let original = users_and_acls(&site);
        site.ok("user delete ann --yes");
        site.ok("access revoke bob read t");
        site.ok("topic delete t --yes");
        let (revoked, error) = (users_and_acls(&site), site.run(&restore).stderr);
        site.ok(format!("{restore} {}", error.trim().rsplit_once("or pass ").unwrap().1));
        site.ok("topic describe t");
        assert_eq!(users_and_acls(&site), revoked);

        site.run(format!("{restore} --skip-existing")).assert_fails(2, "pass --yes");
        assert_eq!(users_and_acls(&site), revoked);

        let warnings = site.run(format!("{restore} --skip-existing --quiet --yes")).stderr;
        for text in [r#"administrator "ann" with its old"#, r#"allows user "bob" read on topic "t""#] {
            assert!(warnings.contains(text), "{warnings}");
        }
        assert_eq!(users_and_acls(&site), original);
    }
}
