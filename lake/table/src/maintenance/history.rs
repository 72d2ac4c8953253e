//! The history that a table's owner wants to keep, by Iceberg's own settings. It takes precedence over a shorter retention.

use std::collections::{BTreeMap, HashSet};

use iceberg::spec::{SnapshotRef, SnapshotReference, SnapshotRetention, TableMetadata};

use crate::error::Error;
use crate::limits::VERSIONS_KEPT;

/// The ids of the snapshots that are tagged, or within the retention of the table or of a branch.
pub(super) fn retained_snapshots(metadata: &TableMetadata, now_ms: i64) -> Result<HashSet<i64>, Error> {
    let table_age_ms = number(metadata, "history.expire.max-snapshot-age-ms")?;
    let table_count = number(metadata, "history.expire.min-snapshots-to-keep")?.unwrap_or(1);
    let is_younger = |snapshot: &SnapshotRef, age_ms: Option<i64>| {
        age_ms.is_some_and(|age_ms| now_ms - snapshot.timestamp_ms() < age_ms)
    };
    let young = metadata.snapshots().filter(|snapshot| is_younger(snapshot, table_age_ms));
    let mut retained: HashSet<i64> = young.map(|snapshot| snapshot.snapshot_id()).collect();

    // The library has no accessor for branches and tags.
    let refs = serde_json::to_value(metadata)?["refs"].take();
    let refs: Option<BTreeMap<String, SnapshotReference>> = serde_json::from_value(refs)?;
    for named in refs.unwrap_or_default().into_values() {
        retained.insert(named.snapshot_id);
        let SnapshotRetention::Branch { min_snapshots_to_keep, max_snapshot_age_ms, .. } = named.retention
        else {
            continue;
        };
        let count = min_snapshots_to_keep.map_or(table_count, i64::from);
        let parent = |snapshot: &&SnapshotRef| metadata.snapshot_by_id(snapshot.parent_snapshot_id()?);
        let ancestors = std::iter::successors(metadata.snapshot_by_id(named.snapshot_id), parent);
        for (newer, snapshot) in (0..).zip(ancestors.take(metadata.snapshots().len())) {
            if newer < count || is_younger(snapshot, max_snapshot_age_ms) {
                retained.insert(snapshot.snapshot_id());
            }
        }
    }
    Ok(retained)
}

/// How many metadata files are kept in addition to the current one.
pub(super) fn retained_versions(metadata: &TableMetadata) -> Result<u64, Error> {
    let deletes = metadata.properties().get("write.metadata.delete-after-commit.enabled");
    if deletes.is_some_and(|value| value.eq_ignore_ascii_case("false")) {
        return Ok(u64::MAX);
    }
    let wanted = number(metadata, "write.metadata.previous-versions-max")?;
    Ok(VERSIONS_KEPT.max(wanted.map_or(0, i64::unsigned_abs)))
}

/// An invalid value is an error, so that a typing mistake deletes nothing.
fn number(metadata: &TableMetadata, key: &'static str) -> Result<Option<i64>, Error> {
    let Some(value) = metadata.properties().get(key) else { return Ok(None) };
    match value.trim().parse() {
        Ok(number @ 0..) => Ok(Some(number)),
        _ => {
            let reason = format!("{value:?} is not a non-negative integer");
            Err(Error::Setting { url: metadata.location().to_owned(), key, reason })
        }
    }
}
