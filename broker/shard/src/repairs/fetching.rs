//! Asks the other replicas, one at a time, for the entries that a repair needs.

use caudal_broker_base::ids::{Index, PartitionId, ReplicaId};
use caudal_broker_base::mark;
use caudal_broker_log::{Entry, Kind, Log, Rebuild};
use caudal_broker_node::{LogEvent, Now, RepairPeers};
use caudal_proto::peer::{self, Lack};

use super::last_resort::LastResort;
use super::lending::entry_from_peer;
use super::verdict::{Responses, Verdict, verdict};
use super::{Repair, Waits};
use crate::Shard;
use crate::limits::{
    FINAL_REPAIR_SILENCE_TICKS, REPAIR_AGAIN_TICKS, REPAIR_ANSWER_TICKS, REPAIR_RETRY_TICKS,
    REPAIR_SILENCE_TICKS, SECOND_TICKS,
};
use crate::reading::Work;

pub(super) struct Fetch {
    /// `None` after the repair has failed: the responses then only show whether the others can do without this replica.
    rebuild: Option<Box<Rebuild>>,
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

    pub(super) fn can_use_entries(&self) -> bool {
        self.rebuild.is_some()
    }

    /// The next request, for entries up to `limit` at most.
    pub(super) fn wanted(&self, log: &Log, limit: Index) -> peer::Entries {
        // After its damaged entries, an earlier replica is preferred again: the later ones may have another history.
        let (first, last) = self.run;
        let last = self.lacked_to().clamp(first, last).min(limit);
        let later_term = log.known_term_from(last).map_or(0, |term| term.0);
        peer::Entries { first: first.0, last: last.0, request: self.request, later_term, discarded: false }
    }

