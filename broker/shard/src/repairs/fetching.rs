//! Asks the other replicas, one at a time, for the entries that a repair needs.

use caudal_broker_base::ids::{Index, PartitionId, ReplicaId};
use caudal_broker_base::mark;
use caudal_broker_log::{Entry, Log, Rebuild};
use caudal_broker_node::{LogEvent, Now, RepairPeers};
use caudal_proto::peer::{self, Lack};

use super::history::has_possible_term;
use super::last_resort::LastResort;
use super::lending::entry_from_peer;
use super::state::Waiting;
use super::verdict::{Responses, Verdict, Wait, verdict};
use super::{Repair, Waits};
use crate::Shard;
use crate::limits::{
    REPAIR_AGAIN_TICKS, REPAIR_ANSWER_TICKS, REPAIR_RETRY_TICKS, REPAIR_SILENCE_TICKS, SECOND_TICKS,
};
use crate::reading::Work;

pub(super) struct Fetch {
    rebuild: Box<Rebuild>,
    /// The missing entries, both ends included.
    pub(super) run: (Index, Index),
    pub(super) request: u64,
    /// The replicas that were asked in this pass; the last one may still respond.
    pub(super) asked: Vec<ReplicaId>,
    /// Those of the replicas that cannot send the first entry.
    pub(super) responses: Responses,
    pub(super) last_resort: LastResort,
    began: u64,
    /// The tick at which the next replica is asked.
    pub(super) due: u64,
    /// Whether it is in the long pause between two passes that a missing broker causes.
    is_paused: bool,
}

impl Fetch {
    /// A fetch that is due at this tick.
    pub(super) fn new(request: u64, rebuild: Box<Rebuild>, run: (Index, Index), tick: u64) -> Fetch {
        Fetch {
            rebuild,
            run,
            request,
            asked: Vec::new(),
            responses: Responses::new(),
            last_resort: LastResort::default(),
            began: tick,
            due: tick,
            is_paused: false,
        }
    }

    /// Makes a paused fetch begin at this tick.
    pub(super) fn end_pause(&mut self, tick: u64) {
        if self.is_paused {
            self.began = tick;
            self.due = tick;
        }
    }

    /// These replicas are asked again before the pass ends. Otherwise one whose broker keeps reconnecting would count as silent.
    pub(super) fn forget_responses(&mut self, is_outdated: impl Fn(ReplicaId) -> bool) {
        self.asked.retain(|replica| !(is_outdated(*replica) && self.responses.contains_key(replica)));
        self.responses.retain(|replica, _| !is_outdated(*replica));
    }

    /// The next request, for entries up to `limit` at most.
    pub(super) fn wanted(&self, log: &Log, limit: Index) -> peer::Entries {
        // After its damaged entries, an earlier replica is preferred again: the later ones may have another history.
        let (first, last) = self.run;
        let last = self.lacked_to().clamp(first, last).min(limit);
        let later_term = log.known_term_from(last).map_or(0, |term| term.0);
        peer::Entries { first: first.0, last: last.0, request: self.request, later_term, discarded: false }
    }

    /// The last entry that none of the responding replicas can send, from the first requested one on.
    fn lacked_to(&self) -> Index {
        let mut last = u64::MAX;
        for response in self.responses.values() {
            let lacked_to = match (response.lack(), &response.start) {
                (Lack::Deleted, Some(start)) => start.index,
                (Lack::Damaged | Lack::Deleted, _) if response.damaged_to > 0 => response.damaged_to,
                _ => continue,
            };
            last = last.min(lacked_to);
        }
        Index(last)
    }
}

impl Shard {
    fn take_fetch(&mut self, partition: PartitionId) -> Option<(Repair, Fetch)> {
        match self.repairs.state(partition).running.take()? {
            (repair, Waits::Entries(fetch)) => Some((repair, fetch)),
            (repair, waits) => {
                self.repairs.run(partition, repair, waits);
                None
            }
        }
    }

