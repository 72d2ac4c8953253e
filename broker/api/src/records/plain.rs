//! Decodes stored batches for clients that want plain records: as many as one request has room for.

use bytes::Bytes;
use caudal_proto::batch::{self, Codec, Header, Record};
use caudal_proto::v1;

use super::convert;
use crate::errors::partition_error;
use crate::limits::{FETCH_BYTES_MAX, INFLATE_BYTES_MAX, PLAIN_AT_ONCE_BYTES};

/// Decoded records, and the room left for the request's other partitions.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Decoded {
    /// In order.
    pub records: Vec<v1::FetchedRecord>,
    /// Bytes of memory; 0 if some records did not fit.
    pub left: usize,
}

/// The records from an offset on that fit into `room`. The first record of a request always fits: then `room` is
/// [`FETCH_BYTES_MAX`]. The next request reads the others.
///
/// # Errors
/// The first record cannot be read. The error has the last offset of its batch, so that the client can go on after it.
pub(crate) fn decode(batches: &[Bytes], from: i64, room: usize) -> Result<Decoded, v1::PartitionError> {
    let mut decoded = Decoded { records: Vec::new(), left: room };
    for batch in batches {
        let is_first = decoded.left == FETCH_BYTES_MAX;
        let inflate_max = if is_first { INFLATE_BYTES_MAX } else { decoded.left };
        let records = match batch::records(batch, inflate_max) {
            Ok(records) => records,
            Err(batch::Error::InflatesTooLarge { .. }) if !is_first => return Ok(full(decoded)),
            Err(_) if !decoded.records.is_empty() => return Ok(decoded),
            Err(error) => return Err(unreadable(batch, error)),
        };
        for record in records {
            let record = match record {
                Ok(record) if record.offset < from => continue,
                Ok(record) => record,
                Err(_) if !decoded.records.is_empty() => return Ok(decoded),
                Err(error) => return Err(unreadable(batch, error)),
            };
            let bytes = held_bytes(&record);
            if bytes > decoded.left && decoded.left < FETCH_BYTES_MAX {
                return Ok(full(decoded));
            }
            decoded.left = decoded.left.saturating_sub(bytes);
            decoded.records.push(convert::fetched_record(record));
        }
    }
    Ok(decoded)
}

/// Whether decoding these batches takes less than handing them to another thread.
pub fn is_quick(batches: &[Bytes]) -> bool {
    let is_uncompressed = |batch: &Bytes| Header::parse(batch).is_ok_and(|it| it.codec() == Ok(Codec::None));
    batches.iter().map(Bytes::len).sum::<usize>() <= PLAIN_AT_ONCE_BYTES
        && batches.iter().all(is_uncompressed)
}

fn full(decoded: Decoded) -> Decoded {
    Decoded { left: 0, ..decoded }
}

/// The memory of a plain record, about.
fn held_bytes(record: &Record) -> usize {
    let of = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let header =
        |(key, value): (Bytes, Option<Bytes>)| size_of::<v1::RecordHeader>() + key.len() + of(&value);
    let headers: usize = record.headers.iter().map(header).sum();
    size_of::<v1::FetchedRecord>() + of(&record.key) + of(&record.value) + headers
}

fn unreadable(batch: &[u8], error: batch::Error) -> v1::PartitionError {
    let mut told = partition_error(&error.into());
    if let Ok(header) = Header::parse(batch) {
        told.metadata.insert("last_offset".to_owned(), header.last_offset().to_string());
    }
    told
}

#[cfg(test)]
mod tests {
    use caudal_proto::batch::{Builder, Codec, stamp};
    use caudal_proto::v1::Reason;

    use super::*;

    /// A batch at the offset `base`, with `count` values of `bytes` each.
    fn batch(base: i64, count: usize, bytes: usize) -> Bytes {
        let mut builder = Builder::new();
        for _ in 0..count {
            builder.push(0, None, Some(&vec![0; bytes]), []).unwrap();
        }
        let mut batch = builder.finish(Codec::Zstd, None).unwrap().to_vec();
        stamp(&mut batch, base, 1);
        batch.into()
    }

    fn offsets(decoded: &Decoded) -> Vec<i64> {
        decoded.records.iter().map(|record| record.offset).collect()
    }

    #[test]
    fn a_request_gets_what_has_room_and_goes_on_from_there() {
        let all = [batch(0, 3, 6 << 20), batch(3, 2, 10)];
        let first = decode(&all, 0, FETCH_BYTES_MAX).unwrap();
        assert_eq!((offsets(&first), first.left), (vec![0, 1], 0), "in the middle of a batch");
        let next = decode(&all, 2, FETCH_BYTES_MAX).unwrap();
        assert_eq!(offsets(&next), [2, 3, 4]);
        assert!(next.left > 0 && next.left < 10 << 20);
        // Another partition of the same request gets only what is left.
        assert_eq!(decode(&[batch(0, 1, 11 << 20)], 0, next.left), Ok(Decoded::default()));
        assert_eq!(offsets(&decode(&[batch(7, 1, 10)], 0, next.left).unwrap()), [7]);
        // A record larger than all the room comes alone.
        assert_eq!(offsets(&decode(&[batch(0, 2, 20 << 20)], 0, FETCH_BYTES_MAX).unwrap()), [0]);
    }

    #[test]
    fn many_small_records_count_for_what_they_are() {
        let small = decode(&[batch(0, 300_000, 0)], 0, FETCH_BYTES_MAX).unwrap();
        assert!(small.records.len() * size_of::<v1::FetchedRecord>() <= FETCH_BYTES_MAX);
        assert_eq!(small.left, 0);
    }

    #[test]
    fn a_batch_that_nobody_can_read_is_named_with_its_end_once_it_comes_first() {
        let bomb = batch(5, 2, INFLATE_BYTES_MAX / 2);
        let error = decode(std::slice::from_ref(&bomb), 5, FETCH_BYTES_MAX).unwrap_err();
        assert_eq!(error.reason(), Reason::BatchInflatesTooLarge);
        assert_eq!(
            (error.metadata["last_offset"].as_str(), error.metadata["limit"].as_str()),
            ("6", "67108864")
        );
        assert_eq!(offsets(&decode(&[batch(4, 1, 1), bomb], 4, FETCH_BYTES_MAX).unwrap()), [4]);
    }
}
