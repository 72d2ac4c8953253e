//! The errors of batches.

use super::Codec;

/// Why bytes are not a valid batch, or why records do not make one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Fewer bytes than a header.
    #[error("{bytes} bytes are too few for a record batch, whose header has 61 bytes")]
    TooShort {
        /// The number of bytes.
        bytes: usize,
    },
    /// The length in the header does not match the number of bytes.
    #[error("the batch declares {claimed} bytes but has {bytes}")]
    Length {
        /// The size according to the header, in bytes. It includes the 12 bytes that the length field does not count.
        claimed: i64,
        /// The number of bytes.
        bytes: usize,
    },
    /// The batch has another format.
    #[error("record batch format {magic} is not supported: use format 2 (Kafka 0.11 and later)")]
    Magic {
        /// The format's number.
        magic: i8,
    },
    /// The checksum is wrong: these are not the bytes that the producer has sent.
    #[error("the batch's stored checksum is {stored:#010x}, but the computed one is {computed:#010x}")]
    Checksum {
        /// The checksum in the header.
        stored: u32,
        /// The checksum of the bytes.
        computed: u32,
    },
    /// The batch has attributes that a producer may not set.
    #[error("a producer must not set attribute bits {bits:#06x}")]
    Attributes {
        /// These attribute bits.
        bits: u16,
    },
    /// There is no codec with this number.
    #[error("codec {codec} is unknown: use none (0), gzip (1), snappy (2), lz4 (3) or zstd (4)")]
    UnknownCodec {
        /// The number, 5 to 7.
        codec: u8,
    },
    /// This program was built without the codecs.
    #[error("the batch is compressed with {codec}, and this program was built without the feature `codecs`")]
    CodecNotBuilt {
        /// The batch's codec.
        codec: Codec,
    },
    /// There is no record, or the count and the last offset do not match.
    #[error(
        "the batch declares {count} records and a last offset of base + {last_offset_delta}: it needs at least one record, \
         and the last offset must be base + count - 1"
    )]
    Count {
        /// The number of records, according to the header.
        count: i32,
        /// The distance from the first offset to the last, according to the header.
        last_offset_delta: i32,
    },
    /// A timestamp is larger than the batch's largest timestamp.
    #[error("the batch declares a maximum timestamp of {max} but contains {found}")]
    Timestamps {
        /// The largest timestamp in the header, in ms since the epoch.
        max: i64,
        /// The larger one: the base timestamp, or that of a record.
        found: i64,
    },
    /// An imported batch has a producer.
    #[error("an imported batch must have the producer id -1, not {id}")]
    ImportedProducer {
        /// The producer id.
        id: i64,
    },
    /// Producer id, epoch and sequence number do not match.
    #[error(
        "producer id {id}, epoch {epoch} and sequence {sequence} are inconsistent: either all are at least 0, \
         or the id is -1 and the batch is not transactional"
    )]
    Producer {
        /// The producer id.
        id: i64,
        /// Its epoch.
        epoch: i16,
        /// The sequence number of the first record.
        sequence: i32,
    },
    /// A record is malformed.
    #[error("record {record} of the batch: {lie}")]
    Record {
        /// The index of the record, from 0.
        record: u32,
        /// What is wrong with it.
        lie: Lie,
    },
    /// The records are larger after decompression than the caller allows.
    #[error("the batch's records decompress to more than {max} bytes")]
    InflatesTooLarge {
        /// The caller's limit in bytes.
        max: usize,
    },
    /// The codec cannot decompress the bytes.
    #[error("the batch's records cannot be decompressed as {codec}: {why}")]
    Inflate {
        /// The batch's codec.
        codec: Codec,
        /// The codec's message.
        why: String,
    },
    /// The records cannot be compressed.
    #[error("the batch's records could not be compressed as {codec}: {why}")]
    Deflate {
        /// The requested codec.
        codec: Codec,
        /// The codec's message.
        why: String,
    },
    /// The batch would be larger than its length field can express.
    #[error("the record would grow the batch to {bytes} bytes; the limit is 2147483647")]
    TooLarge {
        /// The size it would have.
        bytes: u64,
    },
}

/// What is wrong with one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Lie {
    /// The bytes end before the record ends, or even before its first field.
    #[error("it is truncated")]
    Ends,
    /// A varint is too long for its type.
    #[error("a number is longer than its type")]
    Number,
    /// A negative length that does not mean null, or null in a field that cannot be null.
    #[error("a length is negative")]
    NegativeLength,
    /// The fields do not use all bytes of the record.
    #[error("it has {bytes} bytes more than its fields")]
    Slack {
        /// The bytes left over.
        bytes: usize,
    },
    /// The record claims more headers than its bytes can contain.
    #[error("it declares {count} headers, more than its bytes can hold")]
    HeaderCount {
        /// The number of headers, according to the record.
        count: i32,
    },
    /// The offset does not follow the one before.
    #[error("its offset is base + {found}, which does not follow the record before it")]
    OffsetDelta {
        /// The distance from the batch's first offset.
        found: i32,
    },
    /// The timestamp does not fit into 64 bits.
    #[error("its timestamp, base + {delta} ms, overflows")]
    Timestamp {
        /// The distance from the batch's base timestamp, in ms.
        delta: i64,
    },
    /// There are more bytes after the last record.
    #[error("{bytes} bytes follow the last record")]
    Follows {
        /// The bytes left over.
        bytes: usize,
    },
}
