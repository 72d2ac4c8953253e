//! Damaged stretches of logs, repaired one at a time for each log.
//!
//! 1. the rest of the stretch is searched for readable entries, on another thread;
//! 2. other replicas are asked, one after the other, for the entries that are missing here;
//! 3. the segment is built anew beside the old one, on another thread, and checked against the chain value at its end;
//! 4. a round puts it in the place of the damaged one.
//!
//! Readers wait meanwhile. They get an error only when every replica that answers was asked.
//!
//! If no replica can have the entries any more, and new replicas would wait for them for ever, placeholders take their place.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, PartitionId, ReplicaId};
use caudal_broker_log::{Built, Entry, Job, JobDone, Log, OffsetRange, Progress, Rebuild, Stretch};
use caudal_broker_node::{Elsewhere, LogEvent, Now};

use super::reading::{LogRead, Work};
use super::{Owner, Shard, ShardEffect};
use crate::limits::{REPAIR_AGAIN_TICKS, REPAIR_ANSWER_TICKS, REPAIR_RETRY_TICKS};

/// How many ranges of offsets a message lists.
const RANGES_TOLD: usize = 3;

/// A step of a repair.
#[derive(Debug)]
pub enum RepairStep {
    /// A read found damage.
    Found { partition: PartitionId },
    /// Work on another thread is done.
    Worked {
        partition: PartitionId,
        number: u64,
        /// The result; `None` if the files cannot be read or written.
        progress: Option<Box<Progress>>,
    },
}

/// A repair under way.
pub(super) struct Repair {
    number: u64,
    stretch: Stretch,
    /// What the repair waits for.
    waits: Waits,
    /// Whether placeholders replace entries that no replica has.
    gives_up: bool,
}

enum Waits {
    /// Work on another thread.
    Work,
    /// Entries of another replica.
    Entries(Asking),
    /// The round that installs the new segment.
    Place(Built),
}

struct Asking {
    rebuild: Box<Rebuild>,
    /// The missing entries, both ends included.
    run: (Index, Index),
    asked: Option<ReplicaId>,
    /// Replicas that do not have the first of them, or did not answer.
    without: Vec<ReplicaId>,
    /// Whether one of them did not answer: it may have the entries, for instance if its broker has just started.
    silent: bool,
    since: u64,
}

impl Shard {
    /// Called once a second: begins waiting repairs, and gives up on replicas that do not answer.
    pub(super) fn look_for_damage(&mut self, now: Now) {
        let late = self.repairs.iter().filter_map(|(partition, repair)| match &repair.waits {
            Waits::Entries(asking) if asking.since + REPAIR_ANSWER_TICKS <= self.ticks => {
                Some((*partition, asking.asked?))
            }
            _ => None,
        });
        for (partition, replica) in late.collect::<Vec<_>>() {
            if let Some(Repair { waits: Waits::Entries(asking), .. }) = self.repairs.get_mut(&partition) {
                asking.silent = true;
            }
            self.repair_missing(now, partition, replica);
        }
        let damaged = self
            .logs
            .iter()
            .filter(|(_, open)| open.log.is_damaged() || open.log.has_damaged_clean_files())
            .map(|(id, _)| *id);
        let all: BTreeSet<PartitionId> = damaged.chain(self.damage_told.keys().copied()).collect();
        for partition in all {
            self.begin_repair(partition);
            self.tell_damage(partition);
        }
    }

    /// Reports the damage of a log to its replica, and to operators if it has changed.
    pub(super) fn tell_damage(&mut self, partition: PartitionId) {
        let awaits = self.logs.get(&partition).is_some_and(|open| open.log.awaits_hidden_batches());
        self.node.set_awaits_hidden_batches(partition, awaits);
        let is_blocked = self.node.is_blocked_by_damage(partition);
        let text = self.logs.get(&partition).and_then(|open| in_words(&open.log, is_blocked));
        if self.damage_told.get(&partition) == text.as_ref() {
            return;
        }
        match text.clone() {
            Some(text) => self.damage_told.insert(partition, text),
            None => self.damage_told.remove(&partition),
        };
        self.effects.push_back(ShardEffect::Damage { partition, text });
    }

