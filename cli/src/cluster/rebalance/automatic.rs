//! Keeps automatic balancing out of the way of a rebalance.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use caudal_broker_balancer::limits::{PASS_MS, STABLE_MS};
use caudal_client::Admin;
use caudal_client::administration::cluster::{BalancerState, MoveReason};
use tokio::time::sleep;

use crate::context::Context;
use crate::failure::Failure;
use crate::signals::EndSignals;

/// A hold survives two failed renewals.
const RENEWAL: Duration = Duration::from_millis(STABLE_MS / 4);

/// Runs `work` while the controller starts no balancing move. Then waits for the automatic moves that are still running,
/// because the plan has counted them at their targets.
pub(super) async fn hold<T>(
    context: &Context,
    admin: &Admin,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    admin.hold_balancer().await?;
    let work = async {
        let outcome = work.await?;
        let mut signals = EndSignals::listen()?;
        tokio::select! {
            finished = wait_for_moves(context, admin) => finished.map(|()| outcome),
            () = signals.next() => Err(Failure::interrupted()),
        }
    };
    tokio::select! {
        outcome = work => outcome,
        never = renew(context, admin) => match never {},
    }
}

async fn renew(context: &Context, admin: &Admin) -> Infallible {
    loop {
        sleep(RENEWAL).await;
        if let Err(error) = admin.hold_balancer().await {
            context.detail(&format!("cannot postpone automatic balancing: {error}"));
        }
    }
}

async fn wait_for_moves(context: &Context, admin: &Admin) -> Result<(), Failure> {
    let mut reported = BTreeSet::new();
    loop {
        let mut status = admin.balancer_status().await?;
        status.moves.retain(|it| it.reason != MoveReason::Manual);
        if status.moves.is_empty() && status.queued_moves == 0 && status.state != BalancerState::Checking {
            return Ok(());
        }
        let detail = status
            .moves
            .into_iter()
            .find_map(|it| it.blocked)
            .map(|why| format!(" ({why})"))
            .unwrap_or_default();
        if reported.insert(detail.clone()) {
            context.note(&format!("waiting for automatic moves{detail}; see caudal cluster balancer status"));
        }
        sleep(Duration::from_millis(PASS_MS)).await;
    }
}
