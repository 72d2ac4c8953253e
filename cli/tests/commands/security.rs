//! `security`, `user` and `access`, with a broker that has a key.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use caudal_client::{Client, ErrorKind};
use caudal_proto::tls::{PinnedVerifier, client_builder};
use serde_json::{Value, json};

use crate::broker::{Broker, Lines, Ran, caudal, run, serve};

/// A folder with a cluster key and profiles, in which the broker and the commands run.
struct Host {
    broker: Option<Broker>,
    folder: tempfile::TempDir,
}

impl Host {
    fn with_key() -> Host {
        let host = Host { broker: None, folder: tempfile::tempdir().expect("a folder") };
        host.ok("security init");
        host
    }

    fn serving(more: &[&str]) -> Host {
        let mut host = Host::with_key();
        host.start(more);
        host.ok("topic create orders-eu orders-secret wages");
        host
    }

    /// Starts the broker, or starts it again.
    fn start(&mut self, more: &[&str]) {
        self.broker = None;
        let (data, log) = (self.path("data"), fs::File::create(self.path("log")).expect("a log"));
        let mut command = serve(&data, more);
        command.current_dir(&self.folder);
        self.broker = Some(Broker::run_by(command, &data, log.into()).0);
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// As in a shell, variables stand before the words.
    fn command(&self, line: &str) -> Command {
        let (variables, words): (Vec<&str>, Vec<&str>) =
            line.split(' ').partition(|word| word.starts_with("CAUDAL_"));
        let mut command =
            self.broker.as_ref().map_or_else(|| caudal(&words), |broker| broker.command(&words));
        command.current_dir(&self.folder).env("XDG_CONFIG_HOME", self.folder.path());
        command.envs(variables.iter().filter_map(|pair| pair.split_once('=')));
        command
    }

    /// The input is one line.
    fn run(&self, line: &str) -> Ran {
        run(self.command(line), b"one\n")
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let ran = self.run(line);
        assert_eq!(ran.code, 0, "{line}: {ran:?}");
        ran.stdout.trim().to_owned()
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} --json"))).expect("JSON")
    }

    /// Exit code 1: a command that retried until its time was over has 3.
    #[track_caller]
    fn refused(&self, line: &str, says: &str) {
        let ran = self.run(line);
        assert!(ran.code == 1 && format!("{}{}", ran.stdout, ran.stderr).contains(says), "{line}: {ran:?}");
    }

    fn mode(&self, name: &str) -> u32 {
        fs::metadata(self.path(name)).expect("the file").permissions().mode() & 0o777
    }
}

#[test]
fn a_key_is_made_once_and_changed_in_three_steps() {
    let host = Host::with_key();
    let old = host.ok("security authority");
    assert_eq!(host.mode("cluster.key"), 0o600);
    host.refused("security init", "exists");
    fs::set_permissions(host.path("cluster.key"), PermissionsExt::from_mode(0o640)).unwrap();
    let new = host.json("security add-key")["authorities"][1].as_str().unwrap().to_owned();
    assert_eq!(host.ok("security authority"), format!("{old},{new}"));
    assert_eq!(host.ok("security authority --pem").matches("BEGIN CERTIFICATE").count(), 2);
    host.refused(&format!("security drop-key {old} --yes"), "is the signing key");
    host.refused("security promote-key sha256:", "exactly one");
    assert_eq!(host.json(&format!("security promote-key {}", &new[7..15]))["authorities"], json!([new, old]));
    assert_eq!(host.run(&format!("security drop-key {old}")).code, 2);
    host.ok(&format!("security drop-key {old} --yes"));
    assert_eq!((host.ok("security authority"), host.mode("cluster.key")), (new, 0o640));
}

#[test]
fn a_broker_without_the_key_is_named_and_gets_no_login() {
    let mut host = Host::with_key();
    host.broker = Some(Broker::start(&host.path("data")));
    host.refused("security status", "node 1 has no cluster key");
    let ran = host.run("topic list");
    assert!(ran.code != 0 && ran.stderr.contains("TLS") && ran.stderr.contains("cluster key"), "{ran:?}");
    host.ok("topic list --no-cluster-key");
    host.refused("user create ana --no-cluster-key", "without TLS");
}

