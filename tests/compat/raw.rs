//! Record batches as they travel, taken from a partition's leader and given to it byte for byte.

use bytes::Bytes;
use caudal_client::Client;
use caudal_client::administration::topics::{OffsetSpec, PartitionScope};
use caudal_harness::wait;
use caudal_proto::batch;
use caudal_proto::v1::fetch_service_client::FetchServiceClient;
use caudal_proto::v1::produce_service_client::ProduceServiceClient;
use caudal_proto::v1::{
    FetchItem, FetchRequest, InitProducerRequest, PartitionError, ProduceItem, ProduceRequest, Receipt,
    TopicRef, produce_item, produce_result, topic_ref,
};
use tonic::transport::Channel;

/// Above the largest answer.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// What a partition's leader said, or that it is to be asked again: leadership may be on its way to another broker.
enum Said<T> {
    Done(T),
    Later(PartitionError),
}

/// A place for batches.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
}

impl Place<'_> {
    fn topic(&self) -> Option<TopicRef> {
        Some(TopicRef { topic: Some(topic_ref::Topic::Name(self.topic.to_owned())) })
    }

    /// Asks the leader until it has an answer.
    async fn ask<T>(&self, client: &Client, question: impl AsyncFn(Channel) -> Said<T>) -> T {
        wait::until_async(&format!("the leader of {self:?} responds"), async || {
            match question(self.leader(client).await.ok_or("no leader")?).await {
                Said::Done(answer) => Ok(answer),
                Said::Later(error) => Err(error.into()),
            }
        })
        .await
    }

    async fn leader(&self, client: &Client) -> Option<Channel> {
        let admin = client.admin();
        let partitions = admin.partition_states(PartitionScope::Topic(self.topic)).await.unwrap();
        let node = partitions.iter().find(|found| found.partition == self.partition)?.leader_node?;
        let nodes = admin.describe_cluster().await.unwrap().nodes;
        let address = nodes.into_iter().find(|found| found.node_id == node)?.address;
        Channel::from_shared(format!("http://{address}")).unwrap().connect().await.ok()
    }

    /// The first offset, and the one after the last, as the leader says.
    pub(crate) async fn ends(&self, client: &Client) -> (i64, i64) {
        let admin = client.admin();
        let mut ends = [OffsetSpec::Start, OffsetSpec::End].into_iter().map(async |end| {
            let mut found = admin.list_offsets(self.topic, &[self.partition], end).await.unwrap();
            found.remove(0).1.unwrap().offset.unwrap()
        });
        (ends.next().unwrap().await, ends.next().unwrap().await)
    }

    /// The whole batches with the offsets from `from` to before `to`. They end earlier if the last offsets were skipped.
    pub(crate) async fn batches(&self, client: &Client, from: i64, to: i64) -> Vec<Bytes> {
        let mut found: Vec<Bytes> = Vec::new();
        let mut next = from;
        while next < to {
            let more = self.ask(client, async |channel| self.fetch(channel, next).await).await;
            let Some(last) = more.last() else { break };
            next = batch::Header::parse(last).unwrap().last_offset() + 1;
            found.extend(more);
        }
        found
    }

    async fn fetch(&self, channel: Channel, offset: i64) -> Said<Vec<Bytes>> {
        let partition = Some(self.partition);
        let item = FetchItem { topic: self.topic(), partition, offset, ..Default::default() };
        let request = FetchRequest { items: vec![item], ..Default::default() };
        let mut fetch = FetchServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let result = fetch.fetch(request).await.unwrap().into_inner().results.remove(0);
        match result.error {
            Some(error) if error.retriable => Said::Later(error),
            Some(error) => panic!("{}:{} at {offset}: {}", self.topic, self.partition, error.message),
            None => Said::Done(result.batches.iter().flat_map(batch::batches).map(Result::unwrap).collect()),
        }
    }

    /// Writes a batch, synced on a majority.
    pub(crate) async fn send(&self, client: &Client, batch: Bytes) -> Result<Receipt, PartitionError> {
        self.ask(client, async |channel| {
            let data = Some(produce_item::Data::Batch(batch.clone()));
            let item = ProduceItem { topic: self.topic(), partition: Some(self.partition), data };
            let request = ProduceRequest { items: vec![item], ..Default::default() };
            let mut answer = ProduceServiceClient::new(channel).produce(request).await.unwrap().into_inner();
            match answer.results.remove(0).result.unwrap() {
                produce_result::Result::Receipt(receipt) => Said::Done(Ok(receipt)),
                produce_result::Result::Error(error) if error.retriable => Said::Later(error),
                produce_result::Result::Error(error) => Said::Done(Err(error)),
            }
        })
        .await
    }
}

/// A producer's id and epoch: new ones, or those of a known id that goes on.
pub(crate) async fn producer(address: &str, known: Option<(i64, i16)>) -> (i64, i16) {
    let channel = Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
    let request = InitProducerRequest {
        producer_id: known.map(|(id, _)| id),
        producer_epoch: known.map(|(_, epoch)| i32::from(epoch)),
    };
    let answer = ProduceServiceClient::new(channel).init_producer(request).await.unwrap().into_inner();
    (answer.producer_id, answer.producer_epoch as i16)
}
