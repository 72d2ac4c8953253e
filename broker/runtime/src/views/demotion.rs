//! The symptoms that the shards publish, and the monitor's assessment of all brokers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use caudal_broker_base::ids::{NodeId, ShardId};
use caudal_broker_node::demotion::{Assessment, LinkFault, Standing, Symptoms, is_hung};
use parking_lot::Mutex;

use super::Views;
use crate::views::isolation::is_isolated;

/// What the monitor shares with the shards and the listeners.
pub struct Demotion {
    symptoms: Box<[Mutex<Symptoms>]>,
    assessment: ArcSwap<Assessment>,
    /// A copy for the path of every request.
    is_stale: AtomicBool,
}

impl Demotion {
    pub(crate) fn new(shards: u32) -> Demotion {
        Demotion {
            symptoms: (0..shards).map(|_| Mutex::default()).collect(),
            assessment: ArcSwap::default(),
            is_stale: AtomicBool::new(false),
        }
    }

    pub(crate) fn note_symptoms(&self, shard: ShardId, symptoms: Symptoms) {
        *self.symptoms[shard.0 as usize].lock() = symptoms;
    }

    pub(crate) fn symptoms(&self) -> Vec<Symptoms> {
        self.symptoms.iter().map(|symptoms| *symptoms.lock()).collect()
    }

    pub(crate) fn is_disk_stalled(&self, shard: ShardId) -> bool {
        self.symptoms[shard.0 as usize].lock().is_disk_stalled
    }

    pub fn assessment(&self) -> Arc<Assessment> {
        self.assessment.load_full()
    }

    /// Returns the previous assessment.
    pub fn publish(&self, assessment: Arc<Assessment>) -> Arc<Assessment> {
        self.is_stale.store(assessment.verdict.is_stale, Ordering::Relaxed);
        self.assessment.swap(assessment)
    }

    /// Whether this broker has withdrawn, and the cause persists.
    pub fn is_impaired(&self) -> bool {
        let own = self.assessment.load().own;
        own.is_withdrawn && !own.is_recovering
    }

    /// Whether this broker's users, ACLs and topics are proven to be outdated.
    pub fn is_stale(&self) -> bool {
        self.is_stale.load(Ordering::Relaxed)
    }
}

impl Views {
    /// Whether this broker or another is demoted.
    pub fn standing(&self, node: NodeId) -> Standing {
        let assessment = self.demotion.assessment.load();
        if Some(node) == self.node() {
            assessment.own
        } else {
            assessment.others.get(&node).copied().unwrap_or_default()
        }
    }

    /// Whether a broker serves clients, even if this one cannot reach it.
    pub fn is_running(&self, node: NodeId) -> bool {
        let has_faulty_link =
            || self.demotion.assessment.load().links.keys().any(|ends| ends.0 == node || ends.1 == node);
        self.is_up(node) || (has_faulty_link() && !is_hung(self.standing(node)))
    }

    /// Whether another broker is running, but requests of this one do not reach it.
    pub fn has_broken_link_to(&self, node: NodeId) -> bool {
        let Some(here) = self.node() else { return false };
        let assessment = self.demotion.assessment.load();
        assessment.links.get(&(here.min(node), here.max(node))).is_some_and(|fault| *fault != LinkFault::Slow)
    }

    /// Whether clients should use other brokers for everything that this one does not lead.
    pub fn redirects_clients(&self) -> bool {
        self.demotion.is_impaired() || is_isolated(self)
    }
}
