//! The members of the share groups that this broker coordinates.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use caudal_kafka::ErrorCode;
use parking_lot::{Mutex, MutexGuard};

use super::ShareError;
use super::budget::{Budget, Reservation};
use crate::limits::{GROUP_MEMBERS_MAX, SHARE_HEARTBEAT_MS, SHARE_MEMBER_TIMEOUT_MS};

/// The memory of a member with its longest names, and that of a subscribed topic without its name.
const MEMBER_BYTES: usize = 2048;
const TOPIC_BYTES: usize = 48;

/// Its strings are copies: a slice would keep the whole request in memory.
pub(super) struct Member {
    pub(super) id: String,
    pub(super) epoch: i32,
    /// The epoch of its last request, which it repeats if the response is lost.
    pub(super) previous_epoch: i32,
    pub(super) rack: Option<String>,
    pub(super) client: String,
    pub(super) address: IpAddr,
    /// Sorted.
    pub(super) topics: Vec<String>,
}

struct Entry {
    member: Arc<Member>,
    expires_ms: u64,
    memory: Reservation,
}

#[derive(Default)]
pub(super) struct Members(Mutex<Groups>);

#[derive(Default)]
struct Groups {
    by_name: BTreeMap<String, BTreeMap<String, Entry>>,
    next_sweep_ms: u64,
}

impl Members {
    /// Removes expired members first, at most once per heartbeat interval.
    fn lock(&self, now_ms: u64) -> MutexGuard<'_, Groups> {
        let mut groups = self.0.lock();
        if now_ms >= groups.next_sweep_ms {
            groups.next_sweep_ms = now_ms + u64::from(SHARE_HEARTBEAT_MS);
            groups.by_name.retain(|_, members| {
                members.retain(|_, entry| entry.expires_ms > now_ms);
                !members.is_empty()
            });
        }
        groups
    }

    pub(super) fn get(&self, group: &str, id: &str, now_ms: u64) -> Option<Arc<Member>> {
        Some(Arc::clone(&self.lock(now_ms).by_name.get(group)?.get(id)?.member))
    }

    pub(super) fn count(&self, group: &str, now_ms: u64) -> usize {
        self.lock(now_ms).by_name.get(group).map_or(0, BTreeMap::len)
    }

    pub(super) fn list(&self, group: &str, now_ms: u64) -> Vec<Arc<Member>> {
        let groups = self.lock(now_ms);
        groups.by_name.get(group).into_iter().flatten().map(|(_, entry)| Arc::clone(&entry.member)).collect()
    }

    pub(super) fn remove(&self, group: &str, id: &str, now_ms: u64) {
        if let Some(members) = self.lock(now_ms).by_name.get_mut(group) {
            members.remove(id);
        }
    }

    /// Adds or replaces a member, and restarts its timeout.
    pub(super) fn put(
        &self,
        group: &str,
        member: Member,
        budget: &Budget,
        now_ms: u64,
    ) -> Result<(), ShareError> {
        let full = |why: String| Err(ShareError::new(ErrorCode::GROUP_MAX_SIZE_REACHED, why));
        let bytes = MEMBER_BYTES + member.topics.iter().map(|topic| TOPIC_BYTES + topic.len()).sum::<usize>();
        let mut groups = self.lock(now_ms);
        let members = groups.by_name.entry(group.to_owned()).or_default();
        let mut memory =
            members.remove(&member.id).map_or_else(|| budget.reserve(member.address), |old| old.memory);
        if members.len() >= GROUP_MEMBERS_MAX {
            return full(format!(
                "share group {group:?} has reached the limit of {GROUP_MEMBERS_MAX} members"
            ));
        }
        if !memory.resize(bytes) {
            return full(
                "share consumers have reached their memory limit on this broker; close some of them".into(),
            );
        }
        let expires_ms = now_ms + SHARE_MEMBER_TIMEOUT_MS;
        members.insert(member.id.clone(), Entry { member: Arc::new(member), expires_ms, memory });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_group_accepts_members_again_when_silent_ones_expire() {
        let (members, budget) = (Members::default(), Budget::default());
        let put = |id: usize, now_ms| {
            let (id, client, address) = (id.to_string(), String::new(), [127, 0, 0, 1].into());
            let member =
                Member { id, epoch: 1, previous_epoch: 0, rack: None, client, address, topics: Vec::new() };
            members.put("g", member, &budget, now_ms).map_err(|error| error.code)
        };
        (0..GROUP_MEMBERS_MAX).try_for_each(|id| put(id, 0)).unwrap();
        assert_eq!(put(GROUP_MEMBERS_MAX, 1), Err(ErrorCode::GROUP_MAX_SIZE_REACHED));
        assert_eq!(put(7, 1), Ok(()));
        assert_eq!(put(GROUP_MEMBERS_MAX, SHARE_MEMBER_TIMEOUT_MS), Ok(()));
        assert_eq!(members.count("g", SHARE_MEMBER_TIMEOUT_MS), 2);
    }
}
