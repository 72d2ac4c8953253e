//! Snapshots for replicas that are too far behind: the entries that they lack are no longer in the leader's log. So they
//! replace their log by one that begins where the leader's does. A snapshot has the state before that point.

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Head, LogStart, OpenTransaction, ProducerFrame, Voters};
use caudal_proto::peer;

use super::{OpenReplica, Partition};
use crate::consensus::{LogRestart, voters_from_peer, voters_to_peer};
use crate::event::Output;
use crate::limits::{PRODUCER_BATCHES_REMEMBERED, PRODUCERS_PER_PARTITION_MAX};
use crate::shard_state::ShardState;

impl Partition {
    /// Stops the replica. It starts again when its new log is durable.
    pub(super) fn restart_log(
        &mut self,
        restart: &LogRestart,
        snapshot: Box<peer::Snapshot>,
        shard: &mut ShardState,
    ) {
        self.end(&Refusal::UnknownOutcome, shard);
        self.incarnation = 0;
        let (term, vote) = (restart.term, restart.vote);
        shard.outputs.push_back(Output::RestartLog { partition: self.id, term, vote, snapshot });
    }
}

impl OpenReplica {
    /// A snapshot for a replica whose log has to begin where this one does. `raft` is Raft's part of it. `state` is the
    /// partition's state machine with its last command. `None` if the log begins elsewhere by now.
    pub(super) fn snapshot(
        &self,
        raft: peer::Snapshot,
        state: Option<(Bytes, Index, Term)>,
    ) -> Option<peer::Snapshot> {
        let start = &self.start;
        if (raft.index, raft.term) != (start.first_index.prev().0, start.prev_term.0) {
            return None;
        }
        let (state, state_index, state_term) = state.unwrap_or_default();
        Some(peer::Snapshot {
            // The current voters, as of `voters_index`. Those in Raft's part may be older, and the receiver skips changes up to
            // `voters_index`.
            voters: Some(voters_to_peer(self.replica.voters())),
            voters_index: self.voter_changes.applied().0,
            chain: start.chain,
            append_time: start.append_time,
            next_offset: start.next_offset.0,
            log_start: self.log_start.offset().0,
            head: start.head.map(|head| head.encode()).unwrap_or_default(),
            producers: self.producers.frames().iter().map(producer_to_peer).collect(),
            state,
            state_index: state_index.0,
            state_term: state_term.0,
            ..raft
        })
    }

    /// The full snapshot message that belongs to one that Raft has accepted.
    ///
    /// # Errors
    /// No leader would send it like this: the partition must stop.
    pub(super) fn take_snapshot(&mut self, restart: &LogRestart) -> Result<Box<peer::Snapshot>, String> {
        let arrived = self.arriving.take().filter(|snapshot| {
            (snapshot.index, snapshot.term) == (restart.index.0, restart.entry_term.0)
                && snapshot.voters.clone().map(voters_from_peer).as_ref() == Some(&restart.voters)
        });
        let arrived = arrived.ok_or_else(|| {
            format!("a snapshot at entry {} arrived without the preceding state", restart.index)
        })?;
        if producers_of(&arrived).is_none() || ![0, Head::BYTES].contains(&arrived.head.len()) {
            return Err(format!("a snapshot at entry {} is invalid", restart.index));
        }
        Ok(arrived)
    }
}

pub fn producer_to_peer(frame: &ProducerFrame) -> peer::ProducerBatch {
    peer::ProducerBatch {
        producer_id: frame.producer_id,
        epoch: i32::from(frame.epoch),
        first_sequence: frame.first_sequence,
        count: frame.count,
        base_offset: frame.base_offset.0,
        index: frame.index.0,
        term: frame.term.0,
        append_time: frame.append_time,
        open_offset: frame.open.map(|open| open.first_offset.0),
        open_ms: frame.open.map_or(0, |open| open.append_time),
        marker: frame.marker,
    }
}

/// The producers in a snapshot; `None` if they are not valid.
pub fn producers_of(snapshot: &peer::Snapshot) -> Option<Vec<ProducerFrame>> {
    if snapshot.producers.len() > PRODUCERS_PER_PARTITION_MAX * PRODUCER_BATCHES_REMEMBERED {
        return None;
    }
    let frame = |batch: &peer::ProducerBatch| {
        Some(ProducerFrame {
            producer_id: batch.producer_id,
            epoch: i16::try_from(batch.epoch).ok()?,
            first_sequence: batch.first_sequence,
            count: batch.count,
            base_offset: Offset(batch.base_offset),
            index: Index(batch.index),
            term: Term(batch.term),
            append_time: batch.append_time,
            open: batch
                .open_offset
                .map(|offset| OpenTransaction { first_offset: Offset(offset), append_time: batch.open_ms }),
            marker: batch.marker,
        })
    };
    snapshot.producers.iter().map(frame).collect()
}

/// Where the log of a snapshot begins, as a new generation.
pub fn start_of(snapshot: &peer::Snapshot, generation: u64) -> LogStart {
    LogStart {
        generation,
        first_index: Index(snapshot.index).next(),
        prev_term: Term(snapshot.term),
        chain: snapshot.chain,
        append_time: snapshot.append_time,
        next_offset: Offset(snapshot.next_offset),
        log_start: Offset(snapshot.log_start),
        head: Head::decode(&snapshot.head),
    }
}

/// The voters of a snapshot.
pub fn voters_of(snapshot: &peer::Snapshot) -> Voters {
    snapshot.voters.clone().map(voters_from_peer).unwrap_or_default()
}
