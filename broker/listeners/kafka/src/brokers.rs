//! The addresses at which Kafka clients reach the brokers of the cluster.

use std::sync::Arc;

use bytestring::ByteString;
use caudal_kafka::messages::leader::NodeEndpoint;

use crate::ids::NodeId;
use crate::runtime::isolation::is_isolated;
use crate::runtime::peers::Transport;
use crate::runtime::views::Views;

/// The addresses of Kafka listeners: this broker's own, and those that the other brokers report.
pub struct Brokers {
    /// The position of the listener that the clients are connected to. They get the address of the same listener of each
    /// broker.
    listener: usize,
    /// HOST:PORT, as clients reach this broker.
    own: String,
    transport: Arc<Transport>,
    views: Arc<Views>,
}

impl Brokers {
    /// For clients of the listener at this position, who reach this broker at `own`.
    pub fn new((listener, own): (usize, String), transport: Arc<Transport>, views: Arc<Views>) -> Brokers {
        Brokers { listener, own, transport, views }
    }

    /// The address of a broker; `None` if it is down or has no Kafka listener. An isolated broker cannot tell which
    /// brokers are down, and its clients may well reach them: it reports their last known addresses.
    fn address(&self, node: NodeId) -> Option<String> {
        Some(match Some(node) == self.views.node() {
            true => self.own.clone(),
            false => {
                let all = self.transport.directory().kafka_address(node);
                let all = all.filter(|_| self.views.is_up(node) || is_isolated(&self.views))?;
                // A broker with fewer listeners: its last one.
                let address = all.split(',').nth(self.listener).or_else(|| all.split(',').next_back())?;
                address.to_owned()
            }
        })
    }

    /// The same with its number and rack.
    pub(super) fn endpoint(&self, node: NodeId) -> Option<NodeEndpoint> {
        let address = self.address(node)?;
        let (host, port) = address.rsplit_once(':')?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let rack = self.views.catalog().member(node).and_then(|member| member.rack.clone());
        Some(NodeEndpoint {
            node_id: node.0,
            host: host.into(),
            port: port.parse().ok()?,
            rack: rack.map(ByteString::from),
        })
    }

    /// HOST:PORT of all brokers that clients may be able to reach.
    pub fn addresses(&self) -> Vec<String> {
        self.views.catalog().members().filter_map(|member| self.address(member.id)).collect()
    }

    /// All brokers that clients may be able to reach.
    pub(super) fn all(&self) -> Vec<NodeEndpoint> {
        let catalog = self.views.catalog();
        catalog.members().filter_map(|member| self.endpoint(member.id)).collect()
    }
}
