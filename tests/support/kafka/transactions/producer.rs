//! A transactional producer that writes to the topic `t` and commits offsets of the group `g`. It retries as real clients do.

use std::collections::BTreeMap;

use bytes::Bytes;
use caudal_harness::wait;
use caudal_kafka::messages::{
    add_offsets_to_txn, add_partitions_to_txn, end_txn, init_producer_id, produce, txn_offset_commit,
};
use caudal_kafka::{ErrorCode, Request, read_response};
use caudal_proto::batch::{self, Builder, Codec};

use crate::api::Stage;
use crate::batches::WHEN;
use crate::kafka::client::{Client, produce_request};

/// Longer than any test.
pub const HOUR_MS: i32 = 3_600_000;

/// The codes after which clients repeat a request.
pub const TEMPORARY: [ErrorCode; 7] = [
    ErrorCode::REQUEST_TIMED_OUT,
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::NOT_COORDINATOR,
    ErrorCode::CONCURRENT_TRANSACTIONS,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// The first versions that have transactions.
    Oldest,
    /// The last versions before KIP-890.
    Old,
    Kip890,
}

impl Protocol {
    pub const ALL: [Protocol; 3] = [Protocol::Oldest, Protocol::Old, Protocol::Kip890];

    /// The one of three values that belongs to this protocol.
    pub fn select<T: Copy>(self, values: [T; 3]) -> T {
        values[self as usize]
    }
}

pub struct Producer {
    /// The brokers, which it tries in turn. It is connected to the first.
    addresses: Vec<String>,
    client: Client,
    protocol: Protocol,
    name: String,
    pub id: i64,
    pub epoch: i16,
    pub sequences: BTreeMap<i32, i32>,
    /// Whether each record has its value as its key.
    pub has_keys: bool,
}

impl Producer {
    /// A producer that is not initialized.
    pub async fn connect(stage: &Stage, protocol: Protocol, name: &str) -> Producer {
        Producer::connect_to(vec![stage.broker.ready("kafka").unwrap().to_owned()], protocol, name).await
    }

    pub async fn connect_to(addresses: Vec<String>, protocol: Protocol, name: &str) -> Producer {
        let client = Client::connect_to(&addresses[0]).await;
        Producer {
            addresses,
            client,
            protocol,
            name: name.into(),
            id: -1,
            epoch: -1,
            sequences: BTreeMap::new(),
            has_keys: false,
        }
    }

    pub async fn start(stage: &Stage, protocol: Protocol, name: &str) -> Producer {
        let mut producer = Producer::connect(stage, protocol, name).await;
        assert_eq!(producer.init(HOUR_MS).await, ErrorCode::NONE);
        producer
    }

    /// Changes to a new connection, and returns the previous one.
    pub async fn reconnect(&mut self, stage: &Stage) -> Client {
        self.move_to(vec![stage.broker.ready("kafka").unwrap().to_owned()]).await
    }

    pub async fn move_to(&mut self, addresses: Vec<String>) -> Client {
        self.addresses = addresses;
        std::mem::replace(&mut self.client, Client::connect_to(&self.addresses[0]).await)
    }

    async fn call<R: Request>(
        &mut self,
        versions: [i16; 3],
        request: &R,
        code: impl Fn(&R::Response) -> ErrorCode,
    ) -> (ErrorCode, R::Response) {
        let version = self.protocol.select(versions);
        wait::until_async(&format!("{:?} gets a final response", R::API), async || {
            self.client.send(version, request).await;
            // The coordinator closes a connection that was accepted before it was elected.
            let Some(frame) = self.client.frame().await else {
                self.client = Client::connect_to(&self.addresses[0]).await;
                return Err("the connection was closed".into());
            };
            let (_, response) = read_response(version, frame).unwrap();
            if !TEMPORARY.contains(&code(&response)) {
                return Ok((code(&response), response));
            }
            self.addresses.rotate_left(1);
            self.client = Client::connect_to(&self.addresses[0]).await;
            Err(code(&response).into())
        })
        .await
    }

    fn continue_as(&mut self, id: i64, epoch: i16) {
        if (id, epoch) != (self.id, self.epoch) {
            (self.id, self.epoch, self.sequences) = (id, epoch, BTreeMap::new());
        }
    }

    pub async fn init(&mut self, transaction_timeout_ms: i32) -> ErrorCode {
        let request = init_producer_id::Request {
            transactional_id: Some(self.name.as_str().into()),
            transaction_timeout_ms,
            producer_id: self.id,
            producer_epoch: self.epoch,
        };
        let (code, response) = self.call([0, 4, 5], &request, |response| response.error_code).await;
        if code == ErrorCode::NONE {
            self.continue_as(response.producer_id, response.producer_epoch);
        }
        code
    }

