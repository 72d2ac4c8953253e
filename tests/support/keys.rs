//! Writes keyed records, and reads them with `Get` and `Read`. Records are compared as `KEY=VALUE`, and tombstones as `KEY=NULL`.

use caudal_client::{Client, Codec, NewRecord};
use caudal_harness::wait;
use caudal_proto::v1::{self, ReadRequest, ReadResponse, StoredRecord};
use tonic::{Status, Streaming};

use crate::access::{Grpc, TOPIC};

/// A record of [`TOPIC`], from its text.
pub fn change(text: &str) -> NewRecord<'_> {
    match text.split_once('=').unwrap() {
        (key, "NULL") => NewRecord::tombstone(TOPIC, key),
        (key, value) => NewRecord::to(TOPIC).key(key).value(value),
    }
}

/// Returns when the records are committed.
pub async fn write_records(client: &Client, codec: Codec, records: impl IntoIterator<Item = NewRecord<'_>>) {
    let producer = client.producer().codec(codec).build().await.unwrap();
    let mut deliveries = Vec::new();
    for record in records {
        deliveries.push(producer.send(record).await.unwrap());
    }
    for delivery in deliveries {
        wait::done("a write", delivery).await.unwrap();
    }
}

/// Writes changes that are separated by spaces, each to its key's partition.
pub async fn write(client: &Client, changes: &str) {
    write_records(client, Codec::None, changes.split(' ').map(change)).await;
}

pub fn text(key: Option<&[u8]>, value: Option<&[u8]>) -> String {
    let [key, value] = [key, value].map(|bytes| String::from_utf8_lossy(bytes.unwrap_or(b"NULL")));
    format!("{key}={value}")
}

pub fn stored_text(stored: &StoredRecord) -> String {
    let record = stored.record.as_ref().unwrap();
    text(record.key.as_deref(), record.value.as_deref())
}

/// Keys are separated by spaces.
pub fn get_request(topic: &str, keys: &str) -> v1::GetRequest {
    let keys = keys.split_whitespace().map(|key| key.to_owned().into()).collect();
    v1::GetRequest { topic: topic.to_owned(), keys, max_scan_bytes: 0 }
}

pub fn whole_topic() -> ReadRequest {
    ReadRequest { topic: TOPIC.to_owned(), ..Default::default() }
}

pub fn history(key: &str) -> ReadRequest {
    ReadRequest { key: Some(key.to_owned().into()), ..whole_topic() }
}

pub fn newest_first(key: &str) -> ReadRequest {
    ReadRequest { newest_first: true, ..history(key) }
}

impl Grpc {
    /// The latest records of keys in [`TOPIC`], separated by spaces; `-` for a key without one.
    pub async fn latest(&self, keys: &str) -> Result<String, Status> {
        self.latest_in(TOPIC, keys).await
    }

    pub async fn latest_in(&self, topic: &str, keys: &str) -> Result<String, Status> {
        let response: v1::GetResponse = self.ask("Get", get_request(topic, keys)).await?;
        let texts =
            response.results.iter().map(|result| result.latest.as_ref().map_or("-".into(), stored_text));
        Ok(texts.collect::<Vec<_>>().join(" "))
    }

    pub async fn begin_read(&self, request: ReadRequest) -> Reading {
        let responses = wait::done("a read", self.open("Read", tokio_stream::once(request))).await.unwrap();
        Reading { responses, last: ReadResponse::default() }
    }

    /// The records of a read that ends by itself, separated by spaces, and its last cursor.
    pub async fn read_to_end(&self, request: ReadRequest) -> Result<(String, String), Status> {
        let mut reading = self.begin_read(request).await;
        let records = reading.until(|_| false).await?;
        Ok((records, reading.last.cursor))
    }
}

pub struct Reading {
    responses: Streaming<ReadResponse>,
    pub last: ReadResponse,
}

impl Reading {
    /// The records up to and including a response that satisfies the condition, or up to the end.
    pub async fn until(&mut self, condition: impl Fn(&ReadResponse) -> bool) -> Result<String, Status> {
        let reading = async {
            let mut records = Vec::new();
            while let Some(response) = self.responses.message().await? {
                records.extend(response.records.iter().map(stored_text));
                self.last = response;
                if condition(&self.last) {
                    break;
                }
            }
            Ok(records.join(" "))
        };
        wait::done("the responses of a read", reading).await
    }

    pub async fn next_records(&mut self) -> Result<String, Status> {
        self.until(|response| !response.records.is_empty()).await
    }
}
