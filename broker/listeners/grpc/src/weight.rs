//! Estimates the memory of a request's decoded message while its bytes arrive, before it is decoded.
//!
//! Two bytes can become a message of some hundred, and unknown fields cost time too. So the tags and lengths of a message are
//! parsed as they arrive, and the request ends when it exceeds its limit. Bytes that are not protobuf are left to the decoder,
//! which has the error messages for them.

use caudal_broker_api::errors::{Refusal, check_count};

use super::shapes::{Listed, Part, SHAPES, ShapeId, Shapes, Taken};
use crate::limits::{
    GRPC_MESSAGE_BYTES_MAX, LONG_FROM_BYTES, LONG_FROM_FIELDS, REQUEST_BYTES_MAX, REQUEST_FIELDS_MAX,
    SCRAM_MESSAGE_BYTES_MAX, SHORT_MESSAGE_BYTES, SMALL_MESSAGE_BYTES_MAX, STREAM_MESSAGE_FIELDS_MAX,
    TEXT_BYTES_MAX, WEIGHED_FROM_BYTES,
};

/// The capacity of a list relative to its elements: it doubles as it grows.
const LIST_GROWTH: usize = 2;

/// The overhead of an allocation.
const ALLOCATION_BYTES: usize = 16;

/// The most bits of a varint.
const VARINT_BITS: u32 = 64;

/// The memory of the messages of one request, in order.
#[derive(Debug)]
pub(crate) struct Weight {
    shapes: &'static Shapes,
    /// The message type of the method.
    request: Option<Taken>,
    message: Option<Walk>,
    /// Its messages come before a login.
    is_login: bool,
    bytes_max: usize,
}

impl Weight {
    /// For requests to the method at a path.
    pub(crate) fn of(path: &str) -> Weight {
        Weight::of_request(path, SHAPES.request(path))
    }

    /// The same if the method's request is known.
    pub(crate) fn of_request(path: &str, request: Option<Taken>) -> Weight {
        let is_login = path.ends_with("/Authenticate");
        Weight { shapes: &SHAPES, bytes_max: usize::MAX, request, message: None, is_login }
    }

    /// The same for a method of another schema, whose messages have at most `bytes_max`.
    pub(crate) fn within(shapes: &'static Shapes, path: &str, bytes_max: usize) -> Weight {
        Weight { shapes, bytes_max, ..Weight::of_request(path, shapes.request(path)) }
    }

    /// Errors: the message is too large for its method, or for a client that has not logged in.
    pub(crate) fn check_length(&self, bytes: usize) -> Result<(), Refusal> {
        check_count("request size in bytes", bytes, self.bytes_max)?;
        check_count("bytes of a login", if self.is_login { bytes } else { 0 }, SCRAM_MESSAGE_BYTES_MAX)
    }

    /// The largest message that is decompressed.
    pub(crate) fn inflated_bytes_max(&self) -> usize {
        match self.request {
            _ if self.is_login => SCRAM_MESSAGE_BYTES_MAX,
            Some(_) => self.bytes_max.min(GRPC_MESSAGE_BYTES_MAX),
            // Health and reflection are not in the schema.
            None => self.bytes_max.min(SMALL_MESSAGE_BYTES_MAX),
        }
    }

    /// Begins a message of `bytes`. Small ones are not parsed.
    pub(crate) fn begin(&mut self, bytes: usize) {
        self.message = (bytes >= WEIGHED_FROM_BYTES).then(|| Walk::new(self.request, bytes));
    }

    /// Whether the complete message takes long to decode and to check. Messages of streams do not: they have a lower limit of
    /// fields.
    pub(crate) fn is_long(&self) -> bool {
        let is_stream = self.request.is_none_or(|request| request.is_stream);
        let long = |walk: &Walk| walk.fields >= LONG_FROM_FIELDS || walk.taken >= LONG_FROM_BYTES;
        !is_stream && self.message.as_ref().is_some_and(long)
    }

    /// The memory that the complete message keeps until its response. Streams count theirs in other ways, and a short message is
    /// within the memory of its request.
    pub(crate) fn served_bytes(&self) -> usize {
        let is_unary = self.request.is_some_and(|request| !request.is_stream);
        let taken = self.message.as_ref().map_or(0, |walk| walk.taken);
        if is_unary && taken > SHORT_MESSAGE_BYTES { taken } else { 0 }
    }

    /// Parses the next bytes of the message.
    ///
    /// # Errors
    /// The message exceeds a limit of requests.
    pub(crate) fn add(&mut self, bytes: &[u8]) -> Result<(), Refusal> {
        match &mut self.message {
            Some(walk) => walk.on(bytes, self.shapes),
            None => Ok(()),
        }
    }
}

/// What the next bytes are.
#[derive(Debug, Clone, Copy)]
enum Next {
    /// A tag: the number of a field, and its wire type.
    Tag,
    /// The length of a field.
    Length(u32),
    /// A number whose value does not matter.
    Number,
    /// Bytes that are skipped.
    Skipped(u64),
    /// Not valid protobuf.
    Nonsense,
}

