//! Computes from the frames of a codec how large the records can be after decompression, without decompressing them.

use super::{Codec, Error, snappy};

/// The most bytes that deflate can produce from one byte.
const DEFLATE_RATIO_MAX: u64 = 1032;

/// The most bytes that an LZ4 block can produce from one byte.
const LZ4_RATIO_MAX: u64 = 255;

/// The largest size of a decompressed block of Zstandard.
const ZSTD_BLOCK_BYTES_MAX: u64 = 128 * 1024;

const GZIP_MAGIC: [u8; 3] = [0x1f, 0x8b, 8];
const LZ4_MAGIC: u32 = 0x184d_2204;
const ZSTD_MAGIC: u32 = 0xfd2f_b528;
/// The program that writes the frame may choose the last four bits.
const ZSTD_SKIPPED_MAGIC: u32 = 0x184d_2a50;

/// An upper limit for the size of `records` after decompression, if they can be decompressed at all.
///
/// # Errors
/// [`Error::Inflate`] if these are not complete frames of the codec.
pub(super) fn inflated_at_most(codec: Codec, records: &[u8]) -> Result<u64, Error> {
    let most = match codec {
        Codec::None => Some(records.len() as u64),
        Codec::Gzip => records.starts_with(&GZIP_MAGIC).then(|| records.len() as u64 * DEFLATE_RATIO_MAX),
        Codec::Snappy => return snappy::inflated_bytes(records),
        Codec::Lz4 => lz4(records),
        Codec::Zstd => zstd(records),
    };
    most.ok_or_else(|| Error::Inflate { codec, why: "the frames are incomplete".to_owned() })
}

fn take<'a, const N: usize>(rest: &mut &'a [u8]) -> Option<&'a [u8; N]> {
    let (taken, behind) = rest.split_first_chunk()?;
    *rest = behind;
    Some(taken)
}

fn take_u32(rest: &mut &[u8]) -> Option<u32> {
    take(rest).copied().map(u32::from_le_bytes)
}

fn skip(rest: &mut &[u8], bytes: usize) -> Option<()> {
    *rest = rest.get(bytes..)?;
    Some(())
}

/// Reads one frame. Bytes after it are ignored.
fn lz4(mut rest: &[u8]) -> Option<u64> {
    if take_u32(&mut rest)? != LZ4_MAGIC {
        return None;
    }
    let [flags, sizes] = *take(&mut rest)?;
    let set = |bit: u8| usize::from(flags >> bit & 1);
    // The numbers 4 to 7 mean blocks of 64 KiB, 256 KiB, 1 MiB or 4 MiB.
    let block_bytes_max = 1_u64 << (8 + 2 * (sizes >> 4 & 7));
    // The content's size, the id of a dictionary, and the header's checksum.
    skip(&mut rest, 8 * set(3) + 4 * set(0) + 1)?;
    let mut most = 0;
    loop {
        let head = take_u32(&mut rest)?;
        if head == 0 {
            return Some(most);
        }
        let stored = head & 0x7fff_ffff;
        let is_compressed = head == stored;
        skip(&mut rest, stored as usize + 4 * set(4))?;
        let stored = u64::from(stored);
        most += if is_compressed { block_bytes_max.min(stored * LZ4_RATIO_MAX) } else { stored };
    }
}

/// Reads consecutive frames.
fn zstd(mut rest: &[u8]) -> Option<u64> {
    let mut most = 0;
    while !rest.is_empty() {
        let magic = take_u32(&mut rest)?;
        if magic & !0xf == ZSTD_SKIPPED_MAGIC {
            let bytes = take_u32(&mut rest)?;
            skip(&mut rest, bytes as usize)?;
            continue;
        }
        if magic != ZSTD_MAGIC {
            return None;
        }
        let [flags] = *take(&mut rest)?;
        let is_single = flags >> 5 & 1;
        let window = 1 - usize::from(is_single);
        let dictionary = [0, 1, 2, 4][usize::from(flags & 3)];
        let content = [usize::from(is_single), 2, 4, 8][usize::from(flags >> 6)];
        skip(&mut rest, window + dictionary + content)?;
        most += zstd_blocks(&mut rest)?;
        // The content's checksum.
        skip(&mut rest, 4 * usize::from(flags >> 2 & 1))?;
    }
    Some(most)
}

fn zstd_blocks(rest: &mut &[u8]) -> Option<u64> {
    let mut most = 0;
    loop {
        let [a, b, c] = *take(rest)?;
        let head = u32::from_le_bytes([a, b, c, 0]);
        let size = head >> 3;
        let (stored, inflated) = match head >> 1 & 3 {
            0 => (size, u64::from(size)),
            // One byte that is repeated this many times.
            1 => (1, u64::from(size)),
            2 => (size, ZSTD_BLOCK_BYTES_MAX),
            _ => return None,
        };
        skip(rest, stored as usize)?;
        most += inflated;
        if head & 1 == 1 {
            return Some(most);
        }
    }
}
