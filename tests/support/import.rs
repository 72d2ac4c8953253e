//! Batches for topics in import mode.

use bytes::Bytes;
use caudal_client::IMPORT_SOURCE;
use caudal_proto::batch::{self, Builder, Codec, Producer, Unpacked};

pub const SOURCE: (&str, &str) = (IMPORT_SOURCE, "kafka:cluster:topic");

/// A batch with records at these offsets. The offset is each record's timestamp, and its value unless that is a multiple of 100,
/// which is a tombstone. All have one key.
pub fn at(offsets: &[i64], codec: Codec) -> Bytes {
    let mut builder = Builder::new();
    for offset in offsets[0]..=offsets[offsets.len() - 1] {
        let value = Some(offset.to_string()).filter(|_| offset % 100 != 0);
        builder.push(offset, Some(&[b'k'; 200]), value.as_deref().map(str::as_bytes), []).unwrap();
    }
    let producer = Producer { id: 1, epoch: 0, sequence: 0 };
    let mut whole = builder.finish_transactional(codec, producer).unwrap().to_vec();
    batch::stamp(&mut whole, offsets[0], 77);
    let kept =
        Unpacked::new(&whole.into(), 1 << 20).unwrap().retain(|record| offsets.contains(&record.offset));
    batch::without_producer(kept.unwrap().remove(0))
}