#[test]
fn a_saved_admin_needs_no_key_and_others_are_told_what_they_lack() {
    let host = Host::serving(&[]);
    assert_eq!(host.ok("user create alice --admin --save"), "");
    assert_eq!(host.mode("caudal/config.toml"), 0o600);
    host.refused("user create bob --save=alice", "different user or cluster");
    host.refused("user create alice --save", "exists");
    let caller = |login: &str| host.json(&format!("{login} security status"))["brokers"][0]["caller"].clone();
    assert_eq!(caller("--profile alice"), "alice");
    assert_eq!(caller("--profile alice --cluster-key cluster.key"), "(operator)");
    let (authority, key) =
        (host.ok("security authority"), fs::read_to_string(host.path("cluster.key")).unwrap());
    fs::remove_file(host.path("cluster.key")).unwrap();
    assert_eq!(caller(&format!("CAUDAL_CLUSTER_KEY={key}")), "(operator)");

    host.ok("--profile alice user password alice --save");
    let bob = host
        .ok("CAUDAL_PROFILE=alice user create bob --admin --for env")
        .replace("export ", "")
        .replace('\n', " ");
    assert_eq!(caller(&bob), "bob");
    host.ok(&format!("{bob} bench produce --records 10"));
    fs::write(host.path("ca.pem"), host.ok("--profile alice security authority --pem")).unwrap();
    assert_eq!(caller(&format!("{bob} CAUDAL_AUTHORITY= CAUDAL_AUTHORITY_FILE=ca.pem")), "bob");
    let mut by_system = host.command(&format!("{bob} CAUDAL_AUTHORITY=system user list"));
    assert!(by_system.env("SSL_CERT_FILE", "ca.pem").output().unwrap().status.success());

    host.refused("topic list", "TLS");
    host.refused(&format!("CAUDAL_AUTHORITY={authority} topic list -v"), "NOT_AUTHENTICATED");
    host.refused(&format!("{bob} CAUDAL_PASSWORD=wrong topic list"), "cannot log in as \"bob\"");
    host.refused("CAUDAL_USER=bob topic list", "`user` is set without `password`");
    host.ok("security init --cluster-key other.key");
    host.refused("topic list --cluster-key other.key", &authority);
    host.refused(
        &format!("{bob} CAUDAL_CLUSTER_KEY_FILE=other.key user certificate bob"),
        "do not have the signing key",
    );
}

#[test]
fn rules_decide_and_are_explained() {
    let host = Host::serving(&[]);
    host.ok("user create ana --save");
    let denied = |line: &str| host.refused(&format!("--profile ana {line}"), "ana");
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
    assert_eq!(host.ok("--profile ana consume orders-eu -g billing -n 1"), "one");

    host.ok("access deny * all orders-secret");
    denied("consume orders-secret");
    let explained = host.json("access explain ana consume orders-eu orders-secret");
    let effects = [0, 1].map(|at| &explained["checks"][at]["rule"]["effect"]);
    assert_eq!(json!([explained["allowed"], effects]), json!([false, ["allow", "deny"]]));
    host.refused("access revoke ana consume orders-eu -g billing", "nothing was revoked");
    assert_eq!(host.json("access revoke * all orders-secret --deny")["removed"], 1);
    assert_eq!(host.json("access list ana")["rules"].as_array().unwrap().len(), 3);
}

#[test]
fn a_consumer_outlives_a_restart_and_ends_with_its_right_or_its_user() {
    for end in ["access revoke ana consume wages", "user delete ana --yes"] {
        // Its own address, so that no other test takes the port during the restart.
        let mut host = Host::serving(&["--set", "grpc.listen=127.0.18.1:0"]);
        host.ok("user create ana --save");
        host.ok("access allow ana consume wages");
        let mut consumer = host
            .command("--profile ana consume wages")
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let (lines, listen) =
            (Lines::of(&mut consumer), format!("grpc.listen={}", host.broker.as_ref().unwrap().address()));
        let next = |host: &Host| {
            host.run("produce wages");
            lines.next()
        };
        let first = next(&host);
        host.start(&["--set", &listen]);
        let second = next(&host);
        host.run(end);
        let read = json!([first, second, next(&host)]);
        drop(consumer.kill());
        assert_eq!((read, consumer.wait().unwrap().code()), (json!(["one", "one", null]), Some(1)), "{end}");
    }
}

#[test]
fn a_user_changes_only_in_what_is_named() {
    let host = Host::serving(&[]);
    let create = "user create ana --password-stdin --admin --produce-quota 1MiB/s --request-quota 900";
    let mut user = host.json(&format!("{create} --oidc-subject s"))["user"].take();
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

    let code =
        |password: &str| host.run(&format!("CAUDAL_USER=ana CAUDAL_PASSWORD={password} topic list")).code;
    let second = host.ok("user password ana --keep-old 1d");
    assert_eq!(["one", &second].map(code), [0, 0]);
    let third = host.ok("user password ana");
    assert_eq!(["one", &third, &second].map(code), [1, 0, 1]);
    assert!(host.ok("user create a\u{202e}b --no-password").contains("a\\u{202e}b"));
    assert_eq!(host.run("user alter ana").code, 2);
}