    /// Handles a step of a repair.
    pub(super) fn repair_step(&mut self, now: Now, step: RepairStep) {
        match step {
            RepairStep::Found { partition } => {
                self.begin_repair(partition);
                self.look_at_cleaning(now, partition);
            }
            RepairStep::Worked { partition, number, progress } => {
                if let Some(repair) = self.take_repair(partition, number) {
                    self.worked(now, partition, repair, progress.map(|progress| *progress));
                }
            }
        }
    }

    /// The repair with this number, unless another one has begun since.
    fn take_repair(&mut self, partition: PartitionId, number: u64) -> Option<Repair> {
        let is_this = self.repairs.get(&partition).is_some_and(|repair| repair.number == number);
        is_this.then(|| self.repairs.remove(&partition)).flatten()
    }

    /// Begins with the first damaged stretch of a log, unless a repair is under way there.
    fn begin_repair(&mut self, partition: PartitionId) {
        if self.repairs.contains_key(&partition) {
            return;
        }
        let Some(open) = self.logs.get_mut(&partition) else { return };
        let Some(committed) = self.node.probe(partition).map(|probe| probe.commit) else {
            // A replica that does not take part gets no entries.
            let lost = open.log.give_up_all();
            return self.tell_lost(partition, &lost);
        };
        let found = open.log.damaged_stretch(committed, self.ticks);
        if open.log.has_work() {
            self.touched.insert(partition);
        }
        let Some(stretch) = found else { return };
        self.next_repair += 1;
        let repair = Repair { number: self.next_repair, stretch, waits: Waits::Work, gives_up: false };
        let work = Work::Repair { number: repair.number, stretch };
        self.repairs.insert(partition, repair);
        self.work_on(partition, work);
        self.tell_damage(partition);
    }

    pub(super) fn work_on(&mut self, partition: PartitionId, work: Work) {
        if let Some(open) = self.logs.get(&partition) {
            let (from, to, reader) = (Index(0), Index(0), open.log.reader());
            self.effects.push_back(ShardEffect::Read(Box::new(LogRead {
                partition,
                from,
                to,
                reader,
                work,
                move_rate: None,
                write_credit: Arc::clone(&open.write_credit),
            })));
        }
    }

    fn worked(&mut self, now: Now, partition: PartitionId, repair: Repair, progress: Option<Progress>) {
        let stretch = repair.stretch;
        let Some(open) = self.logs.get_mut(&partition) else { return };
        let segment = stretch.sequence();
        match progress {
            Some(Progress::Lacks(rebuild, run)) => {
                let asking = Asking {
                    rebuild,
                    run,
                    asked: None,
                    without: Vec::new(),
                    silent: false,
                    since: self.ticks,
                };
                self.repairs.insert(partition, Repair { waits: Waits::Entries(asking), ..repair });
                self.ask(now, partition);
            }
            Some(Progress::Built(built)) => {
                let generation = open.meta.generation;
                self.repairs.insert(partition, Repair { waits: Waits::Place(built), ..repair });
                let install = Job::Install { partition, generation, sequence: segment };
                self.job(Owner::Install(partition, repair.number), install);
            }
            Some(Progress::Whole) => {
                open.log.is_whole(&stretch);
                self.mended(partition);
            }
            Some(Progress::Differs(rebuild)) => {
                let place = format!("{}:{}", open.topic, partition.partition);
                tracing::error!(partition = %place, segment, "cannot repair a damaged segment: the data on other replicas does not match the local log");
                self.give_up(partition, &stretch, &rebuild, REPAIR_AGAIN_TICKS);
            }
            Some(Progress::Unread(rebuild)) => {
                let place = format!("{}:{}", open.topic, partition.partition);
                tracing::error!(partition = %place, segment, "cannot rebuild a segment for which new replicas are waiting: part of it is unreadable, \
                     or a file with another name has its header; fix the disk or move that file away, then \
                     restart the broker");
                self.give_up(partition, &stretch, &rebuild, REPAIR_AGAIN_TICKS);
            }
            None => {
                tracing::warn!(%partition, segment, "cannot read or write a damaged segment; the repair will be retried");
                open.log.put_off(&stretch, self.ticks + REPAIR_RETRY_TICKS);
            }
        }
    }

