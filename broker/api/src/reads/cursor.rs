//! The position of a read in all partitions of a topic, as text that is safe in URLs and headers.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use caudal_broker_state::Topic;
use prost::Message;

use crate::errors::{Refusal, invalid};
use crate::topics::topic_id_bytes;

/// The offset of a partition that a forward read has not begun.
pub(super) const LOG_START: i64 = -1;

/// Clients store cursors, so the fields keep their numbers and meanings.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Cursor {
    #[prost(bytes = "bytes", tag = "1")]
    pub topic_id: Bytes,
    #[prost(bool, tag = "2")]
    pub newest_first: bool,
    /// By partition: the first unread offset, or with `newest_first` the one after the last unread offset.
    #[prost(sint64, repeated, tag = "3")]
    pub offsets: Vec<i64>,
    /// By partition: below this offset, compaction had removed tombstones before the read began. Missing entries are 0.
    #[prost(int64, repeated, tag = "4")]
    pub tombstones_to: Vec<i64>,
}

impl Cursor {
    pub(super) fn to_text(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.encode_to_vec())
    }

    /// Accepts only a cursor of this topic and direction.
    pub(super) fn from_text(text: &str, topic: &Topic, newest_first: bool) -> Result<Cursor, Refusal> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok();
        let cursor = bytes.and_then(|bytes| Cursor::decode(Bytes::from(bytes)).ok()).filter(Cursor::is_valid);
        let cursor =
            cursor.ok_or_else(|| invalid("cursor", "it is malformed: pass it exactly as received"))?;

        if cursor.topic_id != topic_id_bytes(topic.id) {
            let why = format!(
                "it belongs to another topic, or to a deleted topic named {}: read again without a cursor",
                topic.name
            );
            return Err(invalid("cursor", why));
        }
        if cursor.newest_first != newest_first {
            return Err(invalid("cursor", "it belongs to a read in the other direction"));
        }
        Ok(cursor)
    }

    fn is_valid(&self) -> bool {
        let lowest = if self.newest_first { 0 } else { LOG_START };
        !self.offsets.is_empty() && self.offsets.iter().all(|offset| *offset >= lowest)
    }
}
