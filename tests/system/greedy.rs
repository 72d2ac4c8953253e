//! Requests that ask for far more than they send: each is bounded before it is carried out, and a healthy client beside it
//! is served all the while.

use std::io::Read;
use std::net::TcpStream;

use caudal_harness::suite::size;
use caudal_harness::wait;
use caudal_proto::batch::Codec;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_proto::v1::{
    self, DescribeTopicsRequest, FetchFormat, FetchItem, FetchRequest, ListOffsetsItem, ListOffsetsRequest,
    OffsetAnchor, Reason, list_offsets_item,
};
use caudal_tests::api::{Api, NO_STALL_TIMEOUT, Stage, named, reason};
use caudal_tests::batches::{WHEN, batch};
use caudal_tests::beside::Beside;
use caudal_tests::hostile::call;
use caudal_tests::http2::Said;
use tokio::task::JoinSet;
use tonic::Code;

/// One shard, which everybody shares.
async fn stage() -> Stage {
    let stage = Stage::with(&["shards=1", NO_STALL_TIMEOUT]).await;
    stage.api.create("t", 1, &[]).await;
    stage
}

#[tokio::test(flavor = "multi_thread")]
async fn one_place_that_is_named_often_is_inflated_once() {
    let stage = stage().await;
    let record = vec![0; 40 << 20];
    stage.api.send_batch("t", 0, batch(&[&record], Codec::Zstd)).await.unwrap();
    drop(record);
    let beside = Beside::begin(&stage).await;
    let item = FetchItem { topic: Some(named("t")), partition: Some(0), ..Default::default() };
    let format = FetchFormat::Records as i32;
    let request = FetchRequest { items: vec![item; 50], format, ..Default::default() };
    let results = stage.api.fetch.clone().fetch(request).await.unwrap().into_inner().results;
    let records: Vec<usize> = results.iter().map(|result| result.records.len()).collect();
    assert_eq!((records[0], records[1..].iter().sum::<usize>()), (1, 0), "the others are the next request's");
    assert!(results.iter().all(|result| result.error.is_none()));

    let at = Some(list_offsets_item::At::TimestampMs(WHEN));
    let item = ListOffsetsItem { topic: Some(named("t")), partition: Some(0), at };
    let request = ListOffsetsRequest { items: vec![item; 1000] };
    let results = stage.api.fetch.clone().list_offsets(request).await.unwrap().into_inner().results;
    assert!(results.len() == 1000 && results.iter().all(|result| result.offset == 0));
    beside.end(400 << 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_that_grow_when_they_are_decoded_are_refused_before() {
    let stage = stage().await;
    let beside = Beside::begin(&stage).await;
    let (produce, create) = ("/caudal.v1.ProduceService/Produce", "/caudal.v1.TopicService/CreateTopics");
    let long =
        [&[0x0a, 0x85, 0x80, 0x80, 0x05, 0x0a, 0x80, 0x80, 0x80, 0x05][..], &[b'x'; 10 << 20]].concat();
    for (path, message, says) in [
        (produce, [0x12, 0].repeat(2 << 20), "exceed the memory limit"),
        (produce, [0x12, 0].repeat(30 << 20), "exceed the memory limit"),
        (produce, [0x7a, 0].repeat(30 << 20), "fields"),
        (create, long, "a string of 10485760 bytes"),
    ] {
        let status = call(&stage, path, message).await;
        assert_eq!(status.code(), Code::InvalidArgument, "{status}");
        assert!(status.message().contains(says) && status.message().len() < 200, "{status}");
    }
    beside.end(300 << 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_is_named_often_counts_as_often() {
    let stage = stage().await;
    stage.api.create("wide", 21, &[]).await;
    let beside = Beside::begin(&stage).await;
    let names = |count| DescribeTopicsRequest { names: vec!["wide".to_owned(); count] };
    let status = stage.api.topics.clone().describe_topics(names(10_000)).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    assert!(status.message().contains("210000 partitions"), "{status}");
    let request = v1::GetMetadataRequest { topics: vec![named("wide"); 10_000] };
    let status = stage.api.metadata.clone().get_metadata(request).await.unwrap_err();
    assert!(status.message().contains("210000 partitions"), "{status}");
    let described = stage.api.topics.clone().describe_topics(names(100)).await.unwrap().into_inner();
    assert_eq!(described.topics.len(), 100);
    beside.end(300 << 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_cannot_be_one_is_not_sent_back_whole() {
    let stage = stage().await;
    let long = "x".repeat(1 << 20);
    let request = DescribeTopicsRequest { names: vec![long.clone()] };
    let described = stage.api.topics.clone().describe_topics(request).await.unwrap().into_inner().topics;
    let created = stage.api.try_create(&long, None, &[]).await;
    for (name, error) in [(&described[0].name, &described[0].error), (&created.name, &created.error)] {
        assert_eq!(reason(error), Reason::InvalidTopicName);
        assert!(name.len() < 1000 && error.as_ref().unwrap().message.len() < 1000);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_that_no_reader_could_take_are_refused_while_others_write() {
    let stage = stage().await;
    let bombs = [Codec::Zstd, Codec::Gzip].map(|codec| batch(&[&vec![0; 80 << 20]], codec));
    let beside = Beside::begin(&stage).await;
    let mut sending = JoinSet::new();
    for bomb in bombs.iter().cycle().take(20).cloned() {
        let api = stage.api.clone();
        sending.spawn(async move { api.send_batch("t", 0, bomb).await.unwrap_err().reason });
    }
    assert_eq!(wait::done("all responses", sending.join_all()).await, [Reason::BatchInflatesTooLarge; 20]);
    beside.end(200 << 20).await;
    assert_eq!(stage.api.offset("t", 0, OffsetAnchor::End).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn health_and_reflection_take_small_messages() {
    let stage = stage().await;
    let beside = Beside::begin(&stage).await;
    let status = call(&stage, "/grpc.health.v1.Health/Check", vec![0; 4 << 20]).await;
    assert_eq!(status.code(), Code::OutOfRange, "{status}");
    // This one ends its stream without a word.
    let reflection = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
    let status = call(&stage, reflection, vec![0; 4 << 20]).await;
    assert!(status.message().contains("Missing response"), "{status}");
    beside.end(200 << 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_group_that_is_described_often_holds_up_nobody() {
    const PARTITIONS: i32 = 1000;
    let stage = stage().await;
    stage.api.create("wide", PARTITIONS, &[]).await;
    let mut groups = GroupServiceClient::new(stage.channel());
    let offsets = (0..PARTITIONS).map(|partition| v1::OffsetToCommit {
        topic: "wide".to_owned(),
        partition,
        metadata: "x".repeat(100),
        ..Default::default()
    });
    let commit = v1::CommitOffsetsRequest {
        group_id: "readers".to_owned(),
        offsets: offsets.collect(),
        ..Default::default()
    };
    assert_eq!(groups.commit_offsets(commit).await.unwrap().into_inner().errors, []);
    let beside = Beside::begin(&stage).await;
    let mut describing = JoinSet::new();
    for _ in 0..50 {
        let mut groups = groups.clone();
        describing.spawn(async move {
            let request = v1::DescribeGroupRequest { group_id: "readers".to_owned() };
            groups.describe_group(request).await.unwrap().into_inner().partitions.len()
        });
    }
    assert_eq!(wait::done("all responses", describing.join_all()).await, [PARTITIONS as usize; 50]);
    beside.end(200 << 20).await;
}

/// An HTTP/2 connection with so many produce streams that were opened and never said a word.
fn silent_streams(stage: &Stage, count: u32) -> TcpStream {
    let mut said = Said::hello();
    for _ in 0..count {
        said.call("/caudal.v1.ProduceService/ProduceStream");
    }
    said.to(stage.broker.address())
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_that_are_opened_and_never_used_take_nobodys_place() {
    let stage = stage().await;
    let beside = Beside::begin(&stage).await;
    let silent: Vec<TcpStream> = (0..12).map(|_| silent_streams(&stage, 1000)).collect();
    wait::until("a connection is closed to make room for others", || {
        Ok(silent.iter().position(is_closed).ok_or("all are open")?)
    });
    let late = Api::connect(&stage.broker).await;
    late.send_values("t", 0, &["late"]).await;
    beside.end(400 << 20).await;
}

/// Discards what the broker has sent, and returns whether it has closed the connection.
fn is_closed(mut connection: &TcpStream) -> bool {
    connection.set_nonblocking(true).unwrap();
    let mut buffer = vec![0; 64 << 10];
    loop {
        match connection.read(&mut buffer) {
            Ok(0) => return true,
            Ok(_) => {}
            Err(error) => return error.kind() != std::io::ErrorKind::WouldBlock,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_busy_minute_took_is_given_back() {
    let stage = stage().await;
    let large = batch(&[&vec![b'x'; 900 << 10]], Codec::None);
    let mut sending = JoinSet::new();
    for _ in 0..64 {
        let (api, large) = (Api::connect(&stage.broker).await, large.clone());
        sending.spawn(async move {
            for _ in 0..8 {
                api.send_batch("t", 0, large.clone()).await.unwrap();
            }
        });
    }
    wait::done("all batches", sending.join_all()).await;
    is_given_back(&stage);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_unused_streams_took_is_given_back() {
    let stage = stage().await;
    for _ in 0..size(2, 8) {
        let silent: Vec<TcpStream> = (0..12).map(|_| silent_streams(&stage, 1000)).collect();
        // Answered when most of them were seen.
        stage.api.send_values("t", 0, &["x"]).await;
        drop(silent);
    }
    is_given_back(&stage);
}

/// Waits until a broker that nobody asks for anything has little memory.
fn is_given_back(stage: &Stage) {
    wait::until("the broker has less than 60 MiB", || wait::that(stage.memory(), |bytes| *bytes < 60 << 20));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_produce_call_is_written_in_parts_and_in_order() {
    let stage = stage().await;
    let data = Some(v1::produce_item::Data::Batch(batch(&[&vec![7; 1_000_000]], Codec::None)));
    let item = |at| v1::ProduceItem {
        topic: Some(named("t")),
        partition: Some(i32::from(at == 6)),
        data: data.clone(),
    };
    let request = v1::ProduceRequest { acks: 0, items: (0..12).map(item).collect() };
    let results = stage.api.produce.clone().produce(request).await.unwrap().into_inner().results;
    let offsets = results.into_iter().map(|one| match one.result.unwrap() {
        v1::produce_result::Result::Receipt(receipt) => receipt.base_offset,
        v1::produce_result::Result::Error(_) => -1,
    });
    assert_eq!(Vec::from_iter(offsets), [0, 1, 2, 3, 4, 5, -1, 6, 7, 8, 9, 10]);
}
