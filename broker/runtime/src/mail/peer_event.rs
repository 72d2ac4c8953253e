//! What a shard learns about other brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId};
use caudal_proto::peer::{Beat, Message, PartitionStatus};

/// One event for a shard.
#[derive(Debug, Clone, PartialEq)]
pub enum PeerEvent {
    /// Messages for partitions of this shard, in the order of their connection.
    Messages {
        /// The broker that sent them.
        from: NodeId,
        /// Never empty.
        messages: Vec<Message>,
    },
    /// Heartbeats for partitions of this shard, and answers to heartbeats.
    Heartbeats {
        /// The broker that sent them.
        from: NodeId,
        /// Never empty.
        heartbeats: Vec<Beat>,
    },
    /// Statuses of partitions from the broker that leads them. Only the first shard gets them.
    Statuses {
        /// The broker that leads them.
        from: NodeId,
        /// Never empty.
        statuses: Vec<PartitionStatus>,
    },
    /// The addresses of the other brokers, for `Peers::set_addresses`. Every shard gets them.
    Addresses(Arc<BTreeMap<NodeId, String>>),
    /// A broker is up. Every shard learns it before the messages that follow.
    Up(NodeId),
    /// A broker's process has ended, or it is silent. Every shard learns it.
    Down(NodeId),
    /// Messages of this shard that were dropped: the queue was full, or there is no connection.
    Dropped {
        /// The broker they were for.
        to: NodeId,
        /// Never empty.
        messages: Vec<Undelivered>,
    },
}

/// A message that was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Undelivered {
    /// Its partition.
    pub partition: PartitionId,
    /// The replica that it was for.
    pub replica: ReplicaId,
}

impl Undelivered {
    /// The dropped `message`; `None` if it names no partition.
    pub(crate) fn of(message: &Message) -> Option<Undelivered> {
        Some(Undelivered {
            partition: PartitionId::of_fields(&message.topic_id, message.partition)?,
            replica: ReplicaId(message.to),
        })
    }
}
