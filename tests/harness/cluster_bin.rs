//! Several brokers as processes, which found one cluster or join it. [`Fixture`](crate::Fixture) starts them.

use std::io;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;

use crate::broker_bin::Broker;
use crate::cli::Cli;
use crate::cluster_key::KeyFile;
use crate::fixture::Shared;
use crate::port::Port;
use crate::{usable, wait};

/// The brokers of one cluster. Dropping it kills them. It dereferences to a [`Cli`] that has all their addresses.
pub struct Cluster {
    /// The brokers, in the order in which they were started.
    pub brokers: Vec<Broker>,
    cli: Cli,
    launcher: Cli,
    settings: Vec<String>,
    /// The peer addresses of the founders.
    seeds: String,
    /// How many brokers have been started, including those that a test has removed from `brokers`.
    started: usize,
    shared: Arc<Shared>,
}

impl Deref for Cluster {
    type Target = Cli;

    fn deref(&self) -> &Cli {
        &self.cli
    }
}

impl Cluster {
    #[track_caller]
    pub(crate) fn found(shared: Arc<Shared>, launcher: Cli, settings: Vec<String>, count: usize) -> Cluster {
        let ports = reserve(count);
        let seeds = ports.iter().map(Port::address).collect::<Vec<_>>().join(",");
        let cli = Cli::offline();
        let mut cluster = Cluster { brokers: Vec::new(), cli, launcher, settings, seeds, started: 0, shared };
        // A single broker has no seeds, as in the README.
        let seeds = if count == 1 { String::new() } else { cluster.seeds.clone() };
        cluster.start_brokers(ports, &seeds);
        cluster
    }

    /// Starts more brokers, with empty directories and the same settings. Waits until they are ready.
    #[track_caller]
    pub fn join(&mut self, count: usize) {
        self.start_brokers(reserve(count), &self.seeds.clone());
    }

    #[track_caller]
    fn start_brokers(&mut self, peer_ports: Vec<Port>, seeds: &str) {
        let new = peer_ports.into_iter().zip(self.started..).map(|(port, number)| {
            let mut settings = vec![format!("peer.listen={}", port.address())];
            settings.extend((!seeds.is_empty()).then(|| format!("cluster.seeds={seeds}")));
            settings.extend(self.settings.iter().cloned());
            let data = self.path(&format!("broker{number}"));
            Broker::spawn(&self.launcher, data, settings, Some((self.shared.clone(), port)))
        });
        let mut new = new.collect::<io::Result<Vec<_>>>().expect("a broker's process can be started");
        wait_until_ready(new.iter_mut());
        self.started += new.len();
        self.brokers.extend(new);
        let addresses: Vec<&str> = self.brokers.iter().map(Broker::address).collect();
        self.cli = self.brokers[0].at(&addresses.join(","));
    }

    /// Starts the brokers with these indexes again, all at once, because none may become ready without the others.
    #[track_caller]
    pub fn restart(&mut self, indexes: &[usize]) {
        for index in indexes {
            self.brokers[*index].respawn().expect("a broker's process can be started");
        }
        let restarted = self.brokers.iter_mut().enumerate().filter(|(index, _)| indexes.contains(index));
        wait_until_ready(restarted.map(|(_, broker)| broker));
    }

    /// Waits until the running brokers know each other and the controller, and agree on a running leader of every
    /// partition, which accepts writes.
    pub fn wait_until_usable(&self) {
        usable::wait_for(&self.brokers.iter().filter(|broker| broker.is_running()).collect::<Vec<_>>());
    }

    /// Waits until `cluster health` succeeds.
    #[track_caller]
    pub fn wait_until_healthy(&self) {
        wait::until("the cluster is healthy", || Ok(self.run("cluster health").success()?));
    }

    /// Creates a topic with these arguments of `topic create`, and waits until the cluster is usable.
    #[track_caller]
    pub fn create_topic(&self, arguments: &str) {
        self.ok(("topic create", arguments));
        self.wait_until_usable();
    }

    /// The index in `brokers` of a partition's leader. Waits until a running broker leads it.
    #[track_caller]
    pub fn leader(&self, topic: &str, partition: usize) -> usize {
        wait::until(&format!("{topic}:{partition} has a running leader"), || {
            let output = self.run(["cluster", "partitions", topic, "--json"]);
            let state = wait::that(output, |output| output.code == 0)?.json()["partitions"][partition].take();
            let is_leader = |broker: &Broker| broker.is_running() && state["leader_node"] == broker.node();
            Ok(self.brokers.iter().position(is_leader).ok_or(&state)?)
        })
    }

    /// The cluster key of a secured cluster.
    pub fn key(&self) -> &KeyFile {
        self.shared.key.as_ref().expect("the fixture is secured")
    }

    /// A path in its temporary directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.shared.directory.path().join(name)
    }

    /// Shuts all brokers down gracefully. Each must exit with code 0.
    #[track_caller]
    pub fn stop(&mut self) {
        for broker in &self.brokers {
            broker.terminate().expect("a broker can be signalled");
        }
        for broker in &mut self.brokers {
            let status = broker.wait().expect("a broker exits");
            assert!(status.success(), "broker {} exited with {status}", broker.node());
        }
    }
}

fn reserve(count: usize) -> Vec<Port> {
    (0..count).map(|_| Port::reserve().expect("a port is free")).collect()
}

/// A panic drops all brokers, which then print their logs: the one that waited is seldom the one to blame.
#[track_caller]
fn wait_until_ready<'a>(brokers: impl Iterator<Item = &'a mut Broker>) {
    for broker in brokers {
        if let Err(error) = broker.wait_until_ready() {
            panic!("{error}");
        }
    }
}
