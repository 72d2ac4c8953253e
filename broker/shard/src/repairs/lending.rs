//! Responds to another replica's request for entries that are damaged there.

use caudal_broker_base::ids::{Index, Offset, PartitionId, ReplicaId, Term};
use caudal_broker_base::mark;
use caudal_broker_log::{Entry, Kind, Loan, Reader, Stretch};
use caudal_broker_node::consensus::voters_to_peer;
use caudal_broker_node::{LogEvent, Now, producer_to_peer};
use caudal_proto::batch::Header;
use caudal_proto::peer::{self, Lack};

use super::verification::verify_next;
use crate::discards::Available;
use crate::limits::PEER_MESSAGE_BYTES_MAX;
use crate::reading::Work;
use crate::{OpenLog, Shard};

/// A response that still needs the disk.
pub(crate) struct Lending {
    first: Index,
    response: peer::RepairResponse,
    content: Content,
    /// Set if the next files after these are to be verified too.
    verification: Option<peer::Verification>,
}

enum Content {
    Entries {
        stretch: Stretch,
        last: Index,
    },
    /// The log's start, without its producers.
    Start {
        start: peer::Snapshot,
        generation: u64,
    },
    None(Lack),
}

impl Shard {
    pub(super) fn lend(
        &mut self,
        now: Now,
        partition: PartitionId,
        request: &peer::Message,
        wanted: peer::Entries,
    ) {
        // Release 0.6.0 numbers no request. It would declare its records lost after a response that it misunderstands.
        if wanted.request == 0 {
            return;
        }

        let to = ReplicaId(request.from);
        // The scan of a damaged segment can take longer than the requester waits before it asks again. Its response follows.
        if self.repairs.state(partition).borrowers.contains(&to) {
            return;
        }
        if wanted.discarded {
            // If they are gone, the requester learns that when it asks about the current log again.
            let (Available::Logs(logs), Some(_)) =
                (self.discards.available(partition), self.logs.get(&partition))
            else {
                return self.respond_unknown(now, partition, to, wanted);
            };
            self.repairs.state(partition).borrowers.insert(to);
            return self.work_on(partition, Work::LendDiscarded { to, wanted, logs });
        }
        let Some(mut lending) = self.prepare_lending(partition, wanted) else {
            return self.respond_unknown(now, partition, to, wanted);
        };
        lending.verification = request.verification.as_deref().copied();
        self.repairs.state(partition).borrowers.insert(to);
        self.work_on(partition, Work::Lend { to, wanted, lending: Box::new(lending) });
    }

    /// `None` if the log is not open, or the entry is being written or deleted.
    fn prepare_lending(&self, partition: PartitionId, wanted: peer::Entries) -> Option<Lending> {
        let open = self.logs.get(&partition).filter(|_| !self.repairs.is_reopening(partition))?;
        let probe = self.node.probe(partition);
        let first = Index(wanted.first);
        let commit = probe.as_ref().map_or(open.meta.known_commit(), |probe| probe.commit);
        let last = Index(wanted.last).min(open.log.written());
        let content = if wanted.first < open.meta.first_index {
            Content::Start { start: stored_start(open), generation: open.meta.generation }
        } else if first > open.log.last().0 {
            Content::None(Lack::NotReached)
        } else {
            let stretch = open.log.stretch_with(first).filter(|_| first <= last)?;
            Content::Entries { stretch, last }
        };
        let is_complete = probe.is_some() || open.log.is_quarantined() && !open.log.has_lost_end();
        let certain_end = is_complete && !open.meta.doubtful_tail;
        let is_damaged = open.log.is_damaged() || open.log.has_damaged_clean_files();
        let shared_to = commit.max(open.log.first_of_term(Term(wanted.later_term)).unwrap_or_default());
        let response = peer::RepairResponse {
            request: wanted.request,
            intact: certain_end && !is_damaged && probe.is_some(),
            certain_end,
            voters: open.meta.voters.as_ref().map(voters_to_peer),
            voters_index: open.meta.applied,
            shared_to: shared_to.0,
            has_discarded: !matches!(self.discards.available(partition), Available::None),
            ..peer::RepairResponse::default()
        };
        Some(Lending { first, response, content, verification: None })
    }

