//! Requests that change what the balancer does.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_state::{BalancerChange, BalancerMode, BalancerRequest, Plan, Reply, Request};
use caudal_proto::{methods, v1};

use super::mode_name;
use crate::RequestContext;
use crate::cluster::{control, moves, throttles};
use crate::errors::{Failed, Refusal, invalid};

impl RequestContext {
    /// Changes the balancer's settings.
    ///
    /// # Errors
    /// A value is out of range, or there is no controller.
    pub async fn configure_balancer(
        &self,
        request: v1::ConfigureBalancerRequest,
    ) -> Result<v1::ConfigureBalancerResponse, Failed> {
        if let Some(response) =
            self.forward(PartitionId::CONTROL, methods::CONFIGURE_BALANCER, &request).await?
        {
            return Ok(response);
        }
        let v1::ConfigureBalancerRequest { mode, paused, dead_after_ms, bytes_per_second, validate_only } =
            request;
        let mode = match v1::BalancerMode::try_from(mode) {
            Ok(v1::BalancerMode::Unspecified) => None,
            Ok(v1::BalancerMode::Manual) => Some(BalancerMode::Manual),
            Ok(v1::BalancerMode::Repair) => Some(BalancerMode::Repair),
            Ok(v1::BalancerMode::Full) => Some(BalancerMode::Full),
            Err(_) => return Err(invalid("mode", format!("{mode} is not a known mode")).into()),
        };
        let change =
            BalancerRequest::Configure(BalancerChange { mode, paused, dead_after_ms, bytes_per_second });
        self.change_balancer(change, validate_only).await?;
        Ok(v1::ConfigureBalancerResponse::default())
    }

    /// Excludes partitions from automatic balancing, or includes them again.
    ///
    /// # Errors
    /// The partitions do not exist, or there is no controller.
    pub async fn pin_partitions(
        &self,
        request: v1::PinPartitionsRequest,
    ) -> Result<v1::PinPartitionsResponse, Failed> {
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::PIN_PARTITIONS, &request).await? {
            return Ok(response);
        }
        let v1::PinPartitionsRequest { topic, partition, pinned, validate_only } = request;
        if topic.is_none() && partition.is_some() {
            return Err(invalid("topic", "it is required together with a partition").into());
        }
        let change = BalancerRequest::Pin { topic, partition, pinned };
        self.change_balancer(change, validate_only).await?;
        Ok(v1::PinPartitionsResponse::default())
    }

    /// Postpones automatic balancing for a minute.
    ///
    /// # Errors
    /// There is no controller.
    pub async fn hold_balancer(&self) -> Result<(), Failed> {
        if self
            .forward(PartitionId::CONTROL, methods::HOLD_BALANCER, &v1::HoldBalancerRequest {})
            .await?
            .is_some()
        {
            return Ok(());
        }
        Ok(moves::decide(self, Request::Balancer(BalancerRequest::Hold)).await?)
    }

    /// Carries out a request on the controller.
    pub(in crate::cluster) async fn change_balancer(
        &self,
        request: BalancerRequest,
        validate_only: bool,
    ) -> Result<(), Refusal> {
        self.on_cluster()?;
        // Kafka's tool submits thousands of these, one after another.
        let is_move = matches!(request, BalancerRequest::Reassign { .. });
        let (catalog, request) = (self.views.catalog(), Request::Balancer(request));
        if validate_only {
            return match catalog.plan(request, &self.about.topic_defaults, &catalog.takers(|_| true)) {
                Plan::Answer(Reply::Done(Err(refusal))) => Err(refusal),
                Plan::Answer(_) | Plan::Propose { .. } => Ok(()),
            };
        }

        moves::decide(self, request).await?;
        if !is_move {
            control::wait_for_brokers(self, self.views.catalog().revision()).await;
        }
        Ok(())
    }
}

/// What a successful request has changed, for the audit log.
pub(in crate::cluster) fn audit_text(request: &BalancerRequest) -> Vec<String> {
    match request {
        BalancerRequest::Configure(change) => {
            let changes = [
                change.mode.map(|mode| format!("set the balancer's mode to {}", mode_name(mode))),
                change.paused.map(|it| format!("{} the balancer", if it { "paused" } else { "resumed" })),
                change.dead_after_ms.map(|ms| format!("set the balancer's dead-after to {ms} ms")),
                change.bytes_per_second.map(|it| format!("set the balancer's rate to {it} bytes per second")),
            ];
            changes.into_iter().flatten().collect()
        }
        BalancerRequest::Pin { topic, partition, pinned } => {
            let scope = match (topic, partition) {
                (Some(topic), Some(partition)) => format!("{topic}:{partition}"),
                (Some(topic), None) => format!("topic {topic:?}"),
                (None, _) => "all partitions".to_owned(),
            };
            vec![format!("{} {scope}", if *pinned { "pinned" } else { "unpinned" })]
        }
        BalancerRequest::Reassign { topic, partition, .. } => {
            vec![format!("began to move {topic}:{partition}")]
        }
        BalancerRequest::CancelRemoval(node) => vec![format!("cancelled the removal of node {node}")],
        BalancerRequest::Throttle(change) => vec![throttles::describe(*change)],
        BalancerRequest::Hold => Vec::new(),
    }
}
