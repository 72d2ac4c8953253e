//! `PublishStream`: order, merging, and what a failure means for the unanswered requests.

use std::ops::Range;

use caudal_proto::v1::Operation::Write;
use caudal_tests::access::{PASSWORD, Secured, on_topic, password};
use caudal_tests::api::named;
use caudal_tests::http::scrape;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;

use super::*;

struct Publisher {
    requests: mpsc::Sender<v1::PublishRequest>,
    responses: Streaming<v1::PublishResponse>,
}

impl Publisher {
    /// Small requests that are given here leave in one frame, so the broker has them all before its first write.
    async fn open(client: &Grpc, first: impl IntoIterator<Item = v1::PublishRequest>) -> Publisher {
        let (requests, receiver) = mpsc::channel(4096);
        for request in first {
            requests.try_send(request).unwrap();
        }

        let opening = client.open("PublishStream", ReceiverStream::new(receiver));
        Publisher { requests, responses: wait::done("a stream", opening).await.unwrap() }
    }

    async fn call(&mut self, request: v1::PublishRequest) -> Result<v1::PublishResponse, Status> {
        // The stream may have ended.
        let _ = self.requests.try_send(request);
        wait::done("a response", self.responses.message()).await.map(|it| it.expect("the stream goes on"))
    }

    /// Closes the request stream. Returns the remaining responses and the status.
    async fn close(self) -> (Vec<v1::PublishResponse>, Status) {
        drop(self.requests);
        remaining(self.responses).await
    }
}

async fn remaining(mut stream: Streaming<v1::PublishResponse>) -> (Vec<v1::PublishResponse>, Status) {
    let mut responses = Vec::new();
    loop {
        match wait::done("a response", stream.message()).await {
            Ok(Some(response)) => responses.push(response),
            Ok(None) => return (responses, Status::ok("")),
            Err(status) => return (responses, status),
        }
    }
}

fn request(records: Vec<v1::Record>) -> v1::PublishRequest {
    v1::PublishRequest { topic: TOPIC.into(), records, conditional: None }
}

fn singles(numbers: Range<usize>) -> impl Iterator<Item = v1::PublishRequest> {
    numbers.map(|number| request(vec![numbered(number)]))
}

fn offsets(responses: &[v1::PublishResponse]) -> Vec<Vec<i64>> {
    responses.iter().map(|response| response.positions.iter().map(|it| it.offset).collect()).collect()
}

