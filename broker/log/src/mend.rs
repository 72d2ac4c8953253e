//! Repairs frames with a small error: their checksums, and the frame before, tell what was there.
//!
//! A header: two headers that differ in two bytes practically never have the same checksum. So if changing one byte makes the
//! checksum right, that byte was the error; the payload, which has its own checksum, must be right too. A payload: its checksum
//! tells which byte has changed if it is only one, or, in a long payload, which bit. Only the broker's own entries are repaired
//! that way. A batch belongs to its producer, so no byte of it is guessed. But if one changed bit explains the error, the batch
//! was written whole, unless that bit's sector has only zeros.

use std::io;

use caudal_proto::checksum;

use super::frame::BATCH_UNSUMMED_BYTES;
use super::limits::SECTOR_BYTES;
use super::pages::Pages;
use super::{FRAME_HEADER_BYTES, FrameHeader, Kind, Tip};

/// The polynomial of CRC-32C, its lowest power first.
const CRC32C_REVERSED: u32 = 0x82F6_3B78;

/// The CRC-32C of each single byte.
const CRC32C_OF_BYTE: [u32; 256] = {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let (mut crc, mut bit) = (byte as u32, 0);
        while bit < 8 {
            crc = (crc >> 1) ^ (CRC32C_REVERSED & (crc & 1).wrapping_neg());
            bit += 1;
        }
        table[byte] = crc;
        byte += 1;
    }
    table
};

/// Longer entries of the broker are not repaired: the longer an entry is, the more bits could explain its checksum by chance.
const OWN_BYTES_MAX: usize = 64 * 1024;

/// In longer entries only a single bit is repaired, for the same reason.
const OWN_BYTES_SHORT: usize = 4 * 1024;

/// Repairs the header at `position`, on the disk too, if one changed byte is the only reason why the frame does not follow
/// `tip`.
///
/// # Errors
/// The byte cannot be written.
pub(super) fn mend(pages: &mut Pages, tip: &Tip, position: u64) -> io::Result<Option<FrameHeader>> {
    let bytes = pages.get(position, FRAME_HEADER_BYTES)?;
    let Some(known) = bytes.try_into().ok().and_then(|bytes| before_the_change(bytes, tip)) else {
        return Ok(None);
    };
    let (at, byte, header) = known;
    let payload = pages.get(position + FRAME_HEADER_BYTES as u64, header.payload_len as usize)?;
    if !header.check_payload(payload) {
        return Ok(None);
    }
    pages.put_right(position + at as u64, &[byte])?;
    Ok(Some(header))
}

/// The result of looking at a damaged payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Payload {
    /// It is repaired, on the disk too.
    Right,
    /// It is damaged, but it was written whole: it is no torn tail.
    Damaged,
    /// Nothing is known.
    Unknown,
}

/// Repairs the payload after the header at `position`, on the disk too, if it is certain what was there.
///
/// # Errors
/// It cannot be written.
pub(super) fn mend_payload(pages: &mut Pages, header: &FrameHeader, position: u64) -> io::Result<Payload> {
    let start = position + FRAME_HEADER_BYTES as u64;
    let payload = pages.get(start, header.payload_len as usize)?;
    if header.kind == Kind::Batch {
        let Some((_, summed)) = payload.split_at_checked(BATCH_UNSUMMED_BYTES) else {
            return Ok(Payload::Unknown);
        };
        if checksum::crc32c(summed) != header.payload_crc {
            let Some((at, _)) = changed_bit(summed, header.payload_crc) else { return Ok(Payload::Unknown) };
            // A batch often has only a few bytes in its last sector, so an unwritten sector can differ in a single bit.
            let changed = start + (BATCH_UNSUMMED_BYTES + at) as u64;
            let sector = pages.get(changed - changed % SECTOR_BYTES as u64, SECTOR_BYTES)?;
            let is_written = sector.iter().any(|byte| *byte != 0);
            return Ok(if is_written { Payload::Damaged } else { Payload::Unknown });
        }
        pages.put_right(start, &header.unsummed())?;
        return Ok(Payload::Right);
    }
    if payload.len() > OWN_BYTES_MAX {
        return Ok(Payload::Unknown);
    }
    let changed = match payload.len() {
        ..=OWN_BYTES_SHORT => changed_byte(payload, header.payload_crc),
        _ => changed_bit(payload, header.payload_crc),
    };
    let Some((at, change)) = changed else { return Ok(Payload::Unknown) };
    let byte = payload[at] ^ change;
    pages.put_right(start + at as u64, &[byte])?;
    Ok(Payload::Right)
}

/// The one changed bit that explains a wrong checksum: the position of its byte, and the bit as a mask. `None` if nothing is
/// wrong, or more than one bit.
pub(super) fn changed_bit(bytes: &[u8], crc: u32) -> Option<(usize, u8)> {
    let wrong = checksum::crc32c(bytes) ^ crc;
    // How a changed bit changes the checksum depends on the number of bits after it.
    let mut effect = 1_u32;
    for (at, bit) in (0..bytes.len()).rev().flat_map(|at| (0..8).rev().map(move |bit| (at, 1 << bit))) {
        effect = (effect >> 1) ^ (CRC32C_REVERSED & (effect & 1).wrapping_neg());
        if effect == wrong {
            return Some((at, bit));
        }
    }
    None
}

