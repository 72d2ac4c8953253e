//! Measures the disk and the replicas of this broker, for the controller's repairs and balancing.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_node::Input;
use caudal_broker_node::balancer::limits::USAGE_REPORT_MS;
use caudal_broker_node::balancer::{Disk, Usage};
use caudal_broker_shard::ShardInput;

use crate::host::process;
use crate::host::process::DiskReading;
use crate::mail::mailbox::{Mail, Mailbox};
use crate::views::Views;

/// Gives the first shard a report at once, and then periodically. Never returns.
pub async fn report(root: PathBuf, views: &Arc<Views>, first_shard: &Mailbox) {
    loop {
        let (root, views) = (root.clone(), Arc::clone(views));
        // This takes long if the disk does.
        if let Ok(usage) = tokio::task::spawn_blocking(move || measure(process::disk(&root), &views)).await {
            first_shard.post(&mut vec![Mail::Input(Box::new(ShardInput::Machine(Input::Usage(usage))))]);
        }
        tokio::time::sleep(Duration::from_millis(USAGE_REPORT_MS)).await;
    }
}

fn measure(disk: Option<DiskReading>, views: &Views) -> Usage {
    // Some file systems report no size. Blocks that are reserved for root are not capacity.
    let disk = disk.filter(|disk| disk.size_bytes > 0);
    Usage {
        disk: disk.map(|disk| Disk { capacity: disk.used_bytes + disk.free_bytes, used: disk.used_bytes }),
        replicas: views.all().iter().filter_map(|view| Some((view.id, view.reader()?.bytes()))).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_measured_as_df_does() {
        let disk = |reading| measure(Some(reading), &Views::new(1)).disk;
        let reading = DiskReading { size_bytes: 100, used_bytes: 60, free_bytes: 35, free_inodes: None };
        assert_eq!(disk(reading), Some(Disk { capacity: 95, used: 60 }));
        assert_eq!(disk(DiskReading::default()), None);
    }
}
