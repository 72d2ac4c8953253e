//! `Scan`: searches partitions that this broker leads for the records of some keys, within limits of bytes and time.
//!
//! # Invariants
//! * Only committed records are returned.
//! * A result never covers offsets that were not read: a scan that stops early reports where, or fails.

mod lookup;
mod matches;
mod partition;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::PartitionId;
use caudal_broker_state::Quota;
use caudal_proto::v1::{self, ScanMode};
use tokio::time::{sleep, timeout};

pub(super) use self::lookup::{find_ids, find_latest};
pub(crate) use self::matches::{digest, header, memory as record_memory, token};
pub(super) use self::partition::Latest;
use self::partition::PartitionScan;
use super::{PartitionHandle, Watcher, list_offsets};
use crate::RequestContext;
use crate::errors::{Refusal, check_count, invalid, partition_error};
use crate::limits::{
    GET_BYTES_MAX, GET_KEY_BYTES_MAX, GET_KEYS_MAX, GET_SCAN_BYTES_MAX, GET_SCAN_MS, ITEMS_PER_REQUEST_MAX,
    QUOTA_FETCH_WAIT_MS, SCAN_PAGE_BYTES, SCAN_STEP_BYTES, SCAN_STEP_MS, SCAN_WAIT_MS,
};
use crate::topics::key_index;

/// What a request may still read and return, in all its partitions.
struct Budget {
    scanned_bytes: usize,
    scanned_bytes_max: usize,
    deadline_micros: u64,
    /// For the records of the response.
    response_bytes: usize,
    /// Whether what it reads counts as fetched by the caller.
    is_fetch: bool,
}

impl Budget {
    fn new(context: &RequestContext, request: &v1::ScanRequest) -> Budget {
        let (bytes_max, ms, response_bytes) = match request.mode() {
            ScanMode::Latest => (GET_SCAN_BYTES_MAX, GET_SCAN_MS, GET_BYTES_MAX),
            _ => (SCAN_STEP_BYTES, SCAN_STEP_MS, SCAN_PAGE_BYTES),
        };
        let requested = usize::try_from(request.max_scan_bytes).ok().filter(|bytes| *bytes > 0);
        Budget {
            scanned_bytes: 0,
            scanned_bytes_max: requested.map_or(bytes_max, |bytes| bytes.min(bytes_max)),
            deadline_micros: context.clock.micros() + ms * 1000,
            response_bytes,
            is_fetch: true,
        }
    }

    fn has_no_bytes(&self) -> bool {
        self.scanned_bytes >= self.scanned_bytes_max
    }

    /// The time counts only once something was read, so that every request advances.
    fn is_spent(&self, context: &RequestContext) -> bool {
        self.has_no_bytes() || (self.scanned_bytes > 0 && context.clock.micros() >= self.deadline_micros)
    }
}

impl RequestContext {
    /// Returns records or an error for each item. Earlier items use the limits first.
    ///
    /// # Errors
    /// The request is invalid, or the caller is above its fetch quota.
    pub async fn scan_partitions(&self, request: v1::ScanRequest) -> Result<v1::ScanResponse, Refusal> {
        check_count("items", request.items.len(), ITEMS_PER_REQUEST_MAX)?;
        check_keys("keys", request.items.iter().flat_map(|item| &item.keys).chain(&request.keys))?;
        match request.mode() {
            ScanMode::Unspecified => return Err(invalid("mode", "a known ScanMode is required")),
            ScanMode::Wait => {
                self.wait_for_stable_records(&request.items).await;
                return Ok(v1::ScanResponse { results: vec![Default::default(); request.items.len()] });
            }
            ScanMode::Latest | ScanMode::Forward | ScanMode::Backward => {}
        }

        self.wait_for_scan_quota().await?;
        if let Some(slot) = self.slot() {
            slot.builds(SCAN_PAGE_BYTES).await;
        }

        let mut steps = self.steps();
        let mut partitions =
            steps.map(&request.items, |item| self.partition(item.topic.as_ref(), item.partition)).await;
        if request.mode() == ScanMode::Latest {
            self.reject_unconfirmed(&mut partitions).await;
        }

        let key_set = |keys: &[Bytes]| Arc::new(BTreeSet::from_iter(keys.iter().cloned()));
        let shared_keys = key_set(&request.keys);
        let mut budget = Budget::new(self, &request);
        let mut results = Vec::with_capacity(request.items.len());
        for (item, partition) in request.items.iter().zip(partitions) {
            steps.item().await;
            let keys = if item.keys.is_empty() { Arc::clone(&shared_keys) } else { key_set(&item.keys) };
            let result = match partition {
                Ok(partition) => scan_item(self, (&partition, item), &request, &keys, &mut budget).await,
                Err(refusal) => Err(refusal),
            };
            results.push(result.unwrap_or_else(|refusal| failed(partition_error(&refusal))));
        }

        self.slot().inspect(|slot| slot.built(results_memory(&results)));
        Ok(v1::ScanResponse { results })
    }

