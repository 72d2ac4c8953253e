//! Brokers over the data folders of a release: one alone, or a cluster of three.

use std::io;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use caudal_harness::broker_bin::{Broker, caudal};

/// Where the brokers of the cluster hear each other. Their folders say so, and a cluster that is started again must be
/// found there: on addresses of this machine alone that nothing else uses.
const PEERS: [&str; 3] = ["127.83.61.1:17172", "127.83.61.2:17172", "127.83.61.3:17172"];

/// Held by whoever runs brokers there: another test may be about to.
const TURN: &str = "127.83.61.1:17171";

/// How often something is looked for, a tenth of a second apart. It bounds a test that hangs.
const TRIES: u32 = 1200;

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
    _turn: Option<TcpListener>,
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
        let turn = until("the addresses of the cluster are free", || TcpListener::bind(TURN).ok());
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

    /// Until every replica is in step and nothing moves. A broker may be drained.
    pub(crate) fn wait_until_well(&self) {
        until("the brokers are well", || {
            let health = caudal(&self.addresses(), &["cluster", "health", "--output", "json"], b"").unwrap();
            let health: serde_json::Value = serde_json::from_slice(&health.stdout).ok()?;
            let problems = health["problems"].as_array()?;
            problems.iter().all(|problem| problem["kind"] == "node-draining").then_some(())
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

fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    for _ in 0..TRIES {
        if let Some(found) = look() {
            return found;
        }
        #[expect(clippy::disallowed_methods, reason = "between two looks; it decides nothing")]
        std::thread::sleep(Duration::from_millis(100));
    }
    panic!("not yet: {what}")
}