    pub(super) fn lent(
        &mut self,
        now: Now,
        partition: PartitionId,
        (to, wanted): (ReplicaId, peer::Entries),
        message: Option<Box<peer::Message>>,
    ) {
        if self.logs.get(&partition).is_some_and(|open| open.meta.replica_id == to.0) {
            return self.own_discarded_searched(now, partition, (to, wanted), message);
        }
        self.repairs.state(partition).borrowers.remove(&to);
        let Some(message) = message else { return self.respond_unknown(now, partition, to, wanted) };

        // A segment that retention has deleted meanwhile looks damaged, and that must not count towards a loss.
        let is_damaged = message.repair.as_ref().is_some_and(|response| response.lack() == Lack::Damaged);
        let open = self.logs.get(&partition);
        let is_retained = open.is_some_and(|open| open.log.start().first_index.0 <= wanted.first);
        if is_damaged && !is_retained && !wanted.discarded {
            return self.respond_unknown(now, partition, to, wanted);
        }
        self.log_event(now, partition, LogEvent::RepairMessage { to, message });
    }

    /// Responds without saying that this replica is intact, or that it lacks the entry.
    fn respond_unknown(&mut self, now: Now, partition: PartitionId, to: ReplicaId, wanted: peer::Entries) {
        mark!("repair: a replica cannot tell whether it has an entry");
        let response = peer::RepairResponse { request: wanted.request, ..peer::RepairResponse::default() };
        let repair = Some(Box::new(response));
        let message = Box::new(peer::Message { lacks: wanted.first, repair, ..peer::Message::default() });
        self.log_event(now, partition, LogEvent::RepairMessage { to, message });
    }
}

impl Lending {
    pub(crate) fn run(self, partition: PartitionId, reader: &Reader) -> std::io::Result<Box<peer::Message>> {
        let Lending { first, mut response, content, verification } = self;
        let mut message = peer::Message { lacks: first.0, ..peer::Message::default() };
        match content {
            Content::None(lack) => response.set_lack(lack),
            Content::Start { start, generation } => {
                response.set_lack(Lack::Deleted);
                response.damaged_to = start.index;
                if let Some(producers) = reader.producers_at_start(partition, generation) {
                    let producers = producers.iter().map(producer_to_peer).collect();
                    response.start = Some(peer::Snapshot { producers, ..start });
                }
            }
            Content::Entries { stretch, last } => {
                match reader.lend(&stretch, (first, last), PEER_MESSAGE_BYTES_MAX as usize)? {
                    Loan::Entries { prev, entries } => {
                        message.lacks = 0;
                        message.prev = Some(prev);
                        message.lent = entries.iter().map(entry_to_peer).collect();
                    }
                    Loan::DamagedTo(index) => {
                        response.set_lack(Lack::Damaged);
                        response.damaged_to = index.0;
                        response.intact = false;
                    }
                }
            }
        }
        if let Some(progress) = verification.filter(|_| response.intact) {
            message.verification = verify_next(reader, progress)?.map(Box::new);
            response.intact = message.verification.is_some();
        }
        message.repair = Some(Box::new(response));
        Ok(Box::new(message))
    }
}

/// The state from which this replica would read its log after a restart. No damage in the log can have changed it.
fn stored_start(open: &OpenLog) -> peer::Snapshot {
    let stored = open.meta.start();
    // The receiver does not apply the entries up to `voters_index`, so it needs their effects, even if they are not stored yet.
    let current = open.log.start();
    peer::Snapshot {
        index: stored.first_index.prev().0,
        term: stored.prev_term.0,
        chain: stored.chain,
        append_time: stored.append_time,
        next_offset: stored.next_offset.0,
        log_start: current.log_start.0,
        head: current.head.map(|head| head.encode()).unwrap_or_default(),
        voters: open.meta.voters.as_ref().map(voters_to_peer),
        voters_index: open.meta.applied,
        state_term: open.log.term_of(Index(open.meta.applied)).0,
        ..peer::Snapshot::default()
    }
}

pub(super) fn entry_to_peer(entry: &Entry) -> peer::LentEntry {
    peer::LentEntry {
        index: entry.index.0,
        term: entry.term.0,
        kind: entry.kind as u32,
        base_offset: entry.base_offset.0,
        count: entry.count,
        max_timestamp: entry.max_timestamp,
        append_time: entry.append_time,
        payload: entry.payload.clone(),
    }
}

/// The entry; `None` if a batch has been changed, or the kind is not known.
pub(super) fn entry_from_peer(lent: peer::LentEntry) -> Option<Entry> {
    let kind = Kind::from_byte(u8::try_from(lent.kind).ok()?)?;
    let whole = || Header::parse(&lent.payload).is_ok_and(|header| header.matches(&lent.payload).is_ok());
    let fits = match kind {
        Kind::Batch => lent.count > 0 && whole(),
        _ => lent.count == 0,
    };
    fits.then(|| Entry {
        index: Index(lent.index),
        term: Term(lent.term),
        kind,
        base_offset: Offset(lent.base_offset),
        count: lent.count,
        max_timestamp: lent.max_timestamp,
        append_time: lent.append_time,
        payload: lent.payload.clone(),
    })
}
