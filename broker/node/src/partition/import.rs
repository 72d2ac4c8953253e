//! Import mode: appends batches at the offsets that they carry, on the condition that the log ends where the importer expects.
//! The schema registry appends to its topic in the same way.

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, TopicId};
use caudal_broker_base::refusal::{Refusal, RegistryRefusal};
use caudal_broker_log::{Kind, RoomFor};
use caudal_proto::batch::Header;

use super::waiters::Awaited;
use super::{Partition, ReplicaState, entry_bytes};
use crate::consensus::Proposal;
use crate::event::{DiskSpace, Import, Now, Ticket};
use crate::limits::IMPORTED_OFFSET_MAX;
use crate::shard_state::ShardState;

impl Partition {
    /// Handles an import. The response waits until the whole log is committed, even if the request changed nothing: the importer
    /// takes the end in it as its checkpoint.
    ///
    /// # Errors
    /// The request is rejected, and has changed nothing.
    pub(crate) fn import(
        &mut self,
        now: Now,
        ticket: Ticket,
        import: Import,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<(), Refusal> {
        let replica = &self.writable()?.replica;
        let (end, last) = (replica.next_offset(), replica.last_proposed());
        if self.id.topic == TopicId::SCHEMAS {
            // Unlike importers, its writers have different records, so each must know whether it has won.
            if import.expected_end != end {
                return Err(RegistryRefusal::Superseded.into());
            }
        } else if !self.config.importing {
            return Err(Refusal::NotImporting {
                topic: self.topic.to_string(),
                import_source: String::new(),
            });
        }
        // The import may have been finished while this broker was down.
        if !shard.is_caught_up {
            return Err(Refusal::LeaderNotReady);
        }
        check_offsets(&import)?;
        let outcome =
            if import.expected_end == end { self.carry_out(now, import, disk, shard) } else { Ok(()) };
        let live = self.live_mut().ok_or(Refusal::LeaderNotReady)?;
        let index = live.replica.last_proposed();
        if index == last {
            outcome?;
        }
        let bounds =
            Awaited::Import { log_start: live.log_start.expected(), end: live.replica.next_offset() };
        live.waiters.await_commit(ticket, index, bounds);
        shard.dirty.insert(self.id);
        Ok(())
    }

    /// Stops at the first part that fails, so that it never looks like a gap.
    fn carry_out(
        &mut self,
        now: Now,
        Import { batches, advance_to, trim_to, .. }: Import,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<(), Refusal> {
        for (header, batch) in batches {
            self.append_imported(now, &header, batch, disk, shard)?;
        }
        let end = advance_to.max(trim_to);
        if end > self.writable()?.replica.next_offset() {
            self.advance(now, end, disk, shard)?;
        }
        if trim_to > self.writable()?.log_start.expected() {
            self.propose_log_start(now, trim_to, disk, shard)?;
        }
        Ok(())
    }

    fn append_imported(
        &mut self,
        now: Now,
        header: &Header,
        payload: Bytes,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<(), Refusal> {
        let bytes = entry_bytes(payload.len());
        self.check_accepting(bytes, shard)?;
        // An import states where the log must end, so a rejection cannot reorder it.
        if self.exceeds_budgets(bytes, shard) {
            return Err(Refusal::Throttled { limit: "the partition's budget for uncommitted bytes" });
        }
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, .. } = self else {
            return Err(Refusal::LeaderNotReady);
        };
        live.reserve(*id, bytes, RoomFor::Records, placement, disk)?;
        // An entry counts offsets, not records.
        let count = header.last_offset_delta.unsigned_abs() + 1;
        let proposal = Proposal { kind: Kind::Batch, count, max_timestamp: header.max_timestamp, payload };
        let entry = live.propose_at(*id, proposal, Offset(header.base_offset), now, shard);
        entry.map(drop).ok_or(Refusal::LeaderNotReady)
    }

    /// Moves the end of the log to an offset that is not below it.
    pub(super) fn advance(
        &mut self,
        now: Now,
        to: Offset,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<Index, Refusal> {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, .. } = self else {
            return Err(Refusal::LeaderNotReady);
        };
        live.reserve(*id, entry_bytes(size_of::<Offset>()), RoomFor::Upkeep, placement, disk)?;
        live.skip_to(*id, to, now, shard).map(|entry| entry.index).ok_or(Refusal::LeaderNotReady)
    }

    /// Rejects the writes of clients in import mode.
    pub(super) fn check_not_importing(&self, shard: &ShardState) -> Result<(), Refusal> {
        match (self.config.importing, shard.is_caught_up) {
            (false, _) => Ok(()),
            (true, false) => Err(Refusal::LeaderNotReady),
            (true, true) => Err(Refusal::ImportMode { topic: self.topic.to_string() }),
        }
    }
}

/// Checks that the batches are in order, from the expected end on, and that offsets are left for producers.
fn check_offsets(import: &Import) -> Result<(), Refusal> {
    let invalid = |why| Err(Refusal::InvalidArgument { field: "offset".to_owned(), why });
    let mut end = import.expected_end.0;
    for (header, _) in &import.batches {
        if header.base_offset < end {
            return invalid(format!(
                "a batch begins at offset {}, but the log would end at {end}",
                header.base_offset
            ));
        }
        end = header.last_offset().saturating_add(1);
    }
    match end.max(import.advance_to.0).max(import.trim_to.0) {
        end if end > IMPORTED_OFFSET_MAX => {
            invalid(format!("{end} exceeds the limit of {IMPORTED_OFFSET_MAX}"))
        }
        _ => Ok(()),
    }
}
