//! `security`, `user` and `access`, with a broker that has a key.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::ops::Deref;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use caudal_client::{Client, ErrorKind};
use caudal_harness::wait::{self, PATIENCE};
use caudal_harness::{Broker, Cli, Fixture};
use caudal_net::tls::{PinnedVerifier, client_builder};
use serde_json::{Value, json};

/// A directory with a cluster key and profiles. The broker and the commands run in it, and find the key there.
struct Host {
    /// The input of every command is one line.
    cli: Cli,
    broker: Option<Broker>,
    directory: tempfile::TempDir,
}

impl Deref for Host {
    type Target = Cli;

    fn deref(&self) -> &Cli {
        &self.cli
    }
}

impl Host {
    fn with_key() -> Host {
        let directory = tempfile::tempdir().unwrap();
        let cli = Cli::offline().in_directory(directory.path()).env("XDG_CONFIG_HOME", directory.path());
        cli.ok("security init");
        Host { cli: cli.input("one\n"), broker: None, directory }
    }

    fn serving(settings: &[&str]) -> Host {
        let mut host = Host::with_key();
        let launcher = Cli::offline().in_directory(host.directory.path());
        let broker = Broker::start_through(&launcher, &host.path("data"), settings).unwrap();
        host.cli = host.at(broker.address());
        host.broker = Some(broker);
        host.ok("topic create orders-eu orders-secret wages");
        host
    }

