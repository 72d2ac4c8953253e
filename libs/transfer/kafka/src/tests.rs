//! Tests against scripted brokers. `tests/engines/migration.py` uses Apache Kafka.

mod batches;
mod broker;
mod files;
mod groups;
mod logins;
mod routing;

use bytes::Bytes;
use caudal_proto::batch::{Builder, Codec, Producer, stamp};

use crate::{Partition, Uuid};

fn partition(index: i32) -> Partition {
    Partition { topic: "orders".to_owned(), topic_id: Uuid::nil(), index }
}

fn at(offset: i64, batch: &[u8]) -> Bytes {
    let mut batch = batch.to_vec();
    stamp(&mut batch, offset, 0);
    batch.into()
}

/// A batch with two records, which is transactional if it has a producer.
fn batch(offset: i64, producer: Option<i64>) -> Bytes {
    let mut builder = Builder::new();
    for _ in 0..2 {
        builder.push(1, None, Some(b"value"), []).unwrap();
    }
    let batch = match producer {
        Some(id) => builder.finish_transactional(Codec::None, Producer { id, epoch: 0, sequence: 0 }),
        None => builder.finish(Codec::None, None),
    };
    at(offset, &batch.unwrap())
}
