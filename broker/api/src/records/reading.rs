//! Decides whether, and how far, a partition can be read from an offset: for every way to fetch.

use std::sync::Arc;

use caudal_broker_base::ids::{Offset, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{ReadError, Reader, Visibility};
use caudal_broker_runtime::views::Views;
use caudal_broker_runtime::views::partition_view::{PartitionState, PartitionView};

use super::accepted_losses;
use super::partition::PartitionHandle;
use crate::RequestContext;
use crate::topics::locate;

/// The part of a partition that may be read.
pub struct Readable {
    /// Reads it.
    pub(super) reader: Arc<Reader>,
    pub(super) from: Offset,
    /// The first offset that may not be read.
    pub(super) end: Offset,
    pub(super) visibility: Visibility,
}

/// Whether this broker serves readers: as a leader that has committed in its term, or because its replica is closed and there is
/// no other. `false` asks the caller to wait.
///
/// # Errors
/// The topic is deleted, or readers must ask another broker.
pub(crate) fn serves(views: &Views, view: &PartitionView, state: &PartitionState) -> Result<bool, Refusal> {
    if view.is_gone() && views.topic_by_id(view.id.topic).is_none() {
        return Err(Refusal::UnknownTopicId { id: view.id.topic.to_string() });
    }
    // The replica was replaced or moved, or may lack records that others have: its end is not the partition's.
    if view.is_gone() || (state.closed.is_some() && state.replicas.len() > 1) {
        return Err(locate::not_leader(views, view.id));
    }
    if state.ready || state.closed.is_some() {
        return Ok(true);
    }
    match state.leader {
        Some(leader) if views.node() != Some(leader) => Err(locate::not_leader(views, view.id)),
        // An election takes a moment, but an isolated broker would never learn its result.
        None if views.redirects_clients() => Err(locate::not_leader(views, view.id)),
        _ => Ok(false),
    }
}

/// Checks that the log of a closed partition could be opened. If not, its end is not known.
///
/// # Errors
/// `PartitionClosed`.
pub(crate) fn check_opened(view: &PartitionView, state: &PartitionState) -> Result<(), Refusal> {
    match state.closed.as_ref().filter(|_| view.reader().is_none()) {
        Some(why) => Err(Refusal::PartitionClosed { why: why.to_string() }),
        None => Ok(()),
    }
}

/// What can be read from `offset` on. `None` asks the caller to wait: there are no records yet.
///
/// # Errors
/// The caller may not read it any more, the offset is outside the log, another broker leads, the client has another leader
/// epoch, or the log is not open.
pub(crate) fn readable(
    context: &RequestContext,
    view: &PartitionView,
    offset: Offset,
    epoch: Option<i32>,
    visibility: Visibility,
) -> Result<Option<Readable>, Refusal> {
    context.on_topic(&view.topic)?;
    let state = view.state();
    let serves = serves(&context.views, view, &state)?;
    locate::check_epoch(epoch, state.epoch)?;
    if !serves {
        return Ok(None);
    }
    let Some(reader) = view.reader() else { return check_opened(view, &state).map(|()| None) };
    let (end, log_start, high_watermark) =
        (view.visible_end(visibility), view.log_start(), view.high_watermark());
    // A leader acknowledges records with `acks=leader` before readers may see them: a reader that follows such a receipt waits.
    // So does one that another replica has served beyond this leader's stalled write.
    let will_arrive = || state.ready && offset <= reader.written_end().max(view.served_end());
    let is_past_end = offset > high_watermark && !will_arrive();
    if offset < log_start || is_past_end {
        return Err(Refusal::OffsetOutOfRange { offset, log_start, high_watermark });
    }
    Ok((offset < end).then_some(Readable { reader, from: offset, end, visibility }))
}

impl RequestContext {
    /// Where a leader epoch ended: the newest epoch up to `epoch`, and the first offset after it. `known` is the current epoch as
    /// the client knows it. `None` if `epoch` is newer than the current one.
    ///
    /// # Errors
    /// Another broker leads, the client has another leader epoch, or the log cannot be read or lacks committed records.
    pub async fn end_of_epoch(
        &self,
        PartitionHandle(view): &PartitionHandle,
        known: Option<i32>,
        epoch: i32,
    ) -> Result<Option<(i32, Offset)>, Refusal> {
        let state = view.state();
        let serves = serves(&self.views, view, &state)?;
        locate::check_epoch(known, state.epoch)?;
        if !serves {
            return Err(Refusal::LeaderNotReady);
        }
        let served_end = view.served_end();
        let (current, end) = (locate::epoch(state.epoch), view.high_watermark());
        // While this leader's write is stalled, a consumer would conclude that records which it has read were truncated.
        if end < served_end {
            return Err(Refusal::LeaderNotReady);
        }
        let asked = match u64::try_from(epoch) {
            Ok(asked) if epoch < current => Term(asked),
            Ok(_) if epoch == current => return Ok(Some((epoch, end))),
            _ => return Ok(None),
        };
        let reader = view.reader().ok_or(Refusal::LeaderNotReady)?;
        let local = Arc::clone(&reader);
        let found = self.readers.run(move || local.end_of_term(asked)).await;
        let found = found.map_err(|error| Refusal::Internal { why: error.to_string() })?;
        let found = found.map_err(|error| refusal(view, view.log_start(), error))?;
        Ok(Some(match self.end_of_term(&reader, asked, found).await? {
            // The log has no entry of such an old epoch any more.
            Some(ended) if ended.term == Term(0) => (epoch, ended.next_offset.min(end)),
            Some(ended) => (locate::epoch(ended.term), ended.next_offset.min(end)),
            None => (epoch, end),
        }))
    }
}

/// Why a read failed.
pub(crate) enum Failure {
    /// Records from this offset on are damaged, and another replica may have them. The shard knows, and wakes requests that
    /// wait for repairs of the partition.
    Repair(Offset),
    /// The records at this offset must be downloaded first.
    Download(Offset),
    /// The refusal that the client gets.
    Refused(Refusal),
}

/// Sorts a failed read. Readers get an error for damaged records only if no replica that answers has them.
pub(crate) fn failure(
    context: &RequestContext,
    view: &PartitionView,
    from: Offset,
    error: ReadError,
) -> Failure {
    if let Some(lost) = view.reader().and_then(|reader| accepted_losses::skippable(&reader, &error)) {
        return Failure::Refused(Refusal::LossAccepted { first: lost.first, last: lost.last });
    }
    if let ReadError::Damaged { first, last } = error {
        let lost = view.reader().and_then(|reader| reader.lost_at(first));
        let Some(lost) = lost else {
            context.shards.damaged(view.id);
            return Failure::Repair(first);
        };
        return Failure::Refused(Refusal::DataDamaged { first, last: last.min(lost.last) });
    }
    match error {
        ReadError::Remote { offset } => Failure::Download(offset),
        error => Failure::Refused(refusal(view, from, error)),
    }
}

/// The refusal that a client gets for a failed read.
pub(crate) fn refusal(view: &PartitionView, from: Offset, error: ReadError) -> Refusal {
    match error {
        ReadError::Bucket(refusal) => *refusal,
        ReadError::Damaged { first, last } => Refusal::DataDamaged { first, last },
        ReadError::Withdrawn { .. } | ReadError::Remote { .. } => Refusal::LeaderNotReady,
        ReadError::BelowStart { log_start, .. } => {
            let high_watermark = view.high_watermark();
            Refusal::OffsetOutOfRange { offset: from, log_start, high_watermark }
        }
        error @ (ReadError::Io(_) | ReadError::DamagedEntry { .. }) => {
            tracing::error!(partition = %view.id, offset = %from, "a read failed: {error}");
            Refusal::Internal { why: format!("cannot read the records at offset {from} from disk: {error}") }
        }
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::{NodeId, PartitionId, ShardId, TopicId};
    use caudal_broker_state::{Catalog, Command, TopicSpec};

    use super::*;

    const ID: PartitionId = PartitionId { topic: TopicId(uuid::Uuid::from_u128(9)), partition: 0 };

    fn view() -> PartitionView {
        PartitionView::new(ID, "t".into(), Arc::default(), Arc::default(), (ShardId(0), 1))
    }

    #[test]
    fn a_closed_replica_serves_readers_only_if_there_is_no_other() {
        let (views, view) = (Views::new(1), view());
        let closed = |replicas: i32| PartitionState {
            closed: Some("its end is lost".into()),
            replicas: (1..=replicas).map(NodeId).collect(),
            ..PartitionState::clone(&view.state())
        };
        assert_eq!(serves(&views, &view, &closed(1)), Ok(true));
        assert!(matches!(serves(&views, &view, &closed(3)), Err(Refusal::NotLeader { .. })));
    }

    #[test]
    fn a_replica_that_is_replaced_does_not_call_its_topic_deleted() {
        let (views, view, mut catalog) = (Views::new(1), view(), Catalog::default());
        view.close();
        assert!(matches!(serves(&views, &view, &view.state()), Err(Refusal::UnknownTopicId { .. })));
        let partitions = Vec::new();
        let topics = vec![TopicSpec {
            id: ID.topic,
            name: "t".into(),
            partitions,
            values: Default::default(),
            pinned: false,
            has_default_replicas: false,
            rejects_collision: false,
        }];
        catalog.apply(Command::CreateTopics { topics, if_not_exists: false });
        views.set_catalog(Arc::new(catalog));
        assert!(matches!(serves(&views, &view, &view.state()), Err(Refusal::NotLeader { .. })));
    }
}
