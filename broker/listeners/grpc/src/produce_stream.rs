//! A produce stream: takes batches with rising sequence numbers, returns results in order for each partition, grants bytes.
//!
//! Three limits bound the memory of a stream: bytes ([`limits::PRODUCE_WINDOW_BYTES`]), batches
//! ([`limits::PRODUCE_IN_FLIGHT_MAX`]) and answers that the client has not read. All producers together have a limit too
//! ([`SentAhead`]). When one is reached, the stream is not read, and HTTP/2 makes the client wait.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use caudal_proto::v1;
use caudal_proto::v1::produce_stream_request::Message as Asked;
use caudal_proto::v1::produce_stream_response::Message as Told;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tonic::{Status, Streaming};

use super::answers::Outlet;
use super::convert;
use super::in_order::InOrder;
use super::status::status;
use crate::api::counted::Ending;
use crate::api::reasons::partition_error;
use crate::api::sent_ahead::{LOOK, SentAhead};
use crate::api::{RequestContext, batches, locate};
use crate::limits;
use crate::node::{Acks, Receipt};
use crate::refusal::Refusal;
use crate::runtime::lifecycle::Phase;
use crate::runtime::partition_view::PartitionView;
use crate::runtime::tickets::Sent;
use crate::state::Quota;

type Outcome = Result<Receipt, Refusal>;

