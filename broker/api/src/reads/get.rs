//! `Get`: the latest record of each of some keys, among all partitions of a topic.

use std::collections::BTreeMap;

use bytes::Bytes;
use caudal_broker_state::Topic;
use caudal_proto::v1::{self, PartitionError, ScanMode, StoredRecord};

use super::{PATIENCE, ends, recency, scan_item, set_version};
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
            let latest = newest_by_key(scan_all(self, &topic, &request).await?);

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
    scan::check_keys("keys", &request.keys)
}

/// The last record of each key in each partition.
async fn scan_all(
    context: &RequestContext,
    topic: &Topic,
    request: &v1::GetRequest,
) -> Result<Vec<StoredRecord>, PartitionError> {
    let mut partition_count = topic.partition_count();
    loop {
        let ends = ends::confirmed(context, topic.id, partition_count).await?;
        let items = (0..).zip(&ends).map(|(at, end)| scan_item(topic.id, at, None, Some(end.high_watermark)));
        let scan = v1::ScanRequest {
            items: items.collect(),
            mode: ScanMode::Latest.into(),
            keys: request.keys.clone(),
            max_scan_bytes: request.max_scan_bytes,
            has_awaited_markers: true,
        };
        let results =
            context.relay_scan(scan, PATIENCE).await.map_err(|refusal| partition_error(&refusal))?;

        let mut records = Vec::new();
        for result in results {
            result.error.map_or(Ok(()), Err)?;
            partition_count = partition_count.max(result.partition_count);
            records.extend(result.records);
        }
        // Otherwise a leader knows of added partitions, which may have newer records.
        if partition_count as usize <= ends.len() {
            return Ok(records);
        }
    }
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
