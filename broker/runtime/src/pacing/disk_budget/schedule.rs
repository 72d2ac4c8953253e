//! Decides which background work goes to the disk next, within the [`Controller`]'s limit. It reads no clock.
//!
//! Classes share the budget by weight, so none starves. Within a class, the blocks that a read waits for go before read-ahead.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use caudal_broker_log::UncachedBlock;
use tokio::sync::mpsc;

use super::backlogs::Backlogs;
use super::controller::Controller;
use super::{Class, ClassStats};
use crate::limits::LOAD_BLOCK_BYTES;

/// The blocks of one class that may wait to be read ahead. With more, the reads that wait keep the device busy anyway.
const AHEAD_BLOCKS_MAX: usize = 64;

/// The lowest depth while urgent work waits.
const URGENT_DEPTH: usize = 2;

/// Unused budget is saved up for this long, because threads wake late.
const CREDIT_US: u64 = 5_000;

/// A multiple of all weights.
const STRIDE: u64 = 16;

/// Is dropped when the work is done. It is closed if its caller has given up.
pub(super) type Waiter = mpsc::Sender<()>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    /// The address of a map, and the number of a block in it.
    Block(usize, u64),
    /// A caller does the I/O itself.
    Permit(u64),
}

struct Job {
    block: Option<UncachedBlock>,
    bytes: u64,
    /// Empty for read-ahead.
    waiters: Vec<Waiter>,
    is_started: bool,
}

/// The work of one class. It may name jobs that another class has started.
#[derive(Default)]
struct Queue {
    needed: VecDeque<Key>,
    ahead: VecDeque<Key>,
    /// The bytes that the class has had, divided by its weight. The lowest goes first.
    pass: u64,
    /// Since when `needed` has not been empty.
    waits_since_us: Option<u64>,
    stats: ClassStats,
}

pub(super) enum Next {
    /// Load the block, if there is one, and then call [`Schedule::finish`].
    Start(Key, Option<UncachedBlock>),
    /// The rate allows nothing for this long.
    WaitUs(u64),
    /// Nothing can start until work arrives or finishes.
    Nothing,
}

#[derive(Default)]
pub(super) struct Schedule {
    pub(super) controller: Controller,
    backlogs: Backlogs,
    jobs: BTreeMap<Key, Job>,
    queues: [Queue; Class::ALL.len()],
    /// The pass of the latest job. A class that was idle continues from here.
    pass: u64,
    in_flight: usize,
    /// Negative after work that the rate has not paid for yet.
    credit_bytes: i64,
    credited_at_us: u64,
    permits: u64,
}

impl Schedule {
    /// Adds a block that a read waits for, or without a waiter, one to read ahead. A block is loaded once for all who want it.
    pub(super) fn add_block(
        &mut self,
        now_us: u64,
        class: Class,
        block: UncachedBlock,
        waiter: Option<&Waiter>,
    ) {
        let key = Key::Block(Arc::as_ptr(&block.map).addr(), block.position / LOAD_BLOCK_BYTES);
        let queue = &mut self.queues[class as usize];
        if waiter.is_none() && (self.jobs.contains_key(&key) || queue.ahead.len() >= AHEAD_BLOCKS_MAX) {
            return;
        }
        let bytes = block.uncached_bytes as u64;
        let new = Job { block: Some(block), bytes, waiters: Vec::new(), is_started: false };
        let job = self.jobs.entry(key).or_insert(new);
        match waiter {
            Some(waiter) => {
                job.waiters.push(waiter.clone());
                if !job.is_started {
                    queue.ahead.retain(|other| *other != key);
                    queue.push_needed(now_us, key);
                }
            }
            None => queue.ahead.push_back(key),
        }
    }

    /// Adds the permission for I/O that the caller does itself. It is granted block by block, so that other classes get their turn.
    pub(super) fn add_permit(&mut self, now_us: u64, class: Class, mut bytes: u64, waiter: &Waiter) {
        while bytes > 0 {
            let part = bytes.min(LOAD_BLOCK_BYTES);
            self.permits += 1;
            let key = Key::Permit(self.permits);
            let job = Job { block: None, bytes: part, waiters: vec![waiter.clone()], is_started: false };
            self.jobs.insert(key, job);
            self.queues[class as usize].push_needed(now_us, key);
            bytes -= part;
        }
    }

    /// Records of this size have been synced.
    pub(super) fn note_written(&mut self, now_us: u64, bytes: u64) {
        self.backlogs.note_written(now_us, bytes, self.falling_behind().is_some());
    }

    pub(super) fn next(&mut self, now_us: u64) -> Next {
        self.drop_obsolete(now_us);
        let rate = self.controller.limit(now_us).rate;
        self.add_credit(now_us, rate);
        let Some(in_turn) = self.first_in_turn() else { return Next::Nothing };
        if self.in_flight >= self.depth(now_us) {
            return Next::Nothing;
        }

        // Work that goes before its turn is not charged, or it would leave nothing for the other classes.
        let Some(rate) = rate.filter(|_| self.credit_bytes < 0) else {
            return self.start(now_us, in_turn, true);
        };
        let is_only_scrub = Class::ALL.iter().all(|class| *class == Class::Scrub || self.is_empty(*class));
        self.controller.note_rate_met(is_only_scrub);
        if let Some(class) = self.urgent() {
            self.start(now_us, class, false)
        } else if let Some(class) = self.falling_behind() {
            self.controller.note_rate_exceeded();
            self.start(now_us, class, false)
        } else {
            Next::WaitUs((self.credit_bytes.unsigned_abs() * 1_000_000).div_ceil(rate))
        }
    }

