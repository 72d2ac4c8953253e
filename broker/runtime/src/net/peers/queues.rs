//! Queues to other brokers, and dropped messages: for the metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use caudal_broker_base::ids::NodeId;
use caudal_proto::peer::Class;
use parking_lot::Mutex;

use super::envelope::{CLASSES, place};
use super::link::Gauge;

/// The queues of all shards.
#[derive(Debug, Default)]
pub(super) struct Queues(Mutex<BTreeMap<NodeId, PeerLinks>>);

#[derive(Debug, Default)]
struct PeerLinks {
    links: [Vec<Weak<Gauge>>; CLASSES.len()],
    dropped: u64,
}

/// The queues to one broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerQueues {
    pub node: NodeId,
    /// By class, the most important first.
    pub classes: Vec<(Class, QueueReading)>,
    /// Messages dropped since the start: the queue was full, or there was no connection.
    pub dropped: u64,
}

/// The queues of one class, summed over all shards.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueReading {
    /// How many connections there should be: one for each shard.
    pub links: usize,
    /// How many there are.
    pub connected: usize,
    /// Waiting envelopes.
    pub envelopes: usize,
    /// Their bytes.
    pub bytes: usize,
}

impl Queues {
    pub(super) fn register(&self, node: NodeId, class: Class, gauge: &Arc<Gauge>) {
        let mut known = self.0.lock();
        let links = &mut known.entry(node).or_default().links[place(class)];
        links.retain(|link| link.strong_count() > 0);
        links.push(Arc::downgrade(gauge));
    }

    pub(super) fn dropped(&self, node: NodeId, messages: u64) {
        self.0.lock().entry(node).or_default().dropped += messages;
    }

    pub(super) fn read(&self) -> Vec<PeerQueues> {
        let mut known = self.0.lock();
        // A removed broker has no connections, and its number is never used again.
        known.retain(|_, known| known.links.iter().flatten().any(|link| link.strong_count() > 0));
        known
            .iter_mut()
            .map(|(node, known)| {
                let classes = CLASSES.into_iter().zip(&mut known.links);
                PeerQueues {
                    node: *node,
                    classes: classes.map(|(class, links)| (class, sum(links))).collect(),
                    dropped: known.dropped,
                }
            })
            .collect()
    }
}

fn sum(links: &mut Vec<Weak<Gauge>>) -> QueueReading {
    links.retain(|link| link.strong_count() > 0);
    let mut sum = QueueReading::default();
    for link in links.iter().filter_map(Weak::upgrade) {
        let (connected, envelopes, bytes) = link.read();
        sum.links += 1;
        sum.connected += usize::from(connected);
        sum.envelopes += envelopes;
        sum.bytes += bytes;
    }
    sum
}
