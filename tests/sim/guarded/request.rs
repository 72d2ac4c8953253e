//! One request on one broker. It does what `broker/api/src/records/guarded.rs` does, in steps between which anything can happen.

use std::collections::BTreeMap;

use caudal_broker::ids::{Offset, Term};
use caudal_broker::node::{Acks, Call, Guard, Input, Published, Reply};
use caudal_broker::refusal::Refusal;
use caudal_broker::shard::ShardInput;

use super::ledger::{Serial, Version};
use super::lookup::{Indexes, Scope, records, scan};
use super::write::{Write, key_bytes};
use super::{Rule, partition, published};
use crate::hosts::node;
use crate::replies::{Slot, Waiting, is_passing};
use crate::world::World;

pub(super) enum Outcome {
    /// The offset of each record.
    Stored(BTreeMap<Serial, i64>),
    Conflict(Version),
    /// The write may or may not be stored.
    Failed,
}

/// What a lookup has found below the high watermark of one term.
struct Seen {
    epoch: Term,
    end: Offset,
    originals: BTreeMap<Serial, i64>,
}

enum Stage {
    Arrived,
    Confirming(Term, Slot),
    Looking(Term, Scope),
    /// Plain writes have no lookup.
    Submitting(Option<Seen>),
    Appending(Option<Seen>, Slot),
    /// It waits until the high watermark has reached this offset, and then repeats its lookup.
    Waiting(Offset),
}

pub(super) struct Request {
    pub(super) write: Write,
    at: usize,
    life: u64,
    omitted: Option<Rule>,
    confirmed: Option<Term>,
    stage: Stage,
}

type Next = std::ops::ControlFlow<Outcome, Stage>;

impl Request {
    pub(super) fn new(world: &World, at: usize, write: Write, omitted: Option<Rule>) -> Request {
        let stage = if write.is_guarded() { Stage::Arrived } else { Stage::Submitting(None) };
        let life = world.hosts[at].lives;
        Request { write, at, life, omitted, confirmed: None, stage }
    }

    /// Whether it is between its lookup and its verdict, and its broker has not been elected again.
    pub(super) fn can_stall(&self, world: &World) -> bool {
        let Stage::Submitting(Some(seen)) = &self.stage else { return false };
        published(world, self.at).is_some_and(|view| view.epoch == seen.epoch || !view.ready)
    }

    /// Returns the outcome if this step was the last.
    pub(super) fn step(&mut self, world: &mut World, indexes: &mut Indexes) -> Option<Outcome> {
        let Some(view) = published(world, self.at).filter(|_| world.hosts[self.at].lives == self.life) else {
            return Some(Outcome::Failed);
        };

        let next = match std::mem::replace(&mut self.stage, Stage::Arrived) {
            Stage::Arrived => self.begin(world, &view),
            Stage::Confirming(epoch, slot) => self.await_confirmation(world, &view, epoch, slot),
            Stage::Looking(epoch, _) if view.epoch != epoch => Next::Break(Outcome::Failed),
            Stage::Looking(epoch, scope) => {
                self.look_up(world, indexes, epoch, &scope).unwrap_or(Next::Break(Outcome::Failed))
            }
            // Only the shard is frozen, so that a deposed leader can still look records up.
            stage @ Stage::Submitting(_) if world.hosts[self.at].paused => Next::Continue(stage),
            Stage::Submitting(seen) => self.submit(world, seen, view.epoch),
            Stage::Appending(seen, slot) => self.await_verdict(world, seen, slot),
            Stage::Waiting(end) if view.high_watermark >= end || !view.ready => {
                Next::Continue(Stage::Arrived)
            }
            stage @ Stage::Waiting(_) => Next::Continue(stage),
        };
        next.map_continue(|stage| self.stage = stage).break_value()
    }

    fn keeps(&self, rule: Rule) -> bool {
        self.omitted != Some(rule)
    }

    fn call(&self, world: &mut World, call: Call) -> Slot {
        let slot = Slot::default();
        let ticket = world.ticket(self.at, Waiting::Slot(Slot::clone(&slot)));
        world.input(self.at, partition(), ShardInput::Machine(Input::Call(ticket, call)));
        slot
    }

    fn begin(&self, world: &World, view: &Published) -> Next {
        let leads = view.leader == Some(node(self.at));
        let Some(reader) = world.reader_at(self.at, partition()).filter(|_| leads) else {
            return Next::Break(Outcome::Failed);
        };
        if !view.ready && self.keeps(Rule::Ready) {
            return Next::Continue(Stage::Arrived);
        }

        let end = if self.keeps(Rule::Committed) { view.high_watermark } else { reader.written_end() };
        Next::Continue(Stage::Looking(view.epoch, Scope { at: self.at, reader, end }))
    }

