//! The demotions and releases of brokers, and their removal.

use std::collections::BTreeMap;

use caudal_proto::{methods, v1 as wire};

use super::cluster::non_empty;
use crate::admin::{Admin, RunMode};
use crate::error::Error;

/// A broker that leads only the partitions which no other broker can lead.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Demotion {
    /// Such as `broken-link`. Later releases may add reasons.
    pub reason: String,
    /// The cause has ended, and the broker returns if it stays stable.
    pub is_recovering: bool,
}

/// The outcome of [`Admin::remove_node`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Removal {
    /// The broker has already left the cluster, because another one replaced it.
    pub retired: bool,
    /// What an operator should know, such as that too few brokers remain.
    pub warning: Option<String>,
}

impl Admin {
    /// The demoted brokers, by node id.
    ///
    /// # Errors
    /// The call failed.
    pub async fn demotions(&self) -> Result<BTreeMap<i32, Demotion>, Error> {
        let nodes = self.describe_cluster().await?.nodes;
        Ok(nodes.into_iter().filter_map(|node| Some((node.node_id, node.demotion?))).collect())
    }

    /// The brokers that have not confirmed all earlier changes of topics, users and ACLs, after a wait of up to 2 s. Call it
    /// after you revoke access: a broker that is cut off from all others keeps its old users.
    ///
    /// # Errors
    /// There is no controller.
    pub async fn outdated_nodes(&self) -> Result<Vec<i32>, Error> {
        Ok(self
            .client()
            .call(methods::LIST_OUTDATED_NODES, wire::ListOutdatedNodesRequest {})
            .await?
            .node_ids)
    }

    /// The settings and limits that Kafka's clients notice, with the names and units of Kafka's broker settings. They are
    /// those of the broker at `address`, or else of any broker. Requires `describe-configs` on the cluster.
    ///
    /// # Errors
    /// `Denied`, or the call failed.
    pub async fn kafka_settings(&self, address: Option<&str>) -> Result<BTreeMap<String, String>, Error> {
        let request = wire::DescribeKafkaSettingsRequest {};
        let response = self.call_broker(address, methods::DESCRIBE_KAFKA_SETTINGS, request).await?;
        Ok(response.settings.into_iter().collect())
    }

    /// The release of each broker that responds, by node id. Requires the permission to describe the cluster.
    ///
    /// # Errors
    /// The call failed.
    pub async fn node_releases(&self) -> Result<BTreeMap<i32, String>, Error> {
        let request = wire::GetStatisticsRequest { brokers: true, ..Default::default() };
        let brokers = self.client().call(methods::GET_STATISTICS, request).await?.brokers;
        Ok(brokers.into_iter().map(|it| (it.node_id, it.version)).collect())
    }

    /// Moves a broker's replicas to others, and then removes the broker permanently.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the other brokers cannot take over.
    pub async fn remove_node(&self, node: i32, mode: impl Into<RunMode>) -> Result<Removal, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request = wire::RemoveNodeRequest { node_id: node, validate_only, ..Default::default() };
        let response = self.client().call(methods::REMOVE_NODE, request).await?;
        Ok(Removal { retired: response.retired, warning: non_empty(response.warning) })
    }

    /// Keeps a broker that is being removed; finished moves are not undone.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the broker is not being removed.
    pub async fn cancel_removal(&self, node: i32, mode: impl Into<RunMode>) -> Result<(), Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request = wire::CancelRemovalRequest { node_id: node, validate_only };
        self.client().call(methods::CANCEL_REMOVAL, request).await.map(drop)
    }
}
