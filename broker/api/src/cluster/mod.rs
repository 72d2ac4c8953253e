//! The brokers of the cluster, the leaders of partitions, and the operations that change them.

mod annotations;
pub mod balancer;
pub(crate) mod control;
mod demotions;
mod describe;
mod levels;
mod losses;
mod lost_offsets;
mod lost_transactions;
pub(crate) mod members;
mod move_rate;
mod moves;
mod pending;
mod problems;
pub mod readiness;
mod recover;
mod remote_topics;
mod removal;
mod scrub;
mod throttles;

use caudal_broker_base::ids::PartitionId;
pub use caudal_broker_base::ids::{NodeId, ReplicaId};
pub use caudal_broker_state::Member;
use caudal_proto::v1;

pub use self::describe::{LocalReplica, Quorum};
use crate::RequestContext;
use crate::topics::locate;

impl RequestContext {
    pub fn describe_kafka_settings(&self) -> v1::DescribeKafkaSettingsResponse {
        v1::DescribeKafkaSettingsResponse {
            settings: self.about.kafka_settings.clone().into_iter().collect(),
        }
    }

    /// How many brokers can hold replicas of a new topic.
    pub fn brokers_for_replicas(&self) -> i32 {
        let takers = self.views.catalog().takers(|_| true);
        i32::try_from(takers.up.len() + takers.spare.len()).unwrap_or(i32::MAX)
    }

    pub fn rack(&self, node: NodeId) -> Option<String> {
        self.views.catalog().member(node)?.rack.clone()
    }

    /// Whether this broker is isolated or has withdrawn, so that clients should use the others.
    pub fn redirects_clients(&self) -> bool {
        self.views.redirects_clients()
    }

    /// Whether this broker has just founded a cluster, and may yet exit because it belongs to another one. A topic would prevent
    /// that, so none may be created automatically.
    pub fn is_unconfirmed(&self) -> bool {
        self.clock.now().mono_ms < self.about.unconfirmed_until_ms && self.views.is_blank()
    }

    /// HOST:PORT of a broker's Kafka endpoint at this position; `None` if it is down or has no Kafka listener. An isolated broker
    /// cannot tell which brokers are down, and its clients may well reach them: it reports their last known addresses.
    pub fn kafka_address(&self, node: NodeId, endpoint: usize) -> Option<String> {
        self.known_kafka_address(node, endpoint)
            .filter(|_| self.views.is_running(node) || self.redirects_clients())
    }

    /// As [`RequestContext::kafka_address`], but also for a broker that went down within the last `ms`.
    pub fn recent_kafka_address(&self, node: NodeId, endpoint: usize, ms: u64) -> Option<String> {
        // Its successor may have the same address.
        if !self.is_up(node) && self.views.catalog().member(node).is_some_and(|it| it.replaced_by.is_some()) {
            return None;
        }
        let was_up = self.views.was_up_since(node, self.clock.now().mono_ms.saturating_sub(ms));
        self.known_kafka_address(node, endpoint)
            .filter(|_| was_up || self.views.is_running(node) || self.redirects_clients())
    }

    fn known_kafka_address(&self, node: NodeId, endpoint: usize) -> Option<String> {
        let own = self.about.endpoints.get("kafka")?.get(endpoint)?;
        if Some(node) == self.views.node() {
            return Some(own.clone());
        }
        let all = self.about.directory.kafka_address(node)?;
        // A broker with fewer endpoints: its last one.
        all.split(',').nth(endpoint).or_else(|| all.split(',').next_back()).map(str::to_owned)
    }

    /// The leader of a partition, if it has one, and its leader epoch.
    pub fn leader(&self, id: PartitionId) -> (Option<NodeId>, i32) {
        let (leader, term) = self.views.leader(id);
        (leader, locate::epoch(term))
    }

    /// The ids of a partition's replicas that its leader reports as not in sync.
    pub fn lagging_replicas(&self, id: PartitionId) -> Vec<u64> {
        self.views.status(id).map(|status| status.behind).unwrap_or_default()
    }

    /// Waits until this broker knows that `node` leads a partition.
    pub async fn wait_for_leader(&self, id: PartitionId, node: NodeId) {
        let mut changes = self.views.changes();
        while self.views.leader(id).0 != Some(node) && changes.changed().await.is_ok() {}
    }
}
