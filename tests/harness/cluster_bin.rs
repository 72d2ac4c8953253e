//! Several brokers as processes of their own, that found one cluster or join it.

use std::io;
use std::path::Path;

use crate::broker_bin::Broker;
use crate::port::Port;

/// Brokers of one cluster. Dropping it kills them.
pub struct Cluster {
    /// The brokers, in the order in which they were started.
    pub brokers: Vec<Broker>,
    seeds: String,
    more: Vec<String>,
    /// Keeps the ports of the peer listeners for restarts.
    ports: Vec<Port>,
}

fn settings(peer: &str, seeds: &str, more: &[String]) -> Vec<String> {
    let own = [format!("peer.listen={peer}"), format!("cluster.seeds={seeds}")];
    own.into_iter().chain(more.iter().cloned()).collect()
}

impl Cluster {
    /// So many brokers with folders below `folder`; one alone has no seeds. Waits until all take requests.
    pub fn start(folder: &Path, count: usize) -> io::Result<Cluster> {
        Cluster::start_with(folder, count, &[])
    }

    /// The same with `key=value` of the configuration, for those that join, too.
    pub fn start_with(folder: &Path, count: usize, more: &[&str]) -> io::Result<Cluster> {
        let more: Vec<String> = more.iter().map(|setting| (*setting).to_owned()).collect();
        let mut ports = Vec::new();
        let peers = reserve(&mut ports, count)?;
        let seeds = if count == 1 { String::new() } else { peers.join(",") };
        let brokers = start_all(folder, 0, &peers, (&seeds, &more))?;
        Ok(Cluster { brokers, seeds: peers.join(","), more, ports })
    }

    /// So many more, with empty folders, that join.
    pub fn join(&mut self, folder: &Path, count: usize) -> io::Result<()> {
        let peers = reserve(&mut self.ports, count)?;
        let more = start_all(folder, self.brokers.len(), &peers, (&self.seeds, &self.more))?;
        self.brokers.extend(more);
        Ok(())
    }

    /// The gRPC addresses of all, as `--brokers` takes them.
    pub fn addresses(&self) -> String {
        let addresses: Vec<&str> = self.brokers.iter().map(Broker::address).collect();
        addresses.join(",")
    }

    /// Asks all to stop in order, and waits.
    pub fn stop(self) -> io::Result<()> {
        for broker in &self.brokers {
            broker.terminate()?;
        }
        for mut broker in self.brokers {
            let status = broker.wait()?;
            if !status.success() {
                return Err(io::Error::other(format!(
                    "a broker ended with {status}; its log:\n{}",
                    broker.log()
                )));
            }
        }
        Ok(())
    }
}

/// Adds so many ports, and returns their addresses.
fn reserve(ports: &mut Vec<Port>, count: usize) -> io::Result<Vec<String>> {
    let more = (0..count).map(|_| Port::reserve()).collect::<io::Result<Vec<_>>>()?;
    let addresses = more.iter().map(Port::address).collect();
    ports.extend(more);
    Ok(addresses)
}

/// Starts brokers side by side: the founders of a cluster wait for each other.
fn start_all(
    folder: &Path,
    first: usize,
    peers: &[String],
    (seeds, more): (&str, &[String]),
) -> io::Result<Vec<Broker>> {
    std::thread::scope(|scope| {
        let starting: Vec<_> = peers
            .iter()
            .enumerate()
            .map(|(at, peer)| {
                let data = folder.join(format!("broker{}", first + at));
                scope.spawn(move || {
                    let settings = settings(peer, seeds, more);
                    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
                    Broker::start(&data, &settings)
                })
            })
            .collect();
        let started =
            starting.into_iter().map(|start| start.join().expect("starting a broker does not panic"));
        let (brokers, failed): (Vec<_>, Vec<_>) = started.partition(Result::is_ok);
        // All of them: the one that waited is seldom the one to blame.
        let failed: Vec<String> = failed.into_iter().filter_map(Result::err).map(|e| e.to_string()).collect();
        if failed.is_empty() {
            brokers.into_iter().collect()
        } else {
            Err(io::Error::other(failed.join("\n")))
        }
    })
}