    fn broker(&mut self) -> &mut Broker {
        self.broker.as_mut().unwrap()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn authority(&self) -> String {
        self.ok("security authority").trim().to_owned()
    }

    fn mode(&self, name: &str) -> u32 {
        fs::metadata(self.path(name)).expect("the file").permissions().mode() & 0o777
    }
}

/// Exit code 1: a command that retried until its time was over has 3.
#[track_caller]
fn refused(cli: &Cli, line: &str, says: &str) {
    let ran = cli.run(line);
    assert!(ran.code == 1 && format!("{}{}", ran.stdout, ran.stderr).contains(says), "{line}: {ran:?}");
}

#[test]
fn a_key_is_made_once_and_changed_in_three_steps() {
    let host = Host::with_key();
    let old = host.authority();
    assert_eq!(host.mode("cluster.key"), 0o600);
    refused(&host, "security init", "exists");
    fs::set_permissions(host.path("cluster.key"), PermissionsExt::from_mode(0o640)).unwrap();
    let new = host.json("security add-key")["authorities"][1].as_str().unwrap().to_owned();
    assert_eq!(host.authority(), format!("{old},{new}"));
    assert_eq!(host.ok("security authority --pem").matches("BEGIN CERTIFICATE").count(), 2);
    refused(&host, &format!("security drop-key {old} --yes"), "is the signing key");
    refused(&host, "security promote-key sha256:", "exactly one");
    assert_eq!(host.json(format!("security promote-key {}", &new[7..15]))["authorities"], json!([new, old]));
    assert_eq!(host.run(format!("security drop-key {old}")).code, 2);
    host.ok(format!("security drop-key {old} --yes"));
    assert_eq!((host.authority(), host.mode("cluster.key")), (new, 0o640));
}

#[test]
fn a_broker_without_the_key_is_named_and_gets_no_login() {
    let host = Host::with_key();
    let broker = Fixture::new().broker();
    let cli = host.at(broker.address());
    refused(&cli, "security status", "node 1 has no cluster key");
    let ran = cli.run("topic list --timeout 10s");
    assert!(ran.code != 0 && ran.stderr.contains("TLS") && ran.stderr.contains("cluster key"), "{ran:?}");
    cli.ok("topic list --no-cluster-key");
    refused(&cli, "user create ana --no-cluster-key", "without TLS");
}

#[test]
fn a_saved_admin_needs_no_key_and_others_are_told_what_they_lack() {
    let host = Host::serving(&[]);
    assert_eq!(host.ok("user create alice --admin --save"), "");
    assert_eq!(host.mode("caudal/config.toml"), 0o600);
    refused(&host, "user create bob --save=alice", "different user or cluster");
    refused(&host, "user create alice --save", "exists");
    let caller = |cli: &Cli, login: &str| cli.json((login, "security status"))["brokers"][0]["caller"].take();
    assert_eq!(caller(&host, "--profile alice"), "alice");
    assert_eq!(caller(&host, "--profile alice --cluster-key cluster.key"), "(operator)");
    let (authority, key) = (host.authority(), fs::read_to_string(host.path("cluster.key")).unwrap());
    fs::remove_file(host.path("cluster.key")).unwrap();
    assert_eq!(caller(&host.env("CAUDAL_CLUSTER_KEY", key), ""), "(operator)");

    host.ok("--profile alice user password alice --save");
    let exports = host.env("CAUDAL_PROFILE", "alice").ok("user create bob --admin --for env");
    let variables = exports.split_whitespace().filter_map(|word| word.split_once('='));
    let bob = variables.fold(host.cli.clone(), |cli, (name, value)| cli.env(name, value));
    assert_eq!(caller(&bob, ""), "bob");
    bob.ok("bench produce --records 10");
    fs::write(host.path("ca.pem"), host.ok("--profile alice security authority --pem")).unwrap();
    assert_eq!(caller(&bob.env("CAUDAL_AUTHORITY", "").env("CAUDAL_AUTHORITY_FILE", "ca.pem"), ""), "bob");
    bob.env("CAUDAL_AUTHORITY", "system").env("SSL_CERT_FILE", "ca.pem").ok("user list");

    refused(&host, "topic list", "TLS");
    let both = "CAUDAL_AUTHORITY and CAUDAL_AUTHORITY_FILE";
    refused(&bob.env("CAUDAL_AUTHORITY_FILE", "ca.pem"), "topic list", both);
    refused(&host.env("CAUDAL_AUTHORITY", &authority), "topic list -v", "NOT_AUTHENTICATED");
    refused(&bob.env("CAUDAL_PASSWORD", "wrong"), "topic list", "cannot log in as \"bob\"");
    refused(&host.env("CAUDAL_USER", "bob"), "topic list", "`user` is set without `password`");
    host.ok("security init --cluster-key other.key");
    refused(&host, "topic list --cluster-key other.key", &authority);
    refused(
        &bob.env("CAUDAL_CLUSTER_KEY_FILE", "other.key"),
        "user certificate bob",
        "do not have the signing key",
    );
}

#[test]
fn rules_decide_and_are_explained() {
    let host = Host::serving(&[]);
    host.ok("user create ana --save");
    let denied = |line: &str| refused(&host, &format!("--profile ana {line}"), "ana");
    for line in
        ["produce orders-eu", "consume orders-eu", "user list", "access allow ana all *", "consume __audit"]
    {
        denied(line);
    }
    // She may run neither `access explain` nor `access allow`, so the denial must not recommend them.
    denied("access explain ana produce orders-eu");
    let denial = host.run("--profile ana produce orders-eu").stderr;
    assert!(denial.contains("administrator") && !denial.contains("`caudal "), "{denial}");
    assert_eq!(host.json("access allow ana consume orders-* --group billing")["added"], 2);
    denied("produce orders-eu");
    host.ok("access allow ana produce wages");
    denied("produce orders-eu");
    denied("consume wages");
    denied("consume wages -g billing");
    denied("consume orders-eu -g other");
    host.ok("--profile ana produce wages");
    host.ok("--profile ana topic describe wages");
    host.ok("produce orders-eu");
    assert_eq!(host.ok("--profile ana consume orders-eu -g billing -n 1"), "one\n");

    host.ok("user create boss --admin --no-password");
    refused(&host, "access deny boss all wages", "boss is an admin");
    assert_eq!(host.json("access list boss")["rules"], json!([]));

    host.ok("access deny * all orders-secret");
    denied("consume orders-secret");
    let explained = host.json("access explain ana consume orders-eu orders-secret");
    let effects = [0, 1].map(|at| &explained["checks"][at]["rule"]["effect"]);
    assert_eq!(json!([explained["allowed"], effects]), json!([false, ["allow", "deny"]]));
    refused(&host, "access revoke ana consume orders-eu -g billing", "nothing was revoked");
    assert_eq!(host.json("access revoke * all orders-secret --deny")["removed"], 1);
    assert_eq!(host.json("access list ana")["rules"].as_array().unwrap().len(), 3);
}

#[test]
fn a_consumer_outlives_a_restart_and_ends_with_its_right_or_its_user() {
    for end in ["access revoke ana consume wages", "user delete ana --yes"] {
        let mut host = Host::serving(&[]);
        host.ok("user create ana --save");
        host.ok("access allow ana consume wages");
        let consumer = host.spawn("--profile ana consume wages");
        let mut lines = consumer.lines();
        let mut next = |host: &Host| {
            host.ok("produce wages");
            lines.next()
        };
        let first = next(&host);
        host.broker().kill().unwrap();
        host.broker().restart().unwrap();
        let second = next(&host);
        host.ok(end);
        assert_eq!(json!([first, second, next(&host)]), json!(["one", "one", null]), "{end}");
        assert_eq!(consumer.finish().code, 1, "{end}");
    }
}

#[test]
fn a_user_changes_only_in_what_is_named() {
    let host = Host::serving(&[]);
    let create = "user create ana --password-stdin --admin --produce-quota 1MiB/s --request-quota 900";
    let mut user = host.json(format!("{create} --oidc-subject s"))["user"].take();
    assert_eq!(
        json!([user["produce_quota"], user["request_quota"], user["oidc_subjects"]]),
        json!([1 << 20, 900, ["s"]])
    );
    host.ok("user alter ana --admin=false --fetch-quota 2KiB --connection-quota 70 --request-quota 0");
    host.ok("user alter ana --oidc-subject= --certificate-subject CN=a,O=b");
    let changed = json!({
        "admin": false, "fetch_quota": 2048, "connection_quota": 70, "request_quota": null,
        "oidc_subjects": [], "certificate_subjects": ["CN=a,O=b"],
    });
    user.as_object_mut().unwrap().extend(changed.as_object().unwrap().clone());
    assert_eq!(host.json("user list")["users"], json!([user]));

    let code = |password: &str| {
        host.env("CAUDAL_USER", "ana").env("CAUDAL_PASSWORD", password.trim()).run("topic list").code
    };
    let second = host.ok("user password ana --keep-old 1d");
    assert_eq!(["one", &second].map(code), [0, 0]);
    let third = host.ok("user password ana");
    assert_eq!(["one", &third, &second].map(code), [1, 0, 1]);
    assert!(host.ok("user create a\u{202e}b --no-password").contains("a\\u{202e}b"));
    assert_eq!(host.run("user alter ana").code, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_ends_with_its_user_and_a_new_file_is_taken() {
    let host = Host::serving(&[]);
    host.ok("user create ana --no-password");
    host.ok("user certificate ana");
    assert_eq!(host.mode("ana.pem"), 0o600);
    refused(&host, "user certificate ana", "exists");
    let file = host.path("ana.pem");
    let client = Client::builder(host.addresses())
        .request_timeout(PATIENCE)
        .connect_timeout(PATIENCE)
        .authority(host.authority());
    let admin = client.certificate_files(&file, &file).connect().await.unwrap().admin();
    host.ok("user delete ana --yes");
    host.ok("user create ana --no-password --admin");
    assert_eq!(admin.list_users().await.unwrap_err().kind(), ErrorKind::Denied);
    fs::remove_file(&file).unwrap();
    host.ok("user certificate ana");
    assert_eq!(admin.describe_security(None).await.unwrap().caller.as_deref(), Some("ana"));
    let other = Host::serving(&[]);
    refused(&other.env("CAUDAL_CERTIFICATE_FILE", &file), "topic list", "certificate");
}

#[test]
fn the_status_lists_what_a_closed_cluster_would_refuse() {
    let host = Host::serving(&["security.require=false"]);
    assert_eq!(host.json("security status")["brokers"][0]["security"], "optional");
    host.ok("topic list --no-cluster-key");
    refused(&host, "security status", "without TLS");
    host.ok("user create ana --save");
    host.ok("--profile ana produce wages");
    refused(&host, "security status", "caudal access allow ana write wages");
}

/// The page of metrics, asked for with this `Basic` login.
fn metrics(host: &Host, login: &str) -> String {
    let address = host.broker.as_ref().unwrap().ready("http").unwrap();
    let trusted = PinnedVerifier::new(vec![host.authority().parse().expect("a hash")]);
    let config = client_builder()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trusted))
        .with_no_client_auth();
    let tls =
        rustls::ClientConnection::new(config.into(), "localhost".try_into().expect("a name")).expect("TLS");
    let mut stream = rustls::StreamOwned::new(tls, TcpStream::connect(address).expect("a connection"));
    stream.sock.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(
        stream,
        "GET /metrics HTTP/1.1\r\nhost: h\r\nauthorization: Basic {}\r\n\r\n",
        STANDARD.encode(login)
    )
    .expect("sent");
    let mut page = String::new();
    // The caller checks the page, however the connection ends.
    drop(stream.read_to_string(&mut page));
    page
}

fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.expect("an entry").path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

#[test]
fn a_planted_password_is_in_no_log_error_metric_dump_or_file() {
    const PLANTED: &str = "planted-Zq8vK3xW7mTr5Lp2";
    // In base64 it has three forms, by its position.
    let forms = [0, 1, 2].map(|skip| STANDARD.encode(&PLANTED[skip..skip + 21]));
    let leaks = |text: &str| text.contains(PLANTED) || forms.iter().any(|form| text.contains(form));
    assert!(["a", "ab", "abc"].iter().all(|user| leaks(&STANDARD.encode(format!("{user}:{PLANTED}")))));

    let mut host = Host::serving(&["log.level=trace"]);
    fs::write(host.path("password"), PLANTED).unwrap();
    fs::write(host.path("long"), PLANTED.repeat(50)).unwrap();
    let nobody = host.env("CAUDAL_USER", "nobody").env("CAUDAL_PASSWORD", PLANTED);
    for (cli, line, code) in [
        (&host.cli, "user create ana --admin --password-file password --save --json", 0),
        (&host.cli, "user create ana --password-file password", 1),
        (&host.cli, "user password ana --password-file long", 1),
        (&host.cli, "--profile ana user password ana --password-file password --keep-old 1h", 0),
        (&host.cli, "--profile ana user list --json", 0),
        (&nobody, "topic list", 1),
        (&host.env("CAUDAL_TOKEN_FILE", "password"), "topic list", 1),
        (&host.cli, &format!("user create bob --password={PLANTED}"), 2),
    ] {
        let ran = cli.run((line, "-v"));
        assert!(ran.code == code && !leaks(&ran.stdout) && !leaks(&ran.stderr), "{line}: {ran:?}");
    }
    for (user, says) in [("other", " 401 "), ("ana", "caudal_")] {
        let page = metrics(&host, &format!("{user}:{PLANTED}"));
        assert!(page.contains(says) && !leaks(&page), "{page}");
    }
    host.ok("user create the-last --no-password");
    // The broker writes the trail, and makes its topic, after it has answered.
    let trail = wait::until("the change is in the audit trail", || {
        wait::contains(host.run("--profile ana consume __audit -e").stdout, "the-last")
    });
    assert!(!leaks(&trail) && trail.lines().all(|line| line.parse::<Value>().is_ok()), "{trail}");

    assert!(host.broker().stop().unwrap().success());
    assert!(!leaks(&host.broker().log()));
    let mut with_users = 0;
    for file in files(&host.path("data")) {
        let text = String::from_utf8_lossy(&fs::read(&file).unwrap()).into_owned();
        assert!(!leaks(&text), "{}", file.display());
        if file.extension().is_some_and(|extension| extension == "log") && text.contains("the-last") {
            with_users += 1;
            assert!(!leaks(&host.ok(format!("log dump {}", file.display()))));
        }
    }
    assert!(with_users >= 2, "the catalog and the audit trail were searched");
}

#[test]
fn only_the_owner_can_read_a_file_that_receives_a_password() {
    let broker = Fixture::new().secured().broker();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("out");
    let shell =
        broker.wrapped(["sh", "-c", r#"umask 022; rm -f "$0"; exec "$@" > "$0""#, file.to_str().unwrap()]);

    for (command, mode) in
        [("user create ann --for env", 0o600), ("user password ann", 0o600), ("user list", 0o644)]
    {
        shell.ok(command);
        let metadata = fs::metadata(&file).unwrap();
        assert!(metadata.len() > 0, "{command}");
        assert_eq!(metadata.permissions().mode() & 0o777, mode, "{command}");
    }
}
