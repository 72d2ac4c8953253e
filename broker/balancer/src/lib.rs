//! The reconciler: it compares the catalog with the state of the brokers, and returns the commands that repair and balance the
//! cluster. It runs in the controller, and has no clock or network. `docs/internals/balancer.md` has the rules.
//!
//! A *pass* works on one revision of the catalog, in slices of bounded work. Its commands carry placement epochs, so they have no
//! effect on a partition that has changed since. Nothing here is stored: a new controller starts all timers again.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod backlog;
mod balancing;
mod brokers;
mod estimate;
pub mod limits;
mod observations;
mod pass;
pub mod plan;
mod repair;
mod status;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::NodeId;
use caudal_broker_state::{Catalog, Command};

use balancing::Balancing;
use estimate::Estimate;
use limits::{IDLE_PASS_MS, PASS_MS};
use observations::Observations;
pub use observations::{Cluster, Disk, Leader, Usage};
use pass::{Context, Pass};
pub use status::{BrokerStatus, Cause, Move, Status, Wait};
pub use voters::control_voters;

/// The state of one term as controller.
#[derive(Default)]
pub struct Reconciler {
    observations: Observations,
    balancing: Balancing,
    estimate: Estimate,
    pass: Option<Pass>,
    /// When the last pass ended. The planner gets the ticks until the next one.
    ended_ms: u64,
    /// Something has happened since it began that the catalog does not show.
    is_due: bool,
    status: Option<Arc<Status>>,
}

impl Reconciler {
    /// Notes which brokers are down. Call it at least once a second.
    pub fn note_brokers(&mut self, catalog: &Catalog, down: &BTreeSet<NodeId>, now_ms: u64) {
        self.is_due |= self.observations.note_brokers(catalog, down, now_ms);
    }

    pub fn note_usage(&mut self, node: NodeId, usage: Usage, now_ms: u64) {
        self.observations.note_usage(node, usage, now_ms);
    }

    /// Notes that [`Cluster::lost_replica`] has a new result.
    pub fn note_loss(&mut self) {
        self.is_due = true;
    }

    /// Drops the plan, and starts no balancing move for [`limits::STABLE_MS`].
    pub fn hold(&mut self, now_ms: u64) {
        self.balancing.postpone(now_ms);
        self.is_due = true;
    }

    /// How long a broker has been down without interruption; `None` if it is up.
    pub fn down_ms(&self, node: NodeId, now_ms: u64) -> Option<u64> {
        self.observations.down_ms(node, now_ms)
    }

    /// The outcome of the last complete pass.
    pub fn status(&self) -> Option<&Arc<Status>> {
        self.status.as_ref()
    }

    /// Does one slice of work. Call it with every tick in which all earlier commands are applied.
    pub fn step(&mut self, catalog: &Catalog, cluster: &dyn Cluster, now_ms: u64) -> Vec<Command> {
        if self.pass.is_none() && self.needs_pass(catalog, now_ms) {
            self.is_due = false;
            self.pass = Some(Pass::new(catalog, &self.observations, now_ms));
        }
        let Reconciler { observations, balancing, .. } = self;
        let Some(pass) = &mut self.pass else {
            self.is_due |= balancing.continue_planning(observations, now_ms);
            return Vec::new();
        };
        let is_complete = pass.advance(&mut Context { observations, cluster, now_ms }, balancing);
        let commands = pass.take_commands();
        if let Some(pass) = self.pass.take_if(|_| is_complete) {
            let mut status = pass.into_status(observations, now_ms);
            status.remaining_ms = self.estimate.update(status.remaining_bytes(), now_ms);
            self.status = Some(Arc::new(status));
            self.ended_ms = now_ms;
        }
        commands
    }

    fn needs_pass(&self, catalog: &Catalog, now_ms: u64) -> bool {
        self.status.as_ref().is_none_or(|status| {
            let is_planning = |wait: &Wait| wait.cause == Cause::Settling && wait.remaining_ms == Some(0);
            let is_idle = (status.is_idle() || status.waits.iter().any(is_planning))
                && status.revision == catalog.revision()
                && !self.is_due;
            now_ms >= self.ended_ms + if is_idle { IDLE_PASS_MS } else { PASS_MS }
        })
    }
}
