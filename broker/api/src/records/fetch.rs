//! `Fetch`: a long poll of partitions that this broker leads, which returns batches or plain records.

use std::time::Duration;

use bytes::Bytes;
use caudal_proto::{batch, v1};

use super::{Item, Offset, PartitionHandle, Poll, PollResult, Sizes, convert, plain};
use crate::errors::{Refusal, check_count, invalid, partition_error};
use crate::topics::topic_id_bytes;
use crate::{RequestContext, limits};

impl RequestContext {
    /// Returns records or an error for each item.
    ///
    /// # Errors
    /// The request is invalid.
    pub async fn fetch(&self, request: v1::FetchRequest) -> Result<v1::FetchResponse, Refusal> {
        check(&request)?;
        let items = request.items.iter().map(|item| Item {
            view: self.partition(item.topic.as_ref(), item.partition),
            offset: Offset(item.offset),
            epoch: item.leader_epoch,
            max_bytes: at_most(item.max_bytes),
        });
        let poll = Poll {
            context: self,
            items: items.collect(),
            max_wait: Duration::from_millis(u64::from(request.max_wait_ms)),
            min_bytes: request.min_bytes as usize,
            max_bytes: at_most(request.max_bytes),
            sizes: Sizes::About,
            visibility: convert::visibility(request.isolation)?,
            quota_wait: Duration::from_millis(limits::QUOTA_FETCH_WAIT_MS),
            ahead: None,
            stops_in_aborted: true,
            skips_accepted_losses: false,
            reads_followers: false,
        };
        let results = poll.items.iter().zip(poll.run().await).map(|(item, found)| {
            // Checked after the read: records from after a growth exist only once this broker knows of it.
            let grown = item.view.as_ref().ok().and_then(|view| self.check_not_grown(view.id().topic).err());
            result(item, grown.map_or(found, PollResult::Refused))
        });
        let results = results.collect();
        Ok(formatted(self, &request, results).await)
    }
}

/// Checks the fields of a request that apply to all its items.
pub(crate) fn check(request: &v1::FetchRequest) -> Result<(), Refusal> {
    check_count("items", request.items.len(), limits::ITEMS_PER_REQUEST_MAX)?;
    if request.max_wait_ms > limits::FETCH_WAIT_MS_MAX {
        let why = format!("{} exceeds the limit of {} ms", request.max_wait_ms, limits::FETCH_WAIT_MS_MAX);
        return Err(invalid("max_wait_ms", why));
    }
    v1::FetchFormat::try_from(request.format)
        .map_err(|_| invalid("format", format!("{} is not a valid FetchFormat", request.format)))?;
    convert::visibility(request.isolation).map(drop)
}

fn result(item: &Item, found: PollResult) -> v1::FetchResult {
    let mut result = item.view.as_ref().map(without_records).unwrap_or_default();
    match found {
        PollResult::Nothing | PollResult::Damage | PollResult::NoRoom => {}
        PollResult::Gap { next, has_omitted } => {
            result.next_offset = Some(next.0);
            // Older clients advance only by batches. Offsets that a leader skipped never had one.
            if has_omitted {
                result.batches = vec![batch::gap(item.offset.0..next.0, result.leader_epoch)];
            }
        }
        PollResult::Leaderless => result.error = Some(partition_error(&Refusal::LeaderNotReady)),
        PollResult::Refused(refusal) => result.error = Some(partition_error(&refusal)),
        PollResult::Batches(batches) => result.batches = batches,
    }
    result
}

/// The response to a request, with the batches of its results decoded if it asks for plain records.
pub(crate) async fn formatted(
    context: &RequestContext,
    request: &v1::FetchRequest,
    mut results: Vec<v1::FetchResult>,
) -> v1::FetchResponse {
    if request.format() == v1::FetchFormat::Records {
        let mut left = limits::FETCH_BYTES_MAX;
        for (item, result) in request.items.iter().zip(&mut results) {
            let batches = std::mem::take(&mut result.batches);
            // If the response is full, the next request reads these batches again.
            if batches.is_empty() || result.next_offset.is_some() || left == 0 {
                continue;
            }
            match decode(context, batches, item.offset, &mut left).await {
                Ok(records) => result.records = records,
                Err(error) => result.error = Some(error),
            }
        }
    }
    v1::FetchResponse { results }
}

/// The plain records of batches. Reduces the room that is left for the request's other partitions.
async fn decode(
    context: &RequestContext,
    batches: Vec<Bytes>,
    from: i64,
    left: &mut usize,
) -> Result<Vec<v1::FetchedRecord>, v1::PartitionError> {
    let (room, is_first) = (*left, *left == limits::FETCH_BYTES_MAX);
    let is_quick = is_first && plain::is_quick(&batches);
    if let Some(slot) = context.slot().filter(|_| is_first) {
        slot.builds(if is_quick { limits::PLAIN_AT_ONCE_BYTES } else { limits::INFLATE_BYTES_MAX }).await;
    }
    let decoded = if is_quick {
        plain::decode(&batches, from, room)
    } else {
        let decoded = context.offload(move || plain::decode(&batches, from, room));
        decoded.await.map_err(|refusal| partition_error(&refusal))?
    };
    let plain::Decoded { records, left: rest } = decoded?;
    *left = rest;
    // If some records had no room, the others are slices of a batch that may be much larger.
    if let Some(slot) = context.slot().filter(|_| rest > 0) {
        slot.built(limits::FETCH_BYTES_MAX - rest);
    }
    Ok(records)
}

/// A client's limit in bytes; 0 stands for the broker's limit.
pub(crate) fn at_most(bytes: u32) -> usize {
    match bytes as usize {
        0 => limits::FETCH_BYTES_MAX,
        bytes => bytes.min(limits::FETCH_BYTES_MAX),
    }
}

/// An empty result with the offsets and the epoch of a partition.
fn without_records(view: &PartitionHandle) -> v1::FetchResult {
    let (last_stable_offset, high_watermark) = (view.last_stable().0, view.high_watermark().0);
    v1::FetchResult {
        topic_id: topic_id_bytes(view.id().topic),
        partition: view.id().partition,
        high_watermark,
        last_stable_offset,
        log_start: view.log_start().0,
        leader_epoch: view.leader_epoch(),
        tombstones_to: view.0.reader().map_or(i64::MAX, |reader| reader.tombstones_to().0),
        ..v1::FetchResult::default()
    }
}