    pub fn add_request(&self, topics: &[(&str, i32)]) -> add_partitions_to_txn::Request {
        let topic = |(name, partition): &(&str, i32)| add_partitions_to_txn::Topic {
            name: (*name).into(),
            partitions: vec![*partition],
        };
        add_partitions_to_txn::Request {
            v3_and_below_transactional_id: self.name.as_str().into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: topics.iter().map(topic).collect(),
            ..Default::default()
        }
    }

    pub async fn add(&mut self, topics: &[(&str, i32)]) -> Vec<ErrorCode> {
        let codes = |response: &add_partitions_to_txn::Response| -> Vec<ErrorCode> {
            let results = response.results_by_topic_v3_and_below.iter();
            results.map(|topic| topic.results_by_partition[0].partition_error_code).collect()
        };
        codes(&self.call([0, 3, 3], &self.add_request(topics), |response| codes(response)[0]).await.1)
    }

    /// The next batch for a partition.
    pub fn batch(&self, partition: i32, value: &str) -> Bytes {
        let sequence = self.sequences.get(&partition).copied().unwrap_or(0);
        let mut builder = Builder::new();
        builder.push(WHEN, self.has_keys.then_some(value.as_bytes()), Some(value.as_bytes()), []).unwrap();
        let producer = batch::Producer { id: self.id, epoch: self.epoch, sequence };
        builder.finish_transactional(Codec::None, producer).unwrap()
    }

    /// Sends a record without adding its partition first.
    pub async fn produce(&mut self, partition: i32, value: &str) -> ErrorCode {
        let request = produce::Request {
            transactional_id: Some(self.name.as_str().into()),
            ..produce_request("t", -1, &[(partition, self.batch(partition, value))])
        };
        let code = |response: &produce::Response| response.responses[0].partition_responses[0].error_code;
        let (code, _) = self.call([3, 11, 12], &request, code).await;
        *self.sequences.entry(partition).or_default() += i32::from(code == ErrorCode::NONE);
        code
    }

    pub async fn write(&mut self, partition: i32, value: &str) {
        if self.protocol != Protocol::Kip890 {
            assert_eq!(self.add(&[("t", partition)]).await, [ErrorCode::NONE]);
        }
        assert_eq!(self.produce(partition, value).await, ErrorCode::NONE, "{:?}", self.protocol);
    }

    pub async fn add_group(&mut self) -> ErrorCode {
        let request = add_offsets_to_txn::Request {
            transactional_id: self.name.as_str().into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id: "g".into(),
        };
        self.call([0, 4, 4], &request, |response| response.error_code).await.0
    }

    pub fn offsets_request(&self, offsets: &[(i32, i64)]) -> txn_offset_commit::Request {
        let partition = |&(partition_index, committed_offset): &(i32, i64)| txn_offset_commit::Partition {
            partition_index,
            committed_offset,
            ..Default::default()
        };
        let partitions = offsets.iter().map(partition).collect();
        txn_offset_commit::Request {
            transactional_id: self.name.as_str().into(),
            group_id: "g".into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![txn_offset_commit::Topic { name: "t".into(), partitions, ..Default::default() }],
            ..Default::default()
        }
    }

    /// Sends offsets without adding the group first. Topic ids select the newest version.
    pub async fn send_offsets(&mut self, request: &txn_offset_commit::Request) -> ErrorCode {
        let newest = if request.topics[0].topic_id.is_nil() { 5 } else { 6 };
        self.call([0, 4, newest], request, |response| response.topics[0].partitions[0].error_code).await.0
    }

    pub async fn commit_offset(&mut self, partition: i32, offset: i64) {
        if self.protocol != Protocol::Kip890 {
            assert_eq!(self.add_group().await, ErrorCode::NONE);
        }
        assert_eq!(self.send_offsets(&self.offsets_request(&[(partition, offset)])).await, ErrorCode::NONE);
    }

    pub fn end_request(&self, committed: bool) -> end_txn::Request {
        let transactional_id = self.name.as_str().into();
        end_txn::Request { transactional_id, producer_id: self.id, producer_epoch: self.epoch, committed }
    }

    pub async fn send_end(&mut self, request: &end_txn::Request) -> ErrorCode {
        let (code, response) = self.call([0, 4, 5], request, |response| response.error_code).await;
        if code == ErrorCode::NONE && self.protocol == Protocol::Kip890 {
            self.continue_as(response.producer_id, response.producer_epoch);
        }
        code
    }

    pub async fn end(&mut self, committed: bool) -> ErrorCode {
        self.send_end(&self.end_request(committed)).await
    }

    pub async fn commit(&mut self) {
        assert_eq!(self.end(true).await, ErrorCode::NONE, "{:?}", self.protocol);
    }

    pub async fn abort(&mut self) {
        assert_eq!(self.end(false).await, ErrorCode::NONE, "{:?}", self.protocol);
    }
}
