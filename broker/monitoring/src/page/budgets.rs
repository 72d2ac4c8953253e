//! Memory in use and its limits (`limits.rs`), and the length of queues and their limits.

use std::fmt;

use caudal_broker_node::ShardStats;
use caudal_broker_runtime::meters::Meters;
use caudal_proto::peer::Class;

use super::{Relaxed, Sums, Writer, f, labelled};
use crate::monitor::RunningBroker;
use caudal_broker_api::budget::Sizes;
use caudal_broker_api::limits;

pub(super) fn write(
    broker: &RunningBroker,
    meters: &Meters,
    stats: &[ShardStats],
    writer: &mut Writer<'_>,
) -> fmt::Result {
    let (mut used, mut limit) = (Sums::new(), Sums::new());
    let mut budget = |name, bytes: usize, max: usize, times: usize| {
        used.insert(name, bytes as f64);
        limit.insert(name, max as f64 * times as f64);
    };
    let shards = meters.shards.len();
    let sizing = broker.views.sizing;
    let uncommitted: u64 = stats.iter().map(|shard| shard.uncommitted_bytes).sum();
    budget("uncommitted", uncommitted as usize, sizing.shard_memory().uncommitted_bytes as usize, shards);
    let partial = meters.shards.iter().map(|shard| shard.partial_bytes.bytes()).sum();
    let sizes = Sizes::new(sizing);
    budget("incomplete_requests", partial, sizes.requests.broker.min(shards * sizes.incomplete_per_shard), 1);
    let outstanding = meters.shards.iter().map(|shard| shard.unread_bytes.bytes()).sum();
    let connections: usize = meters.shards.iter().map(|shard| shard.connections.load(Relaxed)).sum();
    let responses_max = sizes.responses.broker + sizes.response_reserve.broker;
    budget("responses", outstanding, responses_max.min(connections * limits::RESPONSE_BYTES_MAX), 1);
    let backlogs: Vec<_> = broker.mailboxes.iter().map(|mailbox| mailbox.backlog()).collect();
    let lying = backlogs.iter().map(|backlog| backlog.bytes).sum();
    budget("peer_backlog", lying, sizing.peer_backlog_bytes(), shards);
    let lying = backlogs.iter().map(|backlog| backlog.control_bytes).sum();
    budget("peer_control_backlog", lying, sizing.peer_control_backlog_bytes(), shards);
    let queues = broker.transport.queues();
    let (mut control, mut bulk) = ((0, 0), (0, 0));
    for (class, reading) in queues.iter().flat_map(|peer| &peer.classes) {
        let sum = if matches!(class, Class::Appends | Class::Bulk) { &mut bulk } else { &mut control };
        *sum = (sum.0 + reading.bytes, sum.1 + reading.links);
    }
    budget("peer_queues", bulk.0, sizing.peer_queue_bytes(), bulk.1);
    budget("peer_control_queues", control.0, limits::PEER_CONTROL_QUEUE_BYTES_MAX, control.1);
    writer.one(&f::MEMORY_SETTING, sizing.memory_bytes as f64)?;
    labelled(writer, &f::MEMORY, "budget", &used)?;
    labelled(writer, &f::MEMORY_LIMIT, "budget", &limit)?;
    let calls: usize = broker.handle.waiting().sum();
    let waiting = Sums::from([("calls", calls as f64), ("reads", broker.readers.waiting() as f64)]);
    let most = Sums::from([
        ("calls", (shards * limits::SHARD_INBOX_MAX) as f64),
        ("reads", limits::READS_WAITING_MAX as f64),
    ]);
    labelled(writer, &f::QUEUE, "queue", &waiting)?;
    labelled(writer, &f::QUEUE_LIMIT, "queue", &most)?;
    writer.one(&f::PRODUCERS, stats.iter().map(|shard| shard.producers).sum::<u64>() as f64)
}
