//! Judges the link to one other broker by its probes.

use std::collections::{BTreeMap, VecDeque};

use caudal_broker_base::ids::NodeId;

use super::limits::{
    NO_LARGE_PROBE_MS, SHARED_SLOW_PROBES, SILENT_MS, SLOW_LARGE_PROBES, SLOW_PROBE_MS, SLOW_PROBES,
    WINDOW_MS,
};
use super::{HealthReport, LinkFault, Standing};

#[derive(Debug, Default)]
pub(super) struct Link {
    /// `None` until the first probe or response.
    pub(super) heard_ms: Option<u64>,
    /// The last report; `None` if the broker sends none.
    pub(super) report: Option<HealthReport>,
    large_probe_ms: u64,
    has_delivered_large_probe: bool,
    pub(super) has_received_large_probe: bool,
    /// When the recent slow probes ended.
    slow_probes: VecDeque<u64>,
    /// How many large probes in a row were slow.
    slow_large_probes: usize,
    is_slow: bool,
}

impl Link {
    pub(super) fn hear(&mut self, now_ms: u64, report: Option<HealthReport>) {
        if self.is_silent(now_ms) {
            // Large probes get their full time after an outage.
            self.large_probe_ms = now_ms;
        }
        self.heard_ms = Some(now_ms);
        self.report = report;
    }

    pub(super) fn note_round_trip(&mut self, now_ms: u64, took_ms: u64, is_large: bool) {
        if is_large {
            self.has_delivered_large_probe = true;
            self.large_probe_ms = now_ms;
            self.slow_large_probes = if took_ms >= SLOW_PROBE_MS { self.slow_large_probes + 1 } else { 0 };
        }
        self.slow_probes.retain(|at_ms| now_ms - at_ms < WINDOW_MS);
        // Packet loss is random, so a slow link needs a whole window without a slow probe.
        self.is_slow &= !self.slow_probes.is_empty();
        if took_ms >= SLOW_PROBE_MS {
            self.slow_probes.push_back(now_ms);
            self.is_slow |=
                self.slow_probes.len() >= SLOW_PROBES || self.slow_large_probes >= SLOW_LARGE_PROBES;
        }
    }

    /// A broker that pauses also delays probes, which then say nothing about the network.
    pub(super) fn excuse_overload(&mut self, is_overloaded_here: bool) {
        if is_overloaded_here || self.report.as_ref().is_some_and(|report| report.is_overloaded) {
            self.slow_probes.clear();
            self.slow_large_probes = 0;
            self.is_slow = false;
        }
    }

    pub(super) fn fault(&self, now_ms: u64) -> LinkFault {
        if self.is_silent(now_ms) {
            LinkFault::Silent
        } else if now_ms - self.large_probe_ms > NO_LARGE_PROBE_MS {
            LinkFault::DropsLargePackets
        } else if self.is_slow && self.report.is_some() {
            LinkFault::Slow
        } else {
            LinkFault::Unspecified
        }
    }

    /// Whether each end has connected to the other. The absence of a fault does not show that, because a fault takes seconds to appear.
    pub(super) fn is_proven(&self) -> bool {
        self.has_delivered_large_probe && self.has_received_large_probe
    }

    /// What the broker has last said of itself.
    pub(super) fn standing(&self) -> Standing {
        let reported = self.report.as_ref().and_then(|report| report.own);
        reported.unwrap_or(Standing { never_withdraws: true, ..Standing::default() })
    }

    fn is_silent(&self, now_ms: u64) -> bool {
        self.heard_ms.is_none_or(|heard_ms| now_ms - heard_ms > SILENT_MS)
    }
}

/// Adds up the evidence of all links, so that packet loss on this broker's own interface is noticed sooner.
pub(super) fn combine_slow_probes(links: &mut BTreeMap<NodeId, Link>, now_ms: u64) {
    let count = links.len();
    let mut suspects = Vec::new();
    let mut total = 0;
    for link in links.values_mut() {
        let recent = link.slow_probes.iter().filter(|at_ms| now_ms - **at_ms < WINDOW_MS).count();
        if recent >= SHARED_SLOW_PROBES {
            total += recent;
            suspects.push(link);
        }
    }
    // A single interruption delays one probe of each size on every link.
    if suspects.len() > 1 && 2 * suspects.len() > count && total > SHARED_SLOW_PROBES * suspects.len() {
        suspects.into_iter().for_each(|link| link.is_slow = true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_delays_on_most_links_make_them_slow_together() {
        for (delays, expected) in
            [(&[3, 2][..], 2), (&[2, 2], 0), (&[3, 1], 0), (&[3], 0), (&[3, 3, 0, 0], 0)]
        {
            let mut links = BTreeMap::<NodeId, Link>::new();
            for (node, count) in (1..).zip(delays) {
                let link = links.entry(NodeId(node)).or_default();
                link.hear(0, Some(HealthReport::default()));
                (0..*count).for_each(|_| link.note_round_trip(0, SLOW_PROBE_MS, false));
            }
            combine_slow_probes(&mut links, 0);
            assert_eq!(
                links.values().filter(|link| link.fault(0) == LinkFault::Slow).count(),
                expected,
                "{delays:?}"
            );
        }
    }
}