/// Serves one stream until the client has ended it and every batch is answered, or an error ends it.
///
/// # Errors
/// A message is malformed, a batch with `acks=none` is refused, or the broker stops.
pub async fn serve(
    context: RequestContext,
    mut requests: Streaming<v1::ProduceStreamRequest>,
    outlet: Outlet<v1::ProduceStreamResponse>,
) -> Result<(), Status> {
    let acks = open(requests.message().await?).map_err(|refusal| status(&refusal))?;
    let life = Arc::clone(&context.life);
    let stopping = life.reached(Phase::Stopping);
    tokio::pin!(stopping);
    let (mut stream, mut sent) = Stream::new(context, acks, outlet);
    stream.tell_opened();
    let (mut reading, mut end) = (true, Ok(()));
    while reading || stream.in_flight > 0 {
        // Once for both uses: time gives a quota room.
        let has_room = stream.has_room();
        tokio::select! {
            biased;
            Some(first) = sent.recv() => {
                stream.finish(first)?;
                while let Ok(next) = sent.try_recv() {
                    stream.finish(next)?;
                }
            }
            request = requests.message(), if reading && has_room => match request? {
                Some(v1::ProduceStreamRequest { message: Some(Asked::Send(send)) }) => stream.send(send).await?,
                Some(_) => return Err(status(&locate::invalid("message", "after `open` only `send` follows"))),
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

fn open(first: Option<v1::ProduceStreamRequest>) -> Result<Acks, Refusal> {
    match first.and_then(|request| request.message) {
        Some(Asked::Open(open)) => convert::acks(open.acks),
        _ => Err(locate::invalid("message", "the first one is `open`")),
    }
}

/// A partition that the stream writes to. It stays the same if another topic gets the name.
struct StreamPartition {
    view: Arc<PartitionView>,
    results: InOrder<Outcome>,
}

/// How a client names a partition: whether by id, the id or name, and the number.
type Named = (bool, Bytes, i32);

struct Stream {
    context: RequestContext,
    acks: Acks,
    outlet: Outlet<v1::ProduceStreamResponse>,
    to: mpsc::Sender<Sent>,
    partitions: Vec<StreamPartition>,
    tag_of: BTreeMap<Named, u32>,
    /// The sequence number of the last batch.
    sequence: u64,
    in_flight: usize,
    sent_ahead: SentAhead,
    /// Bytes that are free again but not granted yet.
    ungranted: u64,
}

impl Stream {
    fn new(
        context: RequestContext,
        acks: Acks,
        outlet: Outlet<v1::ProduceStreamResponse>,
    ) -> (Stream, mpsc::Receiver<Sent>) {
        let (to, sent) = mpsc::channel(limits::PRODUCE_IN_FLIGHT_MAX);
        let sent_ahead = SentAhead::new(Arc::clone(&context.meter));
        let stream = Stream {
            context,
            acks,
            outlet,
            to,
            partitions: Vec::new(),
            tag_of: BTreeMap::new(),
            sequence: 0,
            in_flight: 0,
            sent_ahead,
            ungranted: 0,
        };
        (stream, sent)
    }

    fn tell(&self, message: Told) {
        self.outlet.put(v1::ProduceStreamResponse { message: Some(message) });
    }

    fn tell_opened(&self) {
        self.tell(Told::Opened(v1::ProduceOpened {
            node_id: self.context.node(),
            shard: self.context.shard.0,
            shards: self.context.shards.count(),
            window_bytes: limits::PRODUCE_WINDOW_BYTES,
        }));
    }

    fn has_room(&self) -> bool {
        self.in_flight < limits::PRODUCE_IN_FLIGHT_MAX
            && self.sent_ahead.has_room()
            && self.has_room_for_answers()
            && self.context.security.delay(&self.context.caller, Quota::ProduceBytes).is_none()
    }

    fn has_room_for_answers(&self) -> bool {
        self.outlet.waiting() < limits::PRODUCE_IN_FLIGHT_MAX
    }

    /// Sends a batch to its shard, or refuses it at once.
    async fn send(&mut self, send: v1::ProduceSend) -> Result<(), Status> {
        let (sequence, bytes) = (send.sequence, send.batch.len() as u64);
        if sequence != self.sequence + 1 {
            let why = format!("{sequence} follows {}; sequences rise by one from 1", self.sequence);
            return Err(status(&locate::invalid("sequence", why)));
        }
        self.sequence = sequence;
        let tag = match self.tag(send.topic, send.partition) {
            Ok(tag) => tag,
            Err(refusal) => {
                self.give_back(bytes);
                self.context.note_batch(None, bytes, Ending::refused(&refusal));
                return self.tell_result(sequence, Err(refusal));
            }
        };
        self.partitions[tag as usize].results.expect(sequence, bytes);
        self.in_flight += 1;
        self.sent_ahead.add(bytes);
        let view = &self.partitions[tag as usize].view;
        let outcome = match batches::admitted(&self.context, view, send.batch).await {
            Ok(batch) => {
                self.context.shards.submit(view.id, batch, self.acks, &self.to, (sequence, tag)).await
            }
            Err(refusal) => Err(refusal),
        };
        match outcome {
            Ok(()) => Ok(()),
            Err(refusal) => self.finish(Sent { sequence, tag, outcome: Box::new(Err(refusal)) }),
        }
    }

    /// The number of a partition within the stream; its first batch creates it.
    fn tag(&mut self, topic: Option<v1::TopicRef>, partition: Option<i32>) -> Result<u32, Refusal> {
        let number = partition.ok_or_else(|| locate::invalid("partition", "a partition is needed"))?;
        let named = match topic.as_ref().and_then(|topic| topic.topic.as_ref()) {
            Some(v1::topic_ref::Topic::Id(id)) => (true, id.clone(), number),
            Some(v1::topic_ref::Topic::Name(name)) => {
                (false, Bytes::copy_from_slice(name.as_bytes()), number)
            }
            None => return Err(locate::invalid("topic", "a name or an id is needed")),
        };
        if let Some(&tag) = self.tag_of.get(&named) {
            return Ok(tag);
        }
        let view = locate::locate(&self.context, topic.as_ref(), partition)?;
        let known = self.partitions.iter().position(|one| one.view.id == view.id);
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
    fn finish(&mut self, sent: Sent) -> Result<(), Status> {
        let StreamPartition { view, results } = &mut self.partitions[sent.tag as usize];
        let ending = Ending::of(&sent.outcome);
        let Some(bytes) = results.set(sent.sequence, *sent.outcome) else { return Ok(()) };
        self.context.note_batch(Some(view), bytes, ending);
        self.in_flight -= 1;
        self.sent_ahead.remove(bytes);
        self.give_back(bytes);
        while let Some((sequence, outcome)) = self.partitions[sent.tag as usize].results.pop() {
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
