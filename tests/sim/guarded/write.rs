//! The records that a client sends in one request, and their batch.

use bytes::Bytes;
use caudal_broker::node::{Batch, Guard, Marks};
use caudal_proto::batch::{self, Builder, Codec};
use caudal_proto::record_id;

use super::ledger::{Serial, Version};

#[derive(Debug, Clone)]
pub(super) struct Write {
    pub(super) key: u64,
    pub(super) serials: Vec<Serial>,
    pub(super) has_ids: bool,
    pub(super) condition: Option<Version>,
    /// Whether the shard learns its key.
    pub(super) marks_key: bool,
    /// Further hashes, which fill the shard's table.
    pub(super) padding: usize,
}

pub(super) fn key_bytes(key: u64) -> Bytes {
    format!("key-{key}").into()
}

pub(super) fn serial_of(record: &batch::Record) -> Serial {
    let value = record.value.as_deref().expect("a value");
    Serial::from_le_bytes(value.try_into().expect("a serial"))
}

fn hash(bytes: &[u8]) -> u64 {
    crc32fast::hash(bytes).into()
}

impl Write {
    pub(super) fn is_guarded(&self) -> bool {
        self.has_ids || self.condition.is_some()
    }

    pub(super) fn token(&self, serial: Serial) -> Bytes {
        record_id::token(Some(&key_bytes(self.key)), serial.to_string().as_bytes()).into()
    }

    /// Those of the ids of some of its records, and with `has_key` that of its key.
    pub(super) fn hashes(&self, serials: &[Serial], has_key: bool) -> Vec<u64> {
        let tokens = serials.iter().filter(|_| self.has_ids).map(|serial| self.token(*serial));
        let key = has_key.then(|| key_bytes(self.key));
        let mut hashes: Vec<u64> = tokens.chain(key).map(|bytes| hash(&bytes)).collect();
        hashes.sort_unstable();
        hashes
    }

    /// A batch with some of its records.
    pub(super) fn batch(&self, serials: &[Serial], timestamp: i64, guard: Option<Guard>) -> Batch {
        let key = key_bytes(self.key);
        let mut builder = Builder::new();
        for serial in serials {
            // A record without an id has the header of a neighbour, as a copy would. That must not count.
            let id = if self.has_ids { *serial } else { serial ^ 1 }.to_string();
            // The last byte of a batch must not be a zero, which a lost sector would imitate.
            let headers = [(record_id::HEADER, Some(id.as_bytes()))];
            builder.push(timestamp, Some(&key), Some(&serial.to_le_bytes()), headers).expect("a record");
        }
        let bytes = builder.finish(Codec::None, None).expect("a batch");
        let bytes = if self.has_ids { batch::mark_ids(bytes) } else { bytes };

        let mut hashes = self.hashes(serials, self.marks_key);
        hashes.extend((1 << 32..).take(self.padding));
        let marks = Box::new(Marks { hashes, has_keys: self.marks_key, guard });
        let marks = (self.is_guarded() || self.marks_key).then_some(marks);
        Batch { marks, ..Batch::new(batch::check(&bytes).expect("a valid batch"), bytes) }
    }
}
