//! Watches the free space of the disk, so that operators learn of it before writes are refused.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::host::process;
use crate::host::process::DiskReading;
use crate::limits::{DISK_FULL_BYTES, DISK_LOOK_MS, DISK_SPARE_BYTES, DISK_SPARE_INODES, DISK_SPARE_PART};
use crate::views::Views;
use crate::views::problems::ProblemKind;

/// How many of the largest topics the message names.
const TOPICS_NAMED: usize = 3;

/// Watches the disk of the data folder for ever.
pub async fn watch(root: PathBuf, views: Arc<Views>) {
    loop {
        let folder = root.clone();
        // This takes long if the disk does.
        if let Ok(Some(disk)) = tokio::task::spawn_blocking(move || process::disk(&folder)).await {
            note(disk, &root, &views);
        }
        tokio::time::sleep(Duration::from_millis(DISK_LOOK_MS)).await;
    }
}

fn note(disk: DiskReading, root: &std::path::Path, views: &Views) {
    let kind = judge(disk);
    let said = kind.map(|kind| {
        let free = disk.free_bytes >> 20;
        let what = match (kind, few_inodes(disk)) {
            (ProblemKind::DiskNearlyFull, Some(inodes)) => {
                format!(
                    "{free} MiB and {inodes} inodes (df -i) are free; without inodes, no log or segment can \
                     be created"
                )
            }
            (ProblemKind::DiskNearlyFull, None) => {
                format!("{free} MiB are free; when the disk is full, writes are rejected but reads continue")
            }
            _ => "writes are rejected, but reads continue".to_owned(),
        };
        let help = "add disk space, lower `retention.ms` or `retention.bytes`, or trim or delete topics";
        format!("{what}: {help}{}", largest(views))
    });
    for each in [ProblemKind::DiskFull, ProblemKind::DiskNearlyFull] {
        let text = said.clone().filter(|_| kind == Some(each));
        views.problems.note(each, &root.display().to_string(), text);
    }
}

fn judge(disk: DiskReading) -> Option<ProblemKind> {
    // Some file systems tell no size, and no free space either: ramfs, and many of FUSE.
    if disk.size_bytes == 0 {
        return None;
    }
    if disk.free_bytes < DISK_FULL_BYTES {
        return Some(ProblemKind::DiskFull);
    }
    let spare = (disk.size_bytes / DISK_SPARE_PART).min(DISK_SPARE_BYTES);
    (disk.free_bytes < spare || few_inodes(disk).is_some()).then_some(ProblemKind::DiskNearlyFull)
}

fn few_inodes(disk: DiskReading) -> Option<u64> {
    disk.free_inodes.filter(|free| *free < DISK_SPARE_INODES)
}

/// Names the topics with the largest logs here.
fn largest(views: &Views) -> String {
    let mut sizes: BTreeMap<Arc<str>, u64> = BTreeMap::new();
    for view in views.all() {
        *sizes.entry(Arc::clone(&view.topic)).or_default() +=
            view.reader().map_or(0, |reader| reader.bytes()) + views.discarded.of(view.id);
    }
    let mut sizes: Vec<_> = sizes.into_iter().filter(|(_, bytes)| *bytes >> 20 > 0).collect();
    sizes.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
    let named = sizes.iter().take(TOPICS_NAMED).map(|(topic, bytes)| format!("{topic} {} MiB", bytes >> 20));
    let named: Vec<String> = named.collect();
    if named.is_empty() {
        String::new()
    } else {
        format!(" (largest topics on this broker: {})", named.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_without_inodes_is_reported_until_it_has_some() {
        let views = Views::new(1);
        let said = |inodes| {
            let disk = DiskReading {
                size_bytes: 1 << 30,
                free_bytes: 1 << 29,
                free_inodes: Some(inodes),
                ..Default::default()
            };
            note(disk, "data".as_ref(), &views);
            views.problems.text_of(ProblemKind::DiskNearlyFull)
        };
        assert!(said(2).unwrap().starts_with("512 MiB and 2 inodes"));
        assert_eq!(said(DISK_SPARE_INODES), None);
    }

    #[test]
    fn small_disks_and_large_ones_are_nearly_full_in_time() {
        let judged = |size_gib: u64, free_mib: u64| {
            judge(DiskReading {
                size_bytes: size_gib << 30,
                free_bytes: free_mib << 20,
                ..Default::default()
            })
        };
        assert_eq!(judged(10, 2000), None);
        assert_eq!(judged(0, 0), None, "it tells no size");
        assert_eq!(judged(10, 1000), Some(ProblemKind::DiskNearlyFull));
        assert_eq!(judged(10, 0), Some(ProblemKind::DiskFull));
        assert_eq!(judged(20_000, 21_000), None, "a tenth of a large disk is plenty");
        assert_eq!(judged(20_000, 20_000), Some(ProblemKind::DiskNearlyFull));
    }
}
