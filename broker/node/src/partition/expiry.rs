//! Carries out what retention and compaction demand, once the topic's settings are confirmed (`deletions.rs`).

use std::sync::Arc;

use caudal_broker_base::ids::Offset;

use super::Partition;
use crate::deletions::{Deletion, Target};
use crate::event::{DiskSpace, Now};
use crate::shard_state::ShardState;

impl Partition {
    /// The only way in which a topic's settings delete records.
    pub(super) fn delete_when_confirmed(
        &mut self,
        now: Now,
        target: Target,
        to: Offset,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        assert!(shard.is_caught_up, "settings from before the start decide nothing");
        let Some(live) = self.live() else { return };
        if target == Target::LogStart && to <= live.log_start.expected() {
            return;
        }
        let leadership = (self.incarnation, live.replica.term());
        let deletion = Deletion { to, config: Arc::clone(&self.config), leadership };
        if shard.has_peers {
            shard.deletions.add(self.id, target, deletion);
        } else {
            // A broker that has caught up without ever meeting another one is the controller, and its only voter.
            self.delete(now, target, &deletion, disk, shard);
        }
    }

    /// Drops a deletion that is outdated or cannot be proposed. The next check then decides again.
    pub(crate) fn delete(
        &mut self,
        now: Now,
        target: Target,
        deletion: &Deletion,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let Some(live) = self.live().filter(|live| live.replica.is_ready_leader()) else { return };
        let has_same_settings = Arc::ptr_eq(&deletion.config, &self.config);
        let is_valid = has_same_settings
            && deletion.leadership == (self.incarnation, live.replica.term())
            && !shard.stopping;
        if target == Target::LogStart {
            let is_proposed = is_valid && self.raise_log_start(now, deletion.to, disk, shard).is_ok();
            if !is_proposed
                && let Some(schedule) = self.live_mut().and_then(|live| live.tier_schedule.as_mut())
            {
                schedule.search_again();
            }
        } else if is_valid && let Some(targets) = self.live_mut().and_then(|live| live.clean_targets.as_mut())
        {
            targets.raise(target, deletion.to);
        }
    }
}
