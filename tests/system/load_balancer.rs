//! An isolated broker ends the connections of clients that know one address, so that their load balancer can choose another.

use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::Bytes;
use caudal_harness::{Broker, Cluster, Fixture, wait};
use caudal_proto::v1::GetMetadataRequest;
use caudal_proto::v1::metadata_service_client::MetadataServiceClient;
use caudal_tests::http::{get, window};
use caudal_tests::pubsub::{self, TOPIC, message};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::{http1, http2};
use hyper::{Request, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tonic::Code;
use tonic::transport::Endpoint;

fn isolate_first_broker(cluster: &mut Cluster) {
    for broker in &mut cluster.brokers[1..] {
        broker.kill().unwrap();
    }
    wait::until("the broker is not ready", || {
        wait::equal(get(window(&cluster.brokers[0]), "/readyz").0, 503)
    });
}

/// Returns an address that serves one connection, and a task that ends with it.
async fn proxy(broker: &Broker, listener: &str) -> (String, JoinHandle<()>) {
    let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = socket.local_addr().unwrap().to_string();
    let mut to_broker = TcpStream::connect(broker.ready(listener).unwrap()).await.unwrap();
    let forwarding = tokio::spawn(async move {
        let (mut client, _) = socket.accept().await.unwrap();
        let _ = copy_bidirectional(&mut client, &mut to_broker).await;
    });
    (address, forwarding)
}

async fn pubsub_client(broker: &Broker) -> (pubsub::Client, JoinHandle<()>) {
    let (address, connection) = proxy(broker, "grpc").await;
    let channel = Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
    (pubsub::Client::over(channel), connection)
}

enum HttpConnection {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

impl HttpConnection {
    async fn open(broker: &Broker, listener: &str, is_http2: bool) -> HttpConnection {
        let socket = TokioIo::new(TcpStream::connect(broker.ready(listener).unwrap()).await.unwrap());
        if is_http2 {
            let (sender, connection) = http2::handshake(TokioExecutor::new(), socket).await.unwrap();
            tokio::spawn(connection);
            HttpConnection::Http2(sender)
        } else {
            let (sender, connection) = http1::handshake(socket).await.unwrap();
            tokio::spawn(connection);
            HttpConnection::Http1(sender)
        }
    }

    async fn get(&mut self, path: &str) -> hyper::Result<StatusCode> {
        let response = match self {
            HttpConnection::Http1(sender) => {
                sender.ready().await?;
                let request = Request::get(path).header("host", "localhost");
                sender.send_request(request.body(Full::default()).unwrap()).await?
            }
            HttpConnection::Http2(sender) => {
                let request = Request::get(format!("http://localhost{path}"));
                sender.send_request(request.body(Full::default()).unwrap()).await?
            }
        };
        let status = response.status();
        response.into_body().collect().await?;
        Ok(status)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_isolated_broker_ends_http_connections() {
    let mut cluster = Fixture::new().listener("registry").listener("kinesis").topic("t -r 3").cluster(3);
    let mut connections = Vec::new();
    // The Kinesis listener rejects a GET, and keeps the connection.
    for (listener, path) in [("grpc", "/v1/topics/t/records"), ("registry", "/subjects"), ("kinesis", "/")] {
        for is_http2 in [false, true] {
            let connection = HttpConnection::open(&cluster.brokers[0], listener, is_http2).await;
            connections.push((format!("{listener}, HTTP/2: {is_http2}"), path, connection));
        }
    }
    for (name, path, connection) in &mut connections {
        for _ in 0..2 {
            wait::done(name, connection.get(path)).await.expect(name);
        }
    }

    isolate_first_broker(&mut cluster);
    for (name, path, mut connection) in connections {
        wait::until_async(&format!("the connection ends: {name}"), async || {
            wait::that(connection.get(path).await, Result::is_err)
        })
        .await
        .unwrap_err();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_isolated_broker_closes_pubsub_connections_even_if_no_request_fails() {
    let mut cluster = Fixture::new().cluster(3);
    let (client, connection) = pubsub_client(&cluster.brokers[0]).await;
    client.create_topic(TOPIC).await.unwrap();
    let (address, native_connection) = proxy(&cluster.brokers[0], "grpc").await;
    let native = Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
    let mut native = MetadataServiceClient::new(native);
    native.get_metadata(GetMetadataRequest::default()).await.unwrap();

    isolate_first_broker(&mut cluster);
    wait::done("the connection ends", connection).await.unwrap();
    // A client that has no other broker can connect again.
    let (client, connection) = pubsub_client(&cluster.brokers[0]).await;
    assert_eq!(client.create_topic("invalid").await.unwrap_err().code(), Code::InvalidArgument);
    wait::done("the second connection ends", connection).await.unwrap();

    native.get_metadata(GetMetadataRequest::default()).await.unwrap();
    assert!(!native_connection.is_finished());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_healthy_broker_keeps_its_connections_while_a_partition_is_unavailable() {
    let mut cluster = Fixture::new().topic("shop.orders -p 1 -r 1").cluster(3);
    let leader = cluster.leader("shop.orders", 0);
    let broker = &cluster.brokers[(leader + 1) % 3];
    let (publisher, publishing) = pubsub_client(broker).await;
    publisher.send(&["first"]).await;
    let mut http = HttpConnection::open(broker, "grpc", false).await;
    http.get("/v1/topics/shop.orders/records").await.unwrap();

    cluster.brokers[leader].kill().unwrap();
    // An isolated broker would end both connections within 10 s.
    for _ in 0..3 {
        wait::pause_async(Duration::from_secs(3)).await;
        assert_eq!(publisher.publish(vec![message("lost")]).await.unwrap_err().code(), Code::Unavailable);
        assert!(http.get("/v1/topics/shop.orders/records").await.unwrap().is_server_error());
    }
    cluster.brokers[leader].restart().unwrap();
    wait::until_async("a publish succeeds", async || Ok(publisher.publish(vec![message("second")]).await?))
        .await;
    assert!(!publishing.is_finished());
}
