//! The record batch: Kafka's format v2, which is used on the disk, between brokers, and for readers.
//!
//! A batch is a header of [`HEADER_BYTES`], then the records, which are compressed as a whole or not at all. All numbers are
//! big-endian, and the fields of a record are zig-zag varints. The CRC32C covers everything from the attributes on. So the base
//! offset and the leader epoch can be [changed](stamp) without a new checksum.
//!
//! * [`Builder`] builds a batch. [`check`] does a broker's checks of one, and [`inflates_within`] and [`check_inflated`] those
//!   of a compressed one. [`records`] reads a batch, and [`batches`] splits several.
//! * [`recompress`] and [`date`] are the changes that a broker makes, if the topic is configured so. [`check_and_correct`]
//!   repairs the timestamp in a header. [`Unpacked`] removes records, for compaction.
//! * [`without_producer`] prepares another cluster's batch for an import, and [`check_imported`] checks the result.
//! * Nothing here panics. No memory is allocated for a claimed size before that size is known to be true.
//!
//! ```
//! use caudal_proto::batch::{Builder, Codec, check, records};
//!
//! let mut builder = Builder::new();
//! builder.push(1_700_000_000_000, Some(b"key"), Some(b"value"), [("trace", Some(&b"1"[..]))])?;
//! builder.push(1_700_000_000_001, None, None, [])?;
//! let batch = builder.finish(Codec::None, None)?;
//! assert_eq!(check(&batch)?.count, 2);
//! let values: Vec<_> = records(&batch, 1 << 20)?.map(|record| Ok(record?.value)).collect::<Result<_, _>>()?;
//! assert_eq!(values, [Some("value".into()), None]);
//! # Ok::<(), caudal_proto::batch::Error>(())
//! ```

/// The largest size of the records in a compressed batch after decompression. A broker accepts no larger ones, so readers can
/// rely on it.
pub const INFLATE_BYTES_MAX: usize = 64 * 1024 * 1024;

mod builder;
mod change;
mod check;
mod codec;
mod error;
mod header;
mod headers;
mod imported;
mod indexed;
mod layout;
mod marker;
mod plain;
mod records;
mod split;
mod unpacked;
mod varint;

#[cfg(feature = "codecs")]
mod compression;
#[cfg(not(feature = "codecs"))]
#[path = "batch/uncompressed.rs"]
mod compression;
#[cfg(feature = "codecs")]
mod frames;
#[cfg(feature = "codecs")]
mod snappy;

pub use builder::{Builder, Producer, gap};
pub use change::{date, mark_ids, recompress};
pub use check::{check, check_and_correct, check_inflated, inflates_within, stamp};
pub use codec::{Codec, UnknownCodecName};
pub use error::{Error, Lie};
pub use header::{HEADER_BYTES, Header, STAMP_BYTES};
pub use headers::{Headers, HeadersIter};
pub use imported::{check_imported, without_producer};
pub use indexed::{Indexed, IndexedRecord};
pub use marker::Marker;
pub use records::{Record, Records, records};
pub use split::{Batches, batches};
pub use unpacked::{RecordKey, Unpacked};

#[cfg(test)]
mod tests;