    fn await_confirmation(&mut self, world: &World, view: &Published, epoch: Term, slot: Slot) -> Next {
        match slot.take() {
            None => Next::Continue(Stage::Confirming(epoch, slot)),
            Some(Reply::Confirmed(Ok(()))) => {
                self.confirmed = Some(epoch);
                let reader = world.reader_at(self.at, partition()).filter(|_| self.keeps(Rule::Acknowledged));
                let written = reader.map(|reader| reader.written_end().max(view.served_end));
                Next::Continue(Stage::Waiting(written.unwrap_or_default()))
            }
            Some(_) => Next::Break(Outcome::Failed),
        }
    }

    /// `None` if the log cannot be read.
    fn look_up(&self, world: &mut World, indexes: &mut Indexes, epoch: Term, scope: &Scope) -> Option<Next> {
        let originals = indexes.originals(world, scope, &self.write)?;
        let conflict = match self.write.condition {
            Some(expected) => {
                Some(indexes.version(world, scope, self.write.key)?).filter(|it| *it != expected)
            }
            None => None,
        };

        if originals.len() == self.write.serials.len() && (self.keeps(Rule::IdFirst) || conflict.is_none()) {
            world.coverage.counts.add("duplicates", 1);
            return Some(Next::Break(Outcome::Stored(originals)));
        }
        Some(match conflict {
            None => {
                world.coverage.counts.add("partial duplicates", u64::from(!originals.is_empty()));
                Next::Continue(Stage::Submitting(Some(Seen { epoch, end: scope.end, originals })))
            }
            Some(version) if self.confirmed == Some(epoch) || !self.keeps(Rule::Confirm) => {
                Next::Break(Outcome::Conflict(version))
            }
            Some(_) => Next::Continue(Stage::Confirming(epoch, self.call(world, Call::Confirm(partition())))),
        })
    }

    /// The records that are not duplicates.
    fn new_serials(&self, seen: Option<&Seen>) -> Vec<Serial> {
        let is_new = |serial: &Serial| seen.is_none_or(|seen| !seen.originals.contains_key(serial));
        self.write.serials.iter().copied().filter(is_new).collect()
    }

    fn submit(&self, world: &mut World, seen: Option<Seen>, epoch: Term) -> Next {
        let serials = self.new_serials(seen.as_ref());
        let has_condition = self.write.condition.is_some();
        let guard = seen.as_ref().map(|seen| Guard {
            epoch: if self.keeps(Rule::OneTerm) { seen.epoch } else { epoch },
            seen_to: seen.end,
            watched: if self.keeps(Rule::Tail) {
                self.write.hashes(&serials, has_condition)
            } else {
                Vec::new()
            },
            watches_keys: has_condition && self.keeps(Rule::KeyFloor),
        });
        let has_new_term = guard.as_ref().is_some_and(|guard| guard.epoch != epoch);
        world.coverage.counts.add("elections between lookup and verdict", u64::from(has_new_term));

        let batch = self.write.batch(&serials, world.now.wall_ms, guard);
        let slot = self.call(world, Call::Produce { partition: partition(), batch, acks: Acks::All });
        Next::Continue(Stage::Appending(seen, slot))
    }

    fn await_verdict(&self, world: &mut World, seen: Option<Seen>, slot: Slot) -> Next {
        match (slot.take(), seen) {
            (None, seen) => Next::Continue(Stage::Appending(seen, slot)),
            (Some(Reply::Produced(Ok(receipt))), seen) => {
                let appended = self.new_serials(seen.as_ref()).into_iter().zip(receipt.base_offset.0..);
                let originals = seen.into_iter().flat_map(|seen| seen.originals);
                Next::Break(Outcome::Stored(appended.chain(originals).collect()))
            }
            (Some(Reply::Produced(Err(Refusal::Overtaken { offset }))), Some(seen)) => {
                world.coverage.counts.add("overtaken", 1);
                let is_floor = self.write.condition.is_none() && self.has_other_key(world, offset);
                world.coverage.counts.add("lookups below the floor", u64::from(is_floor));
                if is_floor && !self.keeps(Rule::Floor) {
                    return Next::Continue(Stage::Submitting(Some(Seen {
                        end: Offset(offset.0 + 1),
                        ..seen
                    })));
                }
                Next::Continue(Stage::Waiting(Offset(offset.0 + 1)))
            }
            (Some(Reply::Produced(Err(refusal))), _) if is_passing(&refusal) => Next::Break(Outcome::Failed),
            (Some(reply), _) => {
                world.wrong.push(format!("unexpected response to {:?}: {reply:?}", self.write));
                Next::Break(Outcome::Failed)
            }
        }
    }

    /// Whether the record at an offset is unrelated to this write.
    fn has_other_key(&self, world: &World, offset: Offset) -> bool {
        let batches = world.reader_at(self.at, partition()).and_then(|it| scan(&it, offset.0..offset.0 + 1));
        let key = Some(key_bytes(self.write.key));
        batches.iter().flatten().flat_map(records).any(|record| record.key != key)
    }
}
