//! A Kafka client that does what it is told: one connection, any request in any version.

use std::fmt::Debug;

use bytes::{Bytes, BytesMut};
use caudal_harness::{Broker, wait};
use caudal_kafka::messages::{api_versions, fetch, list_offsets, metadata, produce};
use caudal_kafka::{ErrorCode, Output, Request, read_response};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

/// One connection.
pub struct Client<Io = TcpStream> {
    pub io: Io,
    correlation_id: i32,
}

impl Client {
    /// Begins with `ApiVersions`, as real clients do: the broker closes a connection whose first request is late.
    pub async fn connect(broker: &Broker) -> Client {
        let address = broker.ready("kafka").expect("the broker speaks Kafka's protocol");
        let mut client = Client::connect_to(address).await;
        client.versions().await;
        client
    }

    pub async fn connect_to(address: &str) -> Client {
        let io = wait::done("a Kafka connection", TcpStream::connect(address)).await;
        let io = io.expect("a broker that is ready takes connections");
        Client::over(io)
    }
}

impl<Io: AsyncRead + AsyncWrite + Unpin> Client<Io> {
    pub fn over(io: Io) -> Client<Io> {
        Client { io, correlation_id: 0 }
    }

    /// Sends a request and does not wait for its answer. Its number.
    pub async fn send<R: Request>(&mut self, version: i16, request: &R) -> i32 {
        self.correlation_id += 1;
        let mut output = Output::default();
        output.request(version, self.correlation_id, "test", request);
        for chunk in output.take() {
            self.write(&chunk).await.expect("the broker reads");
        }
        self.correlation_id
    }

    /// Sends any bytes. Fails if the broker has closed the connection.
    pub async fn write(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        wait::done("the broker to read a Kafka request", self.io.write_all(bytes)).await
    }

    /// The next frame, without its length; `None` where the broker has closed the connection.
    pub async fn frame(&mut self) -> Option<Bytes> {
        let read = async {
            let length = self.io.read_i32().await.ok()?;
            let mut frame = BytesMut::zeroed(usize::try_from(length).expect("a length"));
            self.io.read_exact(&mut frame).await.ok()?;
            Some(frame.freeze())
        };
        wait::done("a Kafka response or the end of the connection", read).await
    }

    /// The answer to the next request that was sent, which must be `number`.
    pub async fn answer<R: Request>(&mut self, version: i16, number: i32) -> R::Response {
        let frame = self.frame().await.expect("the broker answers");
        let (answered, response) = read_response(version, frame).expect("an answer that can be read");
        assert_eq!(answered, number, "answers come in the order of the requests");
        response
    }

    pub async fn ask<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let number = self.send(version, request).await;
        self.answer::<R>(version, number).await
    }

    /// Repeats a request until its response meets the condition, and returns that response.
    pub async fn ask_until<R: Request<Response: Debug>>(
        &mut self,
        what: &str,
        version: i16,
        request: &R,
        condition: impl Fn(&R::Response) -> bool,
    ) -> R::Response {
        wait::until_async(what, async || wait::that(self.ask(version, request).await, &condition)).await
    }

    pub async fn versions(&mut self) -> api_versions::Response {
        self.ask(3, &api_versions::Request::default()).await
    }

    /// Asks for topics by name; they are made where they do not exist, if `create`.
    pub async fn topics(&mut self, names: &[&str], create: bool) -> metadata::Response {
        let topic = |name: &&str| metadata::Topic { name: Some((*name).into()), ..Default::default() };
        let topics = Some(names.iter().map(topic).collect());
        let request = metadata::Request { topics, allow_auto_topic_creation: create, ..Default::default() };
        self.ask(9, &request).await
    }

    /// Writes one batch with `acks=all`.
    pub async fn produce(&mut self, topic: &str, partition: i32, batch: Bytes) -> produce::PartitionResult {
        let response = self.ask(9, &produce_request(topic, -1, &[(partition, batch)])).await;
        response.responses.into_iter().next().expect("a topic").partition_responses.remove(0)
    }

    /// The batches from an offset on; waits up to `wait_ms` for some.
    pub async fn fetch(
        &mut self,
        topic: &str,
        partition: i32,
        offset: i64,
        wait_ms: i32,
    ) -> fetch::PartitionResult {
        let mut response = self.ask(12, &fetch_request(topic, partition, offset, wait_ms)).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        response.responses.remove(0).partitions.remove(0)
    }
}

pub fn produce_request(topic: &str, acks: i16, batches: &[(i32, Bytes)]) -> produce::Request {
    let partition = |(index, records): &(i32, Bytes)| produce::Partition {
        index: *index,
        records: Some(records.clone()),
    };
    let partition_data = batches.iter().map(partition).collect();
    let topic = produce::Topic { name: topic.into(), partition_data, ..Default::default() };
    produce::Request { acks, timeout_ms: 60_000, topic_data: vec![topic], ..Default::default() }
}

pub fn fetch_request(topic: &str, partition: i32, fetch_offset: i64, max_wait_ms: i32) -> fetch::Request {
    let partitions = vec![fetch::Partition {
        partition,
        fetch_offset,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    }];
    let topic = fetch::Topic { topic: topic.into(), partitions, ..Default::default() };
    fetch::Request { max_wait_ms, min_bytes: 1, topics: vec![topic], ..Default::default() }
}

/// Asks for the offset of a timestamp in the first partition.
pub fn at(topic: &str, timestamp: i64) -> list_offsets::Request {
    let partition = list_offsets::Partition { timestamp, ..Default::default() };
    let topic = list_offsets::Topic { name: topic.into(), partitions: vec![partition] };
    list_offsets::Request { replica_id: -1, topics: vec![topic], ..Default::default() }
}
