//! The headers and the encoding of dead letters, and the errors of `services/dead_letters.rs`, which writes them.

use std::collections::BTreeMap;

use caudal_broker_api::limits::INFLATE_BYTES_MAX;
use caudal_broker_api::records::convert::plain_records;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_queues::Status;
use caudal_proto::batch::{self, Codec, HEADER_BYTES};
use caudal_proto::v1;
use caudal_proto::v1::produce_item::Data;
use parking_lot::Mutex;
use prost::Message;

use crate::QueueContext;

/// The headers that queues write and read. Their values are text.
pub mod headers {
    pub(crate) const PREFIX: &str = "__dlq.errors.";
    pub const TOPIC: &str = "__dlq.errors.topic";
    pub const PARTITION: &str = "__dlq.errors.partition";
    pub const OFFSET: &str = "__dlq.errors.offset";
    pub const QUEUE: &str = "__dlq.errors.group";
    pub const DELIVERY_COUNT: &str = "__dlq.errors.delivery.count";
    pub const MESSAGE: &str = "__dlq.errors.message";
    /// What the last receiver has given for its release or rejection.
    pub const REASON: &str = "__dlq.errors.reason";
    /// The original record's, in ms since the epoch.
    pub const TIMESTAMP: &str = "__dlq.errors.timestamp";
    /// How often the record has become a dead letter.
    pub const HOPS: &str = "__dlq.errors.hops";
    /// The dead letter topic. In any other topic, a client has copied the headers, and the hops do not count.
    pub const TARGET: &str = "__dlq.errors.target";
}

/// The queues whose dead records are being moved, each with the error of its last pass.
#[derive(Default)]
pub(crate) struct Movers(pub(crate) Mutex<BTreeMap<String, String>>);

impl Movers {
    pub(super) fn report(&self, status: &mut Status) {
        status.dead_letter_error = self.0.lock().get(&status.name).cloned().unwrap_or_default();
    }
}

/// Compresses a record that may not fit otherwise: its source topic has only checked the compressed size.
pub(crate) async fn encode(
    context: &QueueContext,
    records: Vec<v1::Record>,
    limit: usize,
) -> Result<Data, Refusal> {
    if records.iter().map(size).sum::<usize>() <= limit {
        return Ok(Data::Records(v1::PlainRecords { records }));
    }
    let now = context.now();
    let compress = move || -> Result<Data, Refusal> {
        let plain = plain_records(&records, now)?;
        let fits = plain.len() <= limit;
        Ok(Data::Batch(if fits { plain } else { batch::recompress(&plain, Codec::Zstd, INFLATE_BYTES_MAX)? }))
    };
    context.api.offload(compress).await?
}

/// At least the size of an uncompressed batch with this record.
pub(crate) fn size(record: &v1::Record) -> usize {
    record.encoded_len() + 2 * HEADER_BYTES
}
