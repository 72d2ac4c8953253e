//! Handles the events of a partition's log.

use caudal_broker_base::ids::{Index, Term};
use caudal_broker_state::Durability;
use caudal_proto::peer;

use super::{OpenReplica, Partition, ReplicaState, new_message};
use crate::consensus::Replica;
use crate::event::{DiskSpace, LogEvent, Now};
use crate::shard_state::ShardState;

impl Partition {
    pub(crate) fn log_event(
        &mut self,
        now: Now,
        event: LogEvent,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        match event {
            LogEvent::OpenFailed(why) => self.close(&why, shard),
            LogEvent::Lost { why, durable, term } => self.lost(&why, durable, term, shard),
            LogEvent::Written { index, term } => self.written(index, term, shard),
            LogEvent::Persisted { incarnation, ready } if incarnation == self.incarnation => {
                self.step(shard, |replica| replica.persisted(ready));
            }
            LogEvent::EntriesRead { incarnation, from, prev, entries } if incarnation == self.incarnation => {
                let window = shard.catch_up_windows.after_read(self.id);
                self.step(shard, |replica| replica.fetched(from, prev, entries, window));
            }
            // An earlier incarnation of the partition asked for it.
            LogEvent::Persisted { .. } | LogEvent::EntriesRead { .. } => {}
            LogEvent::Segments(segments) => self.apply_retention(now, &segments, disk, shard),
            LogEvent::Cleaning(progress) => self.clean_progress(now, *progress, disk, shard),
            LogEvent::Tier(event) => self.tier_event(now, *event, disk, shard),
            LogEvent::Missing { range, asked } => self.request_clean_range(range, &asked, shard),
            LogEvent::CleanRead { to, range } => self.send_clean_range(to, range, shard),
            LogEvent::RepairMessage { to, message } => self.send_to(to, peer::Class::Bulk, *message, shard),
            LogEvent::Reopen => self.reopen_for_repair(shard),
            LogEvent::Irreparable(is_irreparable) => self.request_replacement(is_irreparable),
            LogEvent::RepairStatus(status) => self.note_repair_status(status),
            LogEvent::LossAccepted(last, decisions) => {
                self.abort_transactions_at_loss(now, (last, &decisions), disk, shard)
            }
            LogEvent::Compare => self.step(shard, Replica::ask_to_compare),
            LogEvent::Verified => {
                let epoch = self.placement.epoch;
                self.with_live(|live| live.leadership.note_verified(epoch));
            }
            LogEvent::Room(has_room) => {
                self.with_live(|live| live.full_disks.note(live.replica.id(), has_room));
            }
            LogEvent::ConfKept(applied) => self.with_live(|live| live.voter_changes.keep(applied)),
            LogEvent::Began(start) => self.with_live(|live| {
                live.start = start;
                live.replica.compact(start.first_index);
            }),
            LogEvent::SnapshotWanted(last) => {
                let id = self.id;
                if let Some(OpenReplica { coordinator: Some(coordinator), replica, .. }) = self.live_mut() {
                    shard.outputs.extend(coordinator.snapshot_up_to(id, replica, last));
                }
            }
            LogEvent::SnapshotDone { index, done } => self.with_live(|live| {
                if let Some(coordinator) = &mut live.coordinator {
                    coordinator.snapshot_done(index, done);
                }
            }),
        }
    }

    fn with_live(&mut self, act: impl FnOnce(&mut OpenReplica)) {
        if let Some(live) = self.live_mut() {
            act(live);
        }
    }

    /// Runs a step that may give Raft something new to do.
    fn step(&mut self, shard: &mut ShardState, act: impl FnOnce(&mut Replica)) {
        self.with_live(|live| act(&mut live.replica));
        shard.dirty.insert(self.id);
    }

    /// Called when the log is written up to an entry, synced or not.
    fn written(&mut self, index: Index, term: Term, shard: &mut ShardState) {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, config, .. } = self else {
            return;
        };
        if live.replica.term_of(index) != Some(term) {
            // The entry was replaced, and its replacement is being written.
            return;
        }
        live.write_progress.note_here(index);
        live.replica.wrote(index);
        if live.replica.is_leader() {
            return self.leader_wrote(shard);
        }
        let is_news =
            term == live.replica.term() && index > live.replica.commit() && live.replica.counts_writes();
        let leader = live.replica.leader().filter(|_| is_news && config.durability == Durability::Memory);
        if let Some((leader, to)) = leader.and_then(|leader| Some((leader, *placement.nodes.get(&leader)?))) {
            let message = new_message(*id, placement.here, leader);
            let message = peer::Message { term: term.0, written: index.0, ..message };
            shard.send(to, peer::Class::Answers, message);
        }
    }
}
