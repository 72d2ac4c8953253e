//! Detects that this broker's catalog is outdated. Only another broker's higher revision proves that; silence proves nothing.

use super::cluster_view::ClusterView;
use super::limits::{STALE_MS, STALE_WITH_CONTROLLER_MS};

#[derive(Debug, Default)]
pub(super) struct Staleness {
    /// A revision that this broker lacks, and since when it has known that.
    missing: Option<(u64, u64)>,
    is_stale: bool,
}

impl Staleness {
    /// Returns whether the catalog is stale. It stays so until it has the missing revision, even if all brokers fall silent.
    pub(super) fn update(
        &mut self,
        now_ms: u64,
        revision: u64,
        view: &ClusterView<'_>,
        is_cut_off: bool,
    ) -> bool {
        if self.missing.is_some_and(|(missing, _)| revision >= missing) {
            *self = Staleness::default();
        }
        for report in view.reports.values().filter(|report| report.revision > revision) {
            let (missing, since_ms) = self.missing.get_or_insert((report.revision, now_ms));
            // Without a controller nobody can catch up, so partitions must keep serving.
            if view.controller().is_none() {
                *since_ms = now_ms;
                continue;
            }
            self.is_stale |=
                now_ms - *since_ms >= if is_cut_off { STALE_MS } else { STALE_WITH_CONTROLLER_MS };
            if self.is_stale && is_cut_off {
                *missing = report.revision.max(*missing);
            }
        }
        self.is_stale
    }

    /// Whether another broker has had a revision that this one still lacks, however briefly.
    pub(super) fn is_behind(&self) -> bool {
        self.missing.is_some()
    }
}
