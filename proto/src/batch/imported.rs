//! Batches that are imported from another cluster or from a backup.

use bytes::{Bytes, BytesMut};

use super::header::{APPEND_TIME_BIT, CODEC_BITS, TRANSACTIONAL_BIT};
use super::{Codec, Error, Header, Unpacked};

/// Kafka's cleaner sets it when the base timestamp is the time at which tombstones expire. The records' timestamps are still
/// relative to the base timestamp.
const DELETE_HORIZON_BIT: u16 = 0x40;

/// The same batch without a producer id, epoch and sequence number, and without the transactional and delete-horizon attributes.
/// A batch that changes gets a new checksum, so the caller must have verified the old one. Nothing is decompressed.
pub fn without_producer(batch: Bytes) -> Bytes {
    let Ok(header) = Header::parse(&batch) else { return batch };
    let attributes = (header.bits() & !(TRANSACTIONAL_BIT | DELETE_HORIZON_BIT)).cast_signed();
    let base_sequence = if header.has_ids() { header.base_sequence } else { -1 };
    let cleared = Header { attributes, producer_id: -1, producer_epoch: -1, base_sequence, ..header };
    if cleared == header {
        return batch;
    }
    let mut batch = batch.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..]));
    cleared.seal(&mut batch);
    batch.freeze()
}

/// As [`check`](super::check), for an imported batch: offsets may be missing, the timestamps may be the source's append time and
/// are not validated, and there must be no producer.
///
/// # Errors
/// A different [`Error`] for each fault; the first one that is found.
pub fn check_imported(batch: &Bytes) -> Result<Header, Error> {
    let header = Header::parse(batch)?;
    header.matches(batch)?;
    let bits = header.bits() & !(CODEC_BITS | APPEND_TIME_BIT);
    if bits != 0 {
        return Err(Error::Attributes { bits });
    }
    let Header { count, last_offset_delta, producer_id, .. } = header;
    if count < 1 || last_offset_delta < count - 1 {
        return Err(Error::Count { count, last_offset_delta });
    }
    if producer_id != -1 {
        return Err(Error::ImportedProducer { id: producer_id });
    }
    if header.codec()? == Codec::None {
        Unpacked::new(batch, 0)?;
    }
    Ok(header)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::batch::header::CONTROL_BIT;
    use crate::batch::{Builder, HEADER_BYTES, Producer, Record, check, date, records};

    fn transactional(codec: Codec) -> Bytes {
        let mut builder = Builder::new();
        for at in 0..6 {
            builder.push(1000 + at, Some(b"key"), Some(&[b'x'; 100]), [("h", None)]).unwrap();
        }
        builder.finish_transactional(codec, Producer { id: 7, epoch: 1, sequence: 5 }).unwrap()
    }

    fn changed(batch: &Bytes, change: impl FnOnce(&mut Header)) -> Bytes {
        let (mut header, mut batch) = (Header::parse(batch).unwrap(), batch.to_vec());
        change(&mut header);
        header.seal(&mut batch);
        batch.into()
    }

    fn read(batch: &Bytes) -> Vec<Record> {
        records(batch, 1 << 20).unwrap().map(Result::unwrap).collect()
    }

    #[test]
    fn a_batch_keeps_its_records_and_loses_its_producer() {
        for codec in Codec::ALL {
            let source = changed(&transactional(codec), |header| header.attributes |= 0x40);
            let imported = without_producer(source.clone());
            let header = check_imported(&imported).unwrap();
            assert_eq!((header.producer_id, header.attributes), (-1, codec as i16));
            assert_eq!(read(&imported), read(&source));
            assert_eq!(without_producer(imported.clone()).as_ptr(), imported.as_ptr());
        }
    }

    #[test]
    fn gaps_and_append_times_are_accepted_only_in_an_import() {
        let whole = Unpacked::new(&without_producer(transactional(Codec::None)), 0).unwrap();
        let sparse = whole.retain(|record| record.offset % 2 == 0).unwrap().remove(0);
        let without_last = changed(&sparse, |header| header.last_offset_delta = i32::MAX);
        for batch in [date(sparse.clone(), 77), sparse, without_last] {
            assert!(check_imported(&batch).is_ok() && check(&batch).is_err());
        }
    }

    #[test]
    fn producers_markers_and_wrong_counts_are_rejected() {
        let good = without_producer(transactional(Codec::None));
        let rejected = |change: fn(&mut Header)| check_imported(&changed(&good, change)).unwrap_err();
        assert_eq!(rejected(|header| header.producer_id = 0), Error::ImportedProducer { id: 0 });
        assert_eq!(rejected(|header| header.attributes = 0x20), Error::Attributes { bits: CONTROL_BIT });
        assert_eq!(
            rejected(|header| header.attributes = 0x10),
            Error::Attributes { bits: TRANSACTIONAL_BIT }
        );
        assert!(matches!(rejected(|header| header.count = 0), Error::Count { .. }));
        assert!(matches!(rejected(|header| header.last_offset_delta = 4), Error::Count { .. }));
        assert!(matches!(rejected(|header| header.count = 5), Error::Record { .. }));
        assert!(matches!(check_imported(&good.slice(..good.len() - 1)), Err(Error::Length { .. })));
    }

    proptest! {
        #[test]
        fn an_accepted_uncompressed_batch_can_be_read(at in 0..700_usize, byte: u8) {
            let mut batch = without_producer(transactional(Codec::None)).to_vec();
            let at = 21 + at % (HEADER_BYTES + 120);
            batch[at] = byte;
            let batch = changed(&batch.into(), |_| {});
            if let Some(header) = check_imported(&batch).ok().filter(|it| it.codec() == Ok(Codec::None)) {
                prop_assert_eq!(read(&batch).len(), header.count as usize);
            }
        }
    }
}
