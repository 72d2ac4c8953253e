//! Zig-zag varints, as in Protocol Buffers: 7 bits in each byte, the lowest first.

use super::Lie;

/// The largest number of bytes for a 64-bit number.
pub(super) const BYTES_MAX: usize = 10;

#[inline]
fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

#[inline]
pub(super) fn unzigzag(raw: u64) -> i64 {
    (raw >> 1) as i64 ^ -((raw & 1) as i64)
}

/// The number of bytes for `value`.
#[inline]
pub(super) fn size(value: i64) -> usize {
    // Multiplied by 9/64 and rounded up, which gives one byte for each 7 bits.
    let bits = 64 - (zigzag(value) | 1).leading_zeros() as usize;
    (bits * 9 + 64) / 64
}

/// Appends `value`.
#[inline]
pub(super) fn put(out: &mut Vec<u8>, value: i64) {
    let mut rest = zigzag(value);
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Reads a 64-bit number at the beginning of `bytes`, and moves `bytes` after it. Nearly all numbers of a record have one or
/// two bytes.
#[inline]
pub(super) fn take_i64(bytes: &mut &[u8]) -> Result<i64, Lie> {
    let (raw, rest) = match **bytes {
        [only @ ..0x80, ref rest @ ..] => (u64::from(only), rest),
        [low, high @ ..0x80, ref rest @ ..] => (u64::from(low & 0x7f) | u64::from(high) << 7, rest),
        _ => take_long(bytes)?,
    };
    *bytes = rest;
    Ok(unzigzag(raw))
}

fn take_long(bytes: &[u8]) -> Result<(u64, &[u8]), Lie> {
    let mut raw = 0u64;
    for (at, &byte) in bytes.iter().take(BYTES_MAX).enumerate() {
        // The tenth byte can only have one bit.
        if at == BYTES_MAX - 1 && byte > 1 {
            return Err(Lie::Number);
        }
        raw |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            return Ok((raw, &bytes[at + 1..]));
        }
    }
    Err(Lie::Ends)
}

/// Reads a 32-bit number at the beginning of `bytes`, and moves `bytes` after it.
#[inline]
pub(super) fn take_i32(bytes: &mut &[u8]) -> Result<i32, Lie> {
    i32::try_from(take_i64(bytes)?).map_err(|_| Lie::Number)
}
