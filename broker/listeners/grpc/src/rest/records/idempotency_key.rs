//! Derives the ids of a request's records from its `Idempotency-Key`.
//!
//! The ids are stored, so a change to their form would duplicate the retries that span an upgrade.

use aws_lc_rs::digest::{SHA256, digest};
use caudal_proto::record_id;
use tonic::codegen::http::{HeaderMap, HeaderValue};

/// Leaves space in an id for a separator and any position.
const LITERAL_BYTES_MAX: usize = 240;

const _: () = assert!(LITERAL_BYTES_MAX + "#4294967295".len() <= record_id::BYTES_MAX);

/// A record's id is this prefix, followed by its position in the request.
///
/// The prefix ends with a separator, and a hashed key has another one than a literal key. So no two keys share an id.
pub(super) struct IdPrefix(String);

impl IdPrefix {
    /// `None` without a key. An empty key is none: it comes from an unset variable, and would make all requests the same.
    pub(super) fn of(headers: &HeaderMap) -> Option<IdPrefix> {
        // HTTP defines a repeated header as a list, and a proxy may join it.
        let values = headers.get_all("idempotency-key").iter().filter(|value| !value.is_empty());
        let key = values.map(HeaderValue::as_bytes).collect::<Vec<_>>().join(&b", "[..]);
        let is_literal = |text: &str| text.len() <= LITERAL_BYTES_MAX && !text.contains(char::is_control);
        match str::from_utf8(&key) {
            Ok("") => None,
            Ok(text) if is_literal(text) => Some(IdPrefix(format!("{text}#"))),
            _ => Some(IdPrefix(format!("{}~", hex::encode(digest(&SHA256, &key))))),
        }
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    pub(super) fn id(&self, position: usize) -> String {
        format!("{}{position}", self.0)
    }
}
