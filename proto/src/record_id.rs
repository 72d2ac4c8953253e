//! The id of a record, by which a broker stores a retry only once.
//!
//! It is a header, but counts only in a batch with [`Header::has_ids`](crate::batch::Header::has_ids). So a copy of a record keeps
//! the header, and is never taken for the original.

use crc_fast::crc64_nvme;

/// The header with the id.
pub const HEADER: &str = "__id";

/// The header with the [`digest`] of the value as it was sent. Without it, that is the stored value.
pub const DIGEST_HEADER: &str = "__id.digest";

/// The longest id, in bytes.
pub const BYTES_MAX: usize = 255;

/// Tells values apart that were sent with the same id by mistake.
pub fn digest(value: Option<&[u8]>) -> String {
    value.map_or_else(|| "null".to_owned(), |value| format!("{:016x}", crc64_nvme(value)))
}

/// Replaces the contents of `out` with bytes that are equal for two records exactly if their keys and their ids are.
pub fn write_token(out: &mut Vec<u8>, key: Option<&[u8]>, id: &[u8]) {
    out.clear();
    out.extend_from_slice(&key.map_or(u32::MAX, |key| key.len() as u32).to_be_bytes());
    out.extend_from_slice(key.unwrap_or_default());
    out.extend_from_slice(id);
}

/// The bytes of [`write_token`].
pub fn token(key: Option<&[u8]>, id: &[u8]) -> Vec<u8> {
    let mut token = Vec::with_capacity(4 + key.map_or(0, <[u8]>::len) + id.len());
    write_token(&mut token, key, id);
    token
}

#[test]
fn a_token_tells_where_the_key_ends_and_whether_there_is_one() {
    let tokens =
        [token(None, b"ab"), token(Some(b""), b"ab"), token(Some(b"a"), b"b"), token(Some(b"ab"), b"")];
    assert_eq!(std::collections::BTreeSet::from(tokens).len(), 4);
}
