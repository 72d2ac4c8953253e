//! Counts for how long each other broker has been down.

use std::time::Duration;

use tokio::time::sleep;

use crate::RequestContext;
use crate::limits::DEAD_CHECK_MS;

/// Never returns.
pub(super) async fn watch(context: RequestContext) {
    loop {
        sleep(Duration::from_millis(DEAD_CHECK_MS)).await;
        context.check_outages();
    }
}
