//! The gRPC methods, without the SDK.

use caudal_client::{Isolation, NewRecord};
use caudal_harness::wait;
use caudal_proto::batch::{Builder, Codec, Header, Producer};
use caudal_proto::v1::fetch_service_client::FetchServiceClient;
use caudal_proto::v1::transaction_service_client::TransactionServiceClient;
use caudal_proto::v1::{self, FetchFormat, Reason};
use caudal_tests::api::named;
use caudal_tests::transactions::{Setup, write};
use tonic::transport::Channel;
use tonic::{Code, Status};

pub(super) struct Raw {
    service: TransactionServiceClient<Channel>,
    producer: v1::ProducerEpoch,
}

const ID: &str = "raw";

/// Repeats a call while the broker says to try again.
async fn served<T>(mut call: impl AsyncFnMut() -> Result<tonic::Response<T>, Status>) -> Result<T, Status> {
    wait::until_async("the coordinator is available", async || match call().await {
        Err(status) if status.code() == Code::Unavailable => Err(status.into()),
        response => Ok(response.map(tonic::Response::into_inner)),
    })
    .await
}

impl Raw {
    pub(super) async fn init(setup: &Setup) -> Raw {
        let mut service = TransactionServiceClient::new(setup.brokers[0].channel());
        let request =
            v1::InitTransactionsRequest { transactional_id: ID.into(), timeout_ms: 3_600_000, current: None };
        let response = served(async || service.init_transactions(request.clone()).await).await;
        Raw { producer: response.unwrap().producer.unwrap(), service }
    }

    pub(super) async fn commit_offset(&mut self, offset: i64) -> Result<(), Status> {
        let request = v1::CommitOffsetsInTransactionRequest {
            transactional_id: ID.into(),
            producer: Some(self.producer),
            group_id: "g".into(),
            offsets: vec![v1::OffsetToCommit { topic: "in".into(), offset, ..Default::default() }],
            ..Default::default()
        };
        served(async || self.service.commit_offsets_in_transaction(request.clone()).await).await.map(drop)
    }

