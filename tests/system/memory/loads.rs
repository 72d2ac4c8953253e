//! Clients of every protocol that send as much as the broker accepts, and read as little as they can.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use caudal_harness::suite::size;
use caudal_harness::{Broker, wait};
use caudal_kafka::Output;
use caudal_proto::batch::{Builder, Codec};
use caudal_proto::v1::produce_stream_request::Message as StreamMessage;
use caudal_proto::v1::{self, FetchFormat};
use caudal_tests::api::{Api, named};
use caudal_tests::batches::{WHEN, batch};
use caudal_tests::hostile::ask;
use caudal_tests::http2::Said;
use caudal_tests::kafka::client::produce_request;
use caudal_tests::kafka::long_names;
use caudal_tests::{kinesis, pubsub};
use prost::Message;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpSocket;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

/// The partitions of the topics `plain` and `compacted`.
pub(super) const PARTITIONS: i32 = 8;

/// The value that makes a batch nearly as large as a topic can allow.
pub(super) const LARGEST_VALUE_BYTES: usize = (16 << 20) - 100;

/// How long a client waits after an error.
const BACKOFF: Duration = Duration::from_millis(50);

#[derive(Clone)]
enum Action {
    /// Writes a request to a listener again and again, and discards the responses.
    Repeats { listener: &'static str, request: Bytes },
    /// Writes these bytes once, and reads nothing.
    Stalls { listener: &'static str, bytes: Bytes },
    /// Repeats a unary gRPC call.
    Calls { path: &'static str, message: Bytes },
    /// Sends a batch on a produce stream again and again, and ignores its window.
    Streams { topic: &'static str, batch: Bytes },
}

/// One kind of greedy client.
pub(super) struct Load {
    pub(super) name: &'static str,
    connections: u32,
    action: Action,
    /// The requests that were begun.
    pub(super) requests: Arc<AtomicU64>,
}

fn load(name: &'static str, connections: u32, action: Action) -> Load {
    Load { name, connections, action, requests: Arc::default() }
}

/// A batch of about 1 MB for a compacted topic, which must decompress it to 8 MiB.
fn compressed() -> Bytes {
    let mut state = 1_u32;
    let mut value = vec![0; 8 << 20];
    for byte in &mut value[..900_000] {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        *byte = (state >> 24) as u8;
    }
    let mut builder = Builder::new();
    builder.push(WHEN, Some(b"key"), Some(&value), std::iter::empty()).unwrap();
    builder.finish(Codec::Zstd, None).unwrap()
}

fn kafka_produce(topic: &str, batch: &Bytes) -> Bytes {
    let mut output = Output::default();
    output.request(9, 1, "greedy", &produce_request(topic, -1, &[(0, batch.clone())]));
    output.take().concat().into()
}

fn kafka(largest: &Bytes, compressed: &Bytes) -> Vec<Load> {
    let listener = "kafka";
    let large = kafka_produce("plain", largest);
    let small = kafka_produce("compacted", compressed);
    vec![
        load("Kafka: incomplete requests", 24, Action::Stalls { listener, bytes: large.slice(..15 << 20) }),
        load("Kafka: the largest batches", 24, Action::Repeats { listener, request: large }),
        load("Kafka: compressed batches", 100, Action::Repeats { listener, request: small }),
        load("Kafka: unread responses", 24, Action::Stalls { listener, bytes: long_names().concat().into() }),
    ]
}

/// Producers that send batches of nearly 1 MB without waiting for responses.
pub(super) fn kafka_producers(connections: u32) -> Load {
    let request = kafka_produce("plain", &batch(&[&vec![7; 900_000]], Codec::None));
    load("Kafka: many producers", connections, Action::Repeats { listener: "kafka", request })
}

/// Asks for 15 MiB of plain records, and never opens its window.
pub(super) fn large_fetch() -> Said {
    let item = v1::FetchItem { topic: Some(named("large")), partition: Some(0), ..Default::default() };
    let fetch =
        v1::FetchRequest { items: vec![item], format: FetchFormat::Records as i32, ..Default::default() };
    let mut unread = Said::hello();
    unread.ask("/caudal.v1.FetchService/Fetch", &fetch.encode_to_vec());
    unread
}

fn grpc(largest: &Bytes, compressed: &Bytes) -> Vec<Load> {
    let data = Some(v1::produce_item::Data::Batch(largest.clone()));
    let item = v1::ProduceItem { topic: Some(named("plain")), partition: Some(1), data };
    let message = v1::ProduceRequest { acks: 0, items: vec![item] }.encode_to_vec().into();
    let produce = Action::Calls { path: "/caudal.v1.ProduceService/Produce", message };

    // In both forms, all connections together open more than twice the streams that a broker with 1 GiB allows.
    let mut idle = Said::hello();
    for _ in 0..size(200, 1000) {
        idle.call("/caudal.v1.ProduceService/ProduceStream");
    }
    let stalls = |said: Said| Action::Stalls { listener: "grpc", bytes: said.with_preface().into() };
    vec![
        load("gRPC: the largest batches", 24, produce),
        load(
            "gRPC: streams",
            100,
            Action::Streams { topic: "plain", batch: batch(&[&vec![7; 900_000]], Codec::None) },
        ),
        load(
            "gRPC: compressed streams",
            50,
            Action::Streams { topic: "compacted", batch: compressed.clone() },
        ),
        load("gRPC: unread records", 24, stalls(large_fetch())),
        load("gRPC: idle streams", 24, stalls(idle)),
    ]
}

fn post(path: &str, headers: &str, body: &[u8]) -> Bytes {
    let head = format!("POST {path} HTTP/1.1\r\n{headers}content-length: {}\r\n\r\n", body.len());
    [head.as_bytes(), body].concat().into()
}

fn other_protocols(broker: &Broker) -> Vec<Load> {
    let text = "x".repeat(900_000);
    let messages = vec![pubsub::message(&text); 10];
    let publish = pubsub::pb::PublishRequest { topic: "projects/shop/topics/published".to_owned(), messages };
    let publish = Action::Calls {
        path: "/google.pubsub.v1.Publisher/Publish",
        message: publish.encode_to_vec().into(),
    };

    let put = json!({"StreamName": "orders", "Records": vec![kinesis::entry("key", &text); 8]});
    let put = kinesis::Client::to(broker).request("PutRecords", put.to_string());
    let mut headers = "content-type: application/x-amz-json-1.1\r\n".to_owned();
    for (name, value) in put.headers() {
        headers += &format!("{name}: {}\r\n", value.to_str().unwrap());
    }
    let put = post("/", &headers, put.body());

    let headers = "host: localhost\r\ncontent-type: application/json\r\n";
    let records = post("/v1/topics/plain/records", headers, json!(vec![&text; 4]).to_string().as_bytes());
    // 33 KB that become 30 MB of records.
    let path = format!("/v1/topics/plain/records?key={}", &text[..30_000]);
    let shared_key = post(&path, headers, json!(vec![0; 1000]).to_string().as_bytes());
    let schema = post("/subjects/greedy/versions", headers, &vec![b' '; 3 << 20]);
    vec![
        load("Pub/Sub: publish", 24, publish),
        load("Kinesis: PutRecords", 24, Action::Repeats { listener: "kinesis", request: put }),
        load("HTTP: records", 50, Action::Repeats { listener: "grpc", request: records }),
        load("HTTP: a shared key", 40, Action::Repeats { listener: "grpc", request: shared_key }),
        load(
            "registry: incomplete requests",
            100,
            Action::Stalls { listener: "registry", bytes: schema.slice(..3 << 20) },
        ),
    ]
}

pub(super) fn all(broker: &Broker) -> Vec<Load> {
    let largest = batch(&[&vec![7; LARGEST_VALUE_BYTES]], Codec::None);
    let compressed = compressed();
    [kafka(&largest, &compressed), grpc(&largest, &compressed), other_protocols(broker)]
        .into_iter()
        .flatten()
        .collect()
}

impl Load {
    /// Opens each connection from an address of its own, so that only the broker's budgets apply.
    pub(super) fn start(&self, broker: &Broker, tasks: &mut JoinSet<()>) {
        let listener = match self.action {
            Action::Repeats { listener, .. } | Action::Stalls { listener, .. } => listener,
            Action::Calls { .. } | Action::Streams { .. } => "grpc",
        };
        let to: SocketAddr = broker.ready(listener).unwrap().parse().unwrap();
        for number in 1..=self.connections {
            let action = self.action.clone();
            let requests = Arc::clone(&self.requests);
            tasks.spawn(async move {
                loop {
                    // The broker may reject or disconnect any of these clients.
                    action.run(Ipv4Addr::from(0x7f00_0100 + number), to, &requests).await;
                    wait::pause_async(BACKOFF).await;
                }
            });
        }
    }
}

impl Action {
    /// Returns after the first error.
    async fn run(&self, from: Ipv4Addr, to: SocketAddr, requests: &AtomicU64) -> Option<()> {
        let socket = || {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind((from, 0).into()).unwrap();
            socket.connect(to)
        };
        let endpoint = Channel::from_shared(format!("http://{to}")).unwrap().local_address(Some(from.into()));
        match self {
            Action::Repeats { request, .. } => {
                let (mut reader, mut writer) = socket().await.ok()?.into_split();
                requests.fetch_add(1, Ordering::Relaxed);
                let writing = async {
                    while writer.write_all(request).await.is_ok() {
                        requests.fetch_add(1, Ordering::Relaxed);
                    }
                };
                let mut sink = tokio::io::sink();
                tokio::select! {
                    () = writing => None,
                    _ = tokio::io::copy(&mut reader, &mut sink) => None,
                }
            }
            Action::Stalls { bytes, .. } => {
                let mut connection = socket().await.ok()?;
                requests.fetch_add(1, Ordering::Relaxed);
                connection.write_all(bytes).await.ok()?;
                std::future::pending().await
            }
            Action::Calls { path, message } => {
                let channel = endpoint.connect().await.ok()?;
                loop {
                    requests.fetch_add(1, Ordering::Relaxed);
                    ask(&channel, path, message.clone()).await.ok()?;
                }
            }
            Action::Streams { topic, batch } => {
                let partition = Some(i32::from(from.octets()[3]) % PARTITIONS);
                let send = v1::ProduceSend {
                    sequence: 0,
                    topic: Some(named(topic)),
                    partition,
                    batch: batch.clone(),
                };
                stream(Api::over(endpoint.connect().await.ok()?), send, requests).await
            }
        }
    }
}

/// Repeats a batch until the stream ends.
async fn stream(mut api: Api, mut send: v1::ProduceSend, requests: &AtomicU64) -> Option<()> {
    let (sender, receiver) = mpsc::channel(1);
    let mut message = StreamMessage::Open(Default::default());
    let sending = async {
        while sender.send(v1::ProduceStreamRequest { message: Some(message) }).await.is_ok() {
            requests.fetch_add(1, Ordering::Relaxed);
            send.sequence += 1;
            message = StreamMessage::Send(send.clone());
        }
    };
    let receiving = async {
        let mut results = api.produce.produce_stream(ReceiverStream::new(receiver)).await.ok()?.into_inner();
        while results.message().await.ok()?.is_some() {}
        Some(())
    };
    tokio::select! {
        () = sending => None,
        ended = receiving => ended,
    }
}
