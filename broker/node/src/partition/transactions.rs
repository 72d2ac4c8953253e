//! A partition of records as a participant of transactions: it joins before it appends, and writes the markers.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset};
use caudal_broker_base::refusal::{Refusal, TransactionRefusal};
use caudal_broker_log::{Decision, Kind, RoomFor};
use caudal_broker_state::{Producer, ProducerFrame, Producers, is_newer};
use caudal_proto::batch::Marker;
use caudal_proto::peer::{self, TransactionKind};

use super::produce::appended_batch;
use super::waiters::Awaited;
use super::{OpenReplica, Partition, ReplicaState, entry_bytes};
use crate::consensus::Proposal;
use crate::event::{Acks, Batch, DiskSpace, FirstSequence, Now, Ticket};
use crate::limits::{
    OPEN_TRANSACTIONS_MAX, TRANSACTION_BATCHES_HELD_MAX, TRANSACTION_JOIN_TICKS, TRANSACTION_REPEAT_TICKS,
};
use crate::reply::Reply;
use crate::shard_state::ShardState;
use crate::transaction_messages::{about_marker, join_result, marker_of, message, producer_of};

/// What a leader waits for.
#[derive(Default)]
pub(super) struct Participation {
    /// By producer id.
    joining: BTreeMap<i64, Joining>,
    last_serial: u64,
    /// Confirmations of markers, to be sent when these entries are committed.
    confirmations: Vec<(Index, peer::Transaction)>,
}

/// The first batches of a transaction, until its coordinator responds.
struct Joining {
    request: peer::Transaction,
    since: u64,
    batches: Vec<(Ticket, Batch)>,
}

impl Participation {
    pub(super) fn is_empty(&self) -> bool {
        self.joining.is_empty() && self.confirmations.is_empty()
    }

    pub(super) fn waits_for_commit(&self) -> bool {
        !self.confirmations.is_empty()
    }

    /// Called when leadership ends. The coordinator repeats its requests for markers.
    pub(super) fn fail(&mut self, shard: &mut ShardState) {
        self.confirmations.clear();
        std::mem::take(&mut self.joining)
            .into_values()
            .for_each(|joining| joining.fail(&Refusal::LeaderNotReady, shard));
    }

    /// [confirm]
    pub(super) fn confirm_committed(&mut self, commit: Index, shard: &mut ShardState) {
        let committed = self.confirmations.extract_if(.., |(index, _)| *index <= commit);
        committed.for_each(|(_, confirmation)| shard.send_transaction(confirmation));
    }

    /// Called with each tick: repeats joins, and gives up those that have waited too long.
    pub(super) fn tick(&mut self, shard: &mut ShardState) {
        let ticks = shard.ticks;
        for (_, joining) in self
            .joining
            .extract_if(.., |_, it| it.since + TRANSACTION_JOIN_TICKS < ticks || shard.stopping)
            .collect::<Vec<_>>()
        {
            let id = joining.request.id.clone();
            joining.fail(&TransactionRefusal::CoordinatorUnavailable { id }.into(), shard);
        }
        let due = self
            .joining
            .values()
            .filter(|joining| (ticks - joining.since).is_multiple_of(TRANSACTION_REPEAT_TICKS));
        due.for_each(|joining| shard.send_transaction(joining.request.clone()));
    }
}

impl Joining {
    fn fail(self, refusal: &Refusal, shard: &mut ShardState) {
        self.batches
            .into_iter()
            .for_each(|(ticket, _)| shard.reply(ticket, Reply::Produced(Err(refusal.clone()))));
    }
}

