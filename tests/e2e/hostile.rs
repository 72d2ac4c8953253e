//! Clients that say nothing, nonsense, or too much: others are served, nothing changes.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use caudal_harness::wait;
use caudal_proto::v1::{
    CreateTopicsRequest, FetchFormat, FetchItem, FetchRequest, NewTopic, OffsetAnchor, ProduceItem,
    ProduceRequest, TopicRef, topic_ref,
};
use caudal_tests::api::{Api, Stage, named};
use caudal_tests::hostile::call;
use caudal_tests::http::scrape;
use caudal_tests::http2::PREFACE;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tonic::Code;

/// Silent connections; the descriptors of both ends must fit what the system allows.
const SILENT: usize = 10_000;

/// What one of them may cost the broker: a quarter of the buffers of an HTTP/2 connection.
const SILENT_BYTES_MAX: u64 = 3 << 10;

/// What the broker's memory may grow by without them.
const NOISE_BYTES: u64 = 4 << 20;

async fn still_serves(stage: &Stage) {
    let before = stage.api.offset("t", 0, OffsetAnchor::End).await;
    assert_eq!(stage.api.send_values("t", 0, &["x"]).await.base_offset, before);
}

/// Raises this process's limit of open files as far as it may; says how many silent connections fit.
fn silent_connections() -> usize {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum })
        .expect("up to the hard limit is allowed");
    let files = limit.maximum.and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX);
    SILENT.min(files.saturating_sub(1000))
}

fn open_files(pid: u32) -> usize {
    std::fs::read_dir(format!("/proc/{pid}/fd")).map_or(0, Iterator::count)
}

fn is_closed(mut stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).expect("a socket can be set so");
    let closed = matches!(stream.read(&mut [0; 1]), Ok(0));
    stream.set_nonblocking(false).expect("a socket can be set so");
    closed
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_that_say_nothing_cost_little_keep_nobody_out_and_are_closed() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    still_serves(&stage).await;
    let accepted = || scrape(&stage.broker)["caudal_connections_accepted_total"] as usize;
    let (earlier, memory, files) = (accepted(), stage.broker.memory(), open_files(stage.broker.pid()));
    let count = silent_connections();
    let silent: Vec<TcpStream> = (0..count)
        .map(|_| TcpStream::connect(stage.broker.address()).expect("it takes connections"))
        .collect();
    // Those beyond their client's share are closed at once. The share depends on the limit of open files.
    let closed = || silent.iter().filter(|stream| is_closed(stream)).count();
    wait::until("each connection is accepted or closed", || {
        wait::that(accepted() - earlier + closed(), |handled| *handled >= count)
    });
    let (grown, held) = (stage.broker.memory().saturating_sub(memory), accepted() - earlier);
    assert!(
        grown < NOISE_BYTES + held as u64 * SILENT_BYTES_MAX,
        "{held} silent connections cost {grown} bytes"
    );
    // Their own client may have no more, so this one comes from another address.
    let late = Api::connect_from(&stage.broker, Ipv4Addr::new(127, 0, 0, 2)).await;
    let receipt = late.send_values("t", 0, &["late"]).await;
    let fetched = late.fetch_now("t", 0, receipt.base_offset, FetchFormat::Batches).await;
    assert_eq!(fetched.high_watermark, receipt.base_offset + 1);
    still_serves(&stage).await;
    let received = |mut stream: TcpStream| {
        stream.set_read_timeout(Some(wait::PATIENCE)).unwrap();
        let read = stream.read(&mut [0; 1]).map_err(|error| error.kind());
        assert_ne!(read, Err(std::io::ErrorKind::WouldBlock), "a silent connection stays open");
        read.unwrap_or(0)
    };
    assert_eq!(silent.into_iter().map(received).sum::<usize>(), 0, "the broker answers only who speaks");
    wait::until("the broker has closed its sockets", || {
        wait::that(open_files(stage.pid()), |open| *open <= files + 100)
    });
    still_serves(&stage).await;
}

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
