//! `Read`.

use caudal_tests::http::scrape;
use caudal_tests::tiered::{COLD, Tiered, until_cold};

use super::*;

/// Reads `max_records` at a time, each time from the last cursor.
async fn read_in_pages(grpc: &Grpc, request: ReadRequest, max_records: u64) -> String {
    let mut request = ReadRequest { max_records, ..request };
    let mut pages = Vec::new();
    for _ in 0..100 {
        let (page, cursor) = grpc.read_to_end(request.clone()).await.unwrap();
        if page.is_empty() {
            return pages.join(" ");
        }
        assert!(page.split(' ').count() as u64 <= max_records, "{page}");
        pages.push(page);
        request.cursor = cursor;
    }
    panic!("the pages do not end");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_history_is_merged_by_timestamp_and_resumes_without_a_gap_or_a_repeat() {
    let (_broker, grpc, client) = start("-p 3").await;
    let changes =
        [("a=1", 2, 10), ("a=2", 0, 20), ("b=1", 0, 25), ("a=NULL", 2, 30), ("a=4", 1, 40), ("a=5", 0, 50)];
    place(&client, &changes).await;

    for max_records in [1, 2, 100] {
        assert_eq!(read_in_pages(&grpc, history("a"), max_records).await, "a=1 a=2 a=NULL a=4 a=5");
        assert_eq!(read_in_pages(&grpc, newest_first("a"), max_records).await, "a=5 a=4 a=NULL a=2 a=1");

        let all = read_in_pages(&grpc, whole_topic(), max_records).await;
        let mut all: Vec<_> = all.split(' ').collect();
        all.sort_unstable();
        assert_eq!(all, ["a=1", "a=2", "a=4", "a=5", "a=NULL", "b=1"]);
    }
    assert_eq!(grpc.read_to_end(history("never")).await.unwrap().0, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_history_of_many_responses_is_complete_in_both_directions() {
    let (_broker, grpc, client) = start("-p 2").await;
    let mut changes: Vec<_> = (0..3000).map(|n| format!("{}={n:02000}", ["a", "a", "b"][n % 3])).collect();
    let records = (0..).zip(&changes).map(|(n, text)| change(text).partition(n % 2).timestamp_ms(n.into()));
    write_records(&client, Codec::Zstd, records).await;

    changes.retain(|text| text.starts_with('a'));
    assert!(grpc.read_to_end(history("a")).await.unwrap().0 == changes.join(" "));
    changes.reverse();
    assert!(grpc.read_to_end(newest_first("a")).await.unwrap().0 == changes.join(" "));
    assert!(read_in_pages(&grpc, newest_first("a"), 777).await == changes.join(" "));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_catches_up_and_then_follows_its_key_into_added_partitions() {
    let (broker, grpc, client) = start("").await;
    write(&client, "a=1 b=1 a=2").await;
    let mut all = grpc.begin_read(ReadRequest { follow: true, ..history("a") }).await;
    let mut new = grpc.begin_read(ReadRequest { follow: true, start_at_end: true, ..history("a") }).await;
    assert_eq!(all.until(|response| response.caught_up).await.unwrap(), "a=1 a=2");
    assert_eq!(new.until(|response| response.caught_up).await.unwrap(), "");
    let cursor = all.last.cursor.clone();

    broker.ok(format!("topic add-partitions {TOPIC} -n 1 --yes"));
    for (text, partition, timestamp) in [("a=3", 0, 3), ("a=4", 1, 4)] {
        place(&client, &[("b=2", partition, timestamp), (text, partition, timestamp)]).await;
        assert_eq!(all.next_records().await.unwrap(), text);
        assert_eq!(new.next_records().await.unwrap(), text);
    }
    assert_eq!(grpc.read_to_end(ReadRequest { cursor, ..history("a") }).await.unwrap().0, "a=3 a=4");

    broker.ok(format!("topic delete {TOPIC} --yes"));
    assert_eq!(all.next_records().await.unwrap_err().code(), Code::NotFound);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forward_read_catches_up_only_after_the_transactions_that_were_open() {
    let (_broker, grpc, client) = start("").await;
    write(&client, "a=1").await;
    begin(&client, "aborted", "a=aborted").await.abort().await.unwrap();
    let mut open = begin(&client, "open", "a=2").await;
    write(&client, "a=3").await;

    let mut reading = grpc.begin_read(history("a")).await;
    assert_eq!(reading.until(|response| response.held_back).await.unwrap(), "a=1");
    assert!(reading.last.held_back && !reading.last.caught_up);

    open.commit().await.unwrap();
    assert_eq!(reading.until(|_| false).await.unwrap(), "a=2 a=3");
    assert!(reading.last.caught_up && !reading.last.held_back);
}

#[tokio::test(flavor = "multi_thread")]
async fn trimmed_records_are_gone_and_a_cursor_before_them_is_an_error() {
    let (broker, grpc, client) = start("").await;
    write(&client, "a=1 b=1 a=2 a=3").await;
    let (_, cursor) = grpc.read_to_end(ReadRequest { max_records: 1, ..history("a") }).await.unwrap();
    broker.ok(format!("topic trim {TOPIC} --before-offset 3 --yes"));

    assert_eq!(grpc.latest("a b").await.unwrap(), "a=3 -");
    assert_eq!(grpc.read_to_end(history("a")).await.unwrap().0, "a=3");
    assert_eq!(grpc.read_to_end(newest_first("a")).await.unwrap().0, "a=3");
    let status = grpc.read_to_end(ReadRequest { cursor, ..history("a") }).await.unwrap_err();
    assert_status(&status, Code::OutOfRange, "OFFSET_OUT_OF_RANGE", "first offset is 3");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resumed_read_reports_tombstones_that_compaction_has_removed_meanwhile() {
    let (_broker, grpc, client) = start(EAGER).await;
    write(&client, "a=1").await;
    let (_, cursor) = grpc.read_to_end(whole_topic()).await.unwrap();
    write(&client, "a=NULL b=1").await;
    wait::until_async("the tombstone is removed", async || {
        wait::equal(grpc.read_to_end(whole_topic()).await?.0, "b=1")
    })
    .await;

    for (cursor, is_missed) in [(cursor, true), (String::new(), false)] {
        let mut reading = grpc.begin_read(ReadRequest { cursor, ..whole_topic() }).await;
        assert_eq!(reading.until(|_| false).await.unwrap(), "b=1");
        assert_eq!(reading.last.missed_tombstones, is_missed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_reads_and_cursors_of_other_reads_are_rejected() {
    let (broker, grpc, client) = start("").await;
    write(&client, "a=1").await;
    let (_, cursor) = grpc.read_to_end(history("a")).await.unwrap();
    let rejects = async |request, part| {
        let status = grpc.read_to_end(request).await.unwrap_err();
        assert_status(&status, Code::InvalidArgument, "INVALID_ARGUMENT", part);
    };
    rejects(ReadRequest { follow: true, ..newest_first("a") }, "cannot follow").await;
    rejects(ReadRequest { cursor: cursor.clone(), ..newest_first("a") }, "other direction").await;
    for malformed in ["?", "AAAA", &cursor[..cursor.len() - 4]] {
        rejects(ReadRequest { cursor: malformed.to_owned(), ..history("a") }, "malformed").await;
    }

    recreate(&broker);
    write(&client, "a=2 a=3").await;
    rejects(ReadRequest { cursor, ..history("a") }, "deleted topic named orders").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backward_read_scans_large_records_about_once() {
    const RECORDS: usize = 12;
    const BYTES: usize = 600_000;
    let (broker, grpc, client) = start("").await;
    let large = format!("a={}", "v".repeat(BYTES));
    write_records(&client, Codec::None, [change(&large); RECORDS]).await;

    assert_eq!(grpc.read_to_end(newest_first("a")).await.unwrap().0.split(' ').count(), RECORDS);
    let scanned = scrape(&broker)[&format!("caudal_topic_fetched_bytes_total{{topic=\"{TOPIC}\"}}")] as usize;
    assert!((RECORDS * BYTES..2 * RECORDS * BYTES).contains(&scanned), "{scanned}");
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_only_the_remote_store_has_are_found() {
    let tiered = Tiered::start(&[]).await;
    tiered.stage.api.create(TOPIC, 1, COLD).await;
    let client = caudal_tests::sdk::connect(&tiered).await;
    for changes in ["a=1 b=1", "a=2"] {
        write(&client, changes).await;
        begin(&client, "aborted", "b=aborted").await.abort().await.unwrap();
        until_cold(&tiered, TOPIC, 0).await;
    }

    let grpc = Grpc::over(tiered.channel());
    assert_eq!(grpc.latest("a b never").await.unwrap(), "a=2 b=1 -");
    assert_eq!(grpc.read_to_end(whole_topic()).await.unwrap().0, "a=1 b=1 a=2");
    assert_eq!(grpc.read_to_end(newest_first("a")).await.unwrap().0, "a=2 a=1");
}