    /// Asks the next replica that may have the missing entries.
    fn ask(&mut self, now: Now, partition: PartitionId) {
        if let Some(Repair { waits: Waits::Entries(asking), .. }) = self.repairs.get(&partition) {
            let ((first, last), without) = (asking.run, asking.without.clone());
            self.log_event(now, partition, LogEvent::Damaged { first, last, without });
        }
    }

    /// Takes in which replica was asked; `None` if there is none left to ask.
    pub(super) fn repair_asked(&mut self, partition: PartitionId, replica: Option<ReplicaId>) {
        let Some(repair) = self.repairs.get_mut(&partition) else { return };
        let Waits::Entries(asking) = &mut repair.waits else { return };
        (asking.asked, asking.since) = (replica, self.ticks);
        if replica.is_none()
            && let Some(Repair { number, stretch, waits: Waits::Entries(asking), .. }) =
                self.repairs.remove(&partition)
        {
            self.no_replica_has(partition, (number, stretch), asking);
        }
    }

    /// No replica that answers has the entries. If none can have them any more and new replicas wait for them, placeholders
    /// take their place. Otherwise the new replicas could never become voters.
    fn no_replica_has(&mut self, partition: PartitionId, (number, stretch): (u64, Stretch), asking: Asking) {
        let Asking { rebuild, run, silent, .. } = asking;
        let elsewhere = if silent { Elsewhere::Unsaid } else { self.node.elsewhere(partition, run) };
        let is_gone = elsewhere == Elsewhere::Nowhere;
        let Some(open) = self.logs.get(&partition).filter(|_| is_gone) else {
            let soon = elsewhere == Elsewhere::Unsaid;
            let pause = if soon { REPAIR_RETRY_TICKS } else { REPAIR_AGAIN_TICKS };
            return self.give_up(partition, &stretch, &rebuild, pause);
        };
        let (lost, range) =
            (open.log.with_terms(run), open.log.give_up(&stretch, self.ticks + REPAIR_RETRY_TICKS));
        self.repairs.insert(partition, Repair { number, stretch, waits: Waits::Work, gives_up: true });
        self.tell_lost(partition, &range);
        self.work_on(partition, Work::GoOnWithout { number, rebuild, lost });
    }

    /// A replica does not have the entries, or did not answer: the next one is asked.
    pub(super) fn repair_missing(&mut self, now: Now, partition: PartitionId, replica: ReplicaId) {
        if let Some(Repair { waits: Waits::Entries(asking), .. }) = self.repairs.get_mut(&partition)
            && asking.asked == Some(replica)
        {
            asking.without.push(replica);
            self.ask(now, partition);
        }
    }

    /// Takes in entries from another replica.
    pub(super) fn take_repair_entries(&mut self, partition: PartitionId, entries: Vec<Entry>) {
        let Some(repair) = self.repairs.get_mut(&partition) else { return };
        let wanted = |asking: &Asking| entries.first().is_some_and(|entry| entry.index == asking.run.0);
        match std::mem::replace(&mut repair.waits, Waits::Work) {
            Waits::Entries(asking) if wanted(&asking) => {
                let (number, rebuild) = (repair.number, asking.rebuild);
                self.work_on(partition, Work::GoOn { number, rebuild, entries });
            }
            waits => repair.waits = waits,
        }
    }

