//! `Get`: the latest record of each of some keys, from the partitions that may hold it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_state::Topic;
use caudal_proto::v1::{self, PartitionError, ScanMode, StoredRecord};

use super::{PATIENCE, ends, recency, routes, scan_item, set_version};
use crate::errors::{Refusal, invalid, partition_error};
use crate::limits::GET_BYTES_MAX;
use crate::records::scan;
use crate::topics::topic_ref;
use crate::{Boxed, RequestContext};

impl RequestContext {
    /// # Errors
    /// The request is invalid or not allowed, or the result is not certain for every key.
    pub fn get_latest(&self, request: v1::GetRequest) -> Boxed<'_, Result<v1::GetResponse, PartitionError>> {
        Box::pin(async move {
            let rejected = |refusal| partition_error(&refusal);
            check(&request).map_err(rejected)?;
            let topic = self.find_topic(topic_ref(&request.topic)).await.map_err(rejected)?;
            let latest = newest_by_key(search(self, Arc::clone(&topic), &request).await?);

            let mut results = Vec::with_capacity(request.keys.len());
            for key in &request.keys {
                let has_value = |it: &&StoredRecord| it.record.as_ref().is_some_and(|it| it.value.is_some());
                let mut latest = latest.get(key).filter(has_value).cloned();
                latest.iter_mut().for_each(|record| set_version(topic.id, record));
                results.push(v1::GetResult { latest });
            }

            let bytes = results.iter().flat_map(|result| &result.latest).map(scan::record_memory).sum();
            if bytes > GET_BYTES_MAX {
                return Err(rejected(scan::too_many_bytes(&request.topic)));
            }
            self.slot().inspect(|slot| slot.built(bytes));
            Ok(v1::GetResponse { results })
        })
    }
}

fn check(request: &v1::GetRequest) -> Result<(), Refusal> {
    if request.keys.is_empty() {
        return Err(invalid("keys", "at least one key is required"));
    }
    scan::check_keys("keys", request.keys.iter())
}

/// The last record of each key in each partition that may hold it.
async fn search(
    context: &RequestContext,
    mut topic: Arc<Topic>,
    request: &v1::GetRequest,
) -> Result<Vec<StoredRecord>, PartitionError> {
    let mut is_routed = routes::is_routed(context, &topic);
    let mut has_awaited_markers = false;
    loop {
        let (items, keys) = match is_routed {
            true => (routed_items(&topic, &request.keys), Vec::new()),
            false => (routes::all_items(&topic), request.keys.clone()),
        };
        let mode = ScanMode::Latest.into();
        let scan = v1::ScanRequest {
            items,
            mode,
            keys,
            max_scan_bytes: request.max_scan_bytes,
            has_awaited_markers,
        };
        let results =
            context.relay_scan(scan, PATIENCE).await.map_err(|refusal| partition_error(&refusal))?;
        if let Some(error) = results.iter().find_map(|result| result.error.clone()) {
            return Err(error);
        }

        let partition_count = results.iter().map(|result| result.partition_count).max().unwrap_or(0);
        if is_routed && !results.iter().all(|result| routes::is_placed_alike(&topic, result)) {
            // A leader knows of settings that this broker does not, or the reverse.
            is_routed = false;
        } else if partition_count > topic.partition_count() {
            // The added partitions may have newer records.
            topic = ends::with_partitions(context, topic.id, partition_count).await?;
        } else if results.iter().any(|result| result.needs_markers) {
            Box::pin(ends::wait_for_markers(context, topic.id)).await?;
            has_awaited_markers = true;
        } else {
            return Ok(results.into_iter().flat_map(|result| result.records).collect());
        }
    }
}

/// An item for each partition to which any of the keys belongs, with those keys.
fn routed_items(topic: &Topic, keys: &[Bytes]) -> Vec<v1::ScanItem> {
    let mut by_partition = BTreeMap::<i32, Vec<Bytes>>::new();
    for key in keys {
        let partition = topic.config.partitioner.partition(key, topic.partition_count());
        by_partition.entry(partition).or_default().push(key.clone());
    }

    let item = |(partition, keys)| v1::ScanItem { keys, ..scan_item(topic.id, partition, None, None) };
    by_partition.into_iter().map(item).collect()
}

fn newest_by_key(mut records: Vec<StoredRecord>) -> BTreeMap<Bytes, StoredRecord> {
    records.sort_by_key(recency);
    let mut newest = BTreeMap::new();
    for record in records {
        if let Some(key) = record.record.as_ref().and_then(|record| record.key.clone()) {
            newest.insert(key, record);
        }
    }
    newest
}
