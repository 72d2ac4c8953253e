//! gRPC requests for the tests of permissions.

use caudal_proto::v1::{self, TopicRef};

use crate::api::named;

/// A message with these fields, and the defaults of the others.
#[macro_export]
macro_rules! with {
    ($($path:ident)::+ { $($field:ident: $value:expr),* $(,)? }) => {{
        #[allow(clippy::needless_update, clippy::useless_conversion, reason = "it depends on the message")]
        let message = $($path)::+ { $($field: $value.into(),)* ..Default::default() };
        message
    }};
}

pub fn record() -> bytes::Bytes {
    crate::batches::batch(&[&[7; 1000]], caudal_proto::batch::Codec::None)
}

pub fn produce(topic: &str) -> v1::ProduceRequest {
    let data = Some(v1::produce_item::Data::Batch(record()));
    v1::ProduceRequest {
        items: vec![v1::ProduceItem { topic: Some(named(topic)), partition: Some(0), data }],
        acks: 0,
    }
}

/// The messages that open a fetch stream and subscribe to these topics.
pub fn subscribe(topics: &[&str]) -> Vec<v1::FetchStreamRequest> {
    use v1::fetch_stream_request::Message::{Open, Subscribe};
    let open = Open(v1::FetchOpen { credit_bytes: 1 << 20, heartbeat_ms: 30_000, ..Default::default() });
    let subscriptions = (0..).zip(topics).map(|(subscription, topic)| {
        Subscribe(v1::FetchSubscribe {
            subscription,
            topic: Some(named(topic)),
            partition: Some(0),
            ..Default::default()
        })
    });
    [open]
        .into_iter()
        .chain(subscriptions)
        .map(|message| v1::FetchStreamRequest { message: Some(message) })
        .collect()
}

pub fn write_request(topic: &TopicRef, partitions: &[i32], value: &str) -> v1::ProduceRequest {
    let records = vec![v1::Record { value: Some(value.to_owned().into()), ..Default::default() }];
    let data = Some(v1::produce_item::Data::Records(v1::PlainRecords { records }));
    let item = |partition: &i32| v1::ProduceItem {
        topic: Some(topic.clone()),
        partition: Some(*partition),
        data: data.clone(),
    };
    v1::ProduceRequest { items: partitions.iter().map(item).collect(), acks: 0 }
}

pub fn read_request(topic: &TopicRef, partitions: &[i32], offset: i64) -> v1::FetchRequest {
    let item = |partition: &i32| v1::FetchItem {
        topic: Some(topic.clone()),
        partition: Some(*partition),
        offset,
        ..Default::default()
    };
    v1::FetchRequest {
        items: partitions.iter().map(item).collect(),
        format: v1::FetchFormat::Records.into(),
        ..Default::default()
    }
}
