//! Packs messages into envelopes, and checks received ones before they are decoded.

use bytes::Bytes;
use caudal_proto::peer::{
    Beat, Class, Entry, Envelope, LentEntry, Message, PartitionStatus, ProducerBatch, ReplicaReport,
};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost::{DecodeError, Message as _};

use crate::limits;

/// The classes, by their index in arrays.
pub(super) const CLASSES: [Class; 4] = [Class::Control, Class::Answers, Class::Appends, Class::Bulk];

/// The index of a class in arrays.
pub(super) fn place(class: Class) -> usize {
    match class {
        Class::Unspecified | Class::Control => 0,
        Class::Answers => 1,
        Class::Appends => 2,
        Class::Bulk => 3,
    }
}

/// Whether the messages of a class are small and must not wait for entries.
pub(super) fn is_small(class: Class) -> bool {
    matches!(class, Class::Unspecified | Class::Control | Class::Answers)
}

/// The longest frame of a class.
pub(super) fn frame_bytes_max(class: Class) -> usize {
    match class {
        Class::Unspecified | Class::Control | Class::Answers => limits::PEER_CONTROL_FRAME_BYTES_MAX,
        Class::Appends => limits::PEER_FRAME_BYTES_MAX,
        Class::Bulk => limits::PEER_BULK_FRAME_BYTES_MAX,
    }
}

/// Packs messages, heartbeats and statuses, in order, into as few envelopes as the limits allow. Returns each with its encoded
/// size. A snapshot travels alone.
pub(super) fn pack(
    messages: Vec<Message>,
    beats: Vec<Beat>,
    statuses: &[PartitionStatus],
) -> Vec<(Envelope, usize)> {
    let mut packed: Vec<(Envelope, usize)> = Vec::new();
    let mut closed = true;
    for message in messages {
        let (bytes, alone) = (in_field(message.encoded_len()), message.snapshot.is_some());
        let at = room(&mut packed, closed || alone);
        at.0.messages.push(message);
        at.1 += bytes;
        closed = alone;
    }
    for beat in beats {
        let at = room(&mut packed, closed);
        at.1 += in_field(beat.encoded_len());
        at.0.beats.push(beat);
        closed = false;
    }
    for status in statuses {
        let at = room(&mut packed, closed);
        at.0.statuses.push(status.clone());
        at.1 += in_field(status.encoded_len());
        closed = false;
    }
    packed
}

/// The envelope that the next message goes into.
fn room(packed: &mut Vec<(Envelope, usize)>, closed: bool) -> &mut (Envelope, usize) {
    let full = packed.last().is_none_or(|(envelope, bytes)| {
        *bytes >= limits::PEER_ENVELOPE_BYTES
            || envelope.messages.len() >= limits::PEER_ENVELOPE_MESSAGES_MAX
            || envelope.beats.len() >= limits::PEER_ENVELOPE_MESSAGES_MAX
            || envelope.statuses.len() >= limits::PEER_ENVELOPE_MESSAGES_MAX
    });
    if closed || full {
        packed.push(Default::default());
    }
    packed.last_mut().expect("invariant: one was pushed where there was none")
}

/// The bytes of a message of `length` as a field of its envelope.
fn in_field(length: usize) -> usize {
    1 + prost::length_delimiter_len(length) + length
}

/// The memory of a decoded message, about.
pub(super) fn held_bytes(message: &Message) -> usize {
    let entries: usize = message.entries.iter().map(|entry| size_of::<Entry>() + entry.data.len()).sum();
    let snapshot = message.snapshot.as_ref().map_or(0, |snapshot| {
        size_of_val(&**snapshot)
            + snapshot.state.len()
            + snapshot.producers.len() * size_of::<ProducerBatch>()
    });
    let announce = message.announce.as_deref().map_or(0, size_of_val);
    let reports = message.reports.len() * size_of::<ReplicaReport>();
    let lent: usize = message.lent.iter().map(|entry| size_of::<LentEntry>() + entry.payload.len()).sum();
    let transaction = message.transaction.as_deref().map_or(0, |it| size_of_val(it) + it.id.len());
    let clean = message.clean_range.as_ref().map_or(0, |range| range.batches.len());
    size_of::<Message>() + entries + snapshot + announce + reports + lent + clean + transaction
}