    /// Asks the next replica, or decides what follows if there is none.
    pub(super) fn ask_next(&mut self, now: Now, partition: PartitionId) {
        let Some(open) = self.logs.get(&partition) else { return drop(self.take_fetch(partition)) };
        let Some((repair, Waits::Entries(fetch))) = &mut self.repairs.state(partition).running else {
            return;
        };
        fetch.is_paused = false;
        let peers = self.node.repair_peers(partition);
        let (first, last) = fetch.run;
        let source = repair.source.filter(|(replica, until)| first <= *until && peers.up.contains(replica));
        let mut candidates = source.map(|(replica, _)| replica).into_iter().chain(peers.up.iter().copied());
        let next = candidates
            .find(|replica| !fetch.asked.contains(replica) && !fetch.responses.contains_key(replica));
        let Some(to) = next else {
            if !self.search_discarded(now, partition) {
                self.end_pass(now, partition, &peers);
            }
            return;
        };
        fetch.asked.push(to);
        fetch.due = self.ticks + REPAIR_ANSWER_TICKS;

        let limit = source.filter(|(replica, _)| *replica == to).map_or(last, |(_, until)| until);
        let wanted = Some(fetch.wanted(&open.log, limit));
        let message = Box::new(peer::Message { wanted, ..peer::Message::default() });
        self.log_event(now, partition, LogEvent::RepairMessage { to, message });
    }

    /// Handles a response, even a late one.
    pub(super) fn fetched(&mut self, now: Now, partition: PartitionId, message: peer::Message) {
        let Some(open) = self.logs.get(&partition) else { return };
        let Some((repair, Waits::Entries(fetch))) = &mut self.repairs.state(partition).running else {
            return;
        };
        let from = ReplicaId(message.from);
        // Release 0.6.0 sends no details, so nothing that it lacks may count towards a loss: it counts as silent.
        let Some(mut response) = message.repair.map(|response| *response) else { return };
        let is_unknown = response.lack() == Lack::Unspecified && message.lacks > 0;
        let first = message.lent.first().map_or(message.lacks, |entry| entry.index);
        if response.request != fetch.request || Index(first) != fetch.run.0 {
            return;
        }
        let mut entries: Vec<Entry> = message.lent.into_iter().map_while(entry_from_peer).collect();
        if message.lacks == 0 && entries.is_empty() {
            // The batch was corrupted on its way.
            return;
        }

        let has_other_history = entries
            .first()
            .is_some_and(|entry| !entry.replaces_damage() && !has_possible_term(&open.log, entry));
        let sender = (from, response.discarded);
        let unusable_to = repair.history.filter(&open.log, sender, &mut entries, Index(response.shared_to));
        if has_other_history && !response.discarded {
            mark!("repair: a replica has another history");
            response.set_lack(Lack::NotReached);
        } else if let Some(last) = unusable_to {
            response.set_lack(Lack::Damaged);
            response.damaged_to = last.0;
        }

        if !entries.is_empty() {
            let Some((mut repair, fetch)) = self.take_fetch(partition) else { return };
            let until = match repair.source {
                Some((replica, until)) if replica == from && fetch.run.0 <= until => until,
                _ => fetch.lacked_to(),
            };
            repair.source = Some((from, until));
            let work =
                Work::GoOn { number: repair.number, rebuild: fetch.rebuild, prev: message.prev, entries };
            self.repairs.run(partition, repair, Waits::Work);
            return self.work_on(partition, work);
        }
        if response.discarded {
            fetch.note_discarded_lack(from, &response);
        } else if !is_unknown {
            // Otherwise the replica counts as silent, except that the next one is asked at once.
            fetch.responses.insert(from, response);
        }
        if fetch.asked.last() == Some(&from) {
            self.ask_next(now, partition);
        }
    }

    /// Every replica that is up has responded without the first entry, or has not responded in time.
    fn end_pass(&mut self, now: Now, partition: PartitionId, peers: &RepairPeers) {
        let Some((repair, fetch)) = self.take_fetch(partition) else { return };
        let Some(open) = self.logs.get(&partition) else { return };
        let is_quarantined = open.log.is_quarantined();
        if repair.stretch.last_index() < open.log.start().first_index {
            // This replica has deleted the segment too.
            return self.remove_unfinished(partition, &fetch.rebuild);
        }
        if open.meta.is_alone() && !is_quarantined {
            self.remove_unfinished(partition, &fetch.rebuild);
            return self.give_up(now, partition, &repair.stretch);
        }
        if partition.topic.holds_state() {
            self.remove_unfinished(partition, &fetch.rebuild);
            return self.replace_with_snapshot(now, partition, &repair.stretch);
        }

        let verdict = verdict(&open.meta, peers, &fetch.responses, fetch.run.0);
        if verdict == Verdict::Wait(Wait::Missing) && self.may_give_up(partition, &open.meta, &open.log) {
            return self.lose_entries(partition, repair, fetch);
        }

        // The earliest start keeps the most entries here.
        let starts = fetch.responses.values().filter_map(|response| response.start.as_ref());
        let usable = starts.filter(|start| start.index >= fetch.run.0.0 && open.can_adopt(start));
        let start = usable.min_by_key(|start| start.index).cloned();
        let leaves_raft = start.is_some() || verdict == Verdict::Replace;
        if leaves_raft && !is_quarantined && open.meta.can_be_quarantined(partition) {
            self.remove_unfinished(partition, &fetch.rebuild);
            return self.begin_quarantine(now, partition);
        }
        if let Some(start) = start.filter(|_| is_quarantined) {
            return self.adopt_start(now, partition, repair, Some(&fetch.rebuild), start);
        }
        if is_quarantined {
            self.request_replacement(now, partition, verdict == Verdict::Replace);
        }
        self.wait_for_peers(now, partition, (repair, fetch), verdict, peers);
    }

