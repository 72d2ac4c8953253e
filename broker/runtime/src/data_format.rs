//! Raises the format of the data directory when the cluster first uses compaction. An older release would not see the records in
//! clean files, and would apply retention to a compacted topic; with the new format it refuses to start.

use std::path::PathBuf;
use std::time::Duration;

use caudal_broker_log::raise_format;
use caudal_broker_state::COMPACTION_LEVEL;
use tokio::time::sleep;

use super::views::Views;
use crate::limits::{SECOND_TICKS, TICK_MS};

/// Never returns.
pub async fn watch(root: PathBuf, views: &Views) {
    let mut is_logged = false;
    loop {
        if views.catalog().level_in_use() >= COMPACTION_LEVEL {
            let root = root.clone();
            match tokio::task::spawn_blocking(move || raise_format(&root)).await {
                Ok(Err(error)) if !std::mem::replace(&mut is_logged, true) => {
                    tracing::warn!(
                        "cannot raise the format of the data directory: {error}; this will be retried"
                    );
                }
                Ok(Ok(())) => return std::future::pending().await,
                _ => {}
            }
        }
        sleep(Duration::from_millis(SECOND_TICKS * TICK_MS / 2)).await;
    }
}
