//! What gRPC libraries and proxies do below the messages: cancellations, deadlines, compression and small frames.

use bytes::Bytes;
use caudal_tests::access::read_request;
use caudal_tests::api::named;
use caudal_tests::http2::Said;
use caudal_tests::pubsub::gzip;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::TcpStream;

use super::*;

const GZIP: (&str, &str) = ("grpc-encoding", "gzip");
const PUBLISH: &str = "caudal.v1.StreamService/Publish";
const HEALTH: &str = "grpc.health.v1.Health/Check";

/// The status of a call. tonic's client would enforce a deadline itself, and is built without gzip.
async fn call(broker: &Broker, path: &str, header: (&str, &str), messages: &[Vec<u8>]) -> Status {
    let mut body = Vec::new();
    for message in messages {
        body.push(u8::from(header == GZIP));
        body.extend((message.len() as u32).to_be_bytes());
        body.extend(message);
    }
    let request = hyper::Request::post(format!("{}/{path}", broker.uri()))
        .header("content-type", "application/grpc")
        .header(header.0, header.1)
        .body(Full::new(Bytes::from(body)));

    let socket = TokioIo::new(TcpStream::connect(broker.address()).await.unwrap());
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), socket).await.unwrap();
    tokio::spawn(connection);

    let response = wait::done(path, sender.send_request(request.unwrap())).await.unwrap();
    if let Some(status) = Status::from_header_map(response.headers()) {
        return status;
    }
    let body = wait::done(path, response.into_body().collect()).await.unwrap();
    Status::from_header_map(body.trailers().unwrap()).unwrap()
}

#[test]
fn a_connection_survives_hundreds_of_calls_that_are_cancelled_at_once() {
    let broker = Fixture::new().listener("registry").broker();
    let path = format!("/{HEALTH}");
    let mut said = Said::hello();
    for _ in 0..500 {
        said.cancel(&path);
    }
    said.ask(&path, &[]);

    assert!(said.is_answered_by(broker.address()));
    assert!(said.is_answered_by(broker.ready("registry").unwrap()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deadline_that_passes_at_the_broker_is_exceeded_and_not_cancelled() {
    let (broker, _) = start("-p 1");
    let long_poll = read_request(&named(TOPIC), &[0], 0);
    let long_poll = v1::FetchRequest { min_bytes: 1, max_wait_ms: 30_000, ..long_poll }.encode_to_vec();

    for timeout in ["1n", "999u", "50m"] {
        let messages = [long_poll.clone()];
        let status =
            call(&broker, "caudal.v1.FetchService/Fetch", ("grpc-timeout", timeout), &messages).await;
        assert_status(&status, Code::DeadlineExceeded, &["may still take effect"]);
    }
    assert_eq!(call(&broker, HEALTH, ("grpc-timeout", "99999999H"), &[Vec::new()]).await.code(), Code::Ok);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_method_accepts_gzip_within_its_limits() {
    let broker = Fixture::new().setting("memory_bytes=256MiB").topic(format!("{TOPIC} -p 1")).broker();
    let sizes = [10, 100_000, 900_000];
    for bytes in sizes {
        let request =
            v1::PublishRequest { topic: TOPIC.into(), records: vec![sized(bytes)], conditional: None };
        assert_status(&call(&broker, PUBLISH, GZIP, &[gzip(&request.encode_to_vec())]).await, Code::Ok, &[]);
    }
    let records = Grpc::over(broker.channel()).consume(reading(0)).await.handle(3).await;
    assert_eq!(Vec::from_iter(values(&records).iter().map(String::len)), sizes);

    // The error shows that the second message of the stream was understood.
    let messages = [v1::consume_request::Message::Open(reading(0)), v1::consume_request::Message::Done(77)];
    let messages =
        messages.map(|message| gzip(&v1::ConsumeRequest { message: Some(message) }.encode_to_vec()));
    let status = call(&broker, "caudal.v1.StreamService/Consume", GZIP, &messages).await;
    assert_status(&status, Code::InvalidArgument, &["77 is beyond"]);
    assert_status(&call(&broker, HEALTH, GZIP, &[gzip(&[])]).await, Code::Ok, &[]);

    let mebibyte = gzip(&vec![0; 1 << 20]);
    for (path, message, says) in [
        (PUBLISH, mebibyte.repeat(40), "limit of 31457280 bytes after decompression"),
        (HEALTH, mebibyte.clone(), "limit of 65536 bytes after decompression"),
        (PUBLISH, mebibyte[..100].to_vec(), "not valid gzip"),
    ] {
        assert_status(&call(&broker, path, GZIP, &[message]).await, Code::InvalidArgument, &[says]);
    }
}

/// The acknowledgements are sent on the connection's only thread, so that each leaves in a frame of its own.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_largest_window_works_with_the_least_memory() {
    let broker = Fixture::new().setting("memory_bytes=256MiB").topic(format!("{TOPIC} -p 1")).broker();
    let client = Grpc::over(broker.channel());
    for _ in 0..10 {
        client.publish(TOPIC, vec![sized(1); 10_000]).await.unwrap();
    }
    let mut consumer = client.consume(reading(100_000)).await;
    consumer.take(100_000).await;

    // As many as the flow control admits arrive at once.
    broker.pause().unwrap();
    let sending = tokio::spawn(async move {
        for sequence in 1..=25_000 {
            consumer.done(sequence).await;
            tokio::task::yield_now().await;
        }
        consumer
    });
    let consumer = wait::done("the acknowledgements are sent", sending).await.unwrap();
    broker.go_on().unwrap();

    consumer.done(100_000).await;
    consumer.close().await.unwrap();
    assert_eq!(client.group_state().await, (100_000, 0));
}
