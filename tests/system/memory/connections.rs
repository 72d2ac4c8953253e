//! How many connections a small broker accepts, and what they keep in memory.

use std::any::Any;
use std::io::Read;
use std::net::Ipv4Addr;

use bytes::Bytes;
use caudal_harness::{Broker, Cli, Fixture, wait};
use caudal_proto::batch::Codec;
use caudal_tests::batches::batch;
use caudal_tests::beside::own_memory;
use caudal_tests::http::scrape;
use caudal_tests::kafka::client::{Client, fetch_request};
use caudal_tests::kinesis;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use super::usage::Sockets;
use super::{all_listeners, loads, stage};

/// Connects from the loopback address with this number.
async fn connect(broker: &Broker, listener: &str, client: usize) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::from(0x7f01_0001 + client as u32), 0).into()).unwrap();
    socket.set_nodelay(true).unwrap();
    socket.connect(broker.ready(listener).unwrap().parse().unwrap()).await.unwrap()
}

/// Each of `count` Kafka connections is served while the earlier ones stay open, and then so is the CLI.
async fn serves_connections(fixture: Fixture, count: usize, addresses: usize) {
    let broker = fixture.broker();
    let mut open = Vec::new();
    for number in 0..count {
        let mut client = Client::over(connect(&broker, "kafka", number % addresses).await);
        assert!(timeout(wait::PATIENCE, client.versions()).await.is_ok(), "only {number} are served");
        open.push(client);
    }
    broker.ok("topic list");
    assert!(scrape(&broker)["caudal_connections"] >= count as f64);
    eprintln!("{count} idle connections: {} MiB", own_memory(broker.pid()) >> 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_least_memory_serves_2500_connections_of_one_address() {
    serves_connections(all_listeners().setting("memory_bytes=256MiB"), 2500, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_documented_descriptors_serve_5000_connections_on_one_listener() {
    let launcher = Cli::offline().with_ulimit(&format!("-n {}", 512 + 2 * 5000));
    serves_connections(all_listeners().setting("memory_bytes=256MiB").launcher(launcher), 5000, 5000).await;
}

/// Opens connections that each post nearly 1 MB once. They stay open until the result is dropped.
pub(super) async fn idle_senders(
    broker: &Broker,
    listener: &str,
    is_http2: bool,
    count: usize,
) -> Vec<Box<dyn Any>> {
    let body = Bytes::from(vec![b'x'; 900_000]);
    let post = |path: &str, content_type: &str| {
        let origin = if is_http2 { "http://localhost" } else { "" };
        let request = Request::post(format!("{origin}{path}")).header("host", "localhost");
        request.header("content-type", content_type).body(body.clone()).unwrap()
    };
    // The other listeners read the whole body before they find that it is not JSON.
    let request = match listener {
        "grpc" => post("/v1/topics/plain/records?raw", "application/octet-stream"),
        "registry" => post("/subjects/idle/versions", "application/json"),
        _ => kinesis::Client { is_http2, ..kinesis::Client::to(broker) }.request("PutRecord", body.clone()),
    };
    let mut senders: Vec<Box<dyn Any>> = Vec::new();
    for number in 0..count {
        let io = TokioIo::new(connect(broker, listener, number).await);
        let request = request.clone().map(Full::new);
        let exchange = async {
            let response;
            if is_http2 {
                let (mut sender, connection) = http2::handshake(TokioExecutor::new(), io).await.unwrap();
                tokio::spawn(connection);
                response = sender.send_request(request).await.unwrap();
                senders.push(Box::new(sender));
            } else {
                let (mut sender, connection) = http1::handshake(io).await.unwrap();
                tokio::spawn(connection);
                response = sender.send_request(request).await.unwrap();
                senders.push(Box::new(sender));
            }
            assert_eq!(response.status().is_success(), listener == "grpc", "{response:?}");
            response.collect().await.unwrap();
        };
        timeout(wait::PATIENCE, exchange).await.unwrap();
    }
    senders
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_http_senders_keep_no_large_buffers() {
    const SENDERS: usize = 100;
    let mut excessive = Vec::new();
    for is_http2 in [false, true] {
        for listener in ["grpc", "kinesis", "registry"] {
            let broker =
                all_listeners().settings(&["memory_bytes=256MiB", "shards=1"]).topic("plain").broker();
            // The first requests grow the heaps.
            let _first = idle_senders(&broker, listener, is_http2, 10).await;
            let before = own_memory(broker.pid());
            let _idle = idle_senders(&broker, listener, is_http2, SENDERS).await;
            let each_kib = (own_memory(broker.pid()).saturating_sub(before) >> 10) / SENDERS as u64;
            assert!(scrape(&broker)["caudal_connections"] >= SENDERS as f64);
            let result = format!("{listener}, HTTP/2 {is_http2}: {each_kib} KiB per idle sender");
            eprintln!("{result}");
            excessive.extend((each_kib > 96).then_some(result));
        }
    }
    assert!(excessive.is_empty(), "{excessive:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_consumers_leave_little_in_socket_buffers() {
    const CONSUMERS: usize = 30;
    const FETCHES: usize = 4;
    let stage = stage(256, 2, "stall_timeout_ms=600000").await;
    stage.api.send_batch("plain", 0, batch(&[&vec![7; 900_000]], Codec::None)).await.unwrap();
    let mut paused = Vec::new();
    for number in 0..CONSUMERS {
        let mut client = Client::over(connect(&stage, "kafka", number).await);
        for _ in 0..FETCHES {
            client.send(11, &fetch_request("plain", 0, 0, 0)).await;
        }
        paused.push(client);
    }
    let sockets = Sockets::of(&stage);
    wait::until("each consumer has a response", || {
        wait::that(sockets.queues().iter().filter(|bytes| **bytes > 10_000).count(), |count| {
            *count >= CONSUMERS
        })
    });
    // Time for the further responses. It can only add bytes.
    wait::pause_async(std::time::Duration::from_millis(500)).await;
    // 16 MiB, one more response for each shard, and 128 KiB for each socket.
    let bytes = sockets.bytes();
    assert!(bytes < 26 << 20, "{bytes} bytes");
    for client in &mut paused {
        assert!(client.frame().await.unwrap().len() > 900_000);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grpc_response_that_exceeds_the_window_counts_as_unread() {
    let stage = stage(256, 2, "stall_timeout_ms=600000").await;
    let mut connection = loads::large_fetch().to(stage.address());
    // This is most of the initial window, so the HTTP library has the whole message by now.
    connection.read_exact(&mut vec![0; 60_000]).unwrap();
    let unread = scrape(&stage)[r#"caudal_memory_bytes{budget="responses"}"#];
    assert!(unread >= f64::from(15 << 20), "{unread}");
}