/// The one changed byte that explains a wrong checksum: its position, and which bits of it changed. `None` if nothing is wrong,
/// or more than one byte.
fn changed_byte(bytes: &[u8], crc: u32) -> Option<(usize, u8)> {
    let mut wrong = checksum::crc32c(bytes) ^ crc;
    for at in (0..bytes.len()).rev() {
        // No two entries of the table have the same highest byte.
        let change = CRC32C_OF_BYTE.iter().position(|of_byte| of_byte >> 24 == wrong >> 24)?;
        let rest = wrong ^ CRC32C_OF_BYTE[change];
        if rest == 0 {
            return Some((at, change as u8)).filter(|_| change > 0);
        }
        // What it was before the byte at this place was summed.
        wrong = rest << 8 | change as u32;
    }
    None
}

/// The position of the changed byte, its original value, and the repaired header; `None` if that is not certain.
fn before_the_change(bytes: &[u8; FRAME_HEADER_BYTES], tip: &Tip) -> Option<(usize, u8, FrameHeader)> {
    let (known, sure) = known_of_next(tip);
    let mut wrong = (0..FRAME_HEADER_BYTES).filter(|&at| sure[at] && bytes[at] != known[at]);
    let places = match (wrong.next(), wrong.next()) {
        (None, _) => (0..FRAME_HEADER_BYTES).filter(|&at| !sure[at]).collect(),
        (Some(at), None) => vec![at],
        (Some(_), Some(_)) => return None,
    };
    let mut found = None;
    for at in places {
        for change in 1..=u8::MAX {
            let mut tried = *bytes;
            tried[at] ^= change;
            let Ok(header) = FrameHeader::parse(&tried) else { continue };
            if !tip.is_followed_by(&header) || found.replace((at, tried[at], header)).is_some() {
                return None;
            }
        }
    }
    found
}

/// Those bytes of the next frame's header that are known, and which ones they are.
fn known_of_next(tip: &Tip) -> ([u8; FRAME_HEADER_BYTES], [bool; FRAME_HEADER_BYTES]) {
    let header = FrameHeader {
        kind: Kind::Noop,
        payload_len: 0,
        index: tip.index.next(),
        term: tip.term,
        base_offset: tip.next_offset,
        count: 0,
        payload_crc: 0,
        max_timestamp: 0,
        append_time: 0,
        prev: tip.chain,
        crc: 0,
    };
    let mut sure = [false; FRAME_HEADER_BYTES];
    // Magic and version, flags and sizes, the index, and the chain value of the entry before.
    for range in [0..5, 6..12, 16..24, 64..68] {
        sure[range].fill(true);
    }
    (header.encode(), sure)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::Script;

    #[test]
    fn any_changed_byte_of_a_header_is_known_again_and_two_are_not() {
        let mut script = Script::start();
        let (before, entry) = (script.batch(), script.batch());
        let before = FrameHeader::of(&before, 77);
        let (tip, header) = (Tip::of(&before), FrameHeader::of(&entry, before.crc));
        let whole = header.encode();
        for at in 0..FRAME_HEADER_BYTES {
            for change in [1, 0x80, 0xFF] {
                let mut bytes = whole;
                bytes[at] ^= change;
                assert_eq!(before_the_change(&bytes, &tip), Some((at, whole[at], header)), "byte {at}");
                bytes[(at + 7) % FRAME_HEADER_BYTES] ^= 3;
                assert_eq!(before_the_change(&bytes, &tip), None, "byte {at} and another one");
            }
        }
        assert_eq!(before_the_change(&[0; FRAME_HEADER_BYTES], &tip), None);
    }

    #[test]
    fn any_changed_byte_is_found_by_the_checksum_and_two_are_not() {
        for length in [1, 8, 300] {
            let whole: Vec<u8> = (0..length).map(|n: usize| (n * 7) as u8).collect();
            let crc = checksum::crc32c(&whole);
            assert_eq!(changed_byte(&whole, crc), None);
            for place in 0..length {
                for change in [1, 0x80, 0x5A, 0xFF] {
                    let mut bytes = whole.clone();
                    bytes[place] ^= change;
                    assert_eq!(changed_byte(&bytes, crc), Some((place, change)));
                    if length > 1 {
                        bytes[(place + 5) % length] ^= 3;
                        assert_eq!(changed_byte(&bytes, crc), None, "{place} and another one");
                    }
                }
            }
        }
    }

    #[test]
    fn any_changed_bit_is_found_by_the_checksum_and_two_are_not() {
        for length in [1, 8, 300] {
            let whole: Vec<u8> = (0..length).map(|n: usize| (n * 7) as u8).collect();
            let crc = checksum::crc32c(&whole);
            assert_eq!(changed_bit(&whole, crc), None);
            for place in 0..length * 8 {
                let mut bytes = whole.clone();
                bytes[place / 8] ^= 1 << (place % 8);
                assert_eq!(changed_bit(&bytes, crc), Some((place / 8, 1 << (place % 8))));
                let other = (place + 5) % (length * 8);
                bytes[other / 8] ^= 1 << (other % 8);
                assert_eq!(changed_bit(&bytes, crc), None, "bits {place} and {other}");
            }
        }
    }
}
