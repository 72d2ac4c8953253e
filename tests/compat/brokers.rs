//! Brokers over the data folders of a release: one alone, or a cluster of three.

use std::fs::File;
use std::path::Path;

use caudal_client::Client;
use caudal_harness::{Broker, Cli, wait};
use caudal_tests::sdk;
use serde_json::Value;

use crate::compat::site::RETAINING;

/// Where the brokers of the cluster hear each other. Their folders say so, and a cluster that is started again must be
/// found there: on addresses of this machine alone that nothing else uses.
pub(crate) const PEERS: [&str; 3] = ["127.83.61.1:17172", "127.83.61.2:17172", "127.83.61.3:17172"];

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
        if kind == Kind::Alone {
            let settings = [&["kafka.listen=127.0.0.1:0"], &RETAINING[..], more].concat();
            return Brokers { all: vec![Broker::start(&folder.join("1"), &settings).unwrap()], _turn: None };
        }
        let turn = wait_for_turn();
        Brokers { all: start_members(&folder, &[1, 2, 3], more), _turn: Some(turn) }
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

/// Starts these brokers of the cluster of three, which are numbered from 1. The caller holds the lock of [`wait_for_turn`].
pub(crate) fn start_members(directory: &Path, numbers: &[usize], more: &[&str]) -> Vec<Broker> {
    let start = |number: usize| {
        let peer = format!("peer.listen={}", PEERS[number - 1]);
        let seeds = format!("cluster.seeds={}", PEERS.join(","));
        let rack = format!("node.rack=rack-{number}");
        let settings = [&[peer.as_str(), seeds.as_str(), rack.as_str()], &RETAINING[..], more].concat();
        Broker::start(&directory.join(number.to_string()), &settings).unwrap()
    };

    // A broker is not ready without a majority, so they start together.
    std::thread::scope(|scope| {
        let starting: Vec<_> = numbers.iter().map(|number| scope.spawn(move || start(*number))).collect();
        starting.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

/// Tests of all checkouts take turns at [`PEERS`]. The wait has no limit of its own: it lasts as long as the tests before it, whose
/// waits are bounded, and the lock is released when its holder exits.
pub(crate) fn wait_for_turn() -> File {
    let path = std::env::temp_dir().join("caudal-compat-peers.lock");
    // Another user may own the file, and a lock needs no write permission.
    let file = File::open(&path).or_else(|_| File::create(&path)).unwrap();
    file.lock().unwrap();
    file
}
