//! Messages between the shards of one broker.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, ShardId};
use caudal_broker_log::Acceptance;
use caudal_broker_state::{Catalog, ReplicaReport, TopicConfig};

use caudal_proto::peer;

use super::placement::ReplicaPlacement;

/// A message from one shard to another. Those of the control partition's shard arrive in the order of the catalog's revisions.
#[derive(Debug, Clone)]
pub enum ShardMessage {
    /// This broker has a replica of the partition; or its placement or configuration has changed.
    Assign {
        partition: PartitionId,
        /// The replicas, and where they live.
        placement: Arc<ReplicaPlacement>,
        config: Arc<TopicConfig>,
        /// The topic's name, for messages.
        topic: Arc<str>,
        /// The lost offsets that an operator has accepted. They concern the log, so the shard takes them from here.
        accepted_losses: Acceptance,
    },
    /// The topic was deleted, or the replica here was removed.
    Delete {
        partition: PartitionId,
        /// The removed replica.
        replica: ReplicaId,
        /// Whether another replica of the partition takes its place on this broker.
        is_replaced: bool,
    },
    /// The cluster has given this broker its id.
    Registered(NodeId),
    /// The brokers that should not lead, and those of them that are being removed or were replaced.
    Draining { unfit: Arc<BTreeSet<NodeId>>, leaving: Arc<BTreeSet<NodeId>> },
    /// The catalog, for shards with partitions that hold consumer groups.
    Topics(Arc<Catalog>),
    /// The catalog has every command that was committed before this broker started. Sent once, after their assignments.
    CaughtUp(Arc<Catalog>),
    /// This shard has decided to delete records, and asks whether the catalog is current.
    ConfirmCatalog(ShardId),
    /// The response. It follows the assignments of every command that was committed before the request.
    CatalogConfirmed,
    /// A message about a transaction, for a partition if this broker leads it.
    Transaction(PartitionId, Box<peer::Transaction>),
    /// The controller orders a replica to stay out of Raft, because a recovery will follow.
    Hold { partition: PartitionId, replica: ReplicaId },
    /// All replicas of a shard that have no leader or do not take part.
    Reports {
        shard: ShardId,
        /// The report of each one.
        reports: Vec<(PartitionId, ReplicaReport)>,
    },
}
