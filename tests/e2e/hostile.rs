//! Clients that say nonsense or too much: others are served, nothing changes.

use std::io::{Read, Write};
use std::net::TcpStream;

use caudal_harness::wait;
use caudal_proto::v1::{
    CreateTopicsRequest, FetchItem, FetchRequest, NewTopic, ProduceItem, ProduceRequest, TopicRef, topic_ref,
};
use caudal_tests::api::{Stage, named};
use caudal_tests::hostile::{call, still_serves};
use caudal_tests::http2::PREFACE;
use tonic::Code;

#[tokio::test(flavor = "multi_thread")]
async fn bytes_that_are_no_http2() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    // A frame that says it is 16 MiB long; settings of an odd length; a reserved stream; headers that are no headers.
    let frames: [&[u8]; 5] = [
        b"\xff\xff\xff\x00\x00\x00\x00\x00\x01",
        b"\x00\x00\x05\x04\x00\x00\x00\x00\x00abcde",
        b"\x00\x00\x04\x00\x00\x00\x00\x00\x00abcd",
        b"\x00\x00\x04\x01\x04\x00\x00\x00\x01\xff\xff\xff\xff",
        b"\x00\x00\x00\x09\x00\x00\x00\x00\x01",
    ];
    let mut said: Vec<Vec<u8>> = frames.iter().map(|f| [PREFACE, f].concat()).collect();
    said.push(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n".to_vec());
    said.push(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03".to_vec());
    said.push((0..=255).cycle().take(100_000).collect());
    for bytes in said {
        let mut socket = TcpStream::connect(stage.broker.address()).unwrap();
        socket.set_read_timeout(Some(wait::PATIENCE)).unwrap();
        // It may close before all is written.
        let _closed = socket.write_all(&bytes);
        let _closed = socket.shutdown(std::net::Shutdown::Write);
        let mut answer = Vec::new();
        let read = socket.read_to_end(&mut answer).map_err(|error| error.kind());
        assert_ne!(read, Err(std::io::ErrorKind::WouldBlock), "the connection stays open");
        still_serves(&stage).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_that_are_no_protobuf_and_methods_that_are_not_there() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    let nonsense: [Vec<u8>; 3] = [
        vec![0xff; 100],
        // A field that says it is 2 GiB long.
        vec![0x12, 0xff, 0xff, 0xff, 0xff, 0x07],
        // Groups within groups.
        vec![0x0b; 10_000],
    ];
    for message in nonsense {
        for path in [
            "/caudal.v1.ProduceService/Produce",
            "/caudal.v1.ProduceService/ProduceStream",
            "/grpc.health.v1.Health/Check",
        ] {
            let status = call(&stage, path, message.clone()).await;
            assert_eq!(status.code(), Code::InvalidArgument, "{path}: {status}");
        }
        still_serves(&stage).await;
    }
    let status = call(&stage, "/caudal.v1.ProduceService/Forget", Vec::new()).await;
    assert_eq!(status.code(), Code::Unimplemented, "{status}");
    let status = call(&stage, "/caudal.v1.TopicService/CreateTopics", vec![0; 65 << 20]).await;
    assert!(
        matches!(status.code(), Code::OutOfRange | Code::ResourceExhausted | Code::InvalidArgument),
        "{status}"
    );
    still_serves(&stage).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_with_more_parts_than_the_limit() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    let item = ProduceItem { topic: Some(named("t")), partition: Some(0), data: None };
    let many = ProduceRequest { acks: 0, items: vec![item; 10_001] };
    let status = stage.api.produce.clone().produce(many).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    let item = FetchItem { topic: Some(named("t")), partition: Some(0), ..Default::default() };
    let many = FetchRequest { items: vec![item; 10_001], ..Default::default() };
    let status = stage.api.fetch.clone().fetch(many).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    let topic = NewTopic { name: "u".to_owned(), ..Default::default() };
    let many = CreateTopicsRequest { topics: vec![topic; 10_001], ..Default::default() };
    let status = stage.api.topics.clone().create_topics(many).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    still_serves(&stage).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_ids_that_are_none() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    for id in [vec![], vec![1; 15], vec![1; 17], vec![0; 1000], vec![7; 16]] {
        let topic = Some(TopicRef { topic: Some(topic_ref::Topic::Id(id.clone().into())) });
        let request = FetchRequest {
            items: vec![FetchItem { topic, partition: Some(0), ..Default::default() }],
            ..Default::default()
        };
        let result = stage.api.fetch.clone().fetch(request).await.unwrap().into_inner().results.remove(0);
        let wanted = if id.len() == 16 { "UNKNOWN_TOPIC_ID" } else { "INVALID_ARGUMENT" };
        assert_eq!(caudal_tests::api::reason(&result.error).as_str_name(), wanted, "{} bytes", id.len());
    }
}
