//! The lookups of a guarded write. Each also returns the high watermark below which it has searched.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::Offset;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_proto::v1::StoredRecord;

use super::Budget;
use super::partition::{Latest, PartitionScan};
use crate::RequestContext;
use crate::errors::Refusal;
use crate::limits::{GUARDED_WAIT_MS, ID_SCAN_BYTES_MAX};

fn budget(context: &RequestContext) -> Budget {
    Budget {
        scanned_bytes: 0,
        scanned_bytes_max: ID_SCAN_BYTES_MAX,
        deadline_micros: context.clock.micros() + GUARDED_WAIT_MS * 1000,
        response_bytes: ID_SCAN_BYTES_MAX,
        is_fetch: false,
    }
}

/// A scan reaches its limit only while the index is being built, so the write is tried again.
fn waiting_for_index(refusal: Refusal) -> Refusal {
    if matches!(refusal, Refusal::ScanLimit { .. }) { Refusal::LeaderNotReady } else { refusal }
}

/// The stored records that have these tokens, each with its digest as its value.
pub(crate) async fn find_ids(
    context: &RequestContext,
    view: &PartitionView,
    tokens: &Arc<BTreeSet<Bytes>>,
) -> Result<(Latest, Offset), Refusal> {
    let mut budget = budget(context);
    let mut scan = PartitionScan::begin(context, view, &mut budget)?.of_ids()?;
    let found = scan.latest(tokens).await.map_err(waiting_for_index)?;
    Ok((found.ok_or(Refusal::LeaderNotReady)?, scan.high_watermark()))
}

/// The latest record of a key, unless that is a tombstone.
///
/// # Errors
/// `KeyInTransaction`, or as for a get.
pub(crate) async fn find_latest(
    context: &RequestContext,
    view: &PartitionView,
    key: &Bytes,
) -> Result<(Option<StoredRecord>, Offset), Refusal> {
    let keys = Arc::new(BTreeSet::from([key.clone()]));
    let mut budget = budget(context);
    let mut scan = PartitionScan::begin(context, view, &mut budget)?;
    let mut found = scan.latest(&keys).await.map_err(waiting_for_index)?.ok_or(Refusal::LeaderNotReady)?;
    if scan.has_open_record(&keys).await.map_err(waiting_for_index)? {
        return Err(Refusal::KeyInTransaction);
    }

    let has_value =
        |stored: &StoredRecord| stored.record.as_ref().is_some_and(|record| record.value.is_some());
    Ok((found.remove(key).filter(has_value), scan.high_watermark()))
}