async fn end_offset(client: &Grpc) -> i64 {
    client.ends(&named(TOPIC), &[0]).await.remove(0).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelined_requests_are_stored_in_order_and_answered_with_their_own_positions() {
    let (_broker, client) = start("-p 3");
    // They need several writes.
    let publisher = Publisher::open(&client, singles(0..3000)).await;
    let (responses, status) = publisher.close().await;
    assert_eq!((responses.len(), status.code()), (3000, Code::Ok));

    let mut ends = [0; 3];
    for response in &responses {
        let end = &mut ends[response.positions[0].partition as usize];
        assert_eq!(response.positions[0].offset, *end);
        *end += 1;
    }

    let consumed = client.consume(reading(3000)).await.take(3000).await;
    for (record, value) in consumed.iter().zip(values(&consumed)) {
        let position = responses[value.parse::<usize>().unwrap()].positions[0];
        assert_eq!((record.partition, record.offset), (position.partition, position.offset));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_consecutive_requests_for_one_topic_that_agree_about_ids_share_a_batch() {
    let (broker, client) = start("-p 1");
    broker.ok(["topic", "create", "other", "-p", "1"]);
    let other = v1::PublishRequest { topic: "other".into(), ..request(vec![numbered(0)]) };
    let with_id = |number: usize| request(vec![v1::Record { id: Some(number.to_string()), ..numbered(0) }]);
    let requests = [
        request(vec![numbered(0), numbered(1)]),
        request(Vec::new()),
        request(vec![sized(1)]),
        other,
        request(vec![numbered(2)]),
        with_id(0),
        with_id(1),
        with_id(0),
    ];

    let (responses, _) = Publisher::open(&client, requests).await.close().await;
    assert_eq!(offsets(&responses), [&[0, 1][..], &[], &[2], &[0], &[3], &[4], &[5], &[4]]);
    assert!(responses[7].positions[0].duplicate && responses[7].ids_checked);

    let item = v1::FetchItem { topic: Some(named(TOPIC)), partition: Some(0), ..Default::default() };
    let fetch = v1::FetchRequest { items: vec![item], ..Default::default() };
    let stored = client.ask::<v1::FetchResponse>("Fetch", fetch).await.unwrap().results[0].batches.concat();
    let mut rest = &stored[..];
    let mut base_offsets = Vec::new();
    while let Some((offset, after)) = rest.split_first_chunk() {
        let (length, after) = after.split_first_chunk().unwrap();
        base_offsets.push(i64::from_be_bytes(*offset));
        rest = &after[u32::from_be_bytes(*length) as usize..];
    }
    assert_eq!(base_offsets, [0, 3, 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_request_ends_the_stream_after_the_earlier_ones_and_no_later_one_is_written() {
    let (_broker, client) = start("-p 1 -c max.message.bytes=4096");
    let conditional = Some(v1::ConditionalWrite::default());
    let absent = v1::PublishRequest { topic: "absent".into(), ..request(Vec::new()) };
    for (bad, code, part) in [
        (request(vec![numbered(0), sized(5000)]), Code::InvalidArgument, "records[1]"),
        (v1::PublishRequest { conditional, ..request(Vec::new()) }, Code::InvalidArgument, "conditional"),
        (absent, Code::NotFound, "absent"),
    ] {
        let before = end_offset(&client).await;
        let publisher = Publisher::open(&client, singles(0..3).chain([bad]).chain(singles(3..6))).await;
        let (responses, status) = remaining(publisher.responses).await;

        assert_status(&status, code, &[part]);
        assert_eq!(offsets(&responses), [[before], [before + 1], [before + 2]]);
        assert_eq!(end_offset(&client).await, before + 3);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_and_conditions_are_checked_for_each_request() {
    let (_broker, client) = start("-p 1 -c key.index=true");
    let with_id = |id: &str, number| request(vec![v1::Record { id: Some(id.into()), ..numbered(number) }]);
    client.publish(TOPIC, vec![v1::Record { id: Some("a".into()), ..numbered(0) }]).await.unwrap();

    let reused = v1::Record { id: Some("a".into()), value: Some("another".into()), ..numbered(0) };
    let requests = [with_id("a", 0), with_id("b", 1), request(vec![reused]), with_id("c", 2)];
    let (responses, status) = Publisher::open(&client, requests).await.close().await;
    assert_eq!((offsets(&responses), status.code()), (vec![vec![0], vec![1]], Code::AlreadyExists));
    assert!(responses[0].positions[0].duplicate);

    let write =
        v1::ConditionalWrite { topic: TOPIC.into(), records: vec![numbered(7)], version: String::new() };
    let create = v1::PublishRequest { conditional: Some(write), ..Default::default() };
    let requests = singles(0..1).chain([create.clone(), create]).chain(singles(0..1));
    let (responses, status) = Publisher::open(&client, requests).await.close().await;
    assert_eq!((offsets(&responses), status.code()), (vec![vec![2], vec![3]], Code::Aborted));
    assert_eq!((responses[0].version.is_empty(), responses[1].version.is_empty()), (true, false));
    assert_eq!(end_offset(&client).await, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_write_needs_the_permission_and_the_login() {
    let secured = Secured::start(1, &[]);
    secured.user("shop", &[on_topic(Write)]).await;
    let client = secured.basic(0, "shop", PASSWORD);
    let mut first = Publisher::open(&client, []).await;
    let second = Publisher::open(&client, []).await;
    first.call(request(vec![numbered(0)])).await.unwrap();

    secured.withdraw("shop", on_topic(Write)).await;
    assert_eq!(first.call(request(vec![numbered(1)])).await.unwrap_err().code(), Code::PermissionDenied);

    secured.alter("shop", password("another-password-of-the-shop", 0)).await;
    assert_eq!(remaining(second.responses).await.1.code(), Code::Unavailable);
    assert_eq!(end_offset(&secured.operator()).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_follows_a_recreated_topic_and_is_served_whichever_broker_it_names() {
    let (broker, client) = start("-p 1");
    let mut publisher = Publisher::open(&client.with("caudal-broker", "99"), []).await;
    for _ in 0..2 {
        let response = publisher.call(request(vec![numbered(0)])).await.unwrap();
        assert_eq!(offsets(&[response]), [[0]]);

        broker.ok(["topic", "delete", TOPIC, "--yes"]);
        broker.ok(["topic", "create", TOPIC, "-p", "1"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_answers_exactly_the_requests_that_it_has_written() {
    let (mut broker, client) = start("-p 1");
    let idle = Publisher::open(&client, []).await;

    // Each needs its own write. They leave in one frame: a client that is still sending when the broker exits may get its own
    // library's error instead of the status.
    let alternating = |number: usize| {
        let id = number.is_multiple_of(2).then(|| number.to_string());
        request(vec![v1::Record { id, ..numbered(number) }])
    };
    let mut busy = Publisher::open(&client, (0..100).map(alternating)).await;
    wait::done("a response", busy.responses.message()).await.unwrap().unwrap();

    broker.terminate().unwrap();
    let (responses, status) = remaining(busy.responses).await;
    assert_status(&status, Code::Unavailable, &["shutting down"]);
    assert_status(&remaining(idle.responses).await.1, Code::Unavailable, &["shutting down"]);

    broker.wait().unwrap();
    broker.restart().unwrap();
    broker.wait_until_usable();
    assert_eq!(end_offset(&Grpc::over(broker.channel())).await, 1 + responses.len() as i64);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_does_not_read_stops_only_its_own_writes_and_an_idle_one_holds_nothing() {
    let broker = Fixture::new().setting("stall_timeout_ms=3600000").topic(format!("{TOPIC} -p 1")).broker();
    let client = Grpc::over(broker.channel());
    let narrow = Channel::from_shared(broker.uri()).unwrap().initial_stream_window_size(1024);
    let used = |budget: &str| scrape(&broker)[&format!("caudal_budget_used{{budget=\"{budget}\"}}")] as usize;

    let requests = (0..100).map(|_| request(vec![sized(100); 500]));
    let mut stalled = Publisher::open(&Grpc::over(narrow.connect_lazy()), requests).await;
    wait::until_async("a write", async || wait::that(end_offset(&client).await, |end| *end > 0)).await;
    client.publish(TOPIC, vec![sized(1)]).await.unwrap();
    assert!(end_offset(&client).await < 25_000);
    assert!(used("broker_request_bytes") < 4 << 20);

    for _ in 0..100 {
        wait::done("a response", stalled.responses.message()).await.unwrap().unwrap();
    }
    assert_eq!(end_offset(&client).await, 50_001);
    wait::until("the memory is free", || wait::equal(used("broker_request_bytes"), 0));
    stalled.call(request(vec![sized(1)])).await.unwrap();
}