    /// Continues with loss entries in place of those that every replica lacks.
    fn lose_entries(&mut self, partition: PartitionId, mut repair: Repair, fetch: Fetch) {
        let Some(open) = self.logs.get(&partition) else { return };
        self.repairs.state(partition).wait = None;
        if repair.history.reject_unproven(fetch.rebuild.first_unconfirmed()) {
            return self.start_attempt(partition, Repair { source: None, ..repair });
        }

        let (first, last) = fetch.run;
        let lost = open.log.with_terms((first, fetch.lacked_to().clamp(first, last)));
        self.work_on(partition, Work::GiveUp { number: repair.number, rebuild: fetch.rebuild, lost });
        self.repairs.run(partition, repair, Waits::Work);
    }

    /// Reports why the repair waits, and schedules the next pass.
    fn wait_for_peers(
        &mut self,
        now: Now,
        partition: PartitionId,
        (repair, mut fetch): (Repair, Fetch),
        verdict: Verdict,
        peers: &RepairPeers,
    ) {
        // A replica that is being opened again responds in a moment.
        let is_any_silent = peers.up.iter().any(|replica| !fetch.responses.contains_key(replica));
        if is_any_silent && self.ticks < fetch.began + REPAIR_ANSWER_TICKS {
            fetch.asked.clear();
            fetch.due = self.ticks;
            return self.repairs.run(partition, repair, Waits::Entries(fetch));
        }
        // Such a leader serves nothing, and prevents a recovery. A peer that keeps reconnecting ends every pause of its repair.
        if self.is_blocked_leader(partition) {
            mark!("quarantine: a new leader waits for a repair");
            self.remove_unfinished(partition, &fetch.rebuild);
            return self.begin_quarantine(now, partition);
        }

        let state = self.repairs.state(partition);
        let since = state.wait.take().map_or(self.ticks, |wait| wait.since);
        if let Verdict::Wait(reason) = verdict {
            state.wait = Some(Waiting { reason, index: fetch.run.0, since });
            fetch.rebuild.note_lacking_offsets();
            self.tell_unavailable(partition, &repair.stretch);
        }

        let Some(open) = self.logs.get(&partition) else { return };
        let is_lasting = peers.is_any_down || verdict == Verdict::Wait(Wait::Missing);
        if is_any_silent && self.ticks < fetch.began + REPAIR_SILENCE_TICKS {
            fetch.asked.clear();
        } else if open.log.is_quarantined() {
            // A new repair would first read the whole segment again. A replica with the same damage scans it for each request.
            let is_costly = fetch.responses.values().any(|response| response.lack() == Lack::Damaged);
            let pause =
                if is_costly && (is_lasting || is_any_silent) { REPAIR_RETRY_TICKS } else { SECOND_TICKS };
            fetch = Fetch::new(self.repairs.next_request(now), fetch.rebuild, fetch.run, self.ticks);
            fetch.due += pause;
            fetch.is_paused = pause > SECOND_TICKS;
        } else {
            // Other stretches get their turn. A broker that returns ends the longer pause.
            let pause = if is_lasting { REPAIR_AGAIN_TICKS } else { REPAIR_RETRY_TICKS };
            open.log.put_off(&repair.stretch, self.ticks + pause);
            return self.remove_unfinished(partition, &fetch.rebuild);
        }
        self.repairs.run(partition, repair, Waits::Entries(fetch));
    }
}