impl Partition {
    /// [first] Holds a transactional batch until this partition has joined its transaction. Returns the batch if it need not wait.
    ///
    /// # Errors
    /// The batch is rejected.
    pub(super) fn hold_for_join(
        &mut self,
        now: Now,
        ticket: Ticket,
        mut batch: Batch,
        shard: &mut ShardState,
    ) -> Result<Option<Batch>, Refusal> {
        let Some(transaction) = batch.transaction.clone() else { return Ok(Some(batch)) };
        let producer = Producer { id: batch.header.producer_id, epoch: batch.header.producer_epoch };
        self.writable()?;
        let (id, Some(live)) = (self.id, self.live_mut()) else { return Err(Refusal::LeaderNotReady) };
        match live.participation.joining.get_mut(&producer.id) {
            Some(joining) if joining.request.epoch > producer.epoch.into() => {
                return Err(fenced(&transaction.id));
            }
            Some(joining) if joining.request.epoch < producer.epoch.into() => {}
            Some(joining)
                if joining.batches.len() < TRANSACTION_BATCHES_HELD_MAX
                    && joining.request.id == *transaction.id =>
            {
                joining.batches.push((ticket, batch));
                return Ok(None);
            }
            Some(_) => {
                return Err(Refusal::Throttled {
                    limit: "the number of batches that wait for their transaction",
                });
            }
            None if live.producers.open_epoch(producer.id) == Some(producer.epoch) => return Ok(Some(batch)),
            None => {}
        }
        // A repeated batch must not open another transaction.
        if self.judge_batch(now, &batch, shard)?.is_some() {
            return Ok(Some(batch));
        }
        let live = self.live_mut().ok_or(Refusal::LeaderNotReady)?;
        // The catalog says where the coordinator is.
        if shard.topics.is_none() {
            return Err(TransactionRefusal::CoordinatorUnavailable { id: transaction.id.to_string() }.into());
        }
        if live.producers.open_transactions().len() + live.participation.joining.len()
            >= OPEN_TRANSACTIONS_MAX
        {
            let (what, limit) =
                ("the number of open transactions in a partition", OPEN_TRANSACTIONS_MAX as u64);
            return Err(TransactionRefusal::Full { what, limit }.into());
        }
        live.participation.last_serial += 1;
        let request = message(TransactionKind::Join, &transaction.id, producer, id);
        let request =
            peer::Transaction { serial: live.participation.last_serial, adds: transaction.adds, ..request };
        shard.send_transaction(request.clone());
        // Its sequence was admitted just now, and is checked again before the append.
        if batch.first_sequence == FirstSequence::AnyOnRetry {
            batch.first_sequence = FirstSequence::Any;
        }
        let joining = Joining { request, since: shard.ticks, batches: vec![(ticket, batch)] };
        if let Some(older) = live.participation.joining.insert(producer.id, joining) {
            older.fail(&fenced(&transaction.id), shard);
        }
        Ok(None)
    }

    /// Handles a message from the coordinator of a transaction, or for one.
    pub(crate) fn transaction_message(
        &mut self,
        now: Now,
        message: peer::Transaction,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        if self.writable().is_err() {
            return;
        }
        shard.dirty.insert(self.id);
        if self.id.topic.holds_state() {
            return self.coordinator_message(now, message, shard);
        }
        match message.kind() {
            TransactionKind::Joined => self.joined(now, &message, disk, shard),
            TransactionKind::Mark => self.mark(now, &message, disk, shard),
            TransactionKind::Join | TransactionKind::Marked | TransactionKind::Unspecified => {}
        }
    }

    fn joined(
        &mut self,
        now: Now,
        response: &peer::Transaction,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let (Some(live), Some(producer)) = (self.live_mut(), producer_of(response)) else { return };
        let Some(Joining { request, .. }) = live.participation.joining.get(&producer.id) else { return };
        let result = join_result(response);
        let is_current = match result {
            // [number]
            Ok(number) => is_newer(number, live.producers.last_marker(producer.id)),
            Err(_) => response.serial == request.serial,
        };
        if !is_current || (response.epoch, &response.id) != (request.epoch, &request.id) {
            return;
        }
        let Some(joining) = live.participation.joining.remove(&producer.id) else { return };
        // The coordinator has seen the earlier transaction end here, so damage has hidden its marker from this replica.
        let is_left_open = live.producers.open_epoch(producer.id).is_some_and(|epoch| epoch < producer.epoch);
        let result = result.map_err(Refusal::from).and_then(|number| match is_left_open {
            true => {
                let marker = Marker {
                    producer_id: producer.id,
                    epoch: producer.epoch,
                    number: number.wrapping_sub(1),
                    commit: false,
                };
                self.propose_marker(now, marker, disk, shard).map(drop)
            }
            false => Ok(()),
        });
        if let Err(refusal) = result {
            return joining.fail(&refusal, shard);
        }
        for (ticket, batch) in joining.batches {
            self.append_batch(now, ticket, batch, Acks::All, disk, shard);
        }
    }

