//! The demotions and releases of brokers, and removals that are blocked or cancelled.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_proto::{methods, v1 as wire};

use super::cluster::non_empty;
use crate::admin::Admin;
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

/// The outcome of [`Admin::remove_node_with_upgrade`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "the removal has not begun if `retry_after` is set"]
pub struct Removal {
    /// The broker has already left the cluster, because another one replaced it.
    pub retired: bool,
    /// The brokers that block the removal. If there are any, it activates format level 4.
    pub blocked_by: Vec<i32>,
    /// The brokers that must then be upgraded before they can return.
    pub excluded: Vec<i32>,
    /// Set if nothing was changed, because these brokers have not yet been down for a minute.
    pub retry_after: Option<Duration>,
    /// Why the level cannot be activated, although the removal is blocked.
    pub warning: Option<String>,
}

impl Admin {
    /// The demoted brokers, by node id. Brokers before release 0.6.0 report none.
    ///
    /// # Errors
    /// The call failed.
    pub async fn demotions(&self) -> Result<BTreeMap<i32, Demotion>, Error> {
        let nodes = self.cluster_state().await?.nodes;
        Ok(nodes.into_iter().filter_map(|node| Some((node.node_id, node.demotion?))).collect())
    }

    /// The brokers that have not confirmed all earlier changes of topics, users and ACLs, after a wait of up to 2 s. Call it
    /// after you revoke access: a broker that is cut off from all others keeps its old users.
    ///
    /// # Errors
    /// `Unsupported` before release 0.6.0; or there is no controller.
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
    /// `Unsupported` before release 0.6.0; `Denied`, or the call failed.
    pub async fn kafka_settings(&self, address: Option<&str>) -> Result<BTreeMap<String, String>, Error> {
        let request = wire::DescribeKafkaSettingsRequest {};
        let response = self.call_broker(address, methods::DESCRIBE_KAFKA_SETTINGS, request).await?;
        Ok(response.settings.into_iter().collect())
    }

    /// The release of each broker that responds, by node id. Requires the permission to describe the cluster.
    ///
    /// # Errors
    /// `Unsupported` if the broker's release has no statistics; or the call failed.
    pub async fn node_releases(&self) -> Result<BTreeMap<i32, String>, Error> {
        let request = wire::GetStatisticsRequest { brokers: true, ..Default::default() };
        let brokers = self.client().call(methods::GET_STATISTICS, request).await?.brokers;
        Ok(brokers.into_iter().map(|it| (it.node_id, it.version)).collect())
    }

    /// As [`Admin::remove_node`]. Below format level 4, brokers that are down can block a removal forever. In that case, this
    /// activates level 4, which cannot be undone. Repeat the call while [`Removal::retry_after`] is set.
    ///
    /// # Errors
    /// As for [`Admin::remove_node`].
    pub async fn remove_node_with_upgrade(&self, node: i32, validate_only: bool) -> Result<Removal, Error> {
        let request = wire::RemoveNodeRequest { node_id: node, validate_only, allow_upgrade: true };
        let wire::RemoveNodeResponse { retired, blocked_by, excluded, wait_ms, warning } =
            self.client().call(methods::REMOVE_NODE, request).await?;
        let retry_after = (wait_ms > 0).then_some(Duration::from_millis(wait_ms));
        Ok(Removal { retired, blocked_by, excluded, retry_after, warning: non_empty(warning) })
    }

    /// Keeps a broker that is being removed; finished moves are not undone. Returns whether that activates format level 4. With
    /// `validate_only`, changes nothing.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the broker is not being removed; or as for [`Admin::upgrade_cluster`].
    pub async fn cancel_removal(&self, node: i32, validate_only: bool) -> Result<bool, Error> {
        let request = wire::CancelRemovalRequest { node_id: node, validate_only };
        Ok(self.client().call(methods::CANCEL_REMOVAL, request).await?.activates_level)
    }
}
