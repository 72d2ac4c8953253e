//! A host keeps its address and rack for good. The node id belongs to its volume, which can be replaced.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker::ids::NodeId;
use caudal_broker::node::Identity;
use caudal_broker::node::balancer::Disk;
use caudal_harness::lying_fs::LyingFs;

use super::disks::GIB;
use crate::broker::Broker;

pub(super) struct Volume {
    pub(super) fs: Arc<LyingFs>,
    pub(super) identity: Identity,
    /// Whether the controller has assigned the ids in `identity`.
    pub(super) is_registered: bool,
}

impl Volume {
    pub(super) fn empty(seed: u64, identity: Identity) -> Volume {
        Volume { fs: Arc::new(LyingFs::new(seed)), identity, is_registered: false }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Power {
    On,
    /// It restarts at this tick.
    OffUntil(u64),
    Dead,
}

pub(super) struct Host {
    pub(super) volume: Volume,
    /// The size of its disk, and the space that other programs use.
    pub(super) disk: Disk,
    pub(super) power: Power,
    /// `None` while it is off or waits for its node id.
    pub(super) broker: Option<Broker>,
    /// Whether its broker has unprocessed input.
    pub(super) is_busy: bool,
    /// Whether its broker considers each other node up.
    pub(super) peers: BTreeMap<NodeId, bool>,
    /// Until this tick it reaches no other host.
    pub(super) isolated_until: u64,
    /// Until this tick it receives no messages of the control partition, so its catalog is stale.
    pub(super) stale_until: u64,
    /// Until this tick the statuses that it sends are delayed.
    pub(super) statuses_held_until: u64,
}

impl Host {
    pub(super) fn new(volume: Volume) -> Host {
        Host {
            volume,
            disk: Disk { capacity: 100 * GIB, used: 0 },
            power: Power::On,
            broker: None,
            is_busy: false,
            peers: BTreeMap::new(),
            isolated_until: 0,
            stale_until: 0,
            statuses_held_until: 0,
        }
    }

    pub(super) fn node(&self) -> Option<NodeId> {
        self.volume.is_registered.then_some(self.volume.identity.node)
    }
}
