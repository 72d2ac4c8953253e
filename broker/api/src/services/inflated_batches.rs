//! Frees the decompressed batches that are no longer read.

use std::time::Duration;

use tokio::time::sleep;

use crate::RequestContext;
use crate::limits::INFLATED_CACHE_IDLE_MS;

/// Never returns.
pub(super) async fn run(context: RequestContext) {
    loop {
        sleep(Duration::from_millis(INFLATED_CACHE_IDLE_MS)).await;
        context.inflated_batches().expire();
    }
}
