//! Samples the statistics at every step of their history.

use std::time::Duration;

use tokio::time::sleep;

use crate::RequestContext;
use crate::limits::HISTORY_STEP_MS;
use crate::statistics::sampler::{begin, sample};

/// Samples until the future is dropped.
pub(super) async fn run(context: RequestContext) {
    let step_ms = i64::from(HISTORY_STEP_MS);
    begin(&context);
    loop {
        // At least half a step, so that a timer that fires early does not cause two samples.
        let now_ms = context.clock.now().wall_ms;
        let next_ms = ((now_ms + step_ms / 2) / step_ms + 1) * step_ms;
        sleep(Duration::from_millis(next_ms.abs_diff(now_ms))).await;
        let (step, copy) = ((context.clock.now().wall_ms + step_ms / 2) / step_ms, context.clone());
        if let Err(error) = context.readers.run(move || sample(&copy, step)).await {
            tracing::error!("cannot sample the broker's statistics: {error}");
        }
    }
}
