//! Format levels: a request waits for the level that it needs, and `UpgradeCluster` activates the newest.

use std::future::ready;
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{GroupReply, GroupRequest, LEVEL, Member, Reply, Request};
use caudal_proto::{methods, v1};
use tokio::time::sleep;

use super::{control, moves};
use crate::RequestContext;
use crate::access::check::Allowed;
use crate::errors::Failed;
use crate::limits::{LEVEL_CHECK_MS, LEVEL_WAIT_MS};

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
        self.require_level(LEVEL).await?;
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::UPGRADE_CLUSTER, &request).await?
        {
            return Ok(response);
        }
        let previous_format_level = self.views.catalog().level_in_use();
        if previous_format_level < LEVEL {
            self.confirm_releases().await?;
        }
        if !request.validate_only && previous_format_level < LEVEL {
            moves::decide(self, Request::UseLevel(LEVEL)).await?;
            self.wait_for_level(|| self.views.catalog().level_in_use() >= LEVEL).await?;
            control::wait_for_brokers(self, self.views.catalog().revision()).await;
        }
        Ok(v1::UpgradeClusterResponse { previous_format_level, format_level: LEVEL })
    }

    /// Asks each broker, because the catalog learns of a downgrade only after the broker has started.
    async fn confirm_releases(&self) -> Result<(), Refusal> {
        let request = v1::DescribeClusterRequest {};
        for (node, response) in
            self.query_others(methods::DESCRIBE_CLUSTER, &request, |it| !it.removing).await
        {
            let unknown = |failed| Refusal::InvalidArgument {
                field: format!("node {node}"),
                why: format!(
                    "cannot confirm its release, because {}: try again when it runs, or remove it with \
                     `caudal cluster remove {node}` if it will not return",
                    self.why_missing(node, &failed)
                ),
            };
            if response.map_err(unknown)?.supported_format_level < LEVEL {
                return Err(Refusal::OldBroker { node });
            }
        }
        Ok(())
    }

    /// Checks that every broker supports a level. Call it before forwarding a request whose fields an older leader would ignore.
    pub(crate) async fn require_level(&self, level: u32) -> Result<(), Refusal> {
        self.at_its_level(|| ready(self.views.catalog().check_level(level))).await
    }

    /// Sends a request to the control partition on this broker.
    pub(super) async fn call_controller(
        &self,
        allowed: Allowed,
        request: &Request,
    ) -> Result<Reply, Refusal> {
        if let Request::CreateTopics { .. } = request {
            // Defaults that need a level are left out while a founder's level is unknown. That is no reason to fail.
            let is_settled = |member: &Member| member.has_announced() || !self.views.is_up(member.id);
            let _ = self.wait_for_level(|| self.views.catalog().members().all(is_settled)).await;
        }
        self.at_its_level(|| self.shards.with(allowed).control(request.clone())).await
    }

    /// Sends a request to a coordinator on this broker.
    pub(crate) async fn call_coordinator(
        &self,
        allowed: Allowed,
        home: PartitionId,
        request: GroupRequest,
    ) -> Result<GroupReply, Refusal> {
        self.at_its_level(|| self.shards.with(allowed).group(home, request.clone())).await
    }

    async fn wait_for_level(&self, is_reached: impl Fn() -> bool) -> Result<(), Refusal> {
        self.at_its_level(|| ready(is_reached().then_some(()).ok_or(Refusal::LevelRises))).await
    }

    /// Repeats an attempt while the cluster activates a level for it. Such an attempt has had no other effect.
    async fn at_its_level<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, Refusal>
    where
        F: Future<Output = Result<T, Refusal>>,
    {
        for _ in 0..LEVEL_WAIT_MS / LEVEL_CHECK_MS {
            match attempt().await {
                Err(Refusal::LevelRises) => {}
                outcome => return outcome,
            }
            sleep(Duration::from_millis(LEVEL_CHECK_MS)).await;
        }
        Err(Refusal::LevelRises)
    }
}
