//! Keeps uploaded segments on the leader's disk while a follower still has to copy them.
//!
//! A follower whose next entry was evicted must start a new log. With short local retention, the leader would evict the start of
//! that log too before the follower is ready, for as long as producers write.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Index, Offset, ReplicaId};
use caudal_broker_log::SegmentFacts;

use crate::consensus::Follower;
use crate::limits::{EVICTION_HOLD_BYTES_MAX, EVICTION_HOLD_SILENCE_MS};

#[derive(Default)]
pub(super) struct EvictionHold {
    followers: BTreeMap<ReplicaId, Contact>,
}

struct Contact {
    matched: Index,
    /// When the follower was last active, in monotonic ms.
    active_ms: u64,
}

impl EvictionHold {
    /// `followers` are those that can receive entries.
    pub(super) fn observe(&mut self, now_ms: u64, followers: &[Follower]) {
        self.followers.retain(|replica, contact| {
            now_ms < contact.active_ms + EVICTION_HOLD_SILENCE_MS
                && followers.iter().any(|follower| follower.replica == *replica)
        });
        for follower in followers.iter().filter(|follower| follower.active) {
            self.followers.insert(follower.replica, Contact { matched: follower.matched, active_ms: now_ms });
        }
    }

    /// The offset below which files may be evicted, if local retention would evict those below `wanted`.
    pub(super) fn limit(&self, files: &[SegmentFacts], wanted: Offset) -> Offset {
        let mut allowed = wanted;
        for contact in self.followers.values() {
            let mut needed =
                files.iter().filter(|file| file.last_index > contact.matched && file.next_offset <= wanted);
            let Some(first) = needed.next() else { continue };
            // The first segment does not count, because it alone may be larger than the limit.
            let later_bytes: u64 = needed.map(|file| file.bytes).sum();
            if later_bytes <= EVICTION_HOLD_BYTES_MAX {
                allowed = allowed.min(first.base_offset);
            }
        }
        allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten segments of ten records. Two of them reach the limit.
    fn files() -> Vec<SegmentFacts> {
        let file = |sequence: u64| SegmentFacts {
            sequence,
            first_index: Index(sequence * 10 + 1),
            last_index: Index(sequence * 10 + 10),
            base_offset: Offset(sequence.cast_signed() * 10),
            next_offset: Offset(sequence.cast_signed() * 10 + 10),
            bytes: EVICTION_HOLD_BYTES_MAX / 2,
            first_append_time: None,
            last_append_time: 0,
            max_timestamp: None,
            sealed: true,
        };
        (0..10).map(file).collect()
    }

    fn follower(replica: u64, matched: u64, active: bool) -> Follower {
        let replica = ReplicaId(replica);
        Follower { replica, voter: false, matched: Index(matched), active, waits_for_snapshot: false }
    }

    #[test]
    fn a_follower_that_falls_too_far_behind_holds_nothing() {
        let mut hold = EvictionHold::default();
        hold.observe(0, &[follower(1, 10, true), follower(2, 39, true)]);
        let allowed = [10, 40, 50, 60, 70].map(|wanted| hold.limit(&files(), Offset(wanted)).0);
        assert_eq!(allowed, [10, 10, 30, 30, 70]);
    }

    #[test]
    fn a_follower_that_stays_silent_or_leaves_holds_nothing() {
        let mut hold = EvictionHold::default();
        let mut allowed = |now_ms, followers: &[Follower]| {
            hold.observe(now_ms, followers);
            hold.limit(&files(), Offset(20)).0
        };
        assert_eq!(allowed(0, &[follower(1, 0, true)]), 0);
        assert_eq!(allowed(EVICTION_HOLD_SILENCE_MS - 1, &[follower(1, 0, false)]), 0);
        assert_eq!(allowed(EVICTION_HOLD_SILENCE_MS, &[follower(1, 0, false)]), 20);
        assert_eq!(allowed(EVICTION_HOLD_SILENCE_MS, &[follower(1, 0, true)]), 0);
        assert_eq!(allowed(EVICTION_HOLD_SILENCE_MS, &[]), 20);
    }
}