    /// Whether a replica is down or has not responded.
    fn misses_a_peer(&self, peers: &RepairPeers) -> bool {
        peers.is_any_down || peers.up.iter().any(|replica| !self.responses.contains_key(replica))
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
    /// A fetch that is due now.
    pub(super) fn new_fetch(
        &mut self,
        now: Now,
        rebuild: Option<Box<Rebuild>>,
        run: (Index, Index),
    ) -> Fetch {
        let request = self.repairs.next_request(now);
        Fetch {
            rebuild,
            run,
            request,
            asked: Vec::new(),
            responses: Responses::new(),
            last_resort: LastResort::default(),
            began: self.ticks,
            due: self.ticks,
            is_paused: false,
        }
    }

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
        let in_turn = peers.up.iter().copied().cycle().skip(repair.attempt).take(peers.up.len());
        let mut candidates = source.map(|(replica, _)| replica).into_iter().chain(in_turn);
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
        let Some((repair, waits)) = &mut self.repairs.state(partition).running else { return };
        let Waits::Entries(fetch) = waits else { return };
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
        // Only the chain value proves that an entry is the right one, but most entries of another history fail this check.
        let is_older = |entry: &Entry| entry.term < open.log.term_of(entry.index);
        let older_losses = entries.iter().take_while(|entry| entry.kind == Kind::Loss && is_older(entry));
        if let Some(last) = older_losses.last() {
            // The terms of loss entries are assumed, so the sender may well have the entries after them.
            response.set_lack(Lack::Damaged);
            response.damaged_to = last.index.0;
        } else if entries.first().is_some_and(is_older) {
            mark!("repair: a replica has an older history");
            response.set_lack(Lack::NotReached);
        }
        let is_possible =
            |entry: &&Entry| (open.log.term_of(entry.index)..=open.log.last().1).contains(&entry.term);
        entries.truncate(entries.iter().take_while(is_possible).count());
        if let Some(last) = repair.history.filter(&open.log, &mut entries, Index(response.shared_to)) {
            response.set_lack(Lack::Damaged);
            response.damaged_to = last.0;
        }
        if let Some(rebuild) = fetch.rebuild.take_if(|_| !entries.is_empty()) {
            let until = match repair.source {
                Some((replica, until)) if replica == from && fetch.run.0 <= until => until,
                _ => fetch.lacked_to(),
            };
            repair.source = Some((from, until));
            if response.discarded {
                repair.history.note_discarded();
            }
            *waits = Waits::Work;
            let work = Work::GoOn { number: repair.number, rebuild, prev: message.prev, entries };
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
        let Some((repair, mut fetch)) = self.take_fetch(partition) else { return };
        let Some(open) = self.logs.get(&partition) else { return };
        if repair.stretch.last_index() < open.log.start().first_index {
            // This replica has deleted the segment too.
            return self.remove_unfinished(partition, fetch.rebuild.as_deref());
        }
        if partition.topic.holds_state() && !open.meta.is_alone() {
            self.remove_unfinished(partition, fetch.rebuild.as_deref());
            return self.replace_with_snapshot(now, partition, &repair.stretch);
        }
        let verdict = verdict(&open.meta, peers, &fetch.responses, fetch.run);
        self.repairs.state(partition).note_verdict(verdict, self.ticks);
        // The earliest start keeps the most entries here.
        let starts = fetch.responses.values().filter_map(|response| response.start.as_ref());
        let usable = starts.filter(|start| start.index >= fetch.run.0.0 && open.can_adopt(start));
        let start = usable.min_by_key(|start| start.index).cloned();

        let is_quarantined = open.log.is_quarantined();
        let leaves_raft = start.is_some() || verdict == Verdict::Replace;
        if leaves_raft && !is_quarantined && open.meta.can_be_quarantined(partition) {
            self.remove_unfinished(partition, fetch.rebuild.as_deref());
            return self.begin_quarantine(now, partition);
        }
        if let Some(start) = start.filter(|_| is_quarantined) {
            return self.adopt_start(now, partition, repair, fetch.rebuild.as_deref(), start);
        }
        if is_quarantined && verdict != Verdict::Replace && self.repairs.final_sources(partition).is_some() {
            return self.end_final_pass(partition, repair, fetch);
        }
        if let Verdict::LostTo(last) = verdict
            && let Some(rebuild) = fetch.rebuild.take()
        {
            return self.lose_entries(partition, repair, rebuild, (fetch.run.0, last));
        }
        if open.meta.is_alone() {
            self.remove_unfinished(partition, fetch.rebuild.as_deref());
            return self.give_up(now, partition, &repair.stretch);
        }
        if is_quarantined {
            self.request_replacement(now, partition, verdict == Verdict::Replace);
        }
        // A replica that is being opened again responds in a moment.
        let is_any_silent = peers.up.iter().any(|replica| !fetch.responses.contains_key(replica));
        if is_any_silent && self.ticks < fetch.began + REPAIR_ANSWER_TICKS {
            return self.repeat_pass(partition, repair, fetch);
        }
        // Such a leader serves nothing, and prevents a recovery. A peer that keeps reconnecting ends every pause of its repair.
        if self.is_blocked_leader(partition) {
            mark!("quarantine: a new leader waits for a repair");
            self.remove_unfinished(partition, fetch.rebuild.as_deref());
            return self.begin_quarantine(now, partition);
        }
        if verdict != Verdict::Replace && (fetch.misses_a_peer(peers) || !is_quarantined) {
            self.tell_unavailable(partition, &repair.stretch);
        }
        self.wait_for_peers(now, partition, (repair, fetch), peers);
    }

    /// Gives up the entries that every source of a final repair lacks.
    fn end_final_pass(&mut self, partition: PartitionId, repair: Repair, mut fetch: Fetch) {
        let sources = self.repairs.final_sources(partition).unwrap_or_default();
        if let Some(silent) = sources.iter().copied().find(|source| !fetch.responses.contains_key(source)) {
            if self.ticks > fetch.began + FINAL_REPAIR_SILENCE_TICKS {
                self.fail_final_repair(
                    partition,
                    &format!("replica {silent} does not respond, or cannot read its log"),
                );
            }
            return self.repeat_pass(partition, repair, fetch);
        }

        let Some(rebuild) = fetch.rebuild.take() else { return };
        mark!("recovery: a final repair gives up entries that a stopped broker may have");
        let (first, last) = fetch.run;
        self.lose_entries(partition, repair, rebuild, (first, fetch.lacked_to().clamp(first, last)));
    }

    /// Continues with loss entries in place of the entries in this range, which includes both ends.
    fn lose_entries(
        &mut self,
        partition: PartitionId,
        mut repair: Repair,
        rebuild: Box<Rebuild>,
        range: (Index, Index),
    ) {
        let Some(open) = self.logs.get(&partition) else { return };
        if repair.history.reject_unproven(rebuild.first_unconfirmed()) {
            return self.start_attempt(partition, Repair { source: None, ..repair });
        }

        let number = repair.number;
        let lost = repair.history.lost_entries(&open.log, range);
        let work = if open.log.is_quarantined() && self.repairs.final_sources(partition).is_some() {
            Work::GiveUp { number, rebuild, lost }
        } else {
            Work::GoOnWithout { number, rebuild, lost }
        };
        self.work_on(partition, work);
        self.repairs.run(partition, repair, Waits::Work);
    }

    /// Asks the silent replicas again within a second.
    fn repeat_pass(&mut self, partition: PartitionId, repair: Repair, mut fetch: Fetch) {
        fetch.asked.clear();
        fetch.due = self.ticks;
        self.repairs.run(partition, repair, Waits::Entries(fetch));
    }

    /// Schedules the next pass. A new repair would first have to read the whole segment again.
    fn wait_for_peers(
        &mut self,
        now: Now,
        partition: PartitionId,
        (repair, mut fetch): (Repair, Fetch),
        peers: &RepairPeers,
    ) {
        let Some(open) = self.logs.get(&partition) else { return };
        let is_any_silent = peers.up.iter().any(|replica| !fetch.responses.contains_key(replica));
        let is_quarantined = open.log.is_quarantined();
        // An operator may end the wait with a recovery, which deletes the other replicas. So take what they have first.
        if is_quarantined && fetch.misses_a_peer(peers) && repair.start.is_none() {
            if open.log.damaged_indexes().first().is_some_and(|first| !repair.stretch.contains(*first)) {
                return self.remove_unfinished(partition, fetch.rebuild.as_deref());
            }
            if let Some(rebuild) = fetch.rebuild.take_if(|rebuild| rebuild.has_progress()) {
                self.work_on(partition, Work::FinishPartly { number: repair.number, rebuild });
                self.repairs.run(partition, repair, Waits::Work);
                return;
            }
        }
        if is_any_silent && self.ticks < fetch.began + REPAIR_SILENCE_TICKS {
            fetch.asked.clear();
        } else if is_quarantined && fetch.rebuild.is_some() {
            // A replica that has the same damage scans its segment for each request.
            let is_costly = fetch.responses.values().any(|response| response.lack() == Lack::Damaged);
            let pause =
                if is_costly && fetch.misses_a_peer(peers) { REPAIR_RETRY_TICKS } else { SECOND_TICKS };
            fetch = self.new_fetch(now, fetch.rebuild, fetch.run);
            fetch.due += pause;
            fetch.is_paused = pause > SECOND_TICKS;
        } else {
            // Other stretches get their turn. A broker that returns ends the longer pause.
            let pause =
                if peers.is_any_down && !is_quarantined { REPAIR_AGAIN_TICKS } else { REPAIR_RETRY_TICKS };
            open.log.put_off(&repair.stretch, self.ticks + pause);
            return self.remove_unfinished(partition, fetch.rebuild.as_deref());
        }
        self.repairs.run(partition, repair, Waits::Entries(fetch));
    }
}
