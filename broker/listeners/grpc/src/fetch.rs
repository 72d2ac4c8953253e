//! `FetchService`: the unary long poll. Offsets and streams have their own files.

use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, check_count, invalid, partition_error};
use caudal_broker_api::records::{Item, Offset, PartitionHandle, Poll, PollResult, Sizes};
use caudal_broker_api::topics::topic_id_bytes;
use caudal_proto::batch;
use caudal_proto::v1;
use caudal_proto::v1::fetch_service_server::FetchService;
use tonic::{Request, Response, Status, Streaming};

use super::answers::Answers;
use super::status::status;
use super::{convert, fetch_stream, own_body, plain};
use crate::call::{reply, split};
use crate::limits;

pub(crate) struct Fetch;

#[tonic::async_trait]
impl FetchService for Fetch {
    async fn fetch(&self, request: Request<v1::FetchRequest>) -> Result<Response<v1::FetchResponse>, Status> {
        let (context, request) = split(request);
        let call = Call::new(&context, request).map_err(|refusal| status(&refusal))?;
        let answer = v1::FetchResponse { results: call.results().await };
        Ok(own_body::response(v1::FetchResponse::default(), tokio_stream::once(Ok(answer))))
    }

    type FetchStreamStream = tokio_stream::Empty<Result<v1::FetchStreamResponse, Status>>;

    async fn fetch_stream(
        &self,
        request: Request<Streaming<v1::FetchStreamRequest>>,
    ) -> Result<Response<Self::FetchStreamStream>, Status> {
        let (context, requests) = split(request);
        let answers = Answers::of(move |outlet| fetch_stream::serve(context, requests, outlet));
        Ok(own_body::response(tokio_stream::empty(), answers))
    }

    async fn list_offsets(
        &self,
        request: Request<v1::ListOffsetsRequest>,
    ) -> Result<Response<v1::ListOffsetsResponse>, Status> {
        let (context, request) = split(request);
        reply(context.list_offsets(request).await)
    }
}

/// One call with its answer format.
struct Call<'a> {
    poll: Poll<'a>,
    format: v1::FetchFormat,
}

impl<'a> Call<'a> {
    fn new(context: &'a RequestContext, request: v1::FetchRequest) -> Result<Call<'a>, Refusal> {
        check_count("items", request.items.len(), limits::ITEMS_PER_REQUEST_MAX)?;
        if request.max_wait_ms > limits::FETCH_WAIT_MS_MAX {
            let why =
                format!("{} exceeds the limit of {} ms", request.max_wait_ms, limits::FETCH_WAIT_MS_MAX);
            return Err(invalid("max_wait_ms", why));
        }
        let format = v1::FetchFormat::try_from(request.format)
            .map_err(|_| invalid("format", format!("{} is not a valid FetchFormat", request.format)))?;
        let items = request.items.into_iter().map(|item| Item {
            view: context.partition(item.topic.as_ref(), item.partition),
            offset: Offset(item.offset),
            epoch: item.leader_epoch,
            max_bytes: at_most(item.max_bytes),
        });
        let poll = Poll {
            context,
            items: items.collect(),
            max_wait: Duration::from_millis(u64::from(request.max_wait_ms)),
            min_bytes: request.min_bytes as usize,
            max_bytes: at_most(request.max_bytes),
            sizes: Sizes::About,
            visibility: convert::visibility(request.isolation)?,
            quota_wait: Duration::from_millis(limits::QUOTA_FETCH_WAIT_MS),
            ahead: None,
        };
        Ok(Call { poll, format })
    }

    async fn results(&self) -> Vec<v1::FetchResult> {
        let found = self.poll.run().await;
        let mut results = Vec::with_capacity(found.len());
        let mut left = limits::FETCH_BYTES_MAX;
        for (item, found) in self.poll.items.iter().zip(found) {
            results.push(self.result(item, found, &mut left).await);
        }
        results
    }

    async fn result(&self, item: &Item, found: PollResult, left: &mut usize) -> v1::FetchResult {
        let mut result = match &item.view {
            Ok(view) => without_records(view),
            Err(_) => v1::FetchResult::default(),
        };

        match found {
            PollResult::Nothing | PollResult::Damage | PollResult::NoRoom => {}
            PollResult::Gap { next, has_omitted } => {
                result.next_offset = Some(next.0);
                // Older clients advance only by batches. Offsets that a leader skipped never had one.
                if has_omitted && self.format != v1::FetchFormat::Records {
                    result.batches = vec![batch::gap(item.offset.0..next.0, result.leader_epoch)];
                }
            }
            PollResult::Leaderless => result.error = Some(partition_error(&Refusal::LeaderNotReady)),
            PollResult::Refused(refusal) => result.error = Some(partition_error(&refusal)),
            PollResult::Batches(batches) if self.format != v1::FetchFormat::Records => {
                result.batches = batches
            }
            // The request's room is used up: the next request reads this from the same offset.
            PollResult::Batches(_) if *left == 0 => {}
            PollResult::Batches(batches) => match self.decode(batches, item.offset.0, left).await {
                Ok(records) => result.records = records,
                Err(error) => result.error = Some(error),
            },
        }
        result
    }

    /// The plain records of batches. Reduces the room that is left for the request's other partitions.
    async fn decode(
        &self,
        batches: Vec<Bytes>,
        from: i64,
        left: &mut usize,
    ) -> Result<Vec<v1::FetchedRecord>, v1::PartitionError> {
        let (room, is_first) = (*left, *left == limits::FETCH_BYTES_MAX);
        let context = self.poll.context;
        if let Some(slot) = context.slot().filter(|_| is_first) {
            slot.builds(limits::INFLATE_BYTES_MAX).await;
        }
        let decoded = if is_first && plain::is_quick(&batches) {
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
}

/// A client's limit in bytes; 0 stands for the broker's limit.
fn at_most(bytes: u32) -> usize {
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
        ..v1::FetchResult::default()
    }
}
