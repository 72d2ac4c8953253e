//! Disk space: the state machine reserves it before Raft sees an entry, so that a full disk causes a refusal and not a crash.

use std::collections::BTreeMap;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_log::{Fatal, RoomFor};
use caudal_broker_node::{DiskSpace, LogEvent, Now};

use super::Shard;
use super::records::Records;
use crate::limits::LOG_SPARE_BYTES;

/// The logs of a shard, while its state machine decides.
pub(super) struct Logs<'a> {
    pub(super) open: &'a mut Records,
    /// Logs without space for records, and how many bytes were refused.
    pub(super) full: &'a mut BTreeMap<PartitionId, u64>,
}

impl DiskSpace for Logs<'_> {
    fn reserve(&mut self, partition: PartitionId, bytes: u64, what: RoomFor) -> bool {
        let Some(open) = self.open.get_mut(&partition) else { return true };
        let has_room = open.log.reserve(bytes, what).is_ok();
        if !has_room && what == RoomFor::Records {
            self.full.insert(partition, bytes);
        }
        has_room
    }
}

impl Shard {
    /// Reports a log whose write found no space although it had reserved some: this happens on copy-on-write file systems.
    pub(super) fn tell_of_full(&mut self, now: Now, partition: PartitionId) {
        let full = self.logs.get(&partition).is_some_and(|open| open.log.waits_for_room());
        if full && self.full.insert(partition, 0).is_none() {
            self.log_event(now, partition, LogEvent::Room(false));
        }
    }

    /// Whether the disk rejects writes, or lacks the space to create or repair this partition's log.
    pub(super) fn is_disk_full(&mut self, partition: PartitionId) -> bool {
        self.node.is_disk_full()
            || !self.full.is_empty()
            || self.logs.creating_mut(&partition).is_some_and(|creating| creating.told)
            || self.logs.restarting_mut(&partition).is_some_and(|restarting| restarting.has_lacked_room())
            || self.repairs.lacks_room(partition)
            || self.cleaning(partition).is_some_and(|cleaning| cleaning.lacks_room)
    }

    /// Writes entries that waited in memory for disk space.
    pub(super) fn write_again(&mut self, now: Now) -> Result<(), Fatal> {
        for partition in std::mem::take(&mut self.unwritten) {
            let Some(open) = self.logs.get_mut(&partition) else { continue };
            open.log.write_again()?;
            self.touched.insert(partition);
            self.tell_written(now, partition);
        }
        Ok(())
    }

    /// Called once a second: checks whether full logs have space again. The control partition's log is checked before it is
    /// full, because deleting topics needs its last space.
    pub(super) fn look_for_room(&mut self, now: Now) {
        let mut wanted = self.full.clone();
        if self.logs.get(&PartitionId::CONTROL).is_some() {
            wanted.insert(PartitionId::CONTROL, LOG_SPARE_BYTES);
        }
        for (partition, bytes) in wanted {
            if self.logs.get(&partition).is_some_and(|open| open.log.waits_for_room()) {
                self.unwritten.push(partition);
            }
            let has_room = self.logs.get_mut(&partition).is_none_or(|open| open.log.has_room(bytes));
            let had_room = match has_room {
                true => self.full.remove(&partition).is_none(),
                false => self.full.insert(partition, bytes).is_none(),
            };
            // If there is still no space, that is reported again: the replica may have restarted since.
            if !(has_room && had_room) {
                self.log_event(now, partition, LogEvent::Room(has_room));
            }
        }
    }
}
