//! `UpgradeCluster`, which alone activates a format level above the floor.

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{LEVEL, Request};
use caudal_proto::{methods, v1};

use super::{control, moves};
use crate::RequestContext;
use crate::errors::{Failed, invalid};

impl RequestContext {
    /// Activates the newest format level of this release, and waits until the live brokers use it.
    ///
    /// # Errors
    /// A broker runs an older release or does not respond, one that is left out is up, or there is no controller.
    pub async fn upgrade_cluster(
        &self,
        request: v1::UpgradeClusterRequest,
    ) -> Result<v1::UpgradeClusterResponse, Failed> {
        self.on_cluster()?;
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::UPGRADE_CLUSTER, &request).await?
        {
            return Ok(response);
        }
        let previous_format_level = self.views.catalog().level_in_use();
        if previous_format_level < LEVEL {
            let without: Vec<NodeId> = request.without_node_ids.iter().copied().map(NodeId).collect();
            without.iter().try_for_each(|node| self.check_down(*node))?;
            self.confirm_releases(&without).await?;

            if !request.validate_only {
                let activation = if without.is_empty() {
                    Request::UseLevel(LEVEL)
                } else {
                    Request::UseLevelWithout(LEVEL, without)
                };
                moves::decide(self, activation).await?;
                tracing::warn!(
                    "the cluster now uses format level {LEVEL}, and cannot be rolled back to a release without it"
                );
                control::wait_for_brokers(self, self.views.catalog().revision()).await;
            }
        }
        Ok(v1::UpgradeClusterResponse { previous_format_level, format_level: LEVEL })
    }

    /// A running broker of an older release would exit at the activation.
    fn check_down(&self, node: NodeId) -> Result<(), Refusal> {
        if self.views.catalog().member(node).is_none() {
            return Err(invalid(
                "without",
                format!("node {node} does not exist: see `caudal cluster nodes`"),
            ));
        }
        if self.is_up(node) {
            return Err(invalid(
                "without",
                format!("node {node} is up: only a broker that is down can be left out"),
            ));
        }
        Ok(())
    }

    /// Asks every broker, because the catalog learns of a downgrade only after the broker has started.
    async fn confirm_releases(&self, without: &[NodeId]) -> Result<(), Refusal> {
        let request = v1::DescribeClusterRequest {};
        let responses =
            self.query_others(methods::DESCRIBE_CLUSTER, &request, |it| !without.contains(&it.id));
        for (node, response) in responses.await {
            let left_out: Vec<String> = without.iter().chain([&node]).map(NodeId::to_string).collect();
            let unknown = |failed| Refusal::InvalidArgument {
                field: format!("node {node}"),
                why: format!(
                    "cannot confirm its release, because {}: try again when it runs, or leave it out with \
                     `caudal cluster upgrade --without {}`, after which it can return only with this release",
                    self.why_missing(node, &failed),
                    left_out.join(",")
                ),
            };
            let response = response.map_err(unknown)?;
            // A wiped broker responds at the address of its predecessor.
            if response.node_id != node.0 {
                return Err(unknown(Failed::Here(Refusal::TimedOut)));
            }
            if response.node_format_level < LEVEL {
                return Err(Refusal::OldBroker { node });
            }
        }
        Ok(())
    }
}
