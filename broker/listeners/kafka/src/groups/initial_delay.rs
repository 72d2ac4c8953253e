//! Delays the start of new classic groups. Their first members join at once, but get their answer a moment later, when others
//! have had time to join. Otherwise the group would compute a new assignment with each member that starts, and the earlier
//! members would learn of it only with their next heartbeat.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_api::errors::{GroupRefusal, Refusal};
use caudal_proto::name::GroupName;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::joiner::Joiner;
use crate::Kafka;
use crate::limits::BEGINNINGS_MAX;

/// How long a group's start is remembered, so that later members need not ask the coordinator.
const KNOWN_MS: u64 = 60_000;

/// A member joins before the delay only if this much of its timeouts is left afterwards.
const MARGIN_MS: u64 = 3_000;

/// Groups that members have joined recently, and when their first members may go on, in ms of the broker's clock.
#[derive(Debug, Default)]
pub(crate) struct Beginnings(Mutex<BTreeMap<GroupName, u64>>);

impl Beginnings {
    fn due(&self, group: &GroupName, now_ms: u64) -> Option<u64> {
        let mut known = self.0.lock();
        known.retain(|_, due| *due + KNOWN_MS > now_ms);
        known.get(group).copied()
    }

    /// Remembers when the first members of a group may go on. If several begin at once, the first one's time counts.
    fn begin(&self, group: &GroupName, due: u64) -> u64 {
        let mut known = self.0.lock();
        if known.len() >= BEGINNINGS_MAX {
            return 0;
        }
        *known.entry(group.clone()).or_insert(due)
    }
}

/// Waits if the group that a member joins is new. Then all of its members join again at the same time.
pub(super) async fn wait(kafka: &Kafka, joiner: &mut Joiner) {
    let (now_ms, group) = (kafka.context.clock().now().mono_ms, &joiner.joining.group);
    let due = match kafka.beginnings.due(group, now_ms) {
        Some(due) => due,
        None if has_members(kafka, group).await => kafka.beginnings.begin(group, now_ms),
        None => kafka.beginnings.begin(group, now_ms + kafka.settings.initial_rebalance_delay_ms),
    };
    // The coordinator removes a member that is silent for one of these times, and the client gives up soon after the first.
    let timeout_ms = u64::from(joiner.joining.rebalance_timeout_ms.min(joiner.joining.session_timeout_ms));
    let delay_ms = due.saturating_sub(now_ms).min(timeout_ms);
    if delay_ms == 0 {
        return;
    }
    if delay_ms + MARGIN_MS <= timeout_ms {
        // If it is refused, it will be refused again when it really joins.
        let _ = joiner.join(kafka).await;
    }
    sleep(Duration::from_millis(delay_ms)).await;
}

/// Whether the group has members; `true` also if that cannot be found out.
async fn has_members(kafka: &Kafka, group: &GroupName) -> bool {
    match kafka.context.member_ids(group).await {
        Ok(members) => !members.is_empty(),
        Err(Refusal::Group(GroupRefusal::Unknown { .. })) => false,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_member_says_when_all_go_on() {
        let (beginnings, group) = (Beginnings::default(), GroupName::new("g").unwrap());
        assert_eq!(beginnings.due(&group, 1000), None);
        assert_eq!([beginnings.begin(&group, 1500), beginnings.begin(&group, 1700)], [1500, 1500]);
        assert_eq!(beginnings.due(&group, 1400), Some(1500));
        assert_eq!(beginnings.due(&group, 1500 + KNOWN_MS), None, "it is looked at again");
    }
}
