//! The addresses at which Kafka clients reach the brokers of the cluster.

use std::sync::atomic::Ordering::Relaxed;

use bytestring::ByteString;
use caudal_broker_api::cluster::NodeId;
use caudal_broker_api::topics::PartitionId;
use caudal_kafka::messages::leader::NodeEndpoint;

use crate::Kafka;
use crate::limits::DOWN_BROKER_LISTED_MS;

impl Kafka {
    /// A broker's endpoint at the position of the one that this client is connected to; `None` if it cannot be reached.
    pub(super) fn endpoint(&self, node: NodeId) -> Option<NodeEndpoint> {
        self.endpoint_at(node, &self.context.kafka_address(node, self.endpoint)?)
    }

    fn endpoint_at(&self, node: NodeId, address: &str) -> Option<NodeEndpoint> {
        let (host, port) = address.rsplit_once(':')?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let rack = self.context.rack(node).map(ByteString::from);
        Some(NodeEndpoint { node_id: node.0, host: host.into(), port: port.parse().ok()?, rack })
    }

    /// All brokers that clients may be able to reach.
    pub(super) fn brokers(&self) -> Vec<NodeEndpoint> {
        self.context.brokers().iter().filter_map(|member| self.endpoint(member.id)).collect()
    }

    /// The same, and the brokers that have just gone down. librdkafka 2.16 discards a broker that the metadata omits, and then
    /// never completes a `send_offsets_to_transaction` that was waiting for it.
    pub(super) fn recent_brokers(&self) -> Vec<NodeEndpoint> {
        let endpoint = |node| {
            self.endpoint_at(
                node,
                &self.context.recent_kafka_address(node, self.endpoint, DOWN_BROKER_LISTED_MS)?,
            )
        };
        self.context.brokers().iter().filter_map(|member| endpoint(member.id)).collect()
    }

    /// Takes the name of the client's software from `ApiVersions`.
    pub(super) fn note_software(&self, name: &str) {
        self.is_librdkafka.store(name.contains("rdkafka") || name.starts_with("confluent-kafka"), Relaxed);
    }

    /// The broker that clients see as the controller. Any broker will do, because it forwards what the real leader decides.
    /// An isolated broker names none.
    pub(super) fn controller(&self, brokers: &[NodeEndpoint]) -> i32 {
        if self.context.redirects_clients() {
            return -1;
        }
        let leader = self.context.leader(PartitionId::CONTROL).0.map(|node| node.0);
        let is_there = |node: &i32| brokers.iter().any(|broker| broker.node_id == *node);
        leader.filter(is_there).unwrap_or(self.context.node())
    }
}