/// The state of parsing one message.
#[derive(Debug)]
struct Walk {
    /// The open messages, from the outermost, with the position where each ends.
    within: Vec<(Option<ShapeId>, u64)>,
    at: u64,
    next: Next,
    /// The varint that is being read, and its bits so far.
    number: u64,
    bits: u32,
    fields: usize,
    fields_max: usize,
    /// The memory that the message will take, its own bytes included.
    taken: usize,
}

impl Walk {
    fn new(request: Option<Taken>, bytes: usize) -> Walk {
        let within = vec![(request.map(|request| request.shape), bytes as u64)];
        let is_stream = request.is_some_and(|request| request.is_stream);
        let fields_max = if is_stream { STREAM_MESSAGE_FIELDS_MAX } else { REQUEST_FIELDS_MAX };
        Walk { within, at: 0, next: Next::Tag, number: 0, bits: 0, fields: 0, fields_max, taken: bytes }
    }

    fn on(&mut self, mut bytes: &[u8], shapes: &Shapes) -> Result<(), Refusal> {
        while let Some((first, rest)) = bytes.split_first() {
            if let Next::Skipped(left) = self.next {
                let some = left.min(bytes.len() as u64);
                bytes = &bytes[some as usize..];
                self.at += some;
                self.next = if some < left { Next::Skipped(left - some) } else { Next::Tag };
                continue;
            }
            if matches!(self.next, Next::Nonsense) {
                return Ok(());
            }
            bytes = rest;
            self.at += 1;
            if let Some(number) = self.varint(*first) {
                self.next = match self.next {
                    Next::Tag => self.tag(number)?,
                    Next::Length(field) => self.part(field, number, shapes)?,
                    _ => Next::Tag,
                };
            }
        }
        Ok(())
    }

    /// Adds a byte to a varint. Returns the value when it is complete.
    fn varint(&mut self, byte: u8) -> Option<u64> {
        if self.bits >= VARINT_BITS {
            self.next = Next::Nonsense;
            return None;
        }
        self.number |= u64::from(byte & 0x7f) << self.bits;
        self.bits += 7;
        (byte < 0x80).then(|| {
            self.bits = 0;
            std::mem::take(&mut self.number)
        })
    }

    fn tag(&mut self, tag: u64) -> Result<Next, Refusal> {
        self.fields += 1;
        self.check()?;
        Ok(match (tag & 7, u32::try_from(tag >> 3)) {
            (0, _) => Next::Number,
            (1, _) => Next::Skipped(8),
            (2, Ok(field)) => Next::Length(field),
            // Marks around a group: its fields are handled as if they were not in one.
            (3 | 4, _) => Next::Tag,
            (5, _) => Next::Skipped(4),
            _ => Next::Nonsense,
        })
    }

    fn part(&mut self, field: u32, length: u64, shapes: &Shapes) -> Result<Next, Refusal> {
        while self.within.len() > 1 && self.within.last().is_some_and(|(_, end)| *end < self.at) {
            self.within.pop();
        }
        let Some(&(shape, end)) = self.within.last() else { return Ok(Next::Nonsense) };
        if length > end.saturating_sub(self.at) {
            return Ok(Next::Nonsense);
        }
        let bytes = usize::try_from(length).unwrap_or(usize::MAX);
        let in_list = |bytes: usize| LIST_GROWTH * bytes + ALLOCATION_BYTES;
        match shape.map_or(Part::Slice, |shape| shapes.part(shape, field)) {
            Part::Slice => return Ok(Next::Skipped(length)),
            Part::Message(inner, listed) => {
                self.taken += if listed == Listed::Yes { in_list(shapes.bytes(inner)) } else { 0 };
                self.check()?;
                self.within.push((Some(inner), self.at + length));
                return Ok(Next::Tag);
            }
            Part::Text(_) if bytes > TEXT_BYTES_MAX => {
                return Err(over(format!("a string of {bytes} bytes exceeds the limit of {TEXT_BYTES_MAX}")));
            }
            Part::Text(listed) => {
                self.taken += bytes + if listed == Listed::Yes { in_list(size_of::<String>()) } else { 0 };
            }
            Part::Numbers => {
                self.fields += bytes;
                self.taken += in_list(bytes.saturating_mul(size_of::<u64>()));
            }
        }
        self.check()?;
        Ok(Next::Skipped(length))
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.fields > self.fields_max {
            return Err(over(format!(
                "it exceeds the limit of {} fields: split it into several requests",
                self.fields_max
            )));
        }
        if self.taken > REQUEST_BYTES_MAX {
            let why = format!(
                "decoding it would exceed the memory limit of {REQUEST_BYTES_MAX} bytes: split it into \
                 several requests"
            );
            return Err(over(why));
        }
        Ok(())
    }
}

fn over(why: String) -> Refusal {
    Refusal::InvalidArgument { field: "request".to_owned(), why }
}

#[cfg(test)]
mod tests {
    use caudal_proto::v1;
    use proptest::prelude::*;
    use prost::Message;

    use super::*;
    use crate::limits::PLAIN_RECORDS_MAX;

    const PRODUCE: &str = "/caudal.v1.ProduceService/Produce";
    const CREATE: &str = "/caudal.v1.TopicService/CreateTopics";

