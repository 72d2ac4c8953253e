//! Snappy, in the framing of xerial's Java library (which Kafka's clients write), or as a single raw block.
//!
//! The framing: the magic, a version, the lowest version that can read it, and then blocks of `length | raw block`. All numbers
//! have 4 bytes, big-endian.

use bytes::Buf;
use snap::raw::{Decoder, Encoder, decompress_len, max_compress_len};

use super::{Codec, Error};

const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\x00";
const XERIAL_VERSIONS: [u8; 8] = [0, 0, 0, 1, 0, 0, 0, 1];

/// The default of xerial's library.
const BLOCK_BYTES: usize = 32 * 1024;

/// A raw block can become at most this many times larger: the densest element has 3 bytes for 64.
const RATIO_MAX: usize = 22;

fn failed(why: impl ToString) -> Error {
    Error::Inflate { codec: Codec::Snappy, why: why.to_string() }
}

/// Decompresses `records`; never holds more than `max` bytes.
pub(super) fn inflate(records: &[u8], max: usize) -> Result<Vec<u8>, Error> {
    let mut out = Vec::new();
    each_block(records, |block| inflate_block(block, max, &mut out))?;
    Ok(out)
}

/// The size after decompression, according to `records`. The real size cannot be larger.
pub(super) fn inflated_bytes(records: &[u8]) -> Result<u64, Error> {
    let mut bytes = 0;
    each_block(records, |block| {
        bytes += claimed(block)? as u64;
        Ok(())
    })?;
    Ok(bytes)
}

/// Calls `each` with the raw blocks in order: those of the framing, or the only one.
fn each_block(records: &[u8], mut each: impl FnMut(&[u8]) -> Result<(), Error>) -> Result<(), Error> {
    let framed =
        records.strip_prefix(XERIAL_MAGIC).and_then(|rest| rest.split_at_checked(XERIAL_VERSIONS.len()));
    let Some((_, mut rest)) = framed else { return each(records) };
    while !rest.is_empty() {
        let length = rest.try_get_u32().map_err(|_| failed("a block's length is truncated"))?;
        let (block, behind) = rest
            .split_at_checked(length as usize)
            .ok_or_else(|| failed("a block is longer than the data"))?;
        each(block)?;
        rest = behind;
    }
    Ok(())
}

/// The size of a block after decompression, according to the block. Impossible sizes are an error.
fn claimed(block: &[u8]) -> Result<usize, Error> {
    let claimed = decompress_len(block).map_err(failed)?;
    if claimed > block.len().saturating_mul(RATIO_MAX) {
        return Err(failed(format!("a block of {} bytes claims to decompress to {claimed}", block.len())));
    }
    Ok(claimed)
}

fn inflate_block(block: &[u8], max: usize, out: &mut Vec<u8>) -> Result<(), Error> {
    let claimed = claimed(block)?;
    let from = out.len();
    if claimed > max - from.min(max) {
        return Err(Error::InflatesTooLarge { max });
    }
    out.resize(from + claimed, 0);
    Decoder::new().decompress(block, &mut out[from..]).map_err(failed)?;
    Ok(())
}

/// Appends `records`, compressed and with the framing.
pub(super) fn deflate(records: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
    out.extend_from_slice(XERIAL_MAGIC);
    out.extend_from_slice(&XERIAL_VERSIONS);
    let mut encoder = Encoder::new();
    let mut block = vec![0; max_compress_len(BLOCK_BYTES)];
    for chunk in records.chunks(BLOCK_BYTES) {
        let size = encoder
            .compress(chunk, &mut block)
            .map_err(|error| Error::Deflate { codec: Codec::Snappy, why: error.to_string() })?;
        out.extend_from_slice(&(size as u32).to_be_bytes());
        out.extend_from_slice(&block[..size]);
    }
    Ok(())
}