    /// [empty] Writes a marker even if nothing is open, unless it or a later one is in the log already.
    fn mark(
        &mut self,
        now: Now,
        request: &peer::Transaction,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let (Some(live), Some(marker)) = (self.live(), marker_of(request)) else { return };
        // A transaction that only added this partition has no batch here. Its marker would take an offset of the source.
        if self.config.importing && live.producers.open_epoch(marker.producer_id).is_none() {
            return self.confirm_without_marker(
                now,
                about_marker(TransactionKind::Marked, &request.id, marker, self.id),
                disk,
                shard,
            );
        }
        let is_superseded =
            live.producers.open_epoch(marker.producer_id).is_some_and(|epoch| epoch > marker.epoch);
        let is_needed =
            is_newer(marker.number, live.producers.last_marker(marker.producer_id)) && !is_superseded;
        if is_needed && self.propose_marker(now, marker, disk, shard).is_err() {
            return;
        }
        if is_needed {
            self.rejected_batches.end_transaction(marker);
        }
        let confirmation = about_marker(TransactionKind::Marked, &request.id, marker, self.id);
        if let Some(live) = self
            .live_mut()
            .filter(|live| !live.participation.confirmations.iter().any(|(_, it)| *it == confirmation))
        {
            // The marker, or a later entry. The replica's last index does not include what was proposed in this pass.
            let index = live.producers.last_of(marker.producer_id).map(|last| last.index);
            live.participation.confirmations.push((index.unwrap_or_default(), confirmation));
        }
    }

    /// Confirms a marker once an entry without an offset is committed. That proves that no other leader has accepted a batch of
    /// the transaction, which it could if it knew that the import is finished.
    fn confirm_without_marker(
        &mut self,
        now: Now,
        confirmation: peer::Transaction,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let Some(live) = self.live() else { return };
        if live.participation.confirmations.iter().all(|(_, it)| *it != confirmation)
            && let Ok(index) = self.advance(now, live.replica.next_offset(), disk, shard)
            && let Some(live) = self.live_mut()
        {
            live.participation.confirmations.push((index, confirmation));
        }
    }

    /// An operator aborts a producer's open transaction in this partition only, because its coordinator no longer knows it.
    pub(crate) fn abort_transaction(
        &mut self,
        now: Now,
        ticket: Ticket,
        producer: Producer,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let open = self.writable().and_then(|live| match live.producers.open_epoch(producer.id) {
            Some(epoch) if epoch == producer.epoch => Ok(live.abort_marker(producer)),
            Some(current_epoch) => Err(Refusal::ProducerFenced {
                producer_id: producer.id,
                epoch: producer.epoch,
                current_epoch,
            }),
            None => Err(TransactionRefusal::NotOpen {
                subject: format!("producer {} in this partition", producer.id),
            }
            .into()),
        });
        let (id, proposed) = (self.id, open.and_then(|marker| self.propose_marker(now, marker, disk, shard)));
        match (proposed, self.live_mut()) {
            (Ok(frame), Some(live)) => {
                live.waiters.await_commit(ticket, frame.index, Awaited::Batch(appended_batch(id, &frame)))
            }
            (proposed, _) => {
                shard.reply(ticket, Reply::Produced(Err(proposed.err().unwrap_or(Refusal::LeaderNotReady))))
            }
        }
    }