    /// Returns the job's waiters, which resume when they are dropped.
    pub(super) fn finish(&mut self, key: Key) -> Vec<Waiter> {
        let job = self.jobs.remove(&key).expect("invariant: a job stays until it is finished");
        assert!(job.is_started);
        self.in_flight -= 1;
        job.waiters
    }

    /// Whether another thread would have something to do.
    pub(super) fn wants_thread(&self, now_us: u64) -> bool {
        self.in_flight < self.depth(now_us) && self.first_in_turn().is_some()
    }

    /// Whether reads of this class wait for their turn.
    pub(super) fn has_backlog(&self, class: Class) -> bool {
        !self.queues[class as usize].needed.is_empty()
    }

    /// Releases all waiting work unloaded.
    pub(super) fn abandon(&mut self, now_us: u64) {
        self.jobs.retain(|_, job| job.is_started);
        self.drop_obsolete(now_us);
    }

    pub(super) fn stats(&self, now_us: u64, class: Class) -> ClassStats {
        let Queue { stats, waits_since_us, .. } = self.queues[class as usize];
        let waiting_us = waits_since_us.map_or(0, |since_us| now_us.saturating_sub(since_us));
        ClassStats { waited_us: stats.waited_us + waiting_us, ..stats }
    }

    fn is_empty(&self, class: Class) -> bool {
        let queue = &self.queues[class as usize];
        queue.needed.is_empty() && queue.ahead.is_empty()
    }

    fn first_in_turn(&self) -> Option<Class> {
        let waiting = Class::ALL.into_iter().filter(|class| !self.is_empty(*class));
        waiting.min_by_key(|class| self.queues[*class as usize].pass.max(self.pass))
    }

    fn urgent(&self) -> Option<Class> {
        Class::ALL.into_iter().find(|class| class.is_urgent() && self.has_backlog(*class))
    }

    /// A class that has work, and has read too little to gain on the producers.
    pub(super) fn falling_behind(&self) -> Option<Class> {
        self.backlogs.behind().find(|class| !self.is_empty(*class))
    }

    fn depth(&self, now_us: u64) -> usize {
        let depth = self.controller.limit(now_us).depth;
        if self.urgent().is_some() { depth.max(URGENT_DEPTH) } else { depth }
    }

    fn add_credit(&mut self, now_us: u64, rate: Option<u64>) {
        // No debt takes as long as a second, because the rate has a floor.
        let elapsed_us = now_us.saturating_sub(self.credited_at_us).min(1_000_000);
        self.credited_at_us = now_us;
        let bytes_in = |rate: u64, us: u64| (rate * us / 1_000_000) as i64;
        self.credit_bytes = match rate {
            Some(rate) => (self.credit_bytes + bytes_in(rate, elapsed_us)).min(bytes_in(rate, CREDIT_US)),
            None => 0,
        };
    }

    /// Afterwards the front of each queue is a job that can start.
    fn drop_obsolete(&mut self, now_us: u64) {
        for queue in &mut self.queues {
            for keys in [&mut queue.needed, &mut queue.ahead] {
                while let Some(key) = keys.front() {
                    match self.jobs.get(key).filter(|job| !job.is_started) {
                        Some(job) if job.is_abandoned() => drop(self.jobs.remove(key)),
                        Some(_) => break,
                        None => {}
                    }
                    keys.pop_front();
                }
            }
            queue.note_wait(now_us);
        }
    }

    fn start(&mut self, now_us: u64, class: Class, is_charged: bool) -> Next {
        let queue = &mut self.queues[class as usize];
        let key = queue.needed.pop_front().or_else(|| queue.ahead.pop_front());
        let key = key.expect("invariant: a class is chosen only if it has work");
        let job = self.jobs.get_mut(&key).expect("invariant: obsolete jobs were dropped");
        job.is_started = true;
        self.in_flight += 1;
        queue.note_wait(now_us);
        queue.stats.bytes += job.bytes;
        self.controller.note_work(job.bytes);
        self.backlogs.note_work(class, job.bytes);
        if is_charged {
            self.credit_bytes -= job.bytes as i64;
            self.pass = self.pass.max(queue.pass);
            queue.pass = self.pass + job.bytes * (STRIDE / class.weight());
        }
        let block = job.block.clone();
        // The scrub reads by itself, so a greater depth would not help it.
        if class != Class::Scrub && self.in_flight >= self.depth(now_us) && self.first_in_turn().is_some() {
            self.controller.note_depth_met();
        }
        Next::Start(key, block)
    }
}

impl Job {
    fn is_abandoned(&self) -> bool {
        !self.waiters.is_empty() && self.waiters.iter().all(Waiter::is_closed)
    }
}

impl Queue {
    fn push_needed(&mut self, now_us: u64, key: Key) {
        self.needed.push_back(key);
        self.waits_since_us.get_or_insert(now_us);
    }

    fn note_wait(&mut self, now_us: u64) {
        if self.needed.is_empty()
            && let Some(since_us) = self.waits_since_us.take()
        {
            self.stats.waited_us += now_us.saturating_sub(since_us);
        }
    }
}
