//! What goes wrong while the operator applies the remedies: disk space comes late, or a disk fills up during a recovery.

use caudal_broker::state::Recovery;

use super::DISK_SPACE;
use crate::rng::Rng;
use crate::world::{World, record_partitions};

/// Longer than a repair must fail before its replica is replaced, and than the others then need to verify their logs.
const DELAY_SECONDS: u64 = 80;

/// Enough for a successor to begin its repair, and to fail.
const FULL_SECONDS: u64 = 5;

/// By default, nothing goes wrong.
#[derive(Default)]
pub(crate) struct Setbacks {
    /// For how much longer the operator ignores a repair that needs disk space.
    delay_seconds: u64,
    is_delaying: bool,
    /// Whether the disk of the kept replica fills up during the next recovery.
    fills_disk: bool,
    /// That host, and for how much longer its disk is full.
    full_disk: Option<(usize, u64)>,
}

impl Setbacks {
    pub(crate) fn new(seed: u64) -> Setbacks {
        let mut rng = Rng::new(seed, "setbacks");
        Setbacks {
            delay_seconds: if rng.once_in(2) { DELAY_SECONDS } else { 0 },
            is_delaying: false,
            fills_disk: rng.once_in(2),
            full_disk: None,
        }
    }

    pub(crate) fn is_delaying(&self) -> bool {
        self.is_delaying
    }

    pub(super) fn has_full_disk(&self) -> bool {
        self.full_disk.is_some()
    }
}

impl World {
    /// Called once a second while disks are full. Returns whether the operator leaves them alone for now.
    pub(super) fn delays_disk_space(&mut self) -> bool {
        let needs_space = |at: usize| {
            let mut problems = record_partitions().into_iter().flat_map(|id| self.replica_problems(at, id));
            problems.any(|text| text.contains(DISK_SPACE))
        };
        let delays = self.operator.setbacks.delay_seconds > 0 && (0..self.hosts.len()).any(needs_space);
        self.operator.setbacks.delay_seconds -= u64::from(delays);
        self.operator.setbacks.is_delaying = delays;
        delays
    }

    /// Called after a dry run.
    pub(super) fn hinder_recovery(&mut self, plan: &Recovery) {
        let setbacks = &mut self.operator.setbacks;
        if !plan.sources.is_empty() && plan.waits_for.is_none() && std::mem::take(&mut setbacks.fills_disk) {
            let at = plan.node.0 as usize - 1;
            tracing::info!("the disk of host {at} fills up before its recovery");
            self.hosts[at].fs.set_quota(Some(self.hosts[at].fs.used()));
            setbacks.full_disk = Some((at, FULL_SECONDS));
        }
    }

    /// Called once a second.
    pub(super) fn end_setbacks(&mut self) {
        match &mut self.operator.setbacks.full_disk {
            Some((at, 0)) => {
                self.hosts[*at].fs.set_quota(None);
                self.operator.setbacks.full_disk = None;
            }
            Some((_, seconds)) => *seconds -= 1,
            None => {}
        }
    }
}
