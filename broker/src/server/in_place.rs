//! Stops a broker whose data folder is moved or removed while it runs. Its files are still open, but what it writes to them
//! would be missing at the next start.

use std::time::Duration;

use crate::limits::DISK_LOOK_MS;
use crate::log::Folder;
use crate::runtime::lifecycle::Lifecycle;

/// Returns when the folder is not in its place any more.
pub(super) async fn watch(folder: &Folder, life: &Lifecycle) {
    loop {
        tokio::time::sleep(Duration::from_millis(DISK_LOOK_MS)).await;
        let lock = folder.lock_file().clone();
        // This takes long if the disk does.
        if let Ok(Err(fatal)) = tokio::task::spawn_blocking(move || lock.check()).await {
            return life.fail(fatal);
        }
    }
}
