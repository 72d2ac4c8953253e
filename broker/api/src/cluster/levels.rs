//! `UpgradeCluster`, which alone activates a format level above the floor.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{LEVEL, Request};
use caudal_proto::{methods, v1};

use super::{control, moves};
use crate::RequestContext;
use crate::errors::Failed;

impl RequestContext {
    /// Activates the newest format level of this release, and waits until the live brokers use it.
    ///
    /// # Errors
    /// A broker runs an older release or does not respond, or there is no controller.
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
            self.confirm_releases().await?;
            if !request.validate_only {
                moves::decide(self, Request::UseLevel(LEVEL)).await?;
                tracing::warn!(
                    "the cluster now uses format level {LEVEL}, and cannot be rolled back to a release without it"
                );
                control::wait_for_brokers(self, self.views.catalog().revision()).await;
            }
        }
        Ok(v1::UpgradeClusterResponse { previous_format_level, format_level: LEVEL })
    }

    /// Asks every broker, because the catalog learns of a downgrade only after the broker has started.
    async fn confirm_releases(&self) -> Result<(), Refusal> {
        let request = v1::DescribeClusterRequest {};
        for (node, response) in self.query_others(methods::DESCRIBE_CLUSTER, &request, |_| true).await {
            let unknown = |failed| Refusal::InvalidArgument {
                field: format!("node {node}"),
                why: format!(
                    "cannot confirm its release, because {}: try again when it runs, or remove it with \
                     `caudal cluster remove {node}` if it will not return",
                    self.why_missing(node, &failed)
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