    /// For a leader that took over another replica's log: aborts the transactions whose markers or batches may have been lost.
    pub(crate) fn abort_lost_transactions(
        &mut self,
        now: Now,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let Some(successor) = self.placement.successor else { return };
        let Ok(live) = self.writable() else { return };
        let lost = live.producers.open_transactions().take_while(|(first, _)| *first < successor.resume_at);
        let open = lost.filter_map(|(_, id)| Some(Producer { id, epoch: live.producers.open_epoch(id)? }));
        for marker in open.map(|producer| live.abort_marker(producer)).collect::<Vec<_>>() {
            // On a full disk this is repeated once a second.
            let _ = self.propose_marker(now, marker, disk, shard);
        }
    }

    /// Aborts the open transactions that an acceptance hides, and the undecided ones without a batch after the loss. Their markers
    /// may be lost, and then no other would follow, so they would hold back the last stable offset for ever.
    pub(super) fn abort_transactions_at_loss(
        &mut self,
        now: Now,
        (last_lost, decisions): (Offset, &[Decision]),
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let Ok(live) = self.writable() else { return };
        let mut markers = Vec::new();
        for (first, id) in live.producers.open_transactions() {
            // The producer may have begun its next transaction in entries that are not committed yet.
            let is_same = |last: &&ProducerFrame| last.open.is_some_and(|open| open.first_offset == first);
            let Some(last) = live.producers.last_of(id).filter(is_same) else { continue };
            let own = || {
                decisions
                    .iter()
                    .filter(|it| it.producer_id == id && it.epoch == last.epoch && first <= it.last)
            };
            let is_hidden = own().any(|it| it.is_hidden && (it.is_open || last.base_offset <= it.last));
            let is_undecided = last.base_offset <= last_lost && own().all(|it| it.last < last_lost);
            if is_hidden || is_undecided {
                markers.push(live.abort_marker(Producer { id, epoch: last.epoch }));
            }
        }

        for marker in markers {
            // On a full disk this is repeated once a second.
            let _ = self.propose_marker(now, marker, disk, shard);
            shard.dirty.insert(self.id);
        }
    }

    fn propose_marker(
        &mut self,
        now: Now,
        marker: Marker,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<ProducerFrame, Refusal> {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, .. } = self else {
            return Err(Refusal::LeaderNotReady);
        };
        // An operator's abort may have raised the epoch here.
        let epoch = marker.epoch.max(live.producers.last_of(marker.producer_id).map_or(0, |last| last.epoch));
        let max_timestamp = live.replica.append_time(now.wall_ms);
        let payload = Marker { epoch, ..marker }.to_batch(max_timestamp);
        live.reserve(*id, entry_bytes(payload.len()), RoomFor::Upkeep, placement, disk)?;
        let proposal = Proposal { kind: Kind::Batch, count: 1, max_timestamp, payload };
        let entry = live.propose(*id, proposal, now, shard).ok_or(Refusal::LeaderNotReady)?;
        let frame = ProducerFrame::of_entry(&entry).ok_or(Refusal::LeaderNotReady)?;
        live.producers.append(frame);
        Ok(frame)
    }

    pub(crate) fn producer_table(&mut self) -> Option<&mut Producers> {
        self.live_mut().map(|live| &mut live.producers)
    }

    /// The last batch of each producer, as far as the log is committed.
    ///
    /// # Errors
    /// Another broker leads.
    pub(crate) fn producers(&self) -> Result<Vec<ProducerFrame>, Refusal> {
        Ok(self.writable()?.producers.last_batches().collect())
    }
}

impl OpenReplica {
    /// The marker that aborts a transaction without its coordinator. It fences the producer here, and keeps the number, so that
    /// the coordinator's marker is still written and confirmed.
    fn abort_marker(&self, Producer { id, epoch }: Producer) -> Marker {
        let number = self.producers.last_marker(id).unwrap_or(0);
        Marker { producer_id: id, epoch: epoch.saturating_add(1), number, commit: false }
    }
}

fn fenced(id: &Arc<str>) -> Refusal {
    TransactionRefusal::Fenced { id: id.to_string() }.into()
}
