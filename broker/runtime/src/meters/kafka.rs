//! Counters of Kafka clients: how long their requests took, and which clients are connected.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::ShardMeter;
use super::histogram::{Histogram, Reading};

/// Kafka's request numbers are below this.
const REQUESTS: usize = 128;

/// Clients that are counted by name. They choose their names, so any further ones are counted together.
const CLIENTS: usize = 100;

/// The name for the others.
const OTHERS: &str = "others";

/// A client's name and version.
type Software = (Box<str>, Box<str>);

/// The counters of one shard.
#[derive(Debug)]
pub struct KafkaMeter {
    durations: Box<[Histogram]>,
    connections: Mutex<BTreeMap<Software, usize>>,
}

impl Default for KafkaMeter {
    fn default() -> KafkaMeter {
        let durations = (0..REQUESTS).map(|_| Histogram::default()).collect();
        KafkaMeter { durations, connections: Mutex::default() }
    }
}

impl KafkaMeter {
    /// Counts the duration of an answered request.
    pub fn answered(&self, request: i16, micros: u64) {
        if let Some(durations) = usize::try_from(request).ok().and_then(|at| self.durations.get(at)) {
            durations.observe(micros);
        }
    }

    /// Adds the durations of each request to `sums`.
    pub fn add_durations(&self, sums: &mut BTreeMap<i16, Reading>) {
        for (number, durations) in (0..).zip(&self.durations) {
            let read = durations.read();
            if read.count() > 0 {
                sums.entry(number).or_default().add(&read);
            }
        }
    }

    /// Adds the connections of each client to `sums`.
    pub fn add_connections(&self, sums: &mut BTreeMap<Software, usize>) {
        let known = self.connections.lock();
        known.iter().for_each(|(software, count)| *sums.entry(software.clone()).or_default() += count);
    }

    fn begin(&self, name: &str, version: &str) -> Software {
        let mut known = self.connections.lock();
        let mut software: Software = (name.into(), version.into());
        if known.len() >= CLIENTS && !known.contains_key(&software) {
            software = (OTHERS.into(), "".into());
        }
        *known.entry(software.clone()).or_default() += 1;
        software
    }

    fn end(&self, software: &Software) {
        let mut known = self.connections.lock();
        if let Some(count) = known.get_mut(software) {
            *count -= 1;
            if *count == 0 {
                known.remove(software);
            }
        }
    }
}

/// The client of a connection, once it has sent its name. It is counted until this is dropped.
#[derive(Debug)]
pub struct ConnectedClient {
    meter: Arc<ShardMeter>,
    software: OnceLock<Software>,
}

impl ConnectedClient {
    /// A client that has not sent its name.
    pub fn new(meter: Arc<ShardMeter>) -> ConnectedClient {
        ConnectedClient { meter, software: OnceLock::new() }
    }

    /// Sets the client's name and version; later calls have no effect.
    pub fn says(&self, name: &str, version: &str) {
        self.software.get_or_init(|| self.meter.kafka.begin(name, version));
    }
}

impl Drop for ConnectedClient {
    fn drop(&mut self) {
        if let Some(software) = self.software.get() {
            self.meter.kafka.end(software);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_count_while_they_are_connected_and_many_names_are_one() {
        let meter = Arc::new(ShardMeter::new(&[]));
        let connections = || {
            let mut sums = BTreeMap::new();
            meter.kafka.add_connections(&mut sums);
            sums
        };
        let mut clients: Vec<_> = (0..CLIENTS + 7)
            .map(|n| {
                let client = ConnectedClient::new(Arc::clone(&meter));
                client.says(&format!("c{n}"), "1");
                client.says("again", "2");
                client
            })
            .collect();
        let counted = connections();
        assert_eq!((counted.len(), counted[&(OTHERS.into(), "".into())]), (CLIENTS + 1, 7));
        clients.clear();
        assert!(connections().is_empty());
    }

    #[test]
    fn a_number_that_is_no_request_is_not_counted() {
        let meter = KafkaMeter::default();
        [3, -1, i16::MAX].into_iter().for_each(|request| meter.answered(request, 5));
        let mut sums = BTreeMap::new();
        meter.add_durations(&mut sums);
        assert_eq!(sums.keys().copied().collect::<Vec<_>>(), [3]);
    }
}