    /// Called when a new segment has taken the place of a damaged one.
    pub(super) fn installed(&mut self, now: Now, partition: PartitionId, number: u64, done: &JobDone) {
        let Some(repair) = self.take_repair(partition, number) else { return };
        let Some(open) = self.logs.get_mut(&partition) else { return };
        match (done, repair.waits) {
            (JobDone::Done, Waits::Place(built)) => {
                let ((first, next), segment) = (repair.stretch.offsets(), repair.stretch.sequence());
                let terms = built.terms().to_vec();
                let producers = open.log.installed(&repair.stretch, built);
                let place = format!("{}:{}", open.topic, partition.partition);
                match repair.gives_up {
                    true => {
                        tracing::warn!(partition = %place, segment, %first, %next, "rebuilt a damaged segment without the records that no replica has")
                    }
                    false => {
                        tracing::info!(partition = %place, segment, %first, %next, "repaired a damaged segment")
                    }
                }
                self.log_event(now, partition, LogEvent::Repaired(terms));
                self.log_event(now, partition, LogEvent::ProducersRepaired(producers));
                self.mended(partition);
            }
            _ => open.log.put_off(&repair.stretch, self.ticks + REPAIR_RETRY_TICKS),
        }
    }

    /// Tries again after a pause, since no replica that answers has the entries.
    fn give_up(&mut self, partition: PartitionId, stretch: &Stretch, rebuild: &Rebuild, pause: u64) {
        let files: Vec<_> = rebuild.unfinished().into_iter().collect();
        if !files.is_empty() {
            self.job(Owner::Nobody, Job::Remove { partition, files, lasting: false });
        }
        let Some(open) = self.logs.get_mut(&partition) else { return };
        let lost = open.log.give_up(stretch, self.ticks + pause);
        self.tell_lost(partition, &lost);
    }

    fn tell_lost(&mut self, partition: PartitionId, lost: &[OffsetRange]) {
        let Some(open) = self.logs.get(&partition).filter(|_| !lost.is_empty()) else { return };
        let place = format!("{}:{}", open.topic, partition.partition);
        for OffsetRange { first, last } in lost {
            tracing::error!(partition = %place, %first, %last, "stored records are damaged, and no reachable replica has a copy: reads of them are rejected");
        }
        self.mended(partition);
    }

    /// Makes requests that wait for damaged records try again.
    fn mended(&mut self, partition: PartitionId) {
        self.effects.push_back(ShardEffect::Mended { partition });
        // Begins with the next stretch, if there is one.
        self.begin_repair(partition);
        self.tell_damage(partition);
    }

    /// Tries repairs again when another broker comes up: it may have what the others lack.
    pub(super) fn try_repairs_again(&self) {
        let damaged = self.logs.iter().filter(|(_, open)| open.log.is_damaged());
        damaged.for_each(|(_, open)| open.log.try_repairs_again());
    }
}

/// Describes a log's damage and its repair; `None` if there is no damage. `is_blocked` says that it makes the partition unavailable.
fn in_words(log: &Log, is_blocked: bool) -> Option<String> {
    if !log.is_damaged() && !log.has_damaged_clean_files() {
        return None;
    }
    let (damaged, lost) = log.reader().damaged_and_lost();
    Some(if is_blocked {
        format!(
            "{} on this disk are damaged, and the partition is unavailable until a majority has them or continues \
             without them: start the brokers that are down; if they are lost, see the runbook \"Records are corrupt\"",
            offsets(&damaged)
        )
    } else if lost.is_empty() {
        let damaged = offsets(&damaged);
        format!("{damaged} on this disk are damaged: fetching them from other replicas while consumers wait")
    } else {
        format!(
            "{} are damaged, and no reachable replica has a copy: reads of them are rejected; the repair is \
             retried when another broker returns, and every ten minutes",
            offsets(&lost)
        )
    })
}

fn offsets(ranges: &[OffsetRange]) -> String {
    let told: Vec<String> =
        ranges.iter().take(RANGES_TOLD).map(|range| format!("{} to {}", range.first, range.last)).collect();
    match (told.is_empty(), ranges.len().saturating_sub(RANGES_TOLD)) {
        (true, _) => "log entries".to_owned(),
        (false, 0) => format!("offsets {}", told.join(", ")),
        (false, more) => format!("offsets {} and {more} more ranges", told.join(", ")),
    }
}
