//! What an index finds records by.

use caudal_proto::batch::{Header, IndexedRecord};
use caudal_proto::record_id;

/// The part of a record that an index hashes, and that the keys of a query are compared with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// Its key.
    Keys,
    /// The [token](record_id::token) of its key and its id.
    Ids,
}

impl Subject {
    /// Whether any record of a batch can have it.
    pub fn may_be_in(self, batch: &Header) -> bool {
        self == Subject::Keys || batch.has_ids()
    }

    /// `None` if the record does not have it.
    pub(crate) fn of<'a>(self, record: &IndexedRecord<'a>, buffer: &'a mut Vec<u8>) -> Option<&'a [u8]> {
        if self == Subject::Keys {
            return record.key;
        }
        record_id::write_token(buffer, record.key, record.header(record_id::HEADER)?);
        Some(buffer)
    }
}
