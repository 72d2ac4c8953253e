//! Operations on the Kinesis stream `orders`, and the records that tests put.

mod client;
pub mod secured;

use crate::api::Stage;
use base64::prelude::{BASE64_STANDARD, Engine};
use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::batch::{Builder, Codec};
use md5::{Digest, Md5};
use serde_json::{Value, json};

pub use self::client::{Client, Events, Outcome};

pub const LISTEN: &str = "kinesis.listen=127.0.0.1:0";
pub const CBOR: &str = "application/x-amz-cbor-1.1";
pub const ARN: &str = "arn:aws:kinesis:eu-west-1:000000000000:stream/orders";

/// A broker with the stream `orders`.
pub async fn start(shards: usize) -> (Stage, Client) {
    start_with(Fixture::new(), shards).await
}

pub async fn start_with(fixture: Fixture, shards: usize) -> (Stage, Client) {
    let stage = Stage::of(fixture.settings(&[LISTEN, crate::kafka::LISTEN])).await;
    let client = Client::to(&stage.broker);
    client.ok("CreateStream", json!({"ShardCount": shards})).await;
    (stage, client)
}

impl Client {
    pub async fn ok(&self, operation: &str, request: Value) -> Value {
        self.call(operation, request).await.unwrap_or_else(|error| panic!("{operation}: {error}"))
    }

    /// Returns the receipts.
    pub async fn put(&self, entries: &[Value]) -> Value {
        let mut response = self.ok("PutRecords", json!({"Records": entries})).await;
        assert_eq!(response["FailedRecordCount"], 0, "{response}");
        response["Records"].take()
    }

    /// Writes to partition 0.
    pub async fn put_texts(&self, texts: &[&str]) -> Value {
        self.put(&texts.iter().map(|text| routed(0, text)).collect::<Vec<_>>()).await
    }

    /// Writes to partition 0, and returns the sequence number.
    pub async fn checkpoint(&self, text: &str) -> Value {
        self.put_texts(&[text]).await[0]["SequenceNumber"].take()
    }

    pub async fn resume(&self, shard: usize, checkpoint: &Value) -> Outcome<Vec<String>> {
        Ok(self.drain(&mut self.iterator_at(shard, "AFTER_SEQUENCE_NUMBER", checkpoint).await?).await)
    }

    pub async fn grow(&self, shards: usize) -> Outcome {
        self.call("UpdateShardCount", json!({"TargetShardCount": shards, "ScalingType": "UNIFORM_SCALING"}))
            .await
    }

    /// Returns the consumer's ARN.
    pub async fn register(&self, name: &str) -> Value {
        self.ok("RegisterStreamConsumer", json!({"ConsumerName": name})).await["Consumer"]["ConsumerARN"]
            .take()
    }

    /// `at` is the sequence number or the time, if the type needs one.
    pub async fn iterator_at(&self, shard: usize, kind: &str, at: &Value) -> Outcome {
        let field = if at.is_string() { "StartingSequenceNumber" } else { "Timestamp" };
        let request = json!({"ShardId": shard_id(shard), "ShardIteratorType": kind, field: at});
        Ok(self.call("GetShardIterator", request).await?["ShardIterator"].take())
    }

    pub async fn iterator(&self, shard: usize, kind: &str) -> Value {
        self.iterator_at(shard, kind, &Value::Null).await.unwrap()
    }

    pub async fn get(&self, iterator: &Value) -> Outcome {
        self.call("GetRecords", json!({"ShardIterator": iterator})).await
    }

    /// Reads until the reader has caught up. The iterator becomes null at the end of a closed shard.
    pub async fn drain(&self, iterator: &mut Value) -> Vec<String> {
        let mut all = Vec::new();
        loop {
            let mut page = self.get(iterator).await.unwrap();
            all.extend(texts(&page));
            let previous = std::mem::replace(iterator, page["NextShardIterator"].take());
            assert_eq!(iterator.is_null(), page["ChildShards"].is_array());
            if page["MillisBehindLatest"] == 0 || previous == *iterator {
                return all;
            }
        }
    }

    pub async fn read(&self, shard: usize) -> Vec<String> {
        self.drain(&mut self.iterator(shard, "TRIM_HORIZON").await).await
    }
}

pub fn shard_id(number: usize) -> String {
    format!("shardId-{number:012}")
}

pub fn entry(key: &str, data: impl AsRef<[u8]>) -> Value {
    json!({"PartitionKey": key, "Data": BASE64_STANDARD.encode(data)})
}

pub fn routed(hash: u128, data: &str) -> Value {
    json!({"PartitionKey": "k", "ExplicitHashKey": hash.to_string(), "Data": BASE64_STANDARD.encode(data)})
}

/// An entry as the KPL writes it. Each record has the index of its key.
pub fn aggregate(keys: &[&str], records: &[(u64, &str)]) -> Value {
    use prost::encoding::{bytes, string, uint64};
    let mut message = Vec::new();
    keys.iter().for_each(|key| string::encode(1, &(*key).to_owned(), &mut message));
    for (key, data) in records {
        let mut record = Vec::new();
        uint64::encode(1, key, &mut record);
        string::encode(3, &(*data).to_owned(), &mut record);
        bytes::encode(3, &record, &mut message);
    }
    entry("a", [b"\xf3\x89\x9a\xc2", &message[..], &Md5::digest(&message)].concat())
}

/// One field of each item; empty if it is missing.
pub fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array().unwrap().iter().map(|item| item[field].as_str().unwrap_or_default()).collect()
}

/// The data of a response's records, without padding.
pub fn texts(page: &Value) -> Vec<String> {
    let text = |data| String::from_utf8_lossy(&BASE64_STANDARD.decode(data).unwrap()).trim().to_owned();
    column(&page["Records"], "Data").into_iter().map(text).collect()
}

pub fn with_header<T>(mut request: hyper::Request<T>, name: &'static str, value: &str) -> hyper::Request<T> {
    request.headers_mut().insert(name, value.parse().unwrap());
    request
}

#[track_caller]
pub fn assert_fails<T>(outcome: Outcome<T>, kind: &str, text: &str) {
    let error = outcome.err().unwrap_or("success".to_owned());
    assert!(
        error.starts_with(&format!("{kind}Exception: ")) && error.contains(text),
        "{error}; expected {kind}: {text}"
    );
}

/// Writes through Kafka's protocol: the records 0, 1, 2…, one second apart from 1,700,000,000.123.
pub async fn produce(stage: &Stage, keys: &[Option<&[u8]>]) {
    let mut batch = Builder::new();
    for (at, key) in (0..).zip(keys) {
        batch.push(1_700_000_000_123 + 1000 * at, *key, Some(format!("{at:99}").as_bytes()), []).unwrap();
    }
    let mut kafka = crate::kafka::client::Client::connect(&stage.broker).await;
    kafka.produce("orders", 0, batch.finish(Codec::Lz4, None).unwrap()).await;
}
