//! Builds the responses of a stream from what its lanes have read.

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use caudal_broker_base::ids::PartitionId;
use caudal_proto::body::PREFIX_BYTES;
use caudal_proto::v1::{self, PartitionError};
use prost::Message;
use prost::encoding::{int32, message, uint64};

use super::decode::{Chunk, Problem, field_len, put_length};
use super::lanes::{Lanes, Reader};
use super::limits::{CONSUME_RESPONSE_BYTES, READ_BYTES_MAX, READ_BYTES_PER_RECORD, SMALL_BYTES};
use super::memory::Held;
use super::options::Options;
use super::positions::{Position, Positions};
use super::problems::{self, Verdict};
use super::window::{Sent, Window};

/// A response without any field.
pub(super) const EMPTY_RESPONSE: Bytes = Bytes::from_static(&[0; PREFIX_BYTES]);

/// The most that a response adds to a record: its key and length, the sequence number, the partition and the topic.
pub(super) fn overhead_bytes(topic: &str) -> usize {
    6 + 11 + 6 + field_len(topic.len())
}

pub(super) struct Delivery {
    pub positions: Positions,
    pub window: Window,
    pub lanes: Lanes,
    pub reader: Reader,
    options: Arc<Options>,
}

/// A response that is being built.
struct Response {
    bytes: Vec<u8>,
    /// It may exceed this only with its first record.
    bytes_max: usize,
    records_left: usize,
}

/// A response counts as memory until the connection has sent it.
struct Counted {
    bytes: Vec<u8>,
    _held: Held,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Delivery {
    pub(super) fn new(reader: Reader, options: Arc<Options>) -> Delivery {
        let window = Window::new(options.window);
        Delivery { positions: Positions::default(), window, lanes: Lanes::default(), reader, options }
    }

    pub(super) fn regroup(&mut self) {
        self.lanes.regroup(&self.reader.context, &self.positions);
    }

    /// Begins the reads for the next responses.
    pub(super) fn read(&mut self) {
        let most = if self.reader.account.is_short() { SMALL_BYTES } else { READ_BYTES_MAX };
        let bytes = (self.window.size() * READ_BYTES_PER_RECORD).clamp(SMALL_BYTES, most);
        self.lanes.read(&self.reader, &self.positions, bytes);
    }

    /// Returns the next response if there is anything to send, and the error that ends the stream after it, if any.
    pub(super) fn next_response(&mut self, now_micros: u64) -> (Option<Bytes>, Option<PartitionError>) {
        if self.lanes.front().is_none() {
            return (None, None);
        }
        let most = if self.reader.account.is_short() { SMALL_BYTES } else { CONSUME_RESPONSE_BYTES };
        let mut response = Response {
            bytes: vec![0; PREFIX_BYTES],
            bytes_max: most.min(self.options.message_bytes),
            records_left: self.window.available(),
        };

        let error = self.fill(&mut response, now_micros).err();
        self.lanes.rotate();
        if response.is_empty() {
            return (None, error);
        }

        let mut bytes = response.bytes;
        let length =
            u32::try_from(bytes.len() - PREFIX_BYTES).expect("invariant: the client's limit is a u32");
        bytes[1..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
        bytes.shrink_to_fit();
        let _held = self.reader.account.hold(bytes.len());
        (Some(Bytes::from_owner(Counted { bytes, _held })), error)
    }

    fn fill(&mut self, response: &mut Response, now_micros: u64) -> Result<(), PartitionError> {
        let mut must_regroup = false;
        while let Some(chunk) = self.lanes.front() {
            let id = chunk.partition;
            // The partition may have been revoked since the read, or been read by another lane.
            let Some(position) = self.positions.get_mut(id).filter(|it| it.readable() == Some(chunk.from))
            else {
                self.lanes.pop();
                continue;
            };

            problems::check_access(self.reader.context.on_topic(&position.topic))?;
            response.add_records(chunk, position, &mut self.window, now_micros);
            // A skipped range begins a response, so that it fits.
            if chunk.peek().is_some() || (chunk.problem.is_some() && !response.is_empty()) {
                break;
            }

            let chunk = self.lanes.pop().expect("invariant: it was at the front");
            position.skip_to(chunk.to);
            let is_failing = match chunk.problem {
                Some(problem) => response.handle(&self.options, (id, position), problem)?,
                None => false,
            };
            must_regroup |= std::mem::replace(&mut position.is_failing, is_failing) != is_failing;
        }

        if must_regroup {
            self.regroup();
        }
        Ok(())
    }
}

impl Response {
    fn is_empty(&self) -> bool {
        self.bytes.len() == PREFIX_BYTES
    }

    /// Moves as many records as fit from a chunk into the response and the window.
    fn add_records(
        &mut self,
        chunk: &mut Chunk,
        position: &mut Position,
        window: &mut Window,
        now_micros: u64,
    ) {
        let partition = chunk.partition;
        let mut shared = Vec::new();
        put_length(2, position.topic.len(), &mut shared);
        shared.put_slice(position.topic.as_bytes());
        int32::encode(3, &partition.partition, &mut shared);

        while self.records_left > 0
            && let Some((offset, fields)) = chunk.peek()
        {
            let sequence = window.last_sequence() + 1;
            let bytes = uint64::encoded_len(1, &sequence) + shared.len() + fields.len();
            if !self.is_empty() && self.bytes.len() + field_len(bytes) > self.bytes_max {
                return;
            }

            put_length(1, bytes, &mut self.bytes);
            uint64::encode(1, &sequence, &mut self.bytes);
            self.bytes.put_slice(&shared);
            self.bytes.put_slice(fields);

            self.records_left -= 1;
            position.send(offset);
            window.push(Sent { partition, offset, bytes: bytes as u32 }, now_micros);
            chunk.advance();
        }
    }

    /// Acts on the problem at a partition's position. Returns whether the read must be retried.
    fn handle(
        &mut self,
        options: &Options,
        (id, position): (PartitionId, &mut Position),
        problem: Problem,
    ) -> Result<bool, PartitionError> {
        let offset = position.readable().expect("invariant: only a readable partition has a problem");
        let place = problems::Place { topic: &position.topic, partition: id.partition, offset };
        match problems::judge(options, &place, problem) {
            Verdict::End(error) => Err(error),
            Verdict::Retry => Ok(true),
            Verdict::Skip(range) => {
                let v1::SkippedRange { topic, partition, first_offset, last_offset, lost } = &range;
                let group = options.group.as_str();
                tracing::warn!(
                    group,
                    topic,
                    partition,
                    first_offset,
                    last_offset,
                    lost,
                    "a consumer skips records"
                );

                assert!(range.encoded_len() < self.bytes_max, "invariant: a skipped range fits any response");
                message::encode(2, &range, &mut self.bytes);
                position.skip_to(last_offset + 1);
                Ok(false)
            }
        }
    }
}