    /// Replaces the partitions that this broker may no longer lead with errors. The high watermarks of the others then include
    /// every write that was acknowledged before this call.
    pub(super) async fn reject_unconfirmed(&self, partitions: &mut [Result<PartitionHandle, Refusal>]) {
        let reject = |partitions: &mut [Result<PartitionHandle, Refusal>],
                      refusals: BTreeMap<PartitionId, Refusal>| {
            for partition in partitions {
                if let Some(refusal) = partition.as_ref().ok().and_then(|it| refusals.get(&it.0.id)) {
                    *partition = Err(refusal.clone());
                }
            }
        };
        let refusal = |PartitionHandle(view): &PartitionHandle| {
            let checked = self.on_topic(&view.topic).and_then(|_| list_offsets::check_ready(self, view));
            Some((view.id, checked.err()?))
        };
        reject(partitions, partitions.iter().flatten().filter_map(refusal).collect());

        let replicated = partitions.iter().flatten().filter(|it| it.0.is_replicated()).map(|it| it.0.id);
        let not_led = self.shards.not_led(replicated.collect()).await;
        reject(partitions, not_led);
        self.wait_for_acknowledged(partitions.iter().flatten().cloned().collect::<Vec<_>>()).await;
    }

    /// As for a fetch, the quota admits a whole request, and what it reads delays the next one.
    async fn wait_for_scan_quota(&self) -> Result<(), Refusal> {
        let delay = || self.security.delay(&self.caller, Quota::FetchBytes);
        let Some(wait) = delay() else { return Ok(()) };

        sleep(wait.min(Duration::from_millis(QUOTA_FETCH_WAIT_MS))).await;
        delay().map_or(Ok(()), |_| Err(Refusal::Throttled { limit: "the user's fetch quota" }))
    }

    /// Returns when a partition has changed, or immediately if a forward scan would advance or fail.
    async fn wait_for_stable_records(&self, items: &[v1::ScanItem]) {
        let watcher = Watcher::new();
        let mut watches = Vec::with_capacity(items.len());
        let mut steps = self.steps();
        for item in items {
            steps.item().await;
            let Ok(PartitionHandle(view)) = self.partition(item.topic.as_ref(), item.partition) else {
                return;
            };
            // Before the check: an earlier change wakes nothing.
            watches.push(view.watch(self.shard, &watcher, 0));
            if item.offset.is_none_or(|offset| offset < view.last_stable().0) {
                return;
            }
        }

        tokio::select! {
            _ = timeout(Duration::from_millis(SCAN_WAIT_MS), watcher.woken()) => {}
            () = self.stopping() => {}
        }
    }
}

async fn scan_item(
    context: &RequestContext,
    (partition, item): (&PartitionHandle, &v1::ScanItem),
    request: &v1::ScanRequest,
    keys: &Arc<BTreeSet<Bytes>>,
    budget: &mut Budget,
) -> Result<v1::ScanResult, Refusal> {
    loop {
        let mut scan = PartitionScan::begin(context, &partition.0, budget)?;
        let (records, next_offset) = match request.mode() {
            ScanMode::Latest if keys.is_empty() => {
                let key_index = key_index::of_replica(&partition.0);
                return Ok(v1::ScanResult { key_index, ..scan.into_result(Vec::new(), None) });
            }
            ScanMode::Latest if scan.has_unfinished_transaction() && !request.has_awaited_markers => {
                return Ok(v1::ScanResult { needs_markers: true, ..scan.into_result(Vec::new(), None) });
            }
            ScanMode::Latest => match scan.latest(keys).await? {
                Some(records) => (records.into_values().collect(), None),
                // Each attempt uses the same budget, so this ends.
                None => continue,
            },
            ScanMode::Backward => scan.backward(keys, item.offset()).await?,
            _ => scan.forward(keys, item.offset, item.end_offset).await?,
        };
        return Ok(scan.into_result(records, next_offset));
    }
}

/// Checks the keys of one request.
pub(crate) fn check_keys<'a>(
    field: &str,
    keys: impl Iterator<Item = &'a Bytes> + Clone,
) -> Result<(), Refusal> {
    check_count(field, keys.clone().count(), GET_KEYS_MAX)?;
    let bytes: usize = keys.map(Bytes::len).sum();
    if bytes > GET_KEY_BYTES_MAX {
        return Err(invalid(
            field,
            format!("{bytes} bytes exceed the limit of {GET_KEY_BYTES_MAX} per request"),
        ));
    }
    Ok(())
}

pub(crate) fn failed(error: v1::PartitionError) -> v1::ScanResult {
    v1::ScanResult { error: Some(error), ..Default::default() }
}

pub(crate) fn results_memory(results: &[v1::ScanResult]) -> usize {
    results.iter().flat_map(|result| &result.records).map(record_memory).sum()
}

/// The latest records of a request's keys do not fit into one response.
pub(crate) fn too_many_bytes(topic: &str) -> Refusal {
    let limit = format!("{GET_BYTES_MAX} bytes of records");
    Refusal::ScanLimit { topic: topic.to_owned(), limit, advice: "request fewer keys at a time" }
}
