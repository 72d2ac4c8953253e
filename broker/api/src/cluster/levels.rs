//! Format levels: a request waits for the level that it needs, and `UpgradeCluster` activates the newest.

use std::future::ready;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_node::balancer::limits::STABLE_MS;
use caudal_broker_state::{
    BALANCER_LEVEL, BalancerRequest, GroupReply, GroupRequest, LEVEL, Member, Reply, Request,
};
use caudal_display::duration::show_duration;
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
        if self.abandoned_brokers().is_empty() {
            self.require_level(LEVEL).await?;
        }
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::UPGRADE_CLUSTER, &request).await?
        {
            return Ok(response);
        }
        let previous_format_level = self.views.catalog().level_in_use();
        if previous_format_level < LEVEL {
            self.activate_level(LEVEL, request.validate_only).await?;
        }
        Ok(v1::UpgradeClusterResponse { previous_format_level, format_level: LEVEL })
    }

    /// Activates a level on the controller. Every broker must support it, except dead ones that are being removed. With
    /// `validate_only`, it does not matter yet for how long those have been down.
    pub(super) async fn activate_level(&self, level: u32, validate_only: bool) -> Result<(), Refusal> {
        let excluded = self.abandoned_brokers();
        if excluded.is_empty() {
            self.require_level(level).await?;
        }
        self.confirm_releases(level, |it| !it.removing || self.is_up(it.id)).await?;
        if validate_only {
            return Ok(());
        }
        if !excluded.is_empty() {
            if let Some((ms, node)) = self.longest_wait(&excluded).await {
                let why = format!(
                    "it runs an older release, and has been down for less than a minute: try again in {}",
                    show_duration(ms.cast_signed())
                );
                return Err(Refusal::InvalidArgument { field: format!("node {node}"), why });
            }
            self.use_level(BALANCER_LEVEL, Request::Balancer(BalancerRequest::UseLevelWithout(excluded)))
                .await?;
        }
        self.use_level(level, Request::UseLevel(level)).await
    }

    /// Sends the request that activates a level, unless it is active, and waits until the live brokers use it.
    pub(super) async fn use_level(&self, level: u32, request: Request) -> Result<(), Refusal> {
        let is_active = || self.views.catalog().level_in_use() >= level;
        if !is_active() {
            moves::decide(self, request).await?;
            self.wait_for_level(is_active).await?;
            control::wait_for_brokers(self, self.views.catalog().revision()).await;
        }
        Ok(())
    }

    /// The brokers that hold back the balancer's level, although they are down and being removed.
    fn abandoned_brokers(&self) -> Vec<NodeId> {
        let catalog = self.views.catalog();
        let old = catalog.members().filter(|it| it.level < BALANCER_LEVEL && !catalog.has_balancer());
        old.filter(|it| it.removing && !self.is_up(it.id)).map(|it| it.id).collect()
    }

    /// The milliseconds until the last of these brokers has been down long enough to be left behind; `None` if all have.
    pub(super) async fn longest_wait(&self, nodes: &[NodeId]) -> Option<(u64, NodeId)> {
        let (status, _) = self.current_status().await;
        let down_ms =
            |node: NodeId| status.brokers.iter().find(|it| it.node == node).and_then(|it| it.down_ms);
        let waits = nodes.iter().map(|node| (STABLE_MS.saturating_sub(down_ms(*node).unwrap_or(0)), *node));
        waits.max().filter(|(ms, _)| *ms > 0)
    }

    /// Asks each of these brokers, because the catalog learns of a downgrade only after the broker has started.
    pub(super) async fn confirm_releases(
        &self,
        level: u32,
        filter: impl Fn(&Member) -> bool,
    ) -> Result<(), Refusal> {
        let request = v1::DescribeClusterRequest {};
        for (node, response) in self.query_others(methods::DESCRIBE_CLUSTER, &request, filter).await {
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
            if response.node_format_level < level {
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
