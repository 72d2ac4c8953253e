//! A produce stream: takes batches with rising sequence numbers, returns results in order for each partition, grants bytes.
//!
//! Three limits bound the memory of a stream: bytes ([`limits::PRODUCE_WINDOW_BYTES`]), batches
//! ([`limits::PRODUCE_IN_FLIGHT_MAX`]) and answers that the client has not read. All producers together have a limit too
//! ([`Appender`]). When one is reached, the stream is not read, and HTTP/2 makes the client wait. What the client
//! can send meanwhile must fit into the broker's memory; otherwise the stream ends with a retriable error.

use std::collections::BTreeMap;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::Quota;
use caudal_broker_api::budget::{Charge, LOOK};
use caudal_broker_api::errors::{Refusal, invalid, partition_error};
use caudal_broker_api::records::{Acks, Appended, Appender, PartitionHandle, Receipt, convert};
use caudal_proto::v1;
use caudal_proto::v1::produce_stream_request::Message as Asked;
use caudal_proto::v1::produce_stream_response::Message as Told;
use tokio::time::sleep;
use tonic::{Status, Streaming};

use super::answers::Outlet;
use super::in_order::InOrder;
use super::status::status;
use crate::limits;

type Outcome = Result<Receipt, Refusal>;

/// Serves one stream until the client has ended it and every batch is answered, or an error ends it.
///
/// # Errors
/// A message is malformed, a batch with `acks=none` is refused, too many streams wait, or the broker stops.
pub(crate) async fn serve(
    context: RequestContext,
    mut requests: Streaming<v1::ProduceStreamRequest>,
    outlet: Outlet<v1::ProduceStreamResponse>,
) -> Result<(), Status> {
    let acks = open(requests.message().await?).map_err(|refusal| status(&refusal))?;
    let mut requests = Some(requests);
    let stopping = context.stopping();
    tokio::pin!(stopping);
    let mut stream = Stream::new(context, acks, outlet);
    stream.tell_opened();
    let (mut reading, mut end) = (true, Ok(()));
    while reading || stream.appender.in_flight() > 0 {
        // Once for both uses: time gives a quota room.
        let has_room = stream.has_room();
        if let Err(refusal) = stream.count_wait(reading && !has_room) {
            // Frees what has arrived. The client repeats the batches that get no result.
            requests = None;
            reading = false;
            end = Err(status(&refusal));
            continue;
        }
        tokio::select! {
            biased;
            first = stream.appender.next(&stream.context) => {
                stream.finish(first)?;
                while let Some(next) = stream.appender.try_next(&stream.context) {
                    stream.finish(next)?;
                }
            }
            request = next(&mut requests), if reading && has_room => match request? {
                Some(v1::ProduceStreamRequest { message: Some(Asked::Send(send)) }) => stream.send(send).await?,
                Some(_) => return Err(status(&invalid("message", "only `send` is allowed after `open`"))),
                None => reading = false,
            },
            () = &mut stopping, if reading => {
                (reading, end) = (false, Err(status(&Refusal::ShuttingDown)));
            }
            // A stream that is not read now is only looked at again after one of these, or after an answer.
            () = stream.outlet.room(limits::PRODUCE_IN_FLIGHT_MAX), if reading && !stream.has_room_for_answers() => {}
            () = async { sleep(LOOK).await }, if reading && !has_room => {}
        }
    }
    end
}

async fn next(
    requests: &mut Option<Streaming<v1::ProduceStreamRequest>>,
) -> Result<Option<v1::ProduceStreamRequest>, Status> {
    match requests {
        Some(requests) => requests.message().await,
        None => Ok(None),
    }
}

fn open(first: Option<v1::ProduceStreamRequest>) -> Result<Acks, Refusal> {
    match first.and_then(|request| request.message) {
        Some(Asked::Open(open)) => convert::acks(open.acks),
        _ => Err(invalid("message", "the first message must be `open`")),
    }
}

/// A partition that the stream writes to. It stays the same if another topic gets the name.
struct StreamPartition {
    view: PartitionHandle,
    results: InOrder<Outcome>,
}

/// How a client names a partition: whether by id, the id or name, and the number.
type Named = (bool, Bytes, i32);

struct Stream {
    context: RequestContext,
    acks: Acks,
    outlet: Outlet<v1::ProduceStreamResponse>,
    /// Each batch with its sequence number, and the number of its partition.
    appender: Appender<(u64, u32)>,
    partitions: Vec<StreamPartition>,
    tag_of: BTreeMap<Named, u32>,
    /// The sequence number of the last batch.
    sequence: u64,
    /// The size of the last batch.
    last_bytes: u32,
    /// Its memory while it is not being read.
    window: Option<Charge>,
    /// The same if its user's quota is the reason.
    quota_wait: Option<Charge>,
    /// Bytes that are free again but not granted yet.
    ungranted: u64,
}

impl Stream {
    fn new(context: RequestContext, acks: Acks, outlet: Outlet<v1::ProduceStreamResponse>) -> Stream {
        let (appender, partitions, tag_of) = (Appender::new(&context), Vec::new(), BTreeMap::new());
        Stream {
            context,
            acks,
            outlet,
            appender,
            partitions,
            tag_of,
            sequence: 0,
            last_bytes: 0,
            window: None,
            quota_wait: None,
            ungranted: 0,
        }
    }

    fn tell(&self, message: Told) {
        self.outlet.put(v1::ProduceStreamResponse { message: Some(message) });
    }

    fn tell_opened(&self) {
        self.tell(Told::Opened(v1::ProduceOpened {
            node_id: self.context.node(),
            shard: self.context.shard(),
            shards: self.context.shard_count(),
            window_bytes: limits::PRODUCE_WINDOW_BYTES,
        }));
    }

