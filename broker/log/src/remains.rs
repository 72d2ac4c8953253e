//! What the remains of a damaged entry prove about the transactions around it.
//!
//! The frame's header has its own checksum. The batch's header has none, so a field counts only if others confirm it.

use caudal_proto::batch::Header;
use caudal_proto::checksum::crc32c;

use crate::frame::BATCH_UNSUMMED_BYTES;
use crate::limits::TRANSACTIONAL_PRODUCER_IDS;
use crate::{FrameHeader, Kind};

/// The size of every transaction marker.
const MARKER_BYTES: u32 = 78;

/// The position of the producer id in a batch.
const PRODUCER_ID_AT: usize = 43;

/// A loss entry keeps the remains in its largest timestamp: the case in two bits from here on, and the tag in the 28 after them.
const STORED_FROM_BIT: u32 = 33;

/// A hash of a producer id, from 1 to 2²⁸ − 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProducerTag(u32);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Remains {
    Unknown,
    /// It was no part of any transaction.
    Plain,
    /// It was no marker. The tag names its producer, if that can be read.
    Records(Option<ProducerTag>),
    /// It was a marker, probably of this producer.
    Marker(ProducerTag),
}

impl ProducerTag {
    pub(crate) fn of(producer_id: i64) -> ProducerTag {
        ProducerTag(crc32c(&producer_id.to_le_bytes()) % ((1 << 28) - 1) + 1)
    }
}

impl Remains {
    /// `payload` is what the disk has after the intact header; it may be cut short.
    pub(crate) fn of(frame: &FrameHeader, payload: &[u8]) -> Remains {
        if frame.kind != Kind::Batch {
            return Remains::stored_in(frame);
        }
        let may_be_marker = frame.count == 1 && frame.payload_len == MARKER_BYTES;
        let by_size = if may_be_marker { Remains::Unknown } else { Remains::Records(None) };
        let Some(batch) = plausible_header(frame, payload) else { return by_size };

        let has_transactional_id = batch.producer_id >= TRANSACTIONAL_PRODUCER_IDS;
        if !batch.is_transactional() && !batch.is_control() && !has_transactional_id {
            return Remains::Plain;
        }
        if !batch.is_transactional() || !has_transactional_id || is_producer_id_damaged(frame, payload) {
            return by_size;
        }

        let tag = ProducerTag::of(batch.producer_id);
        match may_be_marker {
            false => Remains::Records(Some(tag)),
            true if batch.is_control() && batch.base_sequence == -1 => Remains::Marker(tag),
            true => Remains::Unknown,
        }
    }

    /// What a loss entry has kept. Those of release 0.8.0 and earlier have kept nothing.
    pub(crate) fn stored_in(frame: &FrameHeader) -> Remains {
        if !frame.replaces_damage() {
            return Remains::Unknown;
        }
        let bits = (frame.max_timestamp >> STORED_FROM_BIT) as u32;
        let tag = Some(ProducerTag(bits >> 2)).filter(|tag| tag.0 > 0);
        match (bits & 3, tag) {
            (1, _) => Remains::Plain,
            (2, _) => Remains::Records(tag),
            (3, Some(tag)) => Remains::Marker(tag),
            _ => Remains::Unknown,
        }
    }

    /// The bits for the largest timestamp of a loss entry.
    pub(crate) fn to_bits(self) -> i64 {
        let (case, tag) = match self {
            Remains::Unknown => (0, None),
            Remains::Plain => (1, None),
            Remains::Records(tag) => (2, tag),
            Remains::Marker(tag) => (3, Some(tag)),
        };
        i64::from(tag.map_or(0, |tag| tag.0) << 2 | case) << STORED_FROM_BIT
    }
}

/// The batch's header, if the fields before, between and after its attributes and its producer agree with the frame.
fn plausible_header(frame: &FrameHeader, payload: &[u8]) -> Option<Header> {
    let batch = Header::parse(payload).ok()?;
    let count = i32::try_from(frame.count).ok()?;
    let is_plausible = payload.len() == frame.payload_len as usize
        && payload[..BATCH_UNSUMMED_BYTES] == frame.unsummed()
        && batch.last_offset_delta == count - 1
        && batch.max_timestamp == frame.max_timestamp
        && batch.count == count;
    is_plausible.then_some(batch)
}

/// Whether another value of one byte of the producer id gives the batch its checksum. Neighbouring ids differ in a single byte.
fn is_producer_id_damaged(frame: &FrameHeader, payload: &[u8]) -> bool {
    let mut summed = payload[BATCH_UNSUMMED_BYTES..].to_vec();
    let found = crc32c(&summed);
    let first = PRODUCER_ID_AT - BATCH_UNSUMMED_BYTES;
    for at in first..first + size_of::<i64>() {
        // A CRC is linear, so the checksums for the eight single bits give those for all 256 values.
        let mut checksums = vec![found];
        for bit in 0..8 {
            summed[at] ^= 1 << bit;
            let change = crc32c(&summed) ^ found;
            summed[at] ^= 1 << bit;
            let changed: Vec<u32> = checksums.iter().map(|checksum| checksum ^ change).collect();
            checksums.extend(changed);
        }
        if checksums[1..].contains(&frame.payload_crc) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Entry;
    use crate::rig::{Script, stored};

    const PRODUCER: i64 = TRANSACTIONAL_PRODUCER_IDS + 5;

    /// The remains after each change of a single byte.
    fn after_damage(entry: &Entry) -> Vec<Remains> {
        let entry = stored(entry);
        let frame = FrameHeader::of(&entry, 0);
        let mut all = Vec::new();
        for at in 0..entry.payload.len() {
            for change in [1, 0x10, 0x20, 0x30, 0x40, 0xff] {
                let mut payload = entry.payload.to_vec();
                payload[at] ^= change;
                let remains = Remains::of(&frame, &payload);
                let loss = FrameHeader {
                    kind: Kind::Loss,
                    max_timestamp: remains.to_bits() | 0x1_ffff_ffff,
                    ..frame
                };
                assert_eq!(Remains::stored_in(&loss), remains);
                if !all.contains(&remains) {
                    all.push(remains);
                }
            }
        }
        all
    }

    #[test]
    fn no_damaged_byte_makes_an_entry_look_like_another_kind_or_producer() {
        let tag = ProducerTag::of(PRODUCER);
        let mut script = Script::start();
        assert_eq!(after_damage(&script.batch()), [Remains::Records(None), Remains::Plain]);
        assert_eq!(after_damage(&script.marker(PRODUCER)), [Remains::Unknown, Remains::Marker(tag)]);
        assert_eq!(
            after_damage(&script.transactional(PRODUCER)),
            [Remains::Records(None), Remains::Records(Some(tag))]
        );
    }
}
