//! A gRPC client that calls any method with any headers.

use caudal_harness::wait;
use caudal_proto::v1::produce_result::Result::{Error, Receipt};
use caudal_proto::v1::{self, PartitionError, TopicRef};
use prost::Message;
use tokio_stream::StreamExt;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};
use tonic_types::StatusExt;

use super::write_request;
use crate::api::named;

/// A gRPC connection, and the headers of its requests.
#[derive(Clone)]
pub struct Grpc {
    pub channel: Channel,
    headers: Vec<(&'static str, String)>,
}

impl Grpc {
    pub fn over(channel: Channel) -> Grpc {
        Grpc { channel, headers: Vec::new() }
    }

    pub fn with(mut self, header: &'static str, value: &str) -> Grpc {
        self.headers.push((header, value.to_owned()));
        self
    }

    /// Calls a method by its name or its path: on the wire a unary call is a stream of one message.
    pub async fn open<A: Message + Default + 'static, Q: Message + 'static>(
        &self,
        method: &str,
        requests: impl tokio_stream::Stream<Item = Q> + Send + 'static,
    ) -> Result<Streaming<A>, Status> {
        let mut request = Request::new(requests);
        for (header, value) in &self.headers {
            request.metadata_mut().insert(*header, value.parse().unwrap());
        }
        let known = caudal_broker::grpc::METHODS.iter().find(|known| known.name == method);
        let path = known
            .map_or(method.to_owned(), |known| format!("/caudal.v1.{}/{method}", known.service))
            .parse()
            .unwrap();
        let mut client = tonic::client::Grpc::new(self.channel.clone());
        client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(client.streaming(request, path, tonic_prost::ProstCodec::default()).await?.into_inner())
    }

    pub async fn ask<A: Message + Default + 'static>(
        &self,
        method: &str,
        request: impl Message + 'static,
    ) -> Result<A, Status> {
        wait::done(method, async {
            self.open(method, tokio_stream::once(request)).await?.next().await.unwrap()
        })
        .await
    }

    /// The reason why a call that any user may make is refused; empty if it is not.
    pub async fn refusal(&self) -> String {
        self.ask::<()>("DescribeCluster", ()).await.err().as_ref().map(reason).unwrap_or_default()
    }

    pub async fn create(&self, names: &[&str]) -> Result<Vec<v1::Reason>, Status> {
        let topics =
            names.iter().map(|name| v1::NewTopic { name: (*name).into(), ..Default::default() }).collect();
        let request = v1::CreateTopicsRequest { topics, if_not_exists: true, validate_only: false };
        let answer: v1::CreateTopicsResponse = self.ask("CreateTopics", request).await?;
        Ok(answer.results.into_iter().map(|result| result.error.unwrap_or_default().reason()).collect())
    }

    pub async fn fetch(&self, topic: &str) -> v1::FetchResult {
        let item = v1::FetchItem { topic: Some(named(topic)), partition: Some(0), ..Default::default() };
        let request = v1::FetchRequest {
            items: vec![item],
            format: v1::FetchFormat::Records.into(),
            ..Default::default()
        };
        self.ask::<v1::FetchResponse>("Fetch", request).await.unwrap().results.remove(0)
    }

    pub fn relaying(self) -> Grpc {
        self.with("caudal-relay", "true")
    }

    /// Writes one record to each partition, and returns the offsets.
    pub async fn write(
        &self,
        topic: &TopicRef,
        partitions: &[i32],
        value: &str,
    ) -> Vec<Result<i64, PartitionError>> {
        let response: v1::ProduceResponse =
            self.ask("Produce", write_request(topic, partitions, value)).await.unwrap();
        let outcome = |one: v1::ProduceResult| match one.result.unwrap() {
            Receipt(receipt) => Ok(receipt.base_offset),
            Error(error) => Err(error),
        };
        response.results.into_iter().map(outcome).collect()
    }

    pub async fn read(&self, request: v1::FetchRequest) -> Vec<Result<Vec<String>, PartitionError>> {
        self.ask::<v1::FetchResponse>("Fetch", request)
            .await
            .unwrap()
            .results
            .into_iter()
            .map(values)
            .collect()
    }

    pub async fn ends(&self, topic: &TopicRef, partitions: &[i32]) -> Vec<Result<i64, PartitionError>> {
        let at = Some(v1::list_offsets_item::At::Anchor(v1::OffsetAnchor::End.into()));
        let item = |partition: &i32| v1::ListOffsetsItem {
            topic: Some(topic.clone()),
            partition: Some(*partition),
            at,
        };
        let request = v1::ListOffsetsRequest { items: partitions.iter().map(item).collect() };
        let response: v1::ListOffsetsResponse = self.ask("ListOffsets", request).await.unwrap();
        response.results.into_iter().map(|result| result.error.map_or(Ok(result.offset), Err)).collect()
    }
}

pub fn reason(status: &Status) -> String {
    status.get_details_error_info().map_or_else(|| format!("{status:?}"), |info| info.reason)
}

fn values(result: v1::FetchResult) -> Result<Vec<String>, PartitionError> {
    let value =
        |one: v1::FetchedRecord| String::from_utf8(one.record.unwrap().value.unwrap().to_vec()).unwrap();
    result.error.map_or(Ok(result.records.into_iter().map(value).collect()), Err)
}
