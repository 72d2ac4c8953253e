//! What a long poll needs in order to wait. A connection that polls again and again keeps it, and allocates nothing for that.

use std::sync::Arc;

use caudal_broker_runtime::clock::alarm::Alarm;
use caudal_broker_runtime::lifecycle::Stopping;
use caudal_broker_runtime::views::watcher::Watcher;

use crate::RequestContext;

/// It belongs to one thread, and serves one poll at a time. Each part is allocated when it first waits.
pub struct Waiter {
    pub alarm: Alarm,
    pub stopping: Stopping,
    watcher: Option<Arc<Watcher>>,
}

impl Waiter {
    pub fn new(context: &RequestContext) -> Waiter {
        Waiter { alarm: Alarm::new(context.clock), stopping: context.stopping(), watcher: None }
    }

    /// The watcher for a new poll.
    pub(super) fn watcher(&mut self) -> Arc<Watcher> {
        let watcher = self.watcher.get_or_insert_default();
        watcher.clear();
        Arc::clone(watcher)
    }
}
