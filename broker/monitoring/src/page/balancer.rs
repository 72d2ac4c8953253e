//! Metrics of automatic repair and balancing.

use std::fmt;

use caudal_broker_node::ShardStats;
use caudal_broker_state::{BalancerMode, MoveReason};

use super::{Sums, Writer, f, labelled};
use crate::monitor::RunningBroker;
use caudal_broker_api::cluster::balancer::waits::{Severity, classify};
use caudal_broker_api::cluster::balancer::{mode_name, reason_name, required_replicas};

/// The additional replicas of a balancing move must not count as out of sync.
pub(super) fn omit_surplus_followers(broker: &RunningBroker, stats: &mut [ShardStats]) {
    let catalog = broker.views.catalog();
    for led in stats.iter_mut().flat_map(|shard| &mut shard.led) {
        if let Some(placement) = catalog.placement_of(led.partition).filter(|it| it.reason.is_balancing()) {
            let required = required_replicas(placement, broker.views.status(led.partition).as_ref());
            led.followers.retain(|follower| required.iter().any(|(node, _)| *node == follower.node));
        }
    }
}

pub(super) fn write(broker: &RunningBroker, stats: &[ShardStats], writer: &mut Writer<'_>) -> fmt::Result {
    let settings = broker.views.catalog().balancer();
    let status = stats.iter().find_map(|shard| shard.balancer.clone()).unwrap_or_default();
    let modes = (0..).map_while(|number: i32| BalancerMode::try_from(number).ok());
    let modes = modes.map(|mode| (mode_name(mode), f64::from(mode == settings.mode)));
    labelled(writer, &f::BALANCER_MODE, "mode", &modes.collect())?;
    writer.one(&f::BALANCER_PAUSED, f64::from(settings.paused))?;
    let reasons = (0..).map_while(|number: i32| MoveReason::try_from(number).ok());
    let moves = reasons.map(|reason| {
        (reason_name(reason), status.moves.iter().filter(|it| it.reason == reason).count() as f64)
    });
    labelled(writer, &f::BALANCER_MOVES, "reason", &moves.collect())?;
    writer.one(&f::BALANCER_QUEUED, status.queued_moves as f64)?;
    writer.one(&f::BALANCER_REMAINING, status.remaining_bytes() as f64)?;
    let (mut waits, mut is_blocked) = (Sums::new(), false);
    for (kind, severity) in status.waits.iter().map(classify) {
        *waits.entry(kind).or_default() += 1.0;
        is_blocked |= severity >= Severity::Warning;
    }
    labelled(writer, &f::BALANCER_WAITS, "kind", &waits)?;
    writer.one(&f::BALANCER_BLOCKED, f64::from(is_blocked))
}
