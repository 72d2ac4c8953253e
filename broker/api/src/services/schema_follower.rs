//! Keeps this broker's copy of the registry up to date. One task reads the log, for all requests that wait.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::usage::SharedBudget;
use caudal_broker_registry::State;
use caudal_proto::v1::CoordinateSchemasResponse;
use caudal_proto::v1::coordinate_schemas_request::Action;
use tokio::time::timeout;

use super::schema_health;
use crate::RequestContext;
use crate::errors::Refusal;
use crate::limits::{SCHEMAS_POLL_MS, SCHEMAS_RENEWAL_MS};
use crate::schemas::follower::unavailable;
use crate::schemas::{LOG, Snapshot};

const CAPACITY: SharedBudget = SharedBudget {
    name: "schema_bytes",
    unit: "bytes of the schema registry",
    advice: "at the limit, new subjects are rejected; raise registry.max_bytes, or delete unused subjects permanently",
};

/// Makes no call by itself until the cluster has schemas, or a request has needed a lease.
pub(super) async fn run(context: RequestContext) {
    tokio::join!(follow(&context), schema_health::report_invalid_schemas(&context));
}

async fn follow(context: &RequestContext) {
    let (follower, reported) = (&context.areas.schemas, Arc::clone(&context.areas.schemas));
    let (bytes_max, mut inspected) = (context.about.registry.bytes as u64, None);
    context.report_usage(move || {
        let state = reported.state.load_full().filter(|state| state.end() > 0);
        Vec::from_iter(state.map(|state| CAPACITY.usage(state.bytes() as u64, bytes_max)))
    });
    loop {
        let number = follower.requested.load(SeqCst);
        let renewal = follower.lease.begin_renewal(context.clock.now().mono_ms);
        if context.has_schemas() || renewal.is_some() || number > follower.served.borrow().0 {
            let outcome = catch_up(context, renewal.is_some()).await.map(|CaughtUp { state, is_leased }| {
                follower.state.store(Some(state));
                if let Some(renewal) = renewal.filter(|_| is_leased) {
                    follower.lease.complete_renewal(renewal);
                }
            });
            follower.served.send_replace((number, outcome.err()));
        }
        context.observe_schema_leadership();

        let end = context.schema_snapshot().map(|state| state.end());
        let current = Some((context.views.leads_control(), context.views.catalog().revision(), end));
        if std::mem::replace(&mut inspected, current) != current {
            schema_health::report(context);
        }
        let pause_ms = if renewal.is_some() { SCHEMAS_RENEWAL_MS } else { SCHEMAS_POLL_MS };
        let _ = timeout(Duration::from_millis(pause_ms), follower.wake.notified()).await;
    }
}

struct CaughtUp {
    state: Snapshot,
    is_leased: bool,
}

async fn catch_up(context: &RequestContext, wants_lease: bool) -> Result<CaughtUp, Refusal> {
    let empty = || Arc::new(State::new(context.about.registry.cache_bytes));
    if !context.has_schemas()
        && let Some(confirmation) = confirm_absence(context, wants_lease).await?
    {
        return Ok(CaughtUp { state: empty(), is_leased: confirmation.leased });
    }
    let mut state = context.schema_snapshot().unwrap_or_else(empty);
    let (mut is_reload, mut epoch) = (state.end() == 0, None);
    loop {
        let page = context.call_registry(LOG, Action::ReadFrom(state.end()), wants_lease).await;
        let page = page.map_err(|failed| unavailable(context.leader_error(LOG, &failed).message))?;
        let (end, has_same_leader) = (page.end, *epoch.get_or_insert(page.epoch) == page.epoch);
        let is_leased = page.leased;
        if end == state.end() {
            return Ok(CaughtUp { state, is_leased });
        }
        let applying = context.offload(move || {
            let has_no_gap = Arc::make_mut(&mut state).apply(&page.batches, page.next_offset);
            has_no_gap.map(|has_no_gap| (state, has_no_gap))
        });
        let (applied, has_no_gap) = applying.await??;
        state = applied;
        if !(has_no_gap || (is_reload && has_same_leader)) {
            // A recovery may have discarded records that were applied, or compaction a tombstone that was not.
            (state, is_reload, epoch) = (empty(), true, None);
        } else if state.end() >= end {
            return Ok(CaughtUp { state, is_leased });
        }
    }
}

/// This broker's catalog may be behind, so the controller must confirm it. `None` if the log exists after all.
async fn confirm_absence(
    context: &RequestContext,
    wants_lease: bool,
) -> Result<Option<CoordinateSchemasResponse>, Refusal> {
    let mut changes = context.views.changes();
    let created = async { while !context.has_schemas() && changes.changed().await.is_ok() {} };
    tokio::select! {
        () = created => Ok(None),
        confirmed = context.call_registry(PartitionId::CONTROL, Action::ConfirmAbsent(true), wants_lease) => {
            confirmed.map(Some).map_err(|it| unavailable(context.leader_error(PartitionId::CONTROL, &it).message))
        }
    }
}
