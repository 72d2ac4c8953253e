//! A Kinesis stream that has grown from one shard to two, with the sequence numbers and the iterator that a consumer has saved.

use std::io::{Read, Write};
use std::net::TcpStream;

use base64::prelude::{BASE64_STANDARD, Engine};
use caudal_harness::wait;
use serde_json::{Value, json};

use crate::compat::site::{Site, assert_includes};

/// A broker without a cluster key accepts any signature.
const AUTHORIZATION: &str = "AWS4-HMAC-SHA256 Credential=any/20260101/eu-west-1/kinesis/aws4_request, SignedHeaders=host, Signature=00";

struct Stream {
    address: String,
    name: String,
}

impl Stream {
    fn new(site: &Site, stage: &str) -> Stream {
        Stream { address: site.broker.ready("kinesis").unwrap().to_owned(), name: format!("clicks-{stage}") }
    }

    fn call(&self, operation: &str, mut request: Value) -> Value {
        request["StreamName"] = json!(self.name);
        let body = request.to_string();
        let request = format!(
            "POST / HTTP/1.1\r\nHost: {}\r\nAuthorization: {AUTHORIZATION}\r\nX-Amz-Target: Kinesis_20131202.{operation}\r\n\
             Content-Type: application/x-amz-json-1.1\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
            self.address,
            body.len()
        );
        let (mut socket, mut response) = (TcpStream::connect(&self.address).unwrap(), String::new());
        socket.set_read_timeout(Some(wait::PATIENCE)).unwrap();
        socket.write_all(request.as_bytes()).unwrap();
        socket.read_to_string(&mut response).unwrap();
        assert!(response.starts_with("HTTP/1.1 200"), "{operation}: {response}");
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    /// Returns the record's shard and sequence number.
    fn put(&self, key: &str, text: &str) -> Value {
        self.call("PutRecord", json!({"PartitionKey": key, "Data": BASE64_STANDARD.encode(text)}))
    }

    fn grow(&self, shards: usize) {
        self.call("UpdateShardCount", json!({"TargetShardCount": shards, "ScalingType": "UNIFORM_SCALING"}));
    }

    /// `side` is `AT` or `AFTER`.
    fn iterator(&self, side: &str, receipt: &Value) -> Value {
        let request = json!({
            "ShardId": receipt["ShardId"],
            "ShardIteratorType": format!("{side}_SEQUENCE_NUMBER"),
            "StartingSequenceNumber": receipt["SequenceNumber"],
        });
        self.call("GetShardIterator", request)["ShardIterator"].take()
    }

    /// The records up to the end of the shard.
    fn records(&self, mut iterator: Value) -> Vec<Value> {
        let mut records = Vec::new();
        while !iterator.is_null() {
            let mut page = self.call("GetRecords", json!({"ShardIterator": iterator}));
            let more = page["Records"].as_array_mut().unwrap();
            if more.is_empty() {
                break;
            }
            records.append(more);
            iterator = page["NextShardIterator"].take();
        }
        records
    }

    fn texts(&self, iterator: Value) -> Vec<String> {
        let data = |record: &Value| BASE64_STANDARD.decode(record["Data"].as_str().unwrap()).unwrap();
        self.records(iterator).iter().map(|record| String::from_utf8(data(record)).unwrap()).collect()
    }

    fn state(&self, receipts: &[Value]) -> Value {
        let records: Vec<_> =
            receipts.iter().map(|receipt| self.records(self.iterator("AT", receipt))).collect();
        json!({
            "records": records,
            "shards": self.call("ListShards", json!({})),
            "tags": self.call("ListTagsForStream", json!({})),
            "consumers": self.call("ListStreamConsumers", json!({})),
        })
    }
}

pub(super) fn write(site: &Site, stage: &str) -> Value {
    let stream = Stream::new(site, stage);
    stream.call("CreateStream", json!({"ShardCount": 1}));
    site.ok(format!("topic alter {} --set retention.ms=-1", stream.name));
    stream.call("AddTagsToStream", json!({"Tags": {"team": "web"}}));
    stream.call("RegisterStreamConsumer", json!({"ConsumerName": "dashboard"}));
    let parent = stream.put("a", "a1");
    stream.put("b", "b1");
    stream.grow(2);
    // The first record of each shard: the hashes of these keys lie in different halves.
    let receipts = [parent, stream.put("a", "a2"), stream.put("b", "b2")];
    stream.put("a", "a3");
    json!({"state": stream.state(&receipts), "iterator": stream.iterator("AFTER", &receipts[2]), "receipts": receipts})
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_of_a_grown_stream_resume_at_their_checkpoints() {
    super::upgrade("kinesis", async |site: &mut Site, stage: &str, saved: &Value| {
        let (stream, receipts) = (Stream::new(site, stage), saved["receipts"].as_array().unwrap());
        assert_includes(&stream.state(receipts), &saved["state"]);
        stream.put("a", "a4");
        stream.put("b", "b3");
        stream.grow(3);
        let newest = stream.put("a", "a5");
        assert_eq!(newest["ShardId"], "shardId-000000000003");

        site.kill_and_restart();
        let stream = Stream::new(site, stage);
        assert_eq!(stream.texts(stream.iterator("AFTER", &receipts[0])), ["b1"]);
        assert_eq!(stream.texts(stream.iterator("AFTER", &receipts[1])), ["a3", "a4"]);
        assert_eq!(stream.texts(saved["iterator"].clone()), ["b3"]);
        assert_eq!(stream.texts(stream.iterator("AT", &newest)), ["a5"]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_stream_keeps_its_form_of_sequence_numbers_through_a_restore() {
    super::upgrade("kinesis", async |site: &mut Site, stage: &str, saved: &Value| {
        let digits = |receipt: &Value| receipt["SequenceNumber"].as_str().unwrap().len();
        let (old, new) = (Stream::new(site, stage), Stream::new(site, &format!("{stage}-new")));
        new.call("CreateStream", json!({}));
        assert_eq!(digits(&new.put("a", "a1")), 51);

        let backup = site.broker.data().with_file_name(format!("backup-{stage}"));
        site.ok(format!("backup create {} --topic {}", backup.display(), old.name));
        old.call("DeleteStream", json!({"EnforceConsumerDeletion": true}));
        site.ok(format!("backup restore {} --topic {}", backup.display(), old.name));
        assert_eq!(old.texts(old.iterator("AFTER", &saved["receipts"][1])), ["a3"]);
        assert_eq!(digits(&old.put("a", "a4")), digits(&saved["receipts"][1]));
    })
    .await;
}