    /// The error for a message that arrives in pieces.
    fn weighed(path: &str, message: &[u8], piece: usize) -> Result<(), String> {
        let mut weight = Weight::of(path);
        weight.message = Some(Walk::new(weight.request, message.len()));
        message.chunks(piece).try_for_each(|some| weight.add(some)).map_err(|refusal| refusal.to_string())
    }

    fn refused(path: &str, message: &[u8], says: &str) {
        for piece in [message.len(), 4093] {
            let refused = weighed(path, message, piece).unwrap_err();
            assert!(refused.contains(says), "{refused}");
        }
    }

    /// Plain records with a key, a value, a time and two headers each.
    fn records(count: usize) -> Vec<u8> {
        let header = v1::RecordHeader { key: "name".to_owned(), value: Some(vec![1; 10].into()) };
        let record = v1::Record {
            id: None,
            key: Some(vec![1; 20].into()),
            value: Some(vec![1; 200].into()),
            headers: vec![header; 2],
            timestamp_ms: Some(1_700_000_000_000),
        };
        let plain = v1::PlainRecords { records: vec![record; count] };
        let item = v1::ProduceItem {
            data: Some(v1::produce_item::Data::Records(plain)),
            ..v1::ProduceItem::default()
        };
        v1::ProduceRequest { acks: 0, items: vec![item] }.encode_to_vec()
    }

    #[test]
    fn what_clients_send_passes() {
        assert_eq!(weighed(PRODUCE, &records(PLAIN_RECORDS_MAX), 1 << 20), Ok(()));
        let data = Some(v1::produce_item::Data::Batch(vec![7; 6000].into()));
        let item = v1::ProduceItem { data, ..v1::ProduceItem::default() };
        let batches = v1::ProduceRequest { acks: 0, items: vec![item; 10_000] }.encode_to_vec();
        assert_eq!(weighed(PRODUCE, &batches, 1 << 20), Ok(()));
    }

    #[test]
    fn what_grows_when_it_is_decoded_is_refused_before() {
        // An item is field 2 of a request, a topic is field 1: two bytes each.
        refused(PRODUCE, &[0x12, 0].repeat(2 << 20), "exceed the memory limit");
        refused(PRODUCE, &records(3 * PLAIN_RECORDS_MAX), "exceed the memory limit");
        // Unknown fields: a number, and an empty field with a length.
        refused(PRODUCE, &[0x78, 1].repeat(2 << 20), "fields");
        refused(CREATE, &[0x7a, 0].repeat(2 << 20), "fields");
        let topic = |name: String| v1::NewTopic { name, ..v1::NewTopic::default() };
        let long =
            v1::CreateTopicsRequest { topics: vec![topic("x".repeat(10 << 20))], ..Default::default() };
        refused(CREATE, &long.encode_to_vec(), "a string of 10485760 bytes");
        let configs = (0..600_000).map(|n| (n.to_string(), String::new())).collect();
        let many = v1::NewTopic { configs, ..topic(String::new()) };
        let many = v1::CreateTopicsRequest { topics: vec![many], ..Default::default() };
        refused(CREATE, &many.encode_to_vec(), "fields");
        let stream = "/caudal.v1.ProduceService/ProduceStream";
        refused(stream, &[0x78, 1].repeat(STREAM_MESSAGE_FIELDS_MAX + 1), "200000 fields");
        let moved = v1::MovePartitionRequest { to: vec![1; 2 << 20], ..Default::default() };
        refused("/caudal.v1.ClusterService/MovePartition", &moved.encode_to_vec(), "fields");
    }

    proptest! {
        #[test]
        fn any_bytes_in_any_pieces_are_taken_alike(
            bytes in proptest::collection::vec(prop_oneof![any::<u8>(), Just(0x0a), Just(0x12), 0..4u8], 0..300),
            piece in 1..40usize,
        ) {
            for path in [PRODUCE, CREATE, "/"] {
                let walked = |piece| {
                    let mut walk = Walk::new(SHAPES.request(path), bytes.len());
                    bytes.chunks(piece).for_each(|some| walk.on(some, &SHAPES).unwrap());
                    (walk.fields, walk.taken)
                };
                let (fields, taken) = walked(piece);
                prop_assert_eq!((fields, taken), walked(usize::MAX));
                prop_assert!(fields <= 2 * bytes.len());
            }
        }

        #[test]
        fn every_field_of_a_real_message_is_counted(names in proptest::collection::vec("[a-z]{0,9}", 0..50)) {
            let topics = names.iter().map(|name| v1::NewTopic { name: name.clone(), ..Default::default() });
            let request = v1::CreateTopicsRequest { topics: topics.collect(), ..Default::default() };
            let bytes = request.encode_to_vec();
            let mut walk = Walk::new(SHAPES.request(CREATE), bytes.len());
            walk.on(&bytes, &SHAPES).unwrap();
            let texts = names.iter().filter(|name| !name.is_empty()).count();
            prop_assert_eq!(walk.fields, names.len() + texts);
            prop_assert!(matches!(walk.next, Next::Tag));
        }
    }
}
