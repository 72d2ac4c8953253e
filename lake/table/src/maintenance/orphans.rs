//! Removes the files of commits that never happened.
//!
//! Such a file cannot be told from one that a paused writer is about to commit. So after the files are listed, and before any is
//! deleted, a counter in the table is raised. A writer that sees a higher counter than before it wrote its files writes them again.

use std::collections::HashMap;
use std::time::{Duration, UNIX_EPOCH};

use super::Reachable;
use crate::clock::{millis, now_ms};
use crate::dead_letters::{STAGING, retried, staged};
use crate::error::Error;
use crate::limits::MAINTENANCE_ATTEMPTS;
use crate::table::Table;
use crate::version::SWEEPS;

pub(super) async fn sweep(table: &mut Table, age: Duration) -> Result<(), Error> {
    let before_ms = now_ms() - millis(age);
    remove_partial_files(table, before_ms).await;
    let mut files = table.store.list().await?;
    for directory in Vec::from_iter(table.store.others()) {
        files.extend(directory.list().await?);
    }
    let old = files.into_iter().filter(|file| file.modified_ms <= before_ms);
    let mut orphans: Vec<String> =
        old.map(|file| file.url).filter(|url| is_table_file(url) && table.store.owns(url)).collect();
    // One directory may contain another.
    orphans.sort();
    orphans.dedup();
    table.refresh().await?;
    retain_unreachable(table, &mut orphans).await?;
    if orphans.is_empty() {
        return Ok(());
    }
    for _ in 0..MAINTENANCE_ATTEMPTS {
        let sweeps = table.version.property::<u64>(SWEEPS)? + 1;
        let properties = HashMap::from([(SWEEPS.to_owned(), sweeps.to_string())]);
        if table.alter(table.next_metadata().set_properties(properties)?).await? {
            retain_unreachable(table, &mut orphans).await?;
            tracing::info!("removing {} orphan files from {}", orphans.len(), table.store.url());
            table.store.discard(orphans).await;
            break;
        }
    }
    Ok(())
}

fn is_table_file(name: &str) -> bool {
    name.ends_with(".parquet") || name.ends_with(".avro")
}

async fn retain_unreachable(table: &Table, urls: &mut Vec<String>) -> Result<(), Error> {
    if !urls.is_empty() {
        let mut reachable = Reachable::of(table).await?;
        staged(table)?.iter().chain(&retried(table)?).for_each(|file| _ = reachable.insert(&file.url));
        table
            .metadata()
            .partition_statistics_iter()
            .for_each(|file| _ = reachable.insert(&file.statistics_path));
        urls.retain(|url| !reachable.contains(url));
    }
    Ok(())
}

/// In a directory, `object_store` first writes to `NAME#1`. It neither lists nor removes such a file after a crash.
async fn remove_partial_files(table: &Table, before_ms: i64) {
    if !table.store.is_local() {
        return;
    }
    let mut directories =
        ["data", "metadata", &format!("{STAGING}/data")].map(|name| table.store.file(name)).to_vec();
    directories
        .extend(table.store.others().filter(|other| other.is_local()).map(|other| other.url().to_owned()));
    for directory in directories {
        let Ok(mut entries) = tokio::fs::read_dir(directory).await else { continue };
        while let Ok(Some(entry)) = entries.next_entry().await {
            let name = entry.path();
            if !name
                .to_string_lossy()
                .rsplit_once('#')
                .is_some_and(|(name, _)| is_table_file(name) && table.store.owns(name))
            {
                continue;
            }
            let modified = entry.metadata().await.and_then(|metadata| metadata.modified());
            if modified
                .is_ok_and(|time| millis(time.duration_since(UNIX_EPOCH).unwrap_or_default()) <= before_ms)
            {
                let _ = tokio::fs::remove_file(entry.path()).await;
            }
        }
    }
}
