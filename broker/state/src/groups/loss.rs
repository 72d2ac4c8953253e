//! Makes the state of a coordinator partition safe to continue from after `caudal cluster recover`, when its latest commands
//! may be lost. Committed offsets stay.

use super::command::{GroupCommand, GroupRound};
use super::describe::Membership;
use super::{Groups, PendingOffsets};

impl Groups {
    /// Removes whatever the lost commands may have ended. `partition` is the number of this coordinator partition.
    pub fn after_loss(&mut self, partition: i32, time_ms: i64) {
        let leave = |Membership { group, member, .. }| GroupCommand::Leave { group, member, returns: false };
        let commands = self.members().map(leave).collect();
        self.apply(GroupRound { time_ms, commands });
        // A marker that was confirmed is not sent again, so these offsets could stay pending forever.
        self.pending = PendingOffsets::default();
        self.transactions.after_loss(partition, time_ms);
        self.queues.after_loss(time_ms);
    }
}
