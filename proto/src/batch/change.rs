//! The changes that a broker makes to a batch before it is stored, if the topic is configured so.

use bytes::{Bytes, BytesMut};

use super::{Codec, Error, HEADER_BYTES, Header, compression};

/// The same batch with its records compressed by `codec`. If the codec does not make them smaller, they are not compressed.
///
/// # Errors
/// Errors of the header; [`Error::Inflate`]; [`Error::InflatesTooLarge`] if the records have more than `inflate_max` bytes;
/// [`Error::CodecNotBuilt`], [`Error::Deflate`].
pub fn recompress(batch: &Bytes, codec: Codec, inflate_max: usize) -> Result<Bytes, Error> {
    let header = Header::parse(batch)?;
    let before = header.codec()?;
    if before == codec {
        return Ok(batch.clone());
    }
    let (head, records) = batch.split_at_checked(HEADER_BYTES).unwrap_or((&batch[..], &[]));
    let mut plain = head.to_vec();
    match before {
        Codec::None => plain.extend_from_slice(records),
        before => plain.extend(compression::inflate(before, records, inflate_max)?),
    }
    if codec != Codec::None {
        let mut smaller = compression::deflate(codec, &plain, HEADER_BYTES)?;
        if smaller.len() < plain.len() {
            header.with_codec(codec).seal(&mut smaller);
            return Ok(smaller.into());
        }
    }
    header.with_codec(Codec::None).seal(&mut plain);
    Ok(plain.into())
}

/// The same batch with the leader's append time, in ms since the epoch, as the time of every record.
pub fn date(batch: Bytes, append_time: i64) -> Bytes {
    let Ok(header) = Header::parse(&batch) else { return batch };
    let mut batch = batch.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..]));
    header.with_append_time(append_time).seal(&mut batch);
    batch.freeze()
}

/// The same batch, for which [`Header::has_ids`] holds. It must have no producer, and its checksum must have been verified.
pub fn mark_ids(batch: Bytes) -> Bytes {
    let Ok(header) = Header::parse(&batch) else { return batch };
    let mut batch = batch.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..]));
    Header { base_sequence: super::header::IDS_SEQUENCE, ..header }.seal(&mut batch);
    batch.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{Builder, Producer, check, records, stamp};

    const MAX: usize = 1 << 20;

    fn batch(codec: Codec) -> Bytes {
        let mut builder = Builder::new();
        for at in 0..50 {
            builder.push(1000 + at, Some(b"key"), Some(&[b'x'; 100]), [("h", Some(&b"1"[..]))]).unwrap();
        }
        builder.finish(codec, Some(Producer { id: 7, epoch: 1, sequence: 5 })).unwrap()
    }

    fn read(batch: &Bytes) -> Vec<crate::batch::Record> {
        records(batch, MAX).unwrap().map(Result::unwrap).collect()
    }

    #[test]
    fn a_batch_is_the_same_in_every_codec() {
        for before in Codec::ALL {
            for after in Codec::ALL {
                let changed = recompress(&batch(before), after, MAX).unwrap();
                let header = check(&changed).unwrap();
                assert_eq!(header.codec(), Ok(after), "{before} to {after}");
                assert_eq!((header.producer_id, header.base_sequence, header.count), (7, 5, 50));
                assert_eq!(read(&changed), read(&batch(before)), "{before} to {after}");
            }
        }
        let too_large = recompress(&batch(Codec::Zstd), Codec::None, 100);
        assert_eq!(too_large, Err(Error::InflatesTooLarge { max: 100 }));
    }

    #[test]
    fn records_that_a_codec_makes_larger_stay_as_they_are() {
        let mut builder = Builder::new();
        builder.push(1, None, Some(b"x"), []).unwrap();
        let small = builder.finish(Codec::None, None).unwrap();
        assert_eq!(recompress(&small, Codec::Gzip, MAX).unwrap(), small);
    }

    #[test]
    fn the_time_of_a_batch_is_that_of_all_its_records() {
        for codec in Codec::ALL {
            let shared = batch(codec);
            let dated = date(shared.clone(), 77);
            assert_eq!(shared, batch(codec), "what others hold does not change");
            assert!(read(&dated).iter().all(|record| record.timestamp == 77));
            assert_eq!(read(&dated).len(), 50);
            assert_eq!(date(dated.clone(), 78), date(shared, 78));
            let mut stamped = dated.to_vec();
            stamp(&mut stamped, 10, 3);
            assert_eq!(read(&stamped.into())[1].offset, 11);
        }
        assert_eq!(date(Bytes::from_static(b"no batch"), 1), b"no batch"[..]);
    }
}
