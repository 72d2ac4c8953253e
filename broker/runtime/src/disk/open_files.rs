//! Closes and unmaps the files that readers no longer use, outside the shards.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_log::FileCache;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::host::system_limits;
use crate::limits::{FILE_SWEEP_MS, FILES_CLOSING_MAX, REPLACED_MAP_MS};
use crate::views::Views;

/// Runs for ever.
pub async fn watch(cache: &Arc<FileCache>, views: &Views) {
    tokio::join!(close_evicted(cache), sweep(cache, views));
}

async fn close_evicted(cache: &FileCache) {
    let (sender, mut evicted) = mpsc::channel(FILES_CLOSING_MAX);
    // If the queue is full, the thread that evicts a file closes it, so the number of descriptors stays bounded.
    cache.set_closer(move |file| drop(sender.try_send(file)));
    let mut files = Vec::new();
    while evicted.recv_many(&mut files, FILES_CLOSING_MAX).await > 0 {
        drop_elsewhere(std::mem::take(&mut files)).await;
    }
}

async fn sweep(cache: &Arc<FileCache>, views: &Views) {
    loop {
        sleep(Duration::from_millis(FILE_SWEEP_MS)).await;
        if cache.has_run_out() {
            tracing::error!(
                limit = system_limits::files(),
                "the broker ran out of file descriptors; while that lasts, partitions that need a new segment reject \
                 writes as if the disk were full: raise ulimit -n (LimitNOFILE)"
            );
        }
        let cache = Arc::clone(cache);
        let partitions = views.all();
        let release = move || {
            cache.close_idle();
            partitions.iter().filter_map(|view| view.reader()?.release_idle_memory()).collect::<Vec<_>>()
        };
        let replaced = spawn_blocking(release).await.unwrap_or_default();
        if !replaced.is_empty() {
            sleep(Duration::from_millis(REPLACED_MAP_MS)).await;
            drop_elsewhere(replaced).await;
        }
    }
}

/// Unmapping a large file, or closing a deleted one, blocks.
async fn drop_elsewhere(resources: impl Send + 'static) {
    // A panic there has been logged.
    let _ = spawn_blocking(move || drop(resources)).await;
}
