//! Expires snapshots, and deletes their files and old metadata files.

use std::collections::{BTreeMap, HashSet};

use iceberg::spec::SnapshotRef;

use super::history::{retained_snapshots, retained_versions};
use super::{Reachable, Retention};
use crate::clock::{millis, now_ms};
use crate::error::Error;
use crate::limits::{EXPIRE_SNAPSHOTS_MIN, MAINTENANCE_ATTEMPTS, RETAINED_SHARE};
use crate::table::Table;
use crate::version::{has_progress, number_of};

pub(super) async fn expire(table: &mut Table, retention: &Retention) -> Result<(), Error> {
    for _ in 0..MAINTENANCE_ATTEMPTS {
        let expired = expired(table, retention)?;
        if expired.is_empty() {
            break;
        }
        let ids: Vec<i64> = expired.iter().map(|snapshot| snapshot.snapshot_id()).collect();
        let kept = table.metadata().snapshots().filter(|snapshot| !ids.contains(&snapshot.snapshot_id()));
        let used: HashSet<i32> = kept
            .filter_map(|snapshot| snapshot.schema_id())
            .chain([table.metadata().current_schema_id()])
            .collect();
        let schemas = table.metadata().schemas_iter().map(|schema| schema.schema_id());
        let unused: Vec<i32> = schemas.filter(|id| !used.contains(id)).collect();
        let metadata = table.next_metadata().remove_snapshots(&ids).remove_schemas(&unused)?;
        let metadata = ids
            .iter()
            .fold(metadata, |metadata, &id| metadata.remove_statistics(id).remove_partition_statistics(id));
        if table.alter(metadata).await? {
            let lists = expired.iter().map(|snapshot| snapshot.manifest_list().to_owned()).collect();
            let unreachable = Reachable::of(table).await?.add(table, lists).await?;
            table.store.discard(unreachable).await;
            return if table.is_in_catalog() { Ok(()) } else { delete_versions(table, retention).await };
        }
    }
    Ok(())
}

/// The snapshots to expire now.
fn expired(table: &Table, retention: &Retention) -> Result<Vec<SnapshotRef>, Error> {
    let mut newest_first: Vec<&SnapshotRef> = table.metadata().snapshots().collect();
    newest_first.sort_by_key(|snapshot| -snapshot.sequence_number());
    let now = now_ms();
    let is_old = |snapshot: &SnapshotRef| now - snapshot.timestamp_ms() >= millis(retention.snapshot_age_max);
    let mut expired: Vec<SnapshotRef> = (1..newest_first.len())
        .filter(|&index| now - newest_first[index - 1].timestamp_ms() >= millis(retention.snapshot_age_min))
        .filter(|&index| index >= retention.snapshots_max || is_old(newest_first[index]))
        .map(|index| newest_first[index].clone())
        .collect();
    if expired.len() < EXPIRE_SNAPSHOTS_MIN.max(newest_first.len() / 4) && !expired.iter().any(is_old) {
        return Ok(Vec::new());
    }
    let mut needed = retained_snapshots(table.metadata(), now)?;
    for snapshot in table.version.ancestors() {
        needed.insert(snapshot.snapshot_id());
        if has_progress(snapshot) {
            break;
        }
    }
    expired.retain(|snapshot| !needed.contains(&snapshot.snapshot_id()));
    if expired.len() < needed.len() / RETAINED_SHARE {
        return Ok(Vec::new());
    }
    Ok(expired)
}

/// Deletes old metadata files, strictly in ascending order: commits rely on that.
async fn delete_versions(table: &Table, retention: &Retention) -> Result<(), Error> {
    let files = table.store.child("metadata").list().await?;
    let versions: BTreeMap<u64, _> =
        files.into_iter().filter_map(|file| Some((number_of(&file.url)?, file))).collect();
    for (_, file) in
        versions.range(..table.version.number.saturating_sub(retained_versions(table.metadata())?))
    {
        if now_ms() - file.modified_ms < millis(retention.snapshot_age_min) {
            break;
        }
        table.store.delete(&file.url).await?;
    }
    Ok(())
}
