//! Clocks: what each broker's one shows, and what it goes by.

use caudal_broker::ids::PartitionId;
use caudal_broker::node::Now;
use caudal_broker::trusted_time::TrustedTime;

use crate::agreement::partitions;
use crate::hosts::node;
use crate::network::Letter;
use crate::world::World;

const SECOND_MS: i64 = 1000;

/// By how much a clock is wrong: a time server that is off, a time zone, a machine that was restored, a battery.
const WRONG_MS: [i64; 6] = [
    5 * SECOND_MS,
    90 * SECOND_MS,
    2 * 3600 * SECOND_MS,
    8 * 86_400 * SECOND_MS,
    400 * 86_400 * SECOND_MS,
    50 * 365 * 86_400 * SECOND_MS,
];

impl World {
    /// The time as a broker has it.
    pub(crate) fn now_at(&self, at: usize) -> Now {
        self.hosts[at].time.as_ref().map_or(self.now, |time| time.now(self.now.mono_ms))
    }

    fn clock_of(&self, at: usize) -> i64 {
        self.now.wall_ms.saturating_add(self.hosts[at].ahead_ms)
    }

    /// A process begins with what its clock shows, and what its disk says of the time.
    pub(crate) fn begin_time(&mut self, at: usize, dates_ms: &[i64]) {
        let mut time = TrustedTime::new(self.clock_of(at), self.now.mono_ms);
        time.last_ran(dates_ms, self.now.mono_ms);
        self.hosts[at].time = Some(time);
    }

    /// A broker looks at its clock, and tells the others that it lives.
    pub(crate) fn look_at_clock(&mut self, at: usize) {
        let (wall_ms, mono_ms) = (self.clock_of(at), self.now.mono_ms);
        let host = &mut self.hosts[at];
        let Some(time) = host.time.as_mut().filter(|_| host.broker.is_some() && !host.paused) else { return };
        time.look(wall_ms, mono_ms);
        // As often as a process says that it lives, and what its clock shows.
        for to in (0..self.hosts.len()).filter(|to| *to != at) {
            self.network.send(at, to, Letter::Pulse);
        }
    }

    /// Whatever a broker sends, what its clock shows travels along.
    pub(crate) fn hear_clock(&mut self, from: usize, to: usize) {
        let wall_ms = self.clock_of(from);
        if let Some(time) = &mut self.hosts[to].time {
            time.heard(node(from), wall_ms, self.now.mono_ms);
        }
    }

    /// One clock is wrong from now on, or that one is right again.
    pub(crate) fn set_clock(&mut self, at: usize) {
        if let Some(wrong) = self.hosts.iter_mut().find(|host| host.ahead_ms != 0) {
            wrong.ahead_ms = 0;
            return;
        }
        let ahead_ms = WRONG_MS[self.faults.below(WRONG_MS.len() as u64) as usize];
        let mut ahead_ms = if self.faults.once_in(2) { ahead_ms } else { -ahead_ms };
        // The last readings of a corrected clock would confirm the same error, which makes it a majority of wrong clocks.
        if ahead_ms == self.last_clock_error_ms {
            ahead_ms = -ahead_ms;
        }
        self.last_clock_error_ms = ahead_ms;
        self.hosts[at].ahead_ms = ahead_ms;

        let leads = |partition: PartitionId| self.probe(at, partition).is_some_and(|probe| probe.leads);
        self.coverage.counts.add("wrong clocks of leaders", u64::from(partitions().into_iter().any(leads)));
    }
}
