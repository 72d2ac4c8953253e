//! Opens the first replica of a tiered partition's new Raft group only after it has adopted the partition's objects (ADR 45).
//!
//! The adopted head is part of the meta record that creates the replica. After a crash before that record, the adoption is repeated.

use caudal_broker_base::ids::{PartitionId, ReplicaId, Term};
use caudal_broker_base::mark;
use caudal_broker_log::{Epoch, Head, Inherited, LogStart, ReadError, Recovered};
use caudal_broker_node::consensus::{FIRST_INDEX, FOUNDING_TERM};
use caudal_broker_node::{AWAITS_ADOPTION, LogEvent, Now};
use caudal_broker_state::{SuccessorReplica, skip_terms};
use caudal_broker_tiered::Adopted;

use super::opening::ReplicaToOpen;
use super::{Shard, ShardEffect};

/// A request to call `Objects::adopt` on another thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Adoption {
    pub partition: PartitionId,
    pub replica: ReplicaId,
    pub epoch: Epoch,
}

/// A replica that waits for its adoption.
pub(super) struct Adopting {
    pub(super) task: Adoption,
    successor: SuccessorReplica,
    is_running: bool,
    error: Option<String>,
}

impl Shard {
    pub(super) fn begin_adoption(&mut self, task: Adoption, successor: SuccessorReplica) {
        // The remote store may take long, and no repair or expiring hold must open the old replica's log again meanwhile.
        if self.logs.get(&task.partition).is_some() {
            self.hand_over_damage(task.partition);
        }

        let adopting = Adopting { task, successor, is_running: true, error: None };
        self.logs.set_adopting(task.partition, Some(adopting));
        self.effects.push_back(ShardEffect::Adopt(task));
    }

    /// Called once a second.
    pub(super) fn retry_adoptions(&mut self) {
        for adopting in self.logs.adoptions().filter(|adopting| !adopting.is_running) {
            adopting.is_running = true;
            self.effects.push_back(ShardEffect::Adopt(adopting.task));
        }
    }

    pub(super) fn adoption_done(
        &mut self,
        now: Now,
        task: Adoption,
        result: Result<Option<Adopted>, String>,
    ) {
        let partition = task.partition;
        let Some(adopting) = self.logs.adopting_mut(&partition).filter(|it| it.task == task) else { return };
        let adopted = match result {
            Ok(adopted) => adopted,
            Err(why) => {
                mark!("tiering: an adoption is retried");
                adopting.is_running = false;
                if adopting.error.replace(why.clone()).as_ref() != Some(&why) {
                    self.log_event(now, partition, LogEvent::OpenFailed(format!("{AWAITS_ADOPTION}: {why}")));
                }
                return;
            }
        };
        mark!("tiering: a replica adopts the remote records");
        let successor = adopting.successor;
        self.logs.set_adopting(partition, None);
        let topic = self.logs.topic(&partition).name;
        let end = adopted.map_or(0, |adopted| adopted.head.link.end.0);
        tracing::info!(%partition, %topic, end, "adopted the records in the remote store");
        self.open(now, partition, ReplicaToOpen::adopter(successor, adopted));
    }
}

/// Where a new log begins that continues the objects.
pub(super) fn start_after(partition: PartitionId, term: Term, adopted: &Adopted) -> LogStart {
    let link = adopted.head.link;
    LogStart {
        next_offset: link.end.max(adopted.log_start),
        log_start: adopted.log_start,
        append_time: link.append_time,
        head: Some(Head { adopted_end: link.end, ..adopted.head }),
        ..LogStart::genesis(partition, FIRST_INDEX, term.max(skip_terms(link.term)).max(FOUNDING_TERM))
    }
}

/// Adds the adoption to the record of a surviving log. If the log does not continue the objects, returns what replaces it.
pub(super) fn merge(
    adopted: Option<Adopted>,
    inherited: &mut Inherited,
    log: &Recovered,
) -> Result<Option<Adopted>, ReadError> {
    // If the store has lost the log's own head, readers must get an error for those records, and not a gap.
    let own = inherited.head.filter(|own| own.follows(adopted.as_ref().map(|adopted| &adopted.head)));
    let own = own.map(|head| Adopted { head, log_start: head.log_start, last_frame: None });
    let Some(mut adopted) = own.or(adopted) else { return Ok(None) };
    adopted.log_start = adopted.log_start.max(inherited.log_start);
    if !continues(log, &adopted)? {
        return Ok(Some(adopted));
    }
    inherited.term = inherited.term.max(skip_terms(adopted.head.link.term));
    inherited.log_start = adopted.log_start;
    inherited.head = Some(Head { adopted_end: adopted.head.link.end, ..adopted.head });
    Ok(None)
}

/// Whether a log reaches the end of the objects, and does not contradict them.
fn continues(log: &Recovered, adopted: &Adopted) -> Result<bool, ReadError> {
    let end = adopted.head.link.end;
    if log.next_offset < end.max(adopted.log_start) {
        return Ok(false);
    }
    let Some(expected) = adopted.last_frame.filter(|_| end > log.log.start().next_offset) else {
        return Ok(true);
    };
    Ok(match log.log.reader().frame_ending_at(end)? {
        Some(frame) => frame == expected,
        // One damaged frame must not cost all records after it.
        None => {
            let term = log.terms.iter().rfind(|(first, _)| *first <= expected.index);
            expected.index <= log.last_index && term.is_some_and(|(_, term)| *term == expected.term)
        }
    })
}
