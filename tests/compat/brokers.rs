//! Brokers over the data folders of a release: one alone, or a cluster of three.

use std::fs::File;
use std::io;
use std::path::Path;

use caudal_client::Client;
use caudal_harness::{Broker, Cli, wait};
use caudal_tests::sdk;
use serde_json::Value;

/// Where the brokers of the cluster hear each other. Their folders say so, and a cluster that is started again must be
/// found there: on addresses of this machine alone that nothing else uses.
const PEERS: [&str; 3] = ["127.83.61.1:17172", "127.83.61.2:17172", "127.83.61.3:17172"];

/// Which brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Alone,
    Three,
}

impl Kind {
    /// Of the folder that holds what they keep, and of what is kept of a release.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::Alone => "alone",
            Kind::Three => "three",
        }
    }
}

/// Brokers that run. Dropping them kills them.
pub(crate) struct Brokers {
    pub(crate) all: Vec<Broker>,
    _turn: Option<File>,
}

impl Brokers {
    /// Starts them over their folder below `folder`, with more `key=value` of the configuration.
    pub(crate) fn start(folder: &Path, kind: Kind, more: &[&str]) -> Brokers {
        let folder = folder.join(kind.name());
        std::fs::create_dir_all(&folder).unwrap();
        let start = |number: usize, settings: &[String]| -> io::Result<Broker> {
            let settings = settings.iter().map(String::as_str).chain(more.iter().copied());
            Broker::start(&folder.join(number.to_string()), &settings.collect::<Vec<_>>())
        };
        if kind == Kind::Alone {
            return Brokers {
                all: vec![start(1, &["kafka.listen=127.0.0.1:0".to_owned()]).unwrap()],
                _turn: None,
            };
        }
        let turn = wait_for_turn();
        let settings = |number: usize| {
            let (peer, seeds) = (PEERS[number - 1], PEERS.join(","));
            [
                format!("peer.listen={peer}"),
                format!("cluster.seeds={seeds}"),
                format!("node.rack=rack-{number}"),
            ]
        };
        let all = std::thread::scope(|scope| {
            let start = &start;
            let starting = [1, 2, 3].map(|number| scope.spawn(move || start(number, &settings(number))));
            starting.into_iter().map(|start| start.join().unwrap().unwrap()).collect()
        });
        Brokers { all, _turn: Some(turn) }
    }

    /// As `--brokers` takes them.
    pub(crate) fn addresses(&self) -> String {
        let addresses: Vec<&str> = self.all.iter().map(Broker::address).collect();
        addresses.join(",")
    }

    fn cli(&self) -> Cli {
        self.all[0].at(&self.addresses())
    }

    pub(crate) async fn client(&self) -> Client {
        sdk::connect(&self.cli()).await
    }

    /// Until every replica is in step and nothing moves. A broker may be drained.
    pub(crate) fn wait_until_well(&self) {
        wait::until("the brokers are healthy", || {
            let output = self.cli().run("cluster health --json");
            let health: Value = serde_json::from_str(&output.stdout).map_err(|_| &output)?;
            let problems = health["problems"].as_array().ok_or(&output)?;
            wait::that(problems, |all| all.iter().all(|problem| problem["kind"] == "node-draining")).map(drop)
        });
    }

    /// `kill -9`, all of them.
    pub(crate) fn kill(&mut self) {
        for broker in &mut self.all {
            broker.kill().unwrap();
        }
    }

    /// Starts them again after [`Brokers::kill`].
    pub(crate) fn restart(&mut self) {
        std::thread::scope(|scope| {
            for broker in &mut self.all {
                scope.spawn(|| broker.restart().unwrap());
            }
        });
    }
}

/// Tests of all checkouts take turns at [`PEERS`]. The wait has no limit of its own: it lasts as long as the tests before it, whose
/// waits are bounded, and the lock is released when its holder exits.
fn wait_for_turn() -> File {
    let path = std::env::temp_dir().join("caudal-compat-peers.lock");
    // Another user may own the file, and a lock needs no write permission.
    let file = File::open(&path).or_else(|_| File::create(&path)).unwrap();
    file.lock().unwrap();
    file
}
