//! The control batch that ends a transaction in a partition.

use bytes::Bytes;

use super::header::{CONTROL_BIT, TRANSACTIONAL_BIT};
use super::{Builder, Codec, HEADER_BYTES, Header, Producer, layout};

/// The end of a transaction, in Kafka's format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    /// The producer whose transaction ends.
    pub producer_id: i64,
    /// Its epoch from here on.
    pub epoch: i16,
    /// The number of the transaction. Kafka has the coordinator's epoch in this field.
    pub number: i32,
    /// Whether the transaction is committed or aborted.
    pub commit: bool,
}

impl Marker {
    /// The batch, with one control record.
    pub fn to_batch(self, timestamp: i64) -> Bytes {
        let key = [0, 0, 0, u8::from(self.commit)];
        let value = [&[0, 0][..], &self.number.to_be_bytes()].concat();
        let mut builder = Builder::new();
        let producer = Producer { id: self.producer_id, epoch: self.epoch, sequence: 0 };
        let batch = builder
            .push(timestamp, Some(&key), Some(&value), [])
            .and_then(|_| builder.finish(Codec::None, Some(producer)));
        let mut batch = batch.expect("invariant: one small record is a valid batch").to_vec();
        let header = Header::parse(&batch).expect("invariant: the batch was just built");
        Header { attributes: (TRANSACTIONAL_BIT | CONTROL_BIT) as i16, base_sequence: -1, ..header }
            .seal(&mut batch);
        batch.into()
    }

    /// The marker in a batch; `None` for any other batch. The checksum is not verified.
    pub fn parse(batch: &[u8]) -> Option<Marker> {
        let header = Header::parse(batch).ok().filter(Header::is_control)?;
        let record = layout::take_record(&mut batch.get(HEADER_BYTES..)?).ok()?;
        let (&[0, 0, 0, commit @ 0..=1], &[0, 0, a, b, c, d]) = (record.key?, record.value?) else {
            return None;
        };
        let number = i32::from_be_bytes([a, b, c, d]);
        Some(Marker {
            producer_id: header.producer_id,
            epoch: header.producer_epoch,
            number,
            commit: commit == 1,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::check;

    #[test]
    fn a_marker_is_a_valid_control_batch_and_no_prefix_of_it_is_one() {
        for commit in [false, true] {
            let marker = Marker { producer_id: 1 << 62, epoch: 3, number: -7, commit };
            let batch = marker.to_batch(1000);
            let header = check(&batch).unwrap();
            assert!(header.is_control() && header.is_transactional() && header.count == 1);
            assert_eq!(Marker::parse(&batch), Some(marker));
            assert!((0..batch.len()).all(|length| Marker::parse(&batch[..length]).is_none()));
        }
    }
}
