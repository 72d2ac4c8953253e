//! Redriving dead letters.

use caudal_client::{Codec, ErrorKind, Header, NewHeader, NewRecord};

use super::{DEAD_LETTERS, Jobs, drained, next};
use caudal_tests::queues::noise;

async fn produce(fixture: &Jobs, record: NewRecord<'_>, headers: &[(&str, &str)]) {
    let headers: Vec<_> =
        headers.iter().map(|(key, value)| NewHeader { key, value: Some(value.as_bytes()) }).collect();
    let producer = fixture.client.producer().build().await.unwrap();
    producer.send(record.headers(&headers)).await.unwrap().await.unwrap();
}

async fn write_letter(fixture: &Jobs, [queue, topic, partition]: [&str; 3], value: &str) {
    let headers =
        [("__dlq.errors.group", queue), ("__dlq.errors.topic", topic), ("__dlq.errors.partition", partition)];
    produce(fixture, NewRecord::to("failed").value(value), &headers).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_returns_once_and_only_to_its_queue() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.client.admin().add_partitions("tasks", 2, false).await.unwrap();
    fixture.ok("queue create other --topic tasks");
    produce(&fixture, NewRecord::to("tasks").partition(1).key("k").value("v"), &[("trace", "7")]).await;
    let receiver = fixture.receiver().await;
    let mut message = next(&receiver).await;
    for offset in 0..=1 {
        message.reject().await.unwrap();
        drained(&fixture.client).await;
        for (line, records) in
            [("queue redrive jobs --dry-run", 1), ("queue redrive jobs", 1), ("queue redrive jobs", 0)]
        {
            assert_eq!(fixture.json(line)["records"], records, "{line}");
        }
        message = next(&receiver).await;
        let record = message.record().clone();
        assert_eq!(
            (record.partition, record.offset, record.key, record.value),
            (0, offset, Some("k".into()), Some("v".into()))
        );
        let headers = [("trace", "7"), ("__redrive.source", "tasks:1:0")];
        assert_eq!(
            record.headers[..2],
            headers.map(|(key, value)| Header { key: key.into(), value: Some(value.into()) })
        );
    }
    assert_eq!(fixture.ok("consume --queue other -e"), "v\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_letter_that_was_retried_singly_is_not_listed_counted_or_redriven() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.reject_all("abc").await;
    for (flags, records) in [("--dry-run", 1), ("", 1), ("", 0)] {
        assert_eq!(fixture.json(("queue redrive jobs --letter 0@1", flags))["records"], records, "{flags}");
    }
    let listed = fixture.ok("queue dead-letters jobs");
    let letters: Vec<_> = listed.lines().filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(letters, ["LETTER", "0@0", "0@2"]);
    let admin = fixture.client.admin();
    assert_eq!(admin.describe_queue("jobs").await.unwrap().dead_letters, Some(2));
    assert_eq!(fixture.json("queue redrive jobs")["records"], 2);
    assert_eq!(fixture.json("queue redrive jobs --letter 0@2")["records"], 0);
    assert_eq!(fixture.ok("consume jobs.redriven -e -f %v"), "bac");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_retries_of_single_letters_are_all_remembered() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.reject_all("abcdefghi").await;
    let mut retries = tokio::task::JoinSet::new();
    for offset in 1..9 {
        let admin = fixture.client.admin();
        retries
            .spawn(async move { admin.redrive_dead_letter("jobs", 0, offset, false).await.unwrap().records });
    }
    assert_eq!(retries.join_all().await, [1; 8]);
    assert_eq!(fixture.json("queue redrive jobs")["records"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_valid_letter_of_the_queue_is_retried_singly() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.ok("topic create payroll");
    write_letter(&fixture, ["other", "tasks", "0"], "bad").await;
    write_letter(&fixture, ["jobs", "payroll", "0"], "bad").await;
    for (partition, offset) in [(0, 0), (0, 2), (0, 99), (1, 0)] {
        let error =
            fixture.client.admin().redrive_dead_letter("jobs", partition, offset, false).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotFound, "{error}");
    }
    assert!(fixture.fails("queue redrive jobs --letter 0@1", 4).contains("skipped 1 dead letter"));
    assert!(fixture.fails("queue redrive jobs --letter tasks:0@1", 2).contains("such as 0@17"));
    assert_eq!(fixture.ok("consume tasks payroll -e"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_dead_letters_shows_the_end_of_a_long_key() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    let key = format!("{}/order-17", "tenant".repeat(20));
    produce(&fixture, NewRecord::to("tasks").key(&key).value("v"), &[]).await;
    next(&fixture.receiver().await).await.reject().await.unwrap();
    drained(&fixture.client).await;
    assert!(fixture.ok("queue dead-letters jobs").contains("tenant/order-17"));
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_and_forged_letters_are_not_produced() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.ok("topic create payroll");
    for origin in
        [["other", "tasks", "0"], ["jobs", "payroll", "0"], ["jobs", "tasks", "1"], ["jobs", "tasks", "-1"]]
    {
        write_letter(&fixture, origin, "bad").await;
    }
    write_letter(&fixture, ["jobs", "tasks", "0"], "good").await;
    assert!(fixture.fails("queue redrive jobs", 4).contains("skipped 3 dead letters"));
    assert_eq!(fixture.ok("consume tasks payroll jobs.redriven -e"), "good\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_redrive_resumes_at_the_record_that_was_not_written() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    for size in [1, 2, 5000, 3] {
        write_letter(&fixture, ["jobs", "tasks", "0"], &noise(size)).await;
    }
    fixture.ok("topic trim failed --before-offset 1 --yes");
    fixture.ok("topic create jobs.redriven -c max.message.bytes=2048");
    let error = fixture.fails("queue redrive jobs", 1);
    assert!(error.contains("cannot redrive offset 2 of failed:0"), "{error}");
    fixture.ok("topic alter jobs.redriven --unset max.message.bytes");
    assert_eq!(fixture.json("queue redrive jobs")["records"], 2);
    assert_eq!(fixture.ok("consume --queue jobs -e -f %V,"), "2,5000,3,");
}

#[tokio::test(flavor = "multi_thread")]
async fn copied_redrive_headers_hide_no_record() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.ok("topic create next");
    write_letter(&fixture, ["jobs", "tasks", "0"], "v").await;
    fixture.ok("queue redrive jobs");
    // Earlier releases wrote such copies to the input, which other queues also read.
    fixture.ok("queue create other --topic tasks,next,jobs.redriven");
    let record = next(&fixture.receiver().await).await.record().clone();
    let headers: Vec<_> = record
        .headers
        .iter()
        .map(|it| (str::from_utf8(&it.key).unwrap(), str::from_utf8(it.value.as_ref().unwrap()).unwrap()))
        .collect();
    let copy = NewRecord::to("jobs.redriven").value("v").timestamp_ms(record.timestamp_ms);
    let mut moved = copy;
    moved.topic = "next";
    for changed in [moved, copy.value("w"), copy.timestamp_ms(record.timestamp_ms - 1)] {
        produce(&fixture, changed, &headers).await;
    }
    produce(&fixture, copy, &[&headers[..], &[("stage", "2")]].concat()).await;
    // The marks of release 0.3.0: only the first is in the topic of its queue.
    fixture.ok("queue create old --topic tasks");
    for (topic, queue) in [("tasks", "old"), ("next", "old"), ("tasks", "missing")] {
        produce(&fixture, NewRecord::to(topic).value("old"), &[("__redrive.queue", queue)]).await;
    }
    // The broker's timestamp does not invalidate a real mark.
    fixture.ok("topic alter jobs.redriven --set message.timestamp.type=LogAppendTime");
    write_letter(&fixture, ["jobs", "tasks", "0"], "v").await;
    fixture.ok("queue redrive jobs");
    let output = fixture.ok("consume --queue other -e -f %t%o,");
    let mut delivered: Vec<_> = output.split_terminator(',').collect();
    delivered.sort_unstable();
    assert_eq!(delivered, ["jobs.redriven1", "jobs.redriven2", "jobs.redriven3", "next0", "next1", "tasks1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_hop_count_does_not_block_a_dead_letter() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    let headers = [("__dlq.errors.hops", "8"), ("__dlq.errors.target", "failed")];
    produce(&fixture, NewRecord::to("tasks").value("v"), &headers).await;
    next(&fixture.receiver().await).await.reject().await.unwrap();
    assert_eq!(drained(&fixture.client).await.totals.dead_lettered, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_fits_only_compressed_becomes_a_dead_letter_and_is_redriven() {
    let fixture = Jobs::start(&[DEAD_LETTERS, ("order", "key")]).await;
    let producer = fixture.client.producer().codec(Codec::Zstd).build().await.unwrap();
    let receiver = fixture.receiver().await;
    for size in [1, 2_000_000, 3] {
        producer.send(NewRecord::to("tasks").key("k").value(&"x".repeat(size))).await.unwrap().await.unwrap();
        next(&receiver).await.reject().await.unwrap();
    }
    drained(&fixture.client).await;
    assert_eq!([(); 2].map(|()| fixture.json("queue redrive jobs")["records"].take()), [3, 0]);
    assert_eq!(fixture.ok("consume jobs.redriven -e -f %V,"), "1,2000000,3,");
}