    pub(super) async fn end(&mut self, commit: bool) -> Result<v1::EndTransactionResponse, Status> {
        let request =
            v1::EndTransactionRequest { transactional_id: ID.into(), producer: Some(self.producer), commit };
        served(async || self.service.end_transaction(request.clone()).await).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_end_gets_the_same_response_and_bad_requests_are_rejected() {
    let setup = Setup::start(1).await;
    let mut raw = Raw::init(&setup).await;
    let mut builder = Builder::new();
    builder.push(1, None, Some(b"outside"), []).unwrap();
    let batch =
        builder.finish(Codec::None, Some(Producer { id: raw.producer.producer_id, epoch: 0, sequence: 0 }));
    let data = Some(v1::produce_item::Data::Batch(batch.unwrap()));
    let items = vec![v1::ProduceItem { topic: Some(named("out")), partition: Some(0), data }];
    let request = v1::ProduceInTransactionRequest { transactional_id: ID.into(), items };
    let result =
        raw.service.produce_in_transaction(request).await.unwrap().into_inner().results.remove(0).result;
    assert!(
        matches!(&result, Some(v1::produce_result::Result::Error(error)) if error.reason() == Reason::InvalidArgument),
        "{result:?}"
    );
    let beyond = raw.commit_offset(5).await.unwrap_err();
    assert!(beyond.message().contains("in:0") && beyond.message().contains("out of range"), "{beyond}");

    raw.commit_offset(0).await.unwrap();
    let next = raw.end(true).await.unwrap();
    assert_eq!(next.producer.unwrap().epoch, raw.producer.epoch + 1);
    assert_eq!(raw.end(true).await.unwrap(), next);
    assert_eq!(raw.end(false).await.unwrap_err().code(), Code::FailedPrecondition);
    raw.producer.epoch = 1 << 16;
    assert_eq!(raw.end(true).await.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_without_an_isolation_level_advances_without_aborted_records_or_markers() {
    let setup = Setup::start(1).await;
    let mut producer = setup.producer("p").await;
    write(&mut producer, "kept").await;
    producer.commit().await.unwrap();
    write(&mut producer, "aborted").await;
    producer.abort().await.unwrap();
    write(&mut producer, "open").await;
    let mut service = FetchServiceClient::new(setup.brokers[0].channel());
    let mut fetch = async |offset, format: FetchFormat, isolation: i32| {
        let item =
            v1::FetchItem { topic: Some(named("out")), partition: Some(0), offset, ..Default::default() };
        let request =
            v1::FetchRequest { items: vec![item], format: format.into(), isolation, ..Default::default() };
        service.fetch(request).await.map(|response| response.into_inner().results.remove(0))
    };
    let offsets = |result: &v1::FetchResult| result.records.iter().map(|one| one.offset).collect::<Vec<_>>();
    let committed = fetch(0, FetchFormat::Records, 0).await.unwrap();
    assert_eq!(
        (offsets(&committed), committed.last_stable_offset, committed.high_watermark),
        (vec![0], 4, 5)
    );
    let all = fetch(0, FetchFormat::Records, v1::Isolation::Uncommitted.into()).await.unwrap();
    assert_eq!(offsets(&all), [0, 2, 4]);
    assert_eq!(fetch(1, FetchFormat::Records, 0).await.unwrap().next_offset, Some(4));
    let gap = Header::parse(&fetch(1, FetchFormat::Batches, 0).await.unwrap().batches[0]).unwrap();
    assert_eq!((gap.count, gap.last_offset(), gap.is_control()), (0, 3, false));
    assert_eq!(fetch(0, FetchFormat::Batches, 9).await.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread")]
async fn fetches_pass_a_long_aborted_range_in_steps_even_if_their_offset_stays() {
    let setup = Setup::start(1).await;
    let mut producer = setup.producer("p").await;
    // Offsets 0 to 11 and 15 to 26 are aborted.
    for (count, value) in [(12, "x".repeat(900_000)), (1, "kept".to_owned()), (12, "x".repeat(900_000))] {
        producer.begin().unwrap();
        for _ in 0..count {
            producer.send(NewRecord::to("out").partition(0).value(value.as_str())).await.unwrap();
        }
        producer.flush().await.unwrap();
        if count == 1 {
            producer.commit().await.unwrap();
        } else {
            producer.abort().await.unwrap();
        }
    }
    setup.completed().await;
    let mut service = FetchServiceClient::new(setup.brokers[0].channel());
    let mut fetch = async |offsets: &[i64]| {
        let item = |&offset: &i64| v1::FetchItem {
            topic: Some(named("out")),
            partition: Some(0),
            offset,
            ..Default::default()
        };
        let items = offsets.iter().map(item).collect();
        let request = v1::FetchRequest { items, format: FetchFormat::Records.into(), ..Default::default() };
        let results = service.fetch(request).await.unwrap().into_inner().results;
        results.iter().map(|result| (result.next_offset, result.records.len())).collect::<Vec<_>>()
    };
    for expected in [(Some(5), 0), (Some(10), 0), (None, 1)] {
        assert_eq!(fetch(&[0]).await, [expected]);
    }
    assert_eq!(fetch(&[13; 5]).await[3..], [(None, 1), (None, 0)], "the whole request has a limit too");
    assert_eq!(setup.ok("consume out -e -g g"), "kept\n");
    assert_eq!(setup.values(0, Isolation::Committed).await, ["kept"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn consume_fails_if_it_stops_at_an_open_transaction() {
    let setup = Setup::start(1).await;
    let mut producer = setup.producer("p").await;
    producer.begin().unwrap();
    producer.send(NewRecord::to("out").partition(0).value("open")).await.unwrap();
    producer.flush().await.unwrap();
    let stops = |flags: &str| {
        let output = setup.run(format!("consume out --wait 100ms {flags}"));
        let is_named = output.stderr.contains("open transaction in out:0,");
        assert_eq!(output.code, if is_named { 4 } else { 0 }, "{}", output.stderr);
        is_named
    };
    for flags in ["-e", "-e --quiet", "-o start:end", "-e -g g", "-o @-1h:@2100-01-01", "-e -o 0:1"] {
        assert!(stops(flags), "{flags}");
    }
    for flags in ["-e --isolation uncommitted", "-o @-2h:@-1h", "-e -o 0:0"] {
        assert!(!stops(flags), "{flags}");
    }

    producer.commit().await.unwrap();
    setup.completed().await;
    assert!(!stops("-e"));
}

#[tokio::test(flavor = "multi_thread")]
async fn consume_waits_only_for_transactions_that_were_open_at_its_start() {
    let setup = Setup::start(1).await;
    let mut first = setup.producer("first").await;
    let mut second = setup.producer("second").await;
    first.begin().unwrap();
    first.send(NewRecord::to("out").partition(0).value("first")).await.unwrap();
    first.flush().await.unwrap();

    let readers = [setup.spawn("consume out -e"), setup.spawn("consume out -e -g g")];
    for reader in &readers {
        wait::until("the reader waits", || wait::contains(reader.stderr(), "waiting for open transactions"));
    }
    second.begin().unwrap();
    second.send(NewRecord::to("out").partition(0).value("second")).await.unwrap();
    second.flush().await.unwrap();
    first.commit().await.unwrap();

    for reader in readers {
        let output = reader.finish();
        assert_eq!((output.code, output.stdout.as_str()), (0, "first\n"), "{output:?}");
    }
}
