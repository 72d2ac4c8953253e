//! The brokers as one pass sees them: what each will hold when the current moves have ended, and how many more it can receive.

use std::collections::BTreeMap;

use caudal_broker_base::ids::NodeId;
use caudal_broker_state::{Catalog, Member, MoveReason};

use crate::limits::{COPY_SECONDS, OUTAGE_DIVISOR, SLOTS, UNKNOWN_SIZE_SLOTS, WEIGHT_MIN};
use crate::observations::{Disk, Observations};

pub(crate) struct Broker {
    pub(crate) member: Member,
    pub(crate) is_up: bool,
    /// With the bytes that it has yet to receive.
    pub(crate) disk: Option<Disk>,
    /// Those that are arriving or leaving too.
    pub(crate) replicas: u64,
    /// The weight of the replicas in the targets. Balancing has its own figures: this one only spreads repairs.
    pub(crate) load: u64,
    /// The slots that all moves take, and those that repairs take.
    slots: u64,
    repair_slots: u64,
}

impl Broker {
    pub(crate) fn is_replaced(&self) -> bool {
        self.member.replaced_by.is_some() && !self.is_up
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.member.removing || self.is_replaced()
    }

    /// Repairs do not wait for other moves.
    pub(crate) fn has_slots(&self, slots: u64, reason: MoveReason) -> bool {
        slots + if is_repair(reason) { self.repair_slots } else { self.slots } <= SLOTS
    }

    pub(crate) fn take_slots(&mut self, slots: u64, reason: MoveReason) {
        self.slots += slots;
        self.repair_slots += if is_repair(reason) { slots } else { 0 };
    }

    pub(crate) fn expect_bytes(&mut self, bytes: u64) {
        self.disk = self.disk.map(|disk| Disk { used: disk.used.saturating_add(bytes), ..disk });
    }

    /// Counts a replica that this pass has assigned to it.
    pub(crate) fn receive(&mut self, bytes: u64) {
        self.replicas += 1;
        self.load += bytes.max(WEIGHT_MIN);
        self.expect_bytes(bytes);
    }

    /// The load, relative to the capacity.
    pub(crate) fn fill(&self) -> u128 {
        (u128::from(self.load) << 40) / u128::from(self.disk.map_or(1 << 40, |disk| disk.capacity.max(1)))
    }
}

fn is_repair(reason: MoveReason) -> bool {
    reason != MoveReason::Manual && !reason.is_balancing()
}

/// The slots of a move that copies these bytes, if all slots together have this rate.
pub(crate) fn slots_for(bytes: Option<u64>, rate: u64) -> u64 {
    bytes.map_or(UNKNOWN_SIZE_SLOTS, |bytes| {
        bytes.saturating_mul(SLOTS).div_ceil(rate * COPY_SECONDS).clamp(1, SLOTS / 2)
    })
}

pub(crate) struct Brokers(BTreeMap<NodeId, Broker>);

impl Brokers {
    pub(crate) fn new(catalog: &Catalog, observations: &Observations, now_ms: u64) -> Brokers {
        let broker = |member: &Member| Broker {
            member: member.clone(),
            is_up: observations.down_ms(member.id, now_ms).is_none(),
            disk: observations.disk(member.id),
            replicas: 0,
            load: 0,
            slots: 0,
            repair_slots: 0,
        };
        Brokers(catalog.members().map(|member| (member.id, broker(member))).collect())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Broker> {
        self.0.values()
    }

    pub(crate) fn get(&self, node: NodeId) -> Option<&Broker> {
        self.0.get(&node)
    }

    pub(crate) fn is(&self, node: NodeId, test: impl FnOnce(&Broker) -> bool) -> bool {
        self.get(node).is_some_and(test)
    }

    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        self.is(node, |it| it.is_up)
    }

    pub(crate) fn update(&mut self, node: NodeId, change: impl FnOnce(&mut Broker)) {
        if let Some(broker) = self.0.get_mut(&node) {
            change(broker);
        }
    }

    /// The number of brokers that stay members, including those that are down or draining.
    pub(crate) fn staying(&self) -> usize {
        self.iter().filter(|it| !it.is_leaving()).count()
    }

    /// The brokers that are down, and whose replicas are missed.
    pub(crate) fn missing(&self) -> impl Iterator<Item = &Broker> {
        self.iter().filter(|it| !it.is_up && !it.is_leaving() && it.replicas > 0)
    }

    pub(crate) fn is_mass_outage(&self) -> bool {
        let (up, missing) =
            (self.iter().filter(|it| it.is_up && !it.is_leaving()).count(), self.missing().count());
        missing > ((up + missing) / OUTAGE_DIVISOR).max(1)
    }
}
