//! Turns a source's batches into batches that a topic in import mode accepts.

use bytes::Bytes;
use caudal_proto::batch::{self, Codec, HEADER_BYTES, Header, Unpacked};

/// The most that is decompressed in order to cut or split one batch.
const UNPACK_BYTES_MAX: usize = 128 * 1024 * 1024;

/// A batch that is ready to be appended.
#[derive(Debug, Clone)]
pub(super) struct Prepared {
    pub(super) header: Header,
    pub(super) bytes: Bytes,
}

/// Why a batch cannot be imported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Rejection {
    Invalid { offset: i64, cause: batch::Error },
    RecordTooLarge { offset: i64, bytes: usize },
}

/// The sizes that a broker accepts for one batch.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) stored: usize,
    pub(super) decompressed: usize,
}

/// The records of `batches` from offset `from` on, without markers and producer ids, in batches within `limits`.
///
/// Preparing the result again changes nothing except for the records below a later `from`.
pub(super) fn prepare(
    batches: impl IntoIterator<Item = Bytes>,
    mut from: i64,
    limits: Limits,
) -> Result<Vec<Prepared>, Rejection> {
    let mut prepared = Vec::new();
    for bytes in batches {
        let header = Header::parse(&bytes).map_err(invalid_at(from))?;
        let invalid = invalid_at(header.base_offset);
        // Clearing the producer computes a new checksum, which would hide damage.
        header.matches(&bytes).map_err(&invalid)?;
        if header.is_control() || header.count == 0 || header.last_offset() < from {
            continue;
        }
        let bytes = batch::without_producer(bytes);
        let parts = match header.base_offset < from {
            true => Unpacked::new(&bytes, UNPACK_BYTES_MAX)
                .and_then(|records| records.retain(|record| record.offset >= from))
                .map_err(&invalid)?,
            false => vec![bytes],
        };
        for part in parts {
            push_within(part, limits, &mut prepared)?;
        }
        from = header.last_offset().saturating_add(1);
    }
    Ok(prepared)
}

fn invalid_at(offset: i64) -> impl Fn(batch::Error) -> Rejection {
    move |cause| Rejection::Invalid { offset, cause }
}

/// Adds a batch, halved as often as the limits require.
fn push_within(bytes: Bytes, limits: Limits, prepared: &mut Vec<Prepared>) -> Result<(), Rejection> {
    let header = Header::parse(&bytes).map_err(invalid_at(-1))?;
    let invalid = invalid_at(header.base_offset);
    if fits(&bytes, limits).map_err(&invalid)? {
        prepared.push(Prepared { header, bytes });
        return Ok(());
    }
    if header.count == 1 {
        let plain = batch::recompress(&bytes, Codec::None, UNPACK_BYTES_MAX).map_err(&invalid)?;
        let records = Unpacked::new(&plain, UNPACK_BYTES_MAX).map_err(&invalid)?;
        let offset = records.keys().next().map_or(header.base_offset, |record| record.offset);
        return Err(Rejection::RecordTooLarge { offset, bytes: plain.len() - HEADER_BYTES });
    }
    for half in halves(&bytes, &header).map_err(&invalid)? {
        push_within(half, limits, prepared)?;
    }
    Ok(())
}

fn fits(bytes: &Bytes, limits: Limits) -> Result<bool, batch::Error> {
    if bytes.len() > limits.stored {
        return Ok(false);
    }
    if batch::inflates_within(bytes, limits.decompressed)? {
        return Ok(true);
    }
    match batch::check_inflated(bytes, limits.decompressed) {
        Err(batch::Error::InflatesTooLarge { .. }) => Ok(false),
        checked => checked.map(|()| true),
    }
}

/// Splits a batch of at least two records.
fn halves(bytes: &Bytes, header: &Header) -> Result<Vec<Bytes>, batch::Error> {
    let records = Unpacked::new(bytes, UNPACK_BYTES_MAX)?;
    let middle = records.keys().nth(header.count as usize / 2).map_or(i64::MAX, |record| record.offset);
    let mut halves = records.retain(|record| record.offset < middle)?;
    halves.extend(records.retain(|record| record.offset >= middle)?);
    Ok(halves)
}

#[cfg(test)]
mod tests {
    use caudal_proto::batch::{Builder, Marker, Producer, Record, gap, records, stamp};
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    const SMALL: Limits = Limits { stored: 400, decompressed: 900 };

    fn stamped(batch: Bytes, offset: i64) -> Bytes {
        let mut batch = batch.to_vec();
        stamp(&mut batch, offset, 9);
        batch.into()
    }

    fn transactional(offset: i64, sizes: &[usize], codec: Codec) -> Bytes {
        let mut builder = Builder::new();
        for (at, size) in sizes.iter().enumerate() {
            builder.push(1000 + at as i64, Some(b"key"), Some(&vec![at as u8; *size]), []).unwrap();
        }
        let producer = Producer { id: 7, epoch: 1, sequence: 5 };
        stamped(builder.finish_transactional(codec, producer).unwrap(), offset)
    }

    fn read(batch: &Bytes) -> Vec<Record> {
        records(batch, 1 << 20).unwrap().map(Result::unwrap).collect()
    }

    proptest! {
        #[test]
        fn records_keep_their_offsets_and_contents(
            plan in vec((0..5_i64, vec(0..200_usize, 1..20), 0..Codec::ALL.len()), 1..6),
            from in 0..60_i64,
        ) {
            let (mut next, mut batches) = (0, Vec::new());
            for (skipped, sizes, codec) in &plan {
                batches.push(transactional(next + skipped, sizes, Codec::ALL[*codec]));
                next += skipped + sizes.len() as i64;
            }
            let expected: Vec<Record> = batches.iter().flat_map(read).filter(|r| r.offset >= from).collect();
            // A source may send a batch again.
            batches.push(batches[0].clone());
            let prepared = prepare(batches, from, SMALL).unwrap();
            prop_assert_eq!(prepared.iter().flat_map(|p| read(&p.bytes)).collect::<Vec<_>>(), expected);
            for Prepared { header, bytes } in &prepared {
                prop_assert!(header.base_offset >= from && !header.has_producer() && !header.is_transactional());
                prop_assert!(bytes.len() <= SMALL.stored && batch::check_inflated(bytes, SMALL.decompressed).is_ok());
            }
        }

        #[test]
        fn any_bytes_with_a_changed_bit_are_rejected(at in 17..100_usize, bit in 0..8_u8) {
            let mut batch = transactional(4, &[50], Codec::None).to_vec();
            batch[at] ^= 1 << bit;
            let rejected = prepare([batch.into()], 0, SMALL);
            prop_assert!(matches!(rejected, Err(Rejection::Invalid { offset: 4, .. })), "{rejected:?}");
        }
    }

    #[test]
    fn markers_and_empty_batches_are_dropped() {
        let marker = Marker { producer_id: 7, epoch: 1, number: 0, commit: true };
        let batches = [gap(0..3, 0), transactional(3, &[1], Codec::None), stamped(marker.to_batch(1), 4)];
        let prepared = prepare(batches, 0, SMALL).unwrap();
        assert_eq!(prepared.iter().map(|p| p.header.base_offset).collect::<Vec<_>>(), [3]);
    }

    #[test]
    fn a_record_above_the_limit_is_named() {
        for codec in [Codec::None, Codec::Zstd] {
            let rejected = prepare([transactional(10, &[5, 5, 2000, 5], codec)], 0, SMALL);
            assert!(
                matches!(rejected, Err(Rejection::RecordTooLarge { offset: 12, bytes: 2000.. })),
                "{rejected:?}"
            );
        }
    }
}
