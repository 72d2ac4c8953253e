//! Deletes old records: moves the log start as a request or the topic's retention demands.

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::retention::{self, RetentionConfig};
use caudal_broker_log::{Kind, RoomFor, SegmentFacts};

use super::waiters::Awaited;
use super::{Partition, ReplicaState, entry_bytes};
use crate::consensus::Proposal;
use crate::deletions::Target;
use crate::event::{DiskSpace, Now, Ticket};
use crate::reply::Reply;
use crate::shard_state::ShardState;

impl Partition {
    /// Moves the log start, or says what that would do.
    pub(crate) fn trim(
        &mut self,
        now: Now,
        ticket: Ticket,
        before: Offset,
        validate_only: bool,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let trimmed = self.begin_trim(now, ticket, before, validate_only, disk, shard);
        if let Some(answer) = trimmed.transpose() {
            shard.reply(ticket, Reply::Trimmed(answer));
        }
    }

    /// `None` if the answer follows when the entry is committed.
    fn begin_trim(
        &mut self,
        now: Now,
        ticket: Ticket,
        before: Offset,
        validate_only: bool,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<Option<(Offset, Offset)>, Refusal> {
        let (from, to) = self.judge_trim(before, shard)?;
        if validate_only || to == from {
            return Ok(Some((from, to)));
        }
        if shard.stopping {
            return Err(Refusal::ShuttingDown);
        }
        let index = self.propose_log_start(now, to, disk, shard)?;
        if let Some(live) = self.live_mut() {
            live.waiters.await_commit(ticket, index, Awaited::Trim { before: from, after: to });
        }
        Ok(None)
    }

    /// The log start before and after a trim.
    fn judge_trim(&self, before: Offset, shard: &ShardState) -> Result<(Offset, Offset), Refusal> {
        let live = self.writable()?;
        self.check_not_importing(shard)?;
        if !self.config.deletes {
            return Err(Refusal::DeleteNotInPolicy { topic: self.topic.to_string() });
        }
        let (log_start, end) = (live.log_start.offset(), live.replica.offset_after(live.replica.commit()));
        let end = end.max(live.high_watermark.offset());
        if before > end || before.0 < 0 {
            return Err(Refusal::OffsetOutOfRange { offset: before, log_start, high_watermark: end });
        }
        Ok((log_start, log_start.max(before)))
    }

    /// Moves the log start as the topic's retention demands: segments below it are deleted.
    pub(super) fn apply_retention(
        &mut self,
        now: Now,
        segments: &[SegmentFacts],
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        if shard.stopping || !shard.is_caught_up || !self.config.deletes {
            return;
        }
        let Some(live) = self.writable().ok().filter(|_| !self.config.importing) else { return };
        let config = RetentionConfig {
            retention_ms: self.config.retention_ms.unwrap_or(-1),
            retention_bytes: self.config.retention_bytes.map_or(-1, |bytes| bytes as i64),
        };
        let end = live.replica.offset_after(live.replica.commit());
        let start = live.log_start.expected();
        let mut wanted = retention::log_start(segments, config, start, end, &now);

        // Only the limit of the size applies without regard to queues.
        if let Some(to) = wanted.filter(|_| self.yields_to_queues()) {
            let expired = segments.iter().filter(|it| start < it.next_offset && it.next_offset <= to);
            self.hold_expired(to, Some(expired.map(|it| it.bytes).sum()));
            wanted = retention::log_start(
                segments,
                RetentionConfig { retention_ms: -1, ..config },
                start,
                end,
                &now,
            );
        }
        if let Some(to) = wanted {
            self.delete_when_confirmed(now, Target::LogStart, to, disk, shard);
        }
    }

    pub(super) fn propose_log_start(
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
        let payload = Bytes::copy_from_slice(&to.0.to_le_bytes());
        let proposal = Proposal { kind: Kind::SetLogStart, count: 0, max_timestamp: -1, payload };
        let entry = live.propose(*id, proposal, now, shard).ok_or(Refusal::LeaderNotReady)?;
        live.log_start.propose(to);
        Ok(entry.index)
    }
}
