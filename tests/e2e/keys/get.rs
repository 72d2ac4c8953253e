//! `Get`.

use caudal_tests::access::{Secured, on_topic};
use caudal_tests::disk::flip;
use caudal_tests::http::scrape;

use super::*;

async fn version(grpc: &Grpc, key: &str) -> String {
    let mut response: v1::GetResponse = grpc.ask("Get", get_request(TOPIC, key)).await.unwrap();
    response.results.remove(0).latest.unwrap().version
}

#[tokio::test(flavor = "multi_thread")]
async fn the_latest_record_of_each_key_is_returned_and_a_tombstone_is_none() {
    let (broker, grpc, client) = start("-p 4").await;
    assert_eq!(grpc.latest("a").await.unwrap(), "-");

    write(&client, "a=1 b=1 gone=1 empty= a=2 back=1 gone=NULL back=NULL back=2").await;
    write_records(&client, Codec::None, [NewRecord::to(TOPIC).value("no key")]).await;
    assert_eq!(grpc.latest("b gone a never empty back a").await.unwrap(), "b=1 - a=2 - empty= back=2 a=2");

    let empty_key = v1::GetRequest { keys: vec!["".into()], ..get_request(TOPIC, "") };
    let response: v1::GetResponse = grpc.ask("Get", empty_key).await.unwrap();
    assert_eq!(response.results[0].latest, None, "a null key is not an empty one");
    assert!(scrape(&broker)[&format!("caudal_topic_fetched_records_total{{topic=\"{TOPIC}\"}}")] >= 10.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_changes_with_every_write_and_with_the_topic() {
    let (broker, grpc, client) = start("").await;
    write(&client, "a=1").await;
    let first = version(&grpc, "a").await;
    write(&client, "b=1").await;
    assert_eq!(version(&grpc, "a").await, first);
    write(&client, "a=1").await;
    assert_ne!(version(&grpc, "a").await, first);

    recreate(&broker);
    assert_eq!(grpc.latest("a").await.unwrap(), "-");
    write(&client, "a=1").await;
    assert_ne!(version(&grpc, "a").await, first, "the same record at the same offset");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_in_several_partitions_has_the_last_record_with_the_newest_timestamp() {
    let (_broker, grpc, client) = start("-p 3").await;
    place(
        &client,
        &[("a=old", 2, 10), ("a=new", 0, 30), ("a=older", 1, 5), ("b=1", 0, 10), ("b=NULL", 1, 20)],
    )
    .await;
    assert_eq!(grpc.latest("a b").await.unwrap(), "a=new -");

    // Within a partition, the offset decides.
    place(&client, &[("a=backdated", 0, 20), ("b=2", 2, 25)]).await;
    assert_eq!(grpc.latest("a b").await.unwrap(), "a=backdated b=2");
}

#[tokio::test(flavor = "multi_thread")]
async fn committed_records_are_seen_behind_open_transactions_and_no_others() {
    let (_broker, grpc, client) = start("").await;
    write(&client, "a=plain b=plain c=plain").await;
    let mut open = begin(&client, "open", "a=early new=open a=late").await;
    begin(&client, "aborted", "b=aborted").await.abort().await.unwrap();
    begin(&client, "committed", "c=committed").await.commit().await.unwrap();
    write(&client, "d=behind").await;
    assert_eq!(grpc.latest("a b c d new").await.unwrap(), "a=plain b=plain c=committed d=behind -");
    assert_eq!(grpc.read_to_end(newest_first("c")).await.unwrap().0, "c=committed c=plain");
    assert_eq!(grpc.read_to_end(newest_first("a")).await.unwrap().0, "a=plain");

    open.commit().await.unwrap();
    assert_eq!(grpc.latest("a b new").await.unwrap(), "a=late b=plain new=open");
}

#[tokio::test(flavor = "multi_thread")]
async fn old_records_are_found_in_every_codec_unless_the_scan_reaches_its_limit() {
    let (_broker, grpc, client) = start("").await;
    for codec in Codec::ALL {
        let changes: Vec<_> = (0..1000).map(|n| format!("{}{n}={n}", codec.name())).collect();
        write_records(&client, codec, changes.iter().map(|text| change(text))).await;
    }
    let expected = "none0=0 gzip1=1 snappy500=500 lz4998=998 zstd999=999 -";
    assert_eq!(grpc.latest("none0 gzip1 snappy500 lz4998 zstd999 never").await.unwrap(), expected);

    let limited = |keys| v1::GetRequest { max_scan_bytes: 100, ..get_request(TOPIC, keys) };
    for keys in ["none0", "never", "zstd999 none0"] {
        let status = grpc.ask::<v1::GetResponse>("Get", limited(keys)).await.unwrap_err();
        assert_status(&status, Code::FailedPrecondition, "SCAN_LIMIT", "its limit of 100 bytes");
    }
    let recent: v1::GetResponse = grpc.ask("Get", limited("zstd999")).await.unwrap();
    assert_eq!(recent.results[0].latest.as_ref().unwrap().offset, 4999);
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_changes_no_result() {
    let (_broker, grpc, client) = start(EAGER).await;
    write(&client, "a=1 b=1 gone=1 a=2 gone=NULL").await;
    let before = version(&grpc, "a").await;
    write(&client, "last=1").await;

    wait::until_async("the log is cleaned", async || {
        assert_eq!(grpc.latest("a b gone").await.unwrap(), "a=2 b=1 -");
        wait::equal(grpc.read_to_end(whole_topic()).await?.0, "b=1 a=2 last=1")
    })
    .await;
    assert_eq!(grpc.latest("a b gone").await.unwrap(), "a=2 b=1 -");
    assert_eq!(version(&grpc, "a").await, before);
    assert_eq!(grpc.read_to_end(newest_first("a")).await.unwrap().0, "a=2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_result_that_depends_on_damaged_offsets_is_an_error() {
    let (mut broker, _, client) = start("").await;
    for changes in ["older=1", "hidden=damaged-value", "newer=1"] {
        write(&client, changes).await;
    }
    assert!(broker.stop().unwrap().success());
    flip(broker.data(), "damaged-value");
    broker.restart().unwrap();
    broker.wait_until_usable();

    let grpc = Grpc::over(broker.channel());
    for key in ["hidden", "older", "never"] {
        assert_status(&grpc.latest(key).await.unwrap_err(), Code::DataLoss, "DATA_DAMAGED", "offsets 1 to 1");
    }
    assert_eq!(grpc.latest("newer").await.unwrap(), "newer=1");

    for (request, readable) in [(history("older"), "older=1"), (newest_first("newer"), "newer=1")] {
        let mut reading = grpc.begin_read(request).await;
        assert_eq!(reading.next_records().await.unwrap(), readable);
        assert_eq!(reading.next_records().await.unwrap_err().code(), Code::DataLoss);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_and_oversized_requests_are_rejected() {
    let (_broker, grpc, client) = start("").await;
    let invalid =
        |status: Status, part| assert_status(&status, Code::InvalidArgument, "INVALID_ARGUMENT", part);
    invalid(grpc.latest("").await.unwrap_err(), "at least one key");
    invalid(grpc.latest(&"k ".repeat(1001)).await.unwrap_err(), "limit of 1000");
    invalid(grpc.latest(&"k".repeat((1 << 20) + 1)).await.unwrap_err(), "limit of 1048576");
    invalid(grpc.ask::<v1::ScanResponse>("Scan", v1::ScanRequest::default()).await.unwrap_err(), "mode");
    assert_status(
        &grpc.latest_in("absent", "k").await.unwrap_err(),
        Code::NotFound,
        "UNKNOWN_TOPIC",
        "absent",
    );
    assert_eq!(reason(&grpc.latest_in("__groups", "k").await.unwrap_err()), "INTERNAL_TOPIC");

    write(&client, &format!("k={}", "v".repeat(100_000))).await;
    let status = grpc.latest(&"k ".repeat(200)).await.unwrap_err();
    assert_status(&status, Code::FailedPrecondition, "SCAN_LIMIT", "fewer keys");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_needs_only_its_topic_and_is_bound_by_its_quota_and_its_permission() {
    let secured = Secured::start(1, &[]);
    let client = caudal_tests::sdk::connect(&secured).await;
    let rule = on_topic(v1::Operation::Read);
    let reader = secured.grpc(0, secured.user("reader", std::slice::from_ref(&rule)).await);
    write(&client, &format!("a=1 padding={}", "v".repeat(100_000))).await;
    let mut following = reader.begin_read(ReadRequest { follow: true, ..history("a") }).await;
    assert_eq!(following.until(|response| response.caught_up).await.unwrap(), "a=1");

    // The broker looks at this transaction, which the reader may not describe.
    let _open = begin(&client, "open", "a=2").await;
    assert_eq!(reader.latest("a").await.unwrap(), "a=1");

    let limited = secured.grpc(0, secured.user("limited", std::slice::from_ref(&rule)).await);
    secured.alter("limited", v1::UserChange { fetch_bytes_per_second: Some(1), ..Default::default() }).await;
    assert_eq!(limited.latest("a").await.unwrap(), "a=1");
    assert_status(
        &limited.latest("a").await.unwrap_err(),
        Code::ResourceExhausted,
        "THROTTLED",
        "fetch quota",
    );

    secured.withdraw("reader", rule).await;
    write(&client, "a=3").await;
    assert_eq!(following.next_records().await.unwrap_err().code(), Code::PermissionDenied);
}
