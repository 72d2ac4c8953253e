//! The Kinesis listener. `tests/kinesis/` runs the official clients.

mod access;
mod admin;
mod bad_input;
mod budgets;
mod checkpoints;
mod client;
mod details;
mod firehose;
mod growth;
mod records;
mod secured;
mod subscriptions;
mod tiered;
mod validation;

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::api::Stage;
use md5::{Digest, Md5};
use serde_json::{Value, json};

use self::client::{Client, Outcome};

const LISTEN: &str = "kinesis.listen=127.0.0.1:0";
const CBOR: &str = "application/x-amz-cbor-1.1";
const ARN: &str = "arn:aws:kinesis:eu-west-1:000000000000:stream/orders";

/// A broker with the stream `orders`.
async fn start(shards: usize) -> (Stage, Client) {
    let stage = Stage::with(&[LISTEN, caudal_tests::kafka::LISTEN]).await;
    let client = Client::to(&stage.broker);
    client.ok("CreateStream", json!({"ShardCount": shards})).await;
    (stage, client)
}

impl Client {
    async fn ok(&self, operation: &str, request: Value) -> Value {
        self.call(operation, request).await.unwrap_or_else(|error| panic!("{operation}: {error}"))
    }

    /// Returns the receipts.
    async fn put(&self, entries: &[Value]) -> Value {
        let mut response = self.ok("PutRecords", json!({"Records": entries})).await;
        assert_eq!(response["FailedRecordCount"], 0, "{response}");
        response["Records"].take()
    }

    /// Writes to partition 0.
    async fn put_texts(&self, texts: &[&str]) -> Value {
        self.put(&texts.iter().map(|text| routed(0, text)).collect::<Vec<_>>()).await
    }

    async fn grow(&self, shards: usize) -> Outcome {
        self.call("UpdateShardCount", json!({"TargetShardCount": shards, "ScalingType": "UNIFORM_SCALING"}))
            .await
    }

    /// Returns the consumer's ARN.
    async fn register(&self, name: &str) -> Value {
        self.ok("RegisterStreamConsumer", json!({"ConsumerName": name})).await["Consumer"]["ConsumerARN"]
            .take()
    }

    /// `at` is the sequence number or the time, if the type needs one.
    async fn iterator_at(&self, shard: usize, kind: &str, at: &Value) -> Outcome {
        let field = if at.is_string() { "StartingSequenceNumber" } else { "Timestamp" };
        let request = json!({"ShardId": shard_id(shard), "ShardIteratorType": kind, field: at});
        Ok(self.call("GetShardIterator", request).await?["ShardIterator"].take())
    }

    async fn iterator(&self, shard: usize, kind: &str) -> Value {
        self.iterator_at(shard, kind, &Value::Null).await.unwrap()
    }

    async fn get(&self, iterator: &Value) -> Outcome {
        self.call("GetRecords", json!({"ShardIterator": iterator})).await
    }

    /// Reads until the reader has caught up. The iterator becomes null at the end of a closed shard.
    async fn drain(&self, iterator: &mut Value) -> Vec<String> {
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

    async fn read(&self, shard: usize) -> Vec<String> {
        self.drain(&mut self.iterator(shard, "TRIM_HORIZON").await).await
    }
}

fn shard_id(number: usize) -> String {
    format!("shardId-{number:012}")
}

fn entry(key: &str, data: impl AsRef<[u8]>) -> Value {
    json!({"PartitionKey": key, "Data": BASE64_STANDARD.encode(data)})
}

fn routed(hash: u128, data: &str) -> Value {
    json!({"PartitionKey": "k", "ExplicitHashKey": hash.to_string(), "Data": BASE64_STANDARD.encode(data)})
}

/// An entry as the KPL writes it. Each record has the index of its key.
fn aggregate(keys: &[&str], records: &[(u64, &str)]) -> Value {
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
fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array().unwrap().iter().map(|item| item[field].as_str().unwrap_or_default()).collect()
}

/// The data of a response's records, without padding.
fn texts(page: &Value) -> Vec<String> {
    let text = |data| String::from_utf8_lossy(&BASE64_STANDARD.decode(data).unwrap()).trim().to_owned();
    column(&page["Records"], "Data").into_iter().map(text).collect()
}

fn with_header<T>(mut request: hyper::Request<T>, name: &'static str, value: &str) -> hyper::Request<T> {
    request.headers_mut().insert(name, value.parse().unwrap());
    request
}

#[track_caller]
fn assert_fails<T>(outcome: Outcome<T>, kind: &str, text: &str) {
    let error = outcome.err().unwrap_or("success".to_owned());
    assert!(
        error.starts_with(&format!("{kind}Exception: ")) && error.contains(text),
        "{error}; expected {kind}: {text}"
    );
}
