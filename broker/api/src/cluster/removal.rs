//! Removes brokers, and cancels removals.

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_node::limits::CONTROL_VOTERS;
use caudal_broker_state::{BalancerRequest, Request};
use caudal_proto::{methods, v1};

use super::moves::decide;
use crate::RequestContext;
use crate::errors::{Failed, Refusal};

impl RequestContext {
    /// Begins to move all replicas away from a broker, and then removes it from the cluster.
    ///
    /// # Errors
    /// The broker cannot be removed, or there is no controller at the moment.
    pub async fn remove_node(
        &self,
        request: v1::RemoveNodeRequest,
    ) -> Result<v1::RemoveNodeResponse, Failed> {
        self.on_cluster()?;
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::REMOVE_NODE, &request).await? {
            return Ok(response);
        }
        let node = NodeId(request.node_id);
        if self.views.catalog().is_retired(node) {
            return Ok(v1::RemoveNodeResponse { retired: true, ..Default::default() });
        }

        let removal = Request::RemoveNode { node, validate_only: request.validate_only };
        decide(self, removal).await.map_err(|refusal| self.with_remedy(refusal))?;
        Ok(v1::RemoveNodeResponse { warning: self.shortage(node).unwrap_or_default(), ..Default::default() })
    }

    /// Keeps a broker that is being removed.
    ///
    /// # Errors
    /// The broker is not being removed, or there is no controller.
    pub async fn cancel_removal(
        &self,
        request: v1::CancelRemovalRequest,
    ) -> Result<v1::CancelRemovalResponse, Failed> {
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::CANCEL_REMOVAL, &request).await? {
            return Ok(response);
        }
        let change = BalancerRequest::CancelRemoval(NodeId(request.node_id));
        self.change_balancer(change, request.validate_only).await?;
        Ok(v1::CancelRemovalResponse::default())
    }

    /// Names the command that makes another broker available, if there is one.
    fn with_remedy(&self, refusal: Refusal) -> Refusal {
        let Refusal::CannotRemove { node, mut why } = refusal else { return refusal };
        for other in self.brokers().iter().filter(|it| it.id != node && self.is_up(it.id)) {
            let id = other.id;
            if other.removing {
                why += &format!("; or keep node {id} with `caudal cluster remove {id} --cancel`");
            } else if other.draining {
                why += &format!("; or let node {id} take replicas again with `caudal cluster undrain {id}`");
            }
        }
        Refusal::CannotRemove { node, why }
    }

    /// A warning if the removal needs a broker that is down or draining.
    fn shortage(&self, node: NodeId) -> Option<String> {
        let catalog = self.views.catalog();
        let staying = catalog.members().filter(|it| it.id != node && !it.is_leaving());
        let (able, unable): (Vec<_>, Vec<_>) = staying.partition(|it| !it.draining && self.is_up(it.id));
        let mut own = catalog.placements_from(None).filter(|(_, it)| it.replica_on(node).is_some());
        let lacks_targets = own.any(|(_, it)| it.wanted().len() > able.len());
        let down: Vec<_> = unable.iter().filter(|it| !self.is_up(it.id)).collect();
        let staying = able.len() + unable.len();
        let lacks_voters =
            staying >= CONTROL_VOTERS && staying - down.len() < CONTROL_VOTERS && self.is_control_voter(node);
        let missing = down.first().copied().or(unable.first()).filter(|_| lacks_targets || lacks_voters)?;
        let (state, risk) = match down.is_empty() {
            true => ("draining", ""),
            false => ("down", "; meanwhile, one more failure can make partitions unavailable"),
        };
        let advice = match self.is_up(node) {
            true => format!(": keep node {node} running until it has left the cluster"),
            false => String::new(),
        };
        Some(format!(
            "node {} is {state}, so the removal may wait until it is available, or a broker is added{advice}{risk}",
            missing.id
        ))
    }

    fn is_control_voter(&self, node: NodeId) -> bool {
        let voters = self.views.status(PartitionId::CONTROL).and_then(|status| status.voters);
        let replica = self.views.catalog().member(node).map(|member| member.control.0);
        voters.zip(replica).is_some_and(|(known, replica)| known.voters.contains(&replica))
    }
}
