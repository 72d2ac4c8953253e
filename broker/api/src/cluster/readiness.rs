//! Whether this broker should get requests, for `/readyz` and for gRPC's health service.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_runtime::health::demotion::explain;
use caudal_broker_runtime::lifecycle::{Lifecycle, Phase};
use caudal_broker_runtime::views::Views;
use caudal_broker_runtime::views::problems::ProblemKind;

use crate::RequestContext;

impl RequestContext {
    /// # Errors
    /// Why this broker should get no requests, as text.
    pub fn readiness(&self) -> Result<(), String> {
        check_phase(&self.life)?;

        let views = &*self.views;
        let problem = outdated(views)
            .or_else(|| drained(views))
            .or_else(|| full(views))
            .or_else(|| views.problems.text_of(ProblemKind::Stalled))
            .or_else(|| views.isolation.problem());
        // The first seconds of an isolation can look like a broken link, and demote the broker for that.
        problem.or_else(|| withdrawn(views)).map_or(Ok(()), Err)
    }
}

/// The part of the readiness that is known before the broker's threads run.
///
/// # Errors
/// The broker is starting or exiting.
pub fn check_phase(life: &Lifecycle) -> Result<(), String> {
    let why = match life.phase() {
        Phase::Starting => return Err(life.waits_for()),
        Phase::Stopping => "the broker is shutting down and completing the requests in progress",
        Phase::Failed => "a write or sync failed, and the broker is exiting: see its log",
        Phase::Serving if life.is_draining() => {
            "the broker is shutting down and handing over the partitions of its consumers"
        }
        Phase::Serving => return Ok(()),
    };
    Err(why.to_owned())
}

/// Such a broker learns of no new topic, placement or permission.
fn outdated(views: &Views) -> Option<String> {
    let closed = views.partition(PartitionId::CONTROL)?.state().closed.clone();
    closed.map(|why| format!("the control partition is closed: {why}"))
}

fn full(views: &Views) -> Option<String> {
    let text = views.problems.text_of(ProblemKind::DiskFull)?;
    Some(format!("the disk is full: {text}"))
}

fn withdrawn(views: &Views) -> Option<String> {
    let demotion = &views.demotion;
    let text = explain(demotion.assessment().own).filter(|_| demotion.is_impaired())?;
    Some(format!("this broker is demoted: {text}"))
}

fn drained(views: &Views) -> Option<String> {
    let node = views.node()?;
    let catalog = views.catalog();
    let member = catalog.member(node)?;
    if let Some(successor) = member.replaced_by {
        return Some(format!("node {node} was replaced by node {successor}, and waits to be reinstated"));
    }

    (!member.takes_replicas()).then(|| {
        format!(
            "node {node} is drained: it leads no partitions until you run `caudal cluster undrain {node}`"
        )
    })
}