    fn has_room(&self) -> bool {
        self.appender.has_room()
            && self.has_room_for_answers()
            && self.context.quota_delay(Quota::ProduceBytes).is_none()
    }

    /// Reserves what the client can send while the stream is not being read, or frees that.
    fn count_wait(&mut self, is_waiting: bool) -> Result<(), Refusal> {
        // The decoder keeps the buffer of the last batch, which no other budget counts once that is answered.
        let kept_bytes = if self.appender.in_flight() == 0 { self.last_bytes } else { 0 };
        let bytes = (self.context.sizing().window_bytes(limits::STREAM_WINDOW_BYTES) + kept_bytes) as usize;
        let is_above_quota = is_waiting && self.context.quota_delay(Quota::ProduceBytes).is_some();
        self.quota_wait.take_if(|charge| !is_above_quota || charge.bytes() != bytes);
        self.window.take_if(|charge| !is_waiting || charge.bytes() != bytes);
        if is_above_quota && self.quota_wait.is_none() {
            self.quota_wait = Some(self.context.reserve_quota_wait(bytes)?);
        }
        if is_waiting && self.window.is_none() {
            self.window = Some(self.context.reserve_window(bytes)?);
        }
        Ok(())
    }

    fn has_room_for_answers(&self) -> bool {
        self.outlet.waiting() < limits::PRODUCE_IN_FLIGHT_MAX
    }

    /// Sends a batch to its shard, or refuses it at once.
    async fn send(&mut self, send: v1::ProduceSend) -> Result<(), Status> {
        let (sequence, bytes) = (send.sequence, send.batch.len() as u64);
        if sequence != self.sequence + 1 {
            let why = format!(
                "{sequence} follows {}, but sequences must start at 1 and increase by 1",
                self.sequence
            );
            return Err(status(&invalid("sequence", why)));
        }
        self.sequence = sequence;
        self.last_bytes = bytes as u32;
        let tag = match self.tag(send.topic, send.partition) {
            Ok(tag) => tag,
            Err(refusal) => {
                self.give_back(bytes);
                self.context.count_rejected_batch(&refusal);
                return self.tell_result(sequence, Err(refusal));
            }
        };
        self.partitions[tag as usize].results.expect(sequence, bytes);
        let view = &self.partitions[tag as usize].view;
        match self.appender.submit(&self.context, (sequence, tag), view, send.batch, self.acks).await {
            Ok(()) => Ok(()),
            Err(refusal) => {
                self.finish(Appended { key: (sequence, tag), partition: view.clone(), outcome: Err(refusal) })
            }
        }
    }

    /// The number of a partition within the stream; its first batch creates it.
    fn tag(&mut self, topic: Option<v1::TopicRef>, partition: Option<i32>) -> Result<u32, Refusal> {
        let number = partition.ok_or_else(|| invalid("partition", "a partition is required"))?;
        let named = match topic.as_ref().and_then(|topic| topic.topic.as_ref()) {
            Some(v1::topic_ref::Topic::Id(id)) => (true, id.clone(), number),
            Some(v1::topic_ref::Topic::Name(name)) => {
                (false, Bytes::copy_from_slice(name.as_bytes()), number)
            }
            None => return Err(invalid("topic", "a name or an id is required")),
        };
        if let Some(&tag) = self.tag_of.get(&named) {
            return Ok(tag);
        }
        let view = self.context.partition(topic.as_ref(), partition)?;
        let known = self.partitions.iter().position(|one| one.view.id() == view.id());
        let tag = known.unwrap_or(self.partitions.len());
        if known.is_none() {
            self.partitions.push(StreamPartition { view, results: InOrder::default() });
        }
        let tag = u32::try_from(tag).map_err(|_| Refusal::Throttled { limit: "partitions of one stream" })?;
        // Copied, because a slice would keep the whole message in memory.
        self.tag_of.insert((named.0, Bytes::copy_from_slice(&named.1), number), tag);
        Ok(tag)
    }

    /// Takes the outcome of a batch. It is sent after those of earlier batches to the same partition.
    fn finish(&mut self, appended: Appended<(u64, u32)>) -> Result<(), Status> {
        let Appended { key: (sequence, tag), outcome, .. } = appended;
        let Some(bytes) = self.partitions[tag as usize].results.set(sequence, outcome) else { return Ok(()) };
        self.give_back(bytes);
        while let Some((sequence, outcome)) = self.partitions[tag as usize].results.pop() {
            self.tell_result(sequence, outcome)?;
        }
        Ok(())
    }

    fn tell_result(&self, sequence: u64, outcome: Outcome) -> Result<(), Status> {
        use v1::produce_send_result::Result as Said;
        let result = match &outcome {
            Ok(_) if self.acks == Acks::None => return Ok(()),
            Ok(receipt) => Said::Receipt(convert::receipt(receipt)),
            Err(refusal) => Said::Error(partition_error(refusal)),
        };
        self.tell(Told::Result(v1::ProduceSendResult { sequence, result: Some(result) }));
        match outcome {
            // A client that asked for no answers learns of a refusal only when the stream ends.
            Err(refusal) if self.acks == Acks::None => Err(status(&refusal)),
            _ => Ok(()),
        }
    }

    fn give_back(&mut self, bytes: u64) {
        self.ungranted += bytes;
        if self.ungranted >= limits::PRODUCE_GRANT_BYTES {
            let bytes = std::mem::take(&mut self.ungranted);
            self.tell(Told::Window(v1::ProduceWindow { bytes }));
        }
    }
}
