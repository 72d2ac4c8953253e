//! The API as a client of another language sees it: generated stubs, nothing of the SDK.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::ops::Deref;

use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::v1::fetch_service_client::FetchServiceClient;
use caudal_proto::v1::metadata_service_client::MetadataServiceClient;
use caudal_proto::v1::produce_service_client::ProduceServiceClient;
use caudal_proto::v1::topic_service_client::TopicServiceClient;
use caudal_proto::v1::{
    self, Acks, FetchFormat, FetchItem, FetchRequest, FetchResult, ListOffsetsItem, ListOffsetsRequest,
    NewTopic, OffsetAnchor, PlainRecords, ProduceItem, ProduceRequest, Reason, Receipt, Record, TopicRef,
    list_offsets_item, produce_item, produce_result, topic_ref,
};
use tonic::transport::Channel;

/// The largest message: a fetch answers with up to 16 MiB of batches.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// The broker never closes stalled connections during a test. Whatever waits for that, waits until the test fails.
pub const NO_STALL_TIMEOUT: &str = "stall_timeout_ms=3600000";

/// A single broker and a connection to it. It dereferences to the broker, so `stage.ok("topic list")` works.
pub struct Stage {
    pub broker: Broker,
    pub api: Api,
}

impl Deref for Stage {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.broker
    }
}

impl Stage {
    pub async fn of(fixture: Fixture) -> Stage {
        let broker = fixture.broker();
        Stage { api: Api::connect(&broker).await, broker }
    }

    /// With these settings of its configuration.
    pub async fn with(settings: &[&str]) -> Stage {
        Stage::of(Fixture::new().settings(settings)).await
    }

    pub async fn new() -> Stage {
        Stage::with(&[]).await
    }

    /// `kill -9` and a start on the same directory and port. Waits until the broker is usable.
    pub async fn crash(&mut self) {
        self.broker.kill().expect("a broker can be killed");
        self.restart().await;
        self.broker.wait_until_usable();
    }

    /// Waits only until the broker is ready, because a partition may be damaged.
    pub async fn restart(&mut self) {
        self.broker.restart().expect("the broker starts again");
        self.api = Api::connect(&self.broker).await;
    }
}

/// One connection.
#[derive(Clone)]
pub struct Api {
    pub topics: TopicServiceClient<Channel>,
    pub produce: ProduceServiceClient<Channel>,
    pub fetch: FetchServiceClient<Channel>,
    pub metadata: MetadataServiceClient<Channel>,
}

impl Api {
    pub async fn connect(broker: &Broker) -> Api {
        Api::connect_from(broker, Ipv4Addr::LOCALHOST).await
    }

    /// The same from another address of this machine: to the broker, another client.
    pub async fn connect_from(broker: &Broker, client: Ipv4Addr) -> Api {
        Api::connect_to(broker.uri(), client).await
    }

    /// The same to a broker at an address that is a URI.
    pub async fn connect_to(uri: String, client: Ipv4Addr) -> Api {
        let endpoint = Channel::from_shared(uri).expect("an address is a URI");
        let endpoint = endpoint.local_address(Some(client.into()));
        Api::over(endpoint.connect().await.expect("a broker that is ready takes connections"))
    }

