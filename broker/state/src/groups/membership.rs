//! A member of a group, and its partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;

use super::command::MemberUpdate;
use super::request::{Assignor, Beat};

/// The session timeout if the member asks for none.
pub(super) const SESSION_TIMEOUT_MS: u32 = 10_000;

/// The time to release partitions if the member asks for none.
pub(super) const REBALANCE_TIMEOUT_MS: u32 = 300_000;

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Member {
    /// The group's epoch at which this membership began: older messages of the member do not count.
    pub(super) since: i32,
    /// The group's epoch at which its view last changed.
    pub(super) epoch: i32,
    pub(super) instance: Option<Arc<str>>,
    pub(super) rack: Option<Arc<str>>,
    pub(super) client: Arc<str>,
    pub(super) host: Arc<str>,
    /// The number of its subscription in the group.
    pub(super) subscription: Option<u32>,
    pub(super) assignor: Option<Assignor>,
    pub(super) session_timeout_ms: u32,
    pub(super) rebalance_timeout_ms: u32,
    /// Whether it has left, without partitions, and will return.
    pub(super) away: bool,
    /// The partitions that no other member may get.
    pub(super) has: BTreeMap<PartitionId, Hold>,
    /// Whether it uses the classic protocol although the coordinator makes the assignment.
    pub(super) classic: bool,
}

/// The state of a member's partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Hold {
    /// The epoch of the first view that contained it.
    pub(super) granted: i32,
    /// The epoch of the first view without it: the member must release it.
    pub(super) released: Option<i32>,
}

impl Hold {
    /// Whether the member ever learned of the partition. A replacement has not learned of partitions that the replaced member
    /// had to release.
    pub(super) fn was_shown(self) -> bool {
        self.released != Some(self.granted)
    }

    /// Whether a message with this epoch can mean that the member has released it.
    pub(super) fn may_end(self, epoch: i32) -> bool {
        self.released.is_some_and(|released| released <= epoch)
    }

    /// Whether a commit with this epoch is valid.
    pub(super) fn admits(self, epoch: i32) -> bool {
        self.granted <= epoch && self.was_shown()
    }
}

impl Member {
    pub(super) fn new(since: i32) -> Member {
        Member {
            since,
            epoch: since,
            instance: None,
            rack: None,
            client: Arc::default(),
            host: Arc::default(),
            subscription: None,
            assignor: None,
            session_timeout_ms: SESSION_TIMEOUT_MS,
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            away: false,
            has: BTreeMap::new(),
            classic: false,
        }
    }

    /// The membership that replaces this one: it has the same partitions, but has not learned of them yet.
    pub(super) fn replaced(mut self, since: i32) -> Member {
        for hold in self.has.values_mut() {
            *hold = Hold { granted: since, released: hold.released.map(|_| since) };
        }
        Member { since, epoch: since, away: false, ..self }
    }

    /// Its assigned partitions.
    pub(super) fn assigned(&self) -> impl Iterator<Item = PartitionId> {
        self.has.iter().filter(|(_, hold)| hold.released.is_none()).map(|(partition, _)| *partition)
    }

    /// The partitions that it must release, each with the epoch at which it was told.
    pub(super) fn releasing(&self) -> impl Iterator<Item = (PartitionId, i32)> {
        self.has.iter().filter_map(|(partition, hold)| Some((*partition, hold.released?)))
    }

    /// The partitions that become free by a message with this epoch, in which the member lists what it still has.
    pub(super) fn lets_go(&self, epoch: i32, owned: Option<&[PartitionId]>) -> Vec<PartitionId> {
        let told = self.has.iter().filter(|(_, hold)| hold.may_end(epoch));
        // If the list is missing, only partitions that the member never learned of become free.
        let told = told.filter(|(_, hold)| owned.is_some() || !hold.was_shown());
        let mut free: Vec<PartitionId> = told.map(|(partition, _)| *partition).collect();
        if let (Some(owned), false) = (owned, free.is_empty()) {
            let owned: BTreeSet<&PartitionId> = owned.iter().collect();
            free.retain(|partition| !owned.contains(partition));
        }
        free
    }

    /// Whether a heartbeat changes anything about the member, apart from its subscription.
    pub(super) fn learns(&self, beat: &Beat) -> bool {
        let new = |said: &Option<Arc<str>>, known: &Option<Arc<str>>| said.is_some() && said != known;
        new(&beat.rack, &self.rack)
            || beat.assignor.is_some_and(|said| Some(said) != self.assignor)
            || beat.session_timeout_ms.is_some_and(|said| said != self.session_timeout_ms)
            || beat.rebalance_timeout_ms.is_some_and(|said| said != self.rebalance_timeout_ms)
    }

    /// Takes in the changes of an update. Returns whether a new assignment may be needed.
    pub(super) fn learn(&mut self, update: &MemberUpdate, subscription: Option<u32>) -> bool {
        let mut matters = false;
        if subscription.is_some() {
            matters |= subscription != self.subscription;
            self.subscription = subscription;
        }
        if let Some(assignor) = update.assignor {
            matters |= self.assignor != Some(assignor);
            self.assignor = Some(assignor);
        }
        self.instance = update.instance.clone().or(self.instance.take());
        self.rack = update.rack.clone().or(self.rack.take());
        self.client = Arc::clone(&update.client);
        self.host = Arc::clone(&update.host);
        self.classic = update.classic;
        self.session_timeout_ms = update.session_timeout_ms.unwrap_or(self.session_timeout_ms);
        self.rebalance_timeout_ms = update.rebalance_timeout_ms.unwrap_or(self.rebalance_timeout_ms);
        matters
    }
}
