//! The console over HTTP: who reaches it, and what they may see. `tests/console/` drives its pages with a browser.

mod connections;
mod exposure;
mod import_mode;
mod login;
mod permissions;
mod validation;

use caudal_harness::broker_bin::{Broker, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::cluster_key::KeyFile;
use caudal_tests::console::Client;
use tempfile::TempDir;

const PASSWORD: &str = "pässword & more+1";

/// A broker without a cluster key.
fn open(settings: &[&str]) -> (Broker, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    (caudal_tests::api::start(&directory.path().join("data"), settings), directory)
}

fn stdout(output: std::io::Result<std::process::Output>) -> String {
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn run(broker: &Broker, arguments: &[&str]) -> String {
    stdout(caudal(broker.address(), arguments, b""))
}

/// Brokers with a cluster key.
struct Secured {
    cluster: Cluster,
    key: KeyFile,
    _directory: TempDir,
}

impl Secured {
    fn start(brokers: usize, settings: &[&str]) -> Secured {
        let directory = tempfile::tempdir().unwrap();
        let key = KeyFile::create(directory.path()).unwrap();
        let cluster = Cluster::start_with(directory.path(), brokers, &[settings, &[&key.setting()]].concat());
        Secured { cluster: cluster.unwrap(), key, _directory: directory }
    }

    /// Runs a command as the operator.
    fn run(&self, arguments: &[&str], stdin: &str) -> String {
        stdout(self.key.caudal(&self.cluster.addresses(), arguments, stdin.as_bytes()))
    }

    fn create_user(&self, name: &str, flags: &[&str]) {
        self.run(&[&["user", "create", name, "--password-stdin"], flags].concat(), PASSWORD);
    }

    fn anonymous(&self, broker: usize) -> Client {
        Client::of(&self.cluster.brokers[broker]).over_tls(self.key.anonymous())
    }

    /// A client with a session. It waits until the broker knows the user.
    fn session(&self, broker: usize, user: &str) -> Client {
        let client = self.anonymous(broker);
        let mut logins = caudal_harness::wait::polls().map(|()| client.log_in(user, PASSWORD));
        client.with("cookie", logins.find(|login| login.status == 303).expect("a login").cookie())
    }
}
