//! Demotion on one shard: collects its symptoms, and tells its partitions whether they should lead.

use std::collections::VecDeque;

use caudal_broker_base::ids::Index;

use super::limits::{
    EXPIRY_WAITING_TICKS, LATE_TICK_MS, OVERLOADED_MS, PAUSE_MS_MAX, SLOW_SYNC_MEMORY_TICKS, STARVED_MS,
    WINDOW_MS,
};
use super::{Symptoms, Verdict};
use crate::Node;
use crate::consensus::Candidacy;
use crate::disk_watch::DiskWatch;
use crate::event::Now;
use crate::limits::SECOND_TICKS;

#[derive(Debug, Default)]
pub(crate) struct ShardDemotion {
    verdict: Verdict,
    pub(crate) disk: DiskWatch,
    is_clock_apart: bool,
    /// When each recent late tick came, and how long the pause before it was.
    pauses: VecDeque<(u64, u64)>,
    /// The ticks until which these symptoms count.
    slow_syncs_until: u64,
    slow_commits_until: u64,
}

impl ShardDemotion {
    pub(crate) fn verdict(&self) -> &Verdict {
        &self.verdict
    }

    /// Whether leaders here hand over to any replica that is not demoted.
    pub(crate) fn gives_up_leadership(&self) -> bool {
        self.verdict.is_withdrawn || self.is_clock_apart || self.disk.is_stalled()
    }

    /// Whether no leader should hand over to a replica here. Every message says so.
    pub(crate) fn is_demoted(&self) -> bool {
        self.gives_up_leadership() || self.disk.is_slow()
    }

    pub(crate) fn candidacy(&self) -> Candidacy {
        if self.disk.is_stalled() {
            Candidacy::Never
        } else if self.verdict.is_withdrawn {
            Candidacy::Deferred
        } else {
            Candidacy::Normal
        }
    }

    /// `pause_ms` is the time since the previous tick.
    pub(crate) fn note_tick(&mut self, now: Now, pause_ms: u64) {
        self.is_clock_apart = now.is_apart;
        self.pauses.retain(|(at_ms, _)| now.mono_ms.saturating_sub(*at_ms) < WINDOW_MS);
        if pause_ms >= LATE_TICK_MS {
            self.pauses.push_back((now.mono_ms, pause_ms.min(PAUSE_MS_MAX)));
        }
    }

    pub(crate) fn note_slow_sync(&mut self, ticks: u64) {
        self.slow_syncs_until = ticks + SLOW_SYNC_MEMORY_TICKS;
    }

    pub(crate) fn note_slow_commit(&mut self, ticks: u64) {
        self.slow_commits_until = ticks + SECOND_TICKS;
    }
}

impl Node {
    /// For the broker's [`Monitor`](super::Monitor).
    pub fn symptoms(&self) -> Symptoms {
        let state = &self.shard.demotion;
        let ticks = self.shard.ticks;
        let lost_ms: u64 = state.pauses.iter().map(|(_, pause_ms)| pause_ms).sum();
        Symptoms {
            ticks,
            is_disk_stalled: state.disk.is_stalled(),
            was_disk_stalled: state.disk.is_slow(),
            has_slow_syncs: ticks < state.slow_syncs_until,
            is_clock_apart: state.is_clock_apart,
            is_overloaded: lost_ms >= OVERLOADED_MS,
            is_starved: lost_ms >= STARVED_MS,
            has_slow_commits: ticks < state.slow_commits_until,
            is_expiry_waiting: self.unconfirmed_ticks() >= EXPIRY_WAITING_TICKS,
        }
    }

    pub(crate) fn apply_verdict(&mut self, verdict: Verdict) {
        let has_changed = verdict.is_withdrawn != self.shard.demotion.verdict.is_withdrawn;
        self.shard.demotion.verdict = verdict;
        if has_changed {
            self.update_candidacy();
            self.partitions.values_mut().for_each(|partition| partition.wake(&self.shard));
            self.look_after_partitions();
        }
    }

    pub(crate) fn update_candidacy(&mut self) {
        let candidacy = self.shard.demotion.candidacy();
        self.partitions.values_mut().for_each(|partition| partition.set_candidacy(candidacy));
    }
}

/// Measures how long entries wait for a sync or a commit, by following one entry at a time.
#[derive(Debug, Default)]
pub(crate) struct Lag {
    awaited: Index,
    since_tick: u64,
}

impl Lag {
    /// Returns the ticks for which that entry has waited. The entries up to `done` wait no longer.
    pub(crate) fn measure(&mut self, done: Index, last: Index, ticks: u64) -> u64 {
        if done >= self.awaited || last < self.awaited {
            *self = Lag { awaited: if done < last { last } else { Index(0) }, since_tick: ticks };
        }
        ticks - self.since_tick
    }
}