#[tokio::test]
async fn a_certificate_ends_with_its_user_and_a_new_file_is_taken() {
    let host = Host::serving(&[]);
    host.ok("user create ana --no-password");
    host.ok("user certificate ana");
    assert_eq!(host.mode("ana.pem"), 0o600);
    host.refused("user certificate ana", "exists");
    let file = host.path("ana.pem");
    let client =
        Client::builder(host.broker.as_ref().unwrap().address()).authority(host.ok("security authority"));
    let admin = client.certificate_files(&file, &file).connect().await.unwrap().admin();
    host.ok("user delete ana --yes");
    host.ok("user create ana --no-password --admin");
    assert_eq!(admin.list_users().await.unwrap_err().kind(), ErrorKind::Denied);
    fs::remove_file(&file).unwrap();
    host.ok("user certificate ana");
    assert_eq!(admin.describe_security(None).await.unwrap().caller.as_deref(), Some("ana"));
    Host::serving(&[])
        .refused(&format!("CAUDAL_CERTIFICATE_FILE={} topic list", file.display()), "certificate");
}

#[test]
fn the_status_lists_what_a_closed_cluster_would_refuse() {
    let host = Host::serving(&["--set", "security.require=false"]);
    assert_eq!(host.json("security status")["brokers"][0]["security"], "optional");
    host.ok("topic list --no-cluster-key");
    host.refused("security status", "without TLS");
    host.ok("user create ana --save");
    host.ok("--profile ana produce wages");
    host.refused("security status", "caudal access allow ana write wages");
}

/// The page of metrics, asked for with this `Basic` login.
fn metrics(host: &Host, login: &str) -> String {
    let ready = &host.broker.as_ref().expect("a broker").ready;
    let address = ready.split(' ').find_map(|word| word.strip_prefix("http=")).expect("an address");
    let trusted = PinnedVerifier::new(vec![host.ok("security authority").parse().expect("a hash")]);
    let config = client_builder()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trusted))
        .with_no_client_auth();
    let tls =
        rustls::ClientConnection::new(config.into(), "localhost".try_into().expect("a name")).expect("TLS");
    let mut stream = rustls::StreamOwned::new(tls, TcpStream::connect(address).expect("a connection"));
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

    let mut host = Host::serving(&["--set", "log.level=trace"]);
    fs::write(host.path("password"), PLANTED).unwrap();
    fs::write(host.path("long"), PLANTED.repeat(50)).unwrap();
    for (line, code) in [
        ("user create ana --admin --password-file password --save --json", 0),
        ("user create ana --password-file password", 1),
        ("user password ana --password-file long", 1),
        ("--profile ana user password ana --password-file password --keep-old 1h", 0),
        ("--profile ana user list --json", 0),
        (&format!("CAUDAL_USER=nobody CAUDAL_PASSWORD={PLANTED} topic list"), 1),
        ("CAUDAL_TOKEN_FILE=password topic list", 1),
        (&format!("user create bob --password={PLANTED}"), 2),
    ] {
        let ran = host.run(&format!("{line} -v"));
        assert!(ran.code == code && !leaks(&format!("{ran:?}")), "{line}: {ran:?}");
    }
    for (user, says) in [("other", " 401 "), ("ana", "caudal_")] {
        let page = metrics(&host, &format!("{user}:{PLANTED}"));
        assert!(page.contains(says) && !leaks(&page), "{page}");
    }
    host.ok("user create the-last --no-password");
    // The broker writes the trail, and makes its topic, after it has answered.
    let mut trails = (0..1000).map(|_| host.run("--profile ana consume __audit -e").stdout);
    let trail = trails.find(|trail| trail.contains("the-last")).expect("the change is in the audit trail");
    assert!(!leaks(&trail) && trail.lines().all(|line| line.parse::<Value>().is_ok()), "{trail}");

    assert_eq!(host.broker.take().unwrap().stop(), Some(0));
    let mut with_users = 0;
    for file in files(&host.path("data")).into_iter().chain([host.path("log")]) {
        let text = String::from_utf8_lossy(&fs::read(&file).unwrap()).into_owned();
        assert!(!leaks(&text), "{}", file.display());
        if file.extension().is_some_and(|extension| extension == "log") && text.contains("the-last") {
            with_users += 1;
            assert!(!leaks(&host.ok(&format!("log dump {}", file.display()))));
        }
    }
    assert!(with_users >= 2, "the catalog and the audit trail were searched");
}
