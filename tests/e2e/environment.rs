//! Tests do not reach the cluster that a contributor's environment names, and leave no broker behind.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::process::{Command, Stdio};

use caudal_harness::cluster_key::KeyFile;
use caudal_harness::{Cli, Fixture, Process, environment, wait};

/// Makes the first test die while its broker runs.
const DIE: &str = "NESTED_TEST_DIES";

#[test]
fn commands_use_the_broker_of_their_test() {
    let broker = Fixture::new().topic("orders").broker();
    broker.ok("topic delete orders --yes");
    assert_eq!(broker.json("topic list")["topics"], serde_json::json!([]));
    if std::env::var_os(DIE).is_some() {
        eprint!("{}", broker.pid());
        // As after SIGKILL, nothing is dropped.
        std::process::exit(9);
    }
    // This broker has no key, so it accepts a plaintext connection.
    Cli::offline().ok(("topic list --no-cluster-key -b", broker.address()));
}

/// Runs the test above in a process of its own.
fn nested_test() -> Command {
    let mut test = environment::command(std::env::current_exe().unwrap());
    test.args(["--exact", "environment::commands_use_the_broker_of_their_test"]).stdout(Stdio::piped());
    test.envs(std::env::var_os("CAUDAL_BIN").map(|_| ("CAUDAL_BIN", caudal_harness::cli::binary())));
    test
}

#[test]
fn a_broker_exits_when_its_test_dies() {
    let directory = tempfile::tempdir().unwrap();
    let mut test = nested_test();
    test.arg("--nocapture").stderr(Stdio::piped()).env(DIE, "1").env("TMPDIR", directory.path());
    let output = Process::spawn(test.env_remove("CAUDAL_BIN")).finish();
    assert_eq!(output.code, 9, "{output:?}");
    let pid: u32 = output.stderr.parse().unwrap();
    // A process that has exited has no command line, even if nothing reaps it.
    let command_line = || std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    wait::until("the broker exits", || wait::equal(command_line(), ""));
}

#[test]
fn no_command_runs_where_it_would_find_a_contributors_key_file() {
    let directory = tempfile::tempdir().unwrap();
    let key = KeyFile::create(directory.path()).unwrap().path.canonicalize().unwrap();
    let output = Process::spawn(nested_test().current_dir(directory.path())).finish();
    let message = format!("the tests would use the cluster key in {}", key.display());
    assert!(output.code != 0 && output.stdout.contains(&message), "{output:?}");
}

#[test]
fn a_contributors_profile_and_cluster_key_are_not_inherited() {
    let home = tempfile::tempdir().unwrap();
    let decoy = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = decoy.local_addr().unwrap().to_string();
    std::fs::create_dir(home.path().join("caudal")).unwrap();
    let profile = format!("[profile.production]\nbrokers = \"{address}\"\ntimeout = \"1s\"\n");
    std::fs::write(home.path().join("caudal/config.toml"), profile).unwrap();
    let key = std::fs::read_to_string(KeyFile::create(home.path()).unwrap().path).unwrap();

    let mut test = nested_test();
    test.envs([("CAUDAL_PROFILE", "production"), ("CAUDAL_BROKERS", &address), ("CAUDAL_CLUSTER_KEY", &key)]);
    let output = Process::spawn(test.env("XDG_CONFIG_HOME", home.path())).finish();

    decoy.set_nonblocking(true).unwrap();
    assert_eq!(decoy.accept().map(drop).map_err(|error| error.kind()), Err(ErrorKind::WouldBlock));
    assert!(output.code == 0 && output.stdout.contains("1 passed"), "{output:?}");
}