/// Why a frame is refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum EnvelopeError {
    /// It is not a valid envelope.
    #[error("cannot decode a message from another broker: {0}")]
    Malformed(#[from] DecodeError),
    /// It has more of something than an envelope may have.
    #[error("a message from another broker has more than {max} {what}")]
    TooMany {
        /// What there is too much of.
        what: &'static str,
        /// The limit.
        max: usize,
    },
}

/// Decodes a frame. First its parts are counted, because a small frame can need much memory: two bytes encode an empty message,
/// which takes some hundred bytes when decoded.
pub(super) fn decode(frame: Bytes) -> Result<Envelope, EnvelopeError> {
    let mut counts = Counts::default();
    counts.envelope(&frame)?;
    Ok(Envelope::decode(frame)?)
}

/// What an encoded envelope contains.
#[derive(Default)]
struct Counts {
    messages: usize,
    statuses: usize,
    beats: usize,
    entries: usize,
    producers: usize,
    list_bytes: usize,
}

impl Counts {
    fn envelope(&mut self, bytes: &[u8]) -> Result<(), EnvelopeError> {
        each_part(bytes, |field, part| match field {
            1 => {
                bump(&mut self.messages, 1, limits::PEER_ENVELOPE_MESSAGES_MAX, "messages")?;
                self.message(part)
            }
            2 => {
                bump(&mut self.statuses, 1, limits::PEER_ENVELOPE_MESSAGES_MAX, "statuses")?;
                self.lists(part)
            }
            3 => bump(&mut self.beats, 1, limits::PEER_ENVELOPE_MESSAGES_MAX, "heartbeats"),
            _ => Ok(()),
        })
    }

    fn message(&mut self, bytes: &[u8]) -> Result<(), EnvelopeError> {
        each_part(bytes, |field, part| match field {
            16 | 27 => bump(&mut self.entries, 1, limits::PEER_ENVELOPE_ENTRIES_MAX, "entries"),
            17 => self.snapshot(part),
            25 => {
                bump(&mut self.statuses, 1, limits::PEER_ENVELOPE_MESSAGES_MAX, "reports")?;
                self.lists(part)
            }
            _ => Ok(()),
        })
    }

    fn snapshot(&mut self, bytes: &[u8]) -> Result<(), EnvelopeError> {
        each_part(bytes, |field, part| match field {
            3 => self.lists(part),
            9 => bump(&mut self.producers, 1, limits::PEER_ENVELOPE_PRODUCERS_MAX, "producers' batches"),
            _ => Ok(()),
        })
    }

    fn lists(&mut self, part: &[u8]) -> Result<(), EnvelopeError> {
        bump(&mut self.list_bytes, part.len(), limits::PEER_ENVELOPE_LIST_BYTES_MAX, "bytes of lists")
    }
}

fn bump(count: &mut usize, by: usize, max: usize, what: &'static str) -> Result<(), EnvelopeError> {
    *count += by;
    if *count > max { Err(EnvelopeError::TooMany { what, max }) } else { Ok(()) }
}

/// Calls `each` for every length-delimited field of an encoded message, in order.
fn each_part(
    mut bytes: &[u8],
    mut each: impl FnMut(u32, &[u8]) -> Result<(), EnvelopeError>,
) -> Result<(), EnvelopeError> {
    while !bytes.is_empty() {
        let (field, wire) = decode_key(&mut bytes)?;
        if wire == WireType::LengthDelimited {
            let length = decode_varint(&mut bytes)?;
            let part = usize::try_from(length).ok().and_then(|length| bytes.split_at_checked(length));
            // The decoder reports the error.
            let Some((part, rest)) = part else { return Ok(()) };
            each(field, part)?;
            bytes = rest;
        } else {
            skip_field(wire, field, &mut bytes, DecodeContext::default())?;
        }
    }
    Ok(())
}
