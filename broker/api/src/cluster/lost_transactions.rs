//! The transactions that a partition's losses have touched, for the requests that list and accept them (ADR 97).

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Acceptance, Decision, OffsetRange};
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_broker_state::Topic;
use caudal_proto::v1;

use super::losses::{annotate, query_replicas};
use crate::RequestContext;
use crate::errors::{Failed, invalid};

/// The decisions of the replica on this broker, if the offsets in `missing` were lost too.
pub(super) async fn search(
    context: &RequestContext,
    view: &PartitionView,
    id: PartitionId,
    missing: Vec<OffsetRange>,
) -> Result<Vec<Decision>, Refusal> {
    let reader = view.reader().ok_or(Refusal::LeaderNotReady)?;
    let end = view.high_watermark();
    let search = move || {
        if missing.is_empty() {
            reader.affected_transactions(id, end)
        } else {
            reader.preview_transactions(id, &missing)
        }
    };

    let found = context.readers.run(search).await;
    let found = found.map_err(|error| Refusal::Internal { why: error.to_string() })?;
    found.map_err(|error| Refusal::Internal { why: error.to_string() })
}

/// A compacted partition's leader also counts the batches that wait for a decision as `lost`. Returns the offsets to show, and
/// those batches.
pub(super) async fn separate_intact(
    context: &RequestContext,
    view: &PartitionView,
    id: PartitionId,
    lost: Vec<OffsetRange>,
) -> Result<(Vec<OffsetRange>, Vec<OffsetRange>), Refusal> {
    let reader = view.reader().ok_or(Refusal::LeaderNotReady)?;
    let held_back = reader.held_back_by(&search(context, view, id, Vec::new()).await?);
    let missing = OffsetRange::subtract(&reader.missing_offsets(), &held_back);

    // The leader's list can be a second old, and then still has the batches that an acceptance has just released.
    let intact = OffsetRange::subtract(&lost, &missing);
    let shown = OffsetRange::subtract(&lost, &intact);
    if !shown.is_empty() {
        return Ok((shown, OffsetRange::merge(&[intact, held_back].concat())));
    }
    if !missing.is_empty() {
        let why = "the other replicas are still being asked for the missing records: try again in a minute";
        return Err(invalid("partition", why));
    }

    // Release 0.8.0 has turned the loss into a gap, and has left its transactions undecided.
    Ok((lost, intact))
}

/// Records the decisions of all replicas of a compacted partition. Without any, the gap needs no annotation.
pub(super) async fn decide(
    context: &RequestContext,
    topic: &Topic,
    id: PartitionId,
    lost: &[OffsetRange],
) -> Result<(), Failed> {
    let broker = context.as_broker();
    let (replicas, _) = query_replicas(&broker, topic, id, &[]).await;
    let decisions: Vec<Decision> =
        replicas.iter().flat_map(|replica| from_wire(&replica.transactions)).collect();
    if decisions.is_empty() {
        return Ok(());
    }
    let log_start = replicas.iter().map(|replica| replica.log_start).min().unwrap_or_default();
    let added = Acceptance { ranges: lost.to_vec(), decisions: decisions.into() };
    annotate(&broker, topic.clone(), id.partition, &added, Offset(log_start)).await
}

/// Rejects an acceptance that would hide a transaction which the operator has not confirmed.
pub(super) fn check_confirmed(
    found: &[v1::AffectedTransaction],
    confirmed: &[v1::AffectedTransaction],
) -> Result<(), Refusal> {
    // Its offsets change if a recovery restores some of its batches, or if it is still open.
    let is_confirmed = |found: &v1::AffectedTransaction| {
        let mut own = confirmed.iter().filter(|it| it.producer_id == found.producer_id);
        own.any(|it| it.first_offset <= found.last_offset && found.first_offset <= it.last_offset)
    };
    let Some(other) = found.iter().find(|it| it.hidden && !is_confirmed(it)) else { return Ok(()) };

    let why = format!(
        "the transaction of producer {} from offset {} would be hidden too: list the losses again, and accept those",
        other.producer_id, other.first_offset
    );
    Err(invalid("effects", why))
}

pub(super) fn from_wire(transactions: &[v1::AffectedTransaction]) -> Vec<Decision> {
    let read = |transaction: &v1::AffectedTransaction| {
        Some(Decision {
            first: Offset(transaction.first_offset),
            last: Offset(transaction.last_offset),
            producer_id: transaction.producer_id,
            epoch: transaction.producer_epoch.try_into().ok()?,
            is_open: transaction.open,
            is_hidden: transaction.hidden,
        })
    };
    transactions.iter().filter_map(read).collect()
}

/// In ascending order, each once.
pub(super) fn to_wire(decisions: &[Decision]) -> Vec<v1::AffectedTransaction> {
    let mut decisions = decisions.to_vec();
    decisions.sort_unstable();
    decisions.dedup();
    let write = |decision: Decision| v1::AffectedTransaction {
        producer_id: decision.producer_id,
        producer_epoch: decision.epoch.into(),
        first_offset: decision.first.0,
        last_offset: decision.last.0,
        open: decision.is_open,
        hidden: decision.is_hidden,
    };
    decisions.into_iter().map(write).collect()
}
