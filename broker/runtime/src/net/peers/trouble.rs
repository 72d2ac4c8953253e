//! Logs each trouble with another broker once until it is over. Otherwise every attempt of every connection would log the same.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::ids::NodeId;
use parking_lot::Mutex;

/// Different troubles that are remembered for each broker.
const TROUBLES_MAX: usize = 16;

/// What was logged of each broker since the last successful connection.
#[derive(Debug, Default)]
pub(super) struct Troubles(Mutex<BTreeMap<NodeId, BTreeSet<String>>>);

impl Troubles {
    /// Logs a trouble, unless it was logged before.
    pub(super) fn note(&self, node: NodeId, trouble: String) {
        let mut troubles = self.0.lock();
        let known = troubles.entry(node).or_default();
        if known.len() < TROUBLES_MAX && !known.contains(&trouble) {
            tracing::warn!(%node, "{trouble}");
            known.insert(trouble);
        }
    }

    /// Notes that a broker is connected: from now on, troubles are new.
    pub(super) fn over(&self, node: NodeId) {
        if self.0.lock().remove(&node).is_some() {
            tracing::info!(%node, "connected to the broker");
        }
    }
}