    pub fn over(channel: Channel) -> Api {
        Api {
            topics: TopicServiceClient::new(channel.clone()),
            produce: ProduceServiceClient::new(channel.clone()).max_encoding_message_size(MESSAGE_BYTES_MAX),
            fetch: FetchServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX),
            metadata: MetadataServiceClient::new(channel),
        }
    }

    /// Creates a topic that must not exist, and returns its id once it accepts writes.
    pub async fn create(&self, name: &str, partitions: i32, configs: &[(&str, &str)]) -> Vec<u8> {
        let result = self.try_create(name, Some(partitions), configs).await;
        assert_eq!(result.error, None, "{name}");
        self.wait_until_led(name).await;
        result.topic_id.to_vec()
    }

    /// Waits until every partition of a topic has a leader, and those that this broker leads accept writes.
    pub async fn wait_until_led(&self, topic: &str) {
        wait::until_async("the topic has its leaders", async || {
            let request = v1::GetMetadataRequest { topics: vec![named(topic)] };
            let mut metadata = self.metadata.clone().get_metadata(request).await?.into_inner();
            let partitions = wait::that(metadata.topics.remove(0), |topic| {
                topic.error.is_none()
                    && topic.partitions.iter().all(|partition| partition.leader_node.is_some())
            })?
            .partitions;
            let at = Some(list_offsets_item::At::Anchor(OffsetAnchor::End.into()));
            let own = partitions.iter().filter(|partition| partition.leader_node() == metadata.node_id);
            let items = own.map(|own| ListOffsetsItem {
                topic: Some(named(topic)),
                partition: Some(own.partition),
                at,
            });
            let response =
                self.fetch.clone().list_offsets(ListOffsetsRequest { items: items.collect() }).await?;
            wait::equal(response.into_inner().results.into_iter().find_map(|result| result.error), None)
        })
        .await;
    }

    pub async fn try_create(
        &self,
        name: &str,
        partitions: Option<i32>,
        configs: &[(&str, &str)],
    ) -> v1::CreateTopicResult {
        let configs: HashMap<String, String> =
            configs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        let topic = NewTopic { name: name.to_owned(), partitions, configs, ..NewTopic::default() };
        let request = v1::CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        let answer = self.topics.clone().create_topics(request).await.expect("create answers");
        answer.into_inner().results.remove(0)
    }

    /// Produces one item with `acks=all`; its receipt or the reason against it.
    pub async fn send(
        &self,
        topic: &str,
        partition: i32,
        data: produce_item::Data,
    ) -> Result<Receipt, Refused> {
        let item = ProduceItem { topic: Some(named(topic)), partition: Some(partition), data: Some(data) };
        let request = ProduceRequest { acks: Acks::All as i32, items: vec![item] };
        let answer = self.produce.clone().produce(request).await.expect("produce answers");
        match answer.into_inner().results.remove(0).result.expect("a result") {
            produce_result::Result::Receipt(receipt) => Ok(receipt),
            produce_result::Result::Error(error) => Err(Refused::from(error)),
        }
    }

    /// Produces plain records of these values, without keys.
    pub async fn send_values(&self, topic: &str, partition: i32, values: &[&str]) -> Receipt {
        let records =
            values.iter().map(|v| Record { value: Some(v.as_bytes().to_vec().into()), ..Default::default() });
        let data = produce_item::Data::Records(PlainRecords { records: records.collect() });
        self.send(topic, partition, data).await.expect("plain records are taken")
    }

    /// Produces one raw batch.
    pub async fn send_batch(
        &self,
        topic: &str,
        partition: i32,
        batch: impl Into<bytes::Bytes>,
    ) -> Result<Receipt, Refused> {
        self.send(topic, partition, produce_item::Data::Batch(batch.into())).await
    }

    /// One fetch that answers at once.
    pub async fn fetch_now(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        format: FetchFormat,
    ) -> FetchResult {
        let item =
            FetchItem { topic: Some(named(topic)), partition: Some(partition), offset, ..Default::default() };
        let request = FetchRequest { items: vec![item], format: format as i32, ..Default::default() };
        let answer = self.fetch.clone().fetch(request).await.expect("fetch answers");
        answer.into_inner().results.remove(0)
    }

    /// Every record from the log's start to its end, as offset and value.
    pub async fn read_all(&self, topic: &str, partition: i32) -> Vec<(i64, String)> {
        let end = self.offset(topic, partition, OffsetAnchor::End).await;
        let mut next = self.offset(topic, partition, OffsetAnchor::Start).await;
        let mut all = Vec::new();
        while next < end {
            let result = self.fetch_now(topic, partition, next, FetchFormat::Records).await;
            assert_eq!(result.error, None, "{topic}:{partition} from {next}");
            assert!(!result.records.is_empty(), "{topic}:{partition}: nothing at {next}, the end is {end}");
            for record in result.records {
                next = record.offset + 1;
                let value = record.record.and_then(|r| r.value).unwrap_or_default();
                all.push((record.offset, String::from_utf8_lossy(&value).into_owned()));
            }
        }
        all
    }

    /// The first offset, or the one after the last.
    pub async fn offset(&self, topic: &str, partition: i32, anchor: OffsetAnchor) -> i64 {
        self.list_offset(topic, partition, list_offsets_item::At::Anchor(anchor as i32)).await.0
    }

    /// Offset and timestamp of a place in the log.
    pub async fn list_offset(&self, topic: &str, partition: i32, at: list_offsets_item::At) -> (i64, i64) {
        let item = ListOffsetsItem { topic: Some(named(topic)), partition: Some(partition), at: Some(at) };
        let request = ListOffsetsRequest { items: vec![item] };
        let result = self.fetch.clone().list_offsets(request).await.expect("an answer").into_inner();
        assert_eq!(result.results[0].error, None, "{topic}:{partition}");
        (result.results[0].offset, result.results[0].timestamp_ms)
    }
}

/// A topic by its name.
pub fn named(name: &str) -> TopicRef {
    TopicRef { topic: Some(topic_ref::Topic::Name(name.to_owned())) }
}

/// A refusal, as tests look at it.
#[derive(Debug, Clone, PartialEq)]
pub struct Refused {
    pub reason: Reason,
    pub message: String,
    pub metadata: HashMap<String, String>,
    pub retriable: bool,
}

impl From<v1::PartitionError> for Refused {
    fn from(error: v1::PartitionError) -> Refused {
        Refused {
            reason: error.reason(),
            message: error.message.clone(),
            metadata: error.metadata.into_iter().collect(),
            retriable: error.retriable,
        }
    }
}

/// The reason of an answer that must be a refusal.
pub fn reason(error: &Option<v1::PartitionError>) -> Reason {
    error.as_ref().map_or(Reason::Unspecified, v1::PartitionError::reason)
}
