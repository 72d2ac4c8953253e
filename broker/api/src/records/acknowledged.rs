//! Records that are acknowledged before they are committed: with `acks=leader`, and on memory topics. A request about the end of a
//! partition waits for them, because it must never name an offset that can still be lost.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_runtime::views::watcher::Watcher;
use tokio::time::timeout;

use super::partition::PartitionHandle;
use crate::RequestContext;
use crate::limits::ACKNOWLEDGED_WAIT_MS;

impl RequestContext {
    /// Waits until the high watermarks of the partitions that this broker leads include what is written now, for at most
    /// [`ACKNOWLEDGED_WAIT_MS`] in all. Later writes are not waited for.
    pub async fn wait_for_acknowledged(&self, partitions: impl IntoIterator<Item = PartitionHandle>) {
        let behind = partitions.into_iter().filter_map(|PartitionHandle(view)| {
            // If this leader's write is stalled, only its followers have the newest acknowledged records.
            let written = view.reader()?.written_end().max(view.served_end());
            (view.high_watermark() < written).then_some((view, written))
        });
        let behind: Vec<_> = behind.collect();
        if behind.is_empty() {
            return;
        }
        let watcher = Arc::<Watcher>::default();
        let all_committed = async {
            for (view, written) in behind {
                loop {
                    watcher.clear();
                    // Before the check: an earlier change wakes nothing.
                    let _watch = view.watch(self.shard, &watcher, 0);
                    if view.high_watermark() >= written || !view.state().ready || view.is_gone() {
                        break;
                    }
                    watcher.woken().await;
                }
            }
        };
        let _ = timeout(Duration::from_millis(ACKNOWLEDGED_WAIT_MS), all_committed).await;
    }
}
