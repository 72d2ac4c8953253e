//! Retrying and discarding dead letters in the console.

use caudal_client::{Codec, NewRecord};
use caudal_tests::console::{Client, Response};
use caudal_tests::jobs::{DEAD_LETTERS, Jobs, drained, next};

const LIST: &str = "/ui/queue/dead-letters?id=jobs";
const REDRIVE: &str = "/ui/queue/redrive?id=jobs";
const DISCARD: &str = "/ui/queue/discard?id=jobs";

/// Submits the form of a preview.
fn apply(client: &Client, preview: &Response) -> Response {
    client.post(REDRIVE, &[&preview.hidden_fields()[..], &[("step", "apply")]].concat())
}

fn preview_of(client: &Client, offset: i64) -> Response {
    client.get(&format!("{REDRIVE}&partition=0&offset={offset}"))
}

/// The letters that a page offers to retry.
fn listed(page: &Response) -> Vec<&str> {
    page.body.split("aria-label=\"Retry ").skip(1).filter_map(|rest| rest.split('"').next()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn simultaneous_submissions_retry_each_letter_once() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.ok("queue create other --topic tasks");
    fixture.reject_all("abc").await;
    let client = Client::of(&fixture);
    for (preview, remaining) in [(preview_of(&client, 1), &["0@0", "0@2"][..]), (client.get(REDRIVE), &[])] {
        let responses = std::thread::scope(|scope| {
            [(); 4].map(|()| scope.spawn(|| apply(&client, &preview))).map(|thread| thread.join().unwrap())
        });
        assert!(responses.iter().all(|response| response.status == 200), "{responses:?}");
        assert_eq!(responses.iter().filter(|response| response.body.contains("Nothing was done")).count(), 3);
        assert_eq!(responses.iter().filter(|response| response.body.contains("notice good")).count(), 1);
        assert_eq!(listed(&client.get(LIST)), remaining);
    }
    assert_eq!(fixture.json("queue redrive jobs")["records"], 0);
    assert_eq!(fixture.ok("consume --queue jobs -e -f %v"), "bac");
    assert_eq!(fixture.ok("consume --queue other -e -f %v"), "abc");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_form_retries_no_other_letters_than_it_has_shown() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.reject_all("a").await;
    let client = Client::of(&fixture);
    let previews = [client.get(REDRIVE), preview_of(&client, 0)];
    fixture.reject_all("b").await;
    apply(&client, &previews[0]).assert(200, "Retried 1 dead letter of");
    assert_eq!(listed(&client.get(LIST)), ["0@1"]);

    fixture.ok("topic delete failed --yes");
    fixture.ok("topic create failed");
    next(&fixture.receiver().await).await.reject().await.unwrap();
    drained(&fixture.client).await;
    for preview in &previews {
        apply(&client, preview).assert(409, "created again");
    }
    assert_eq!(listed(&client.get(LIST)), ["0@0"]);
    preview_of(&client, 1).assert(404, "has no dead letter there");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_letter_whose_copy_is_rejected_stays_listed() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.reject_all("a").await;
    let producer = fixture.client.producer().codec(Codec::Zstd).build().await.unwrap();
    producer.send(NewRecord::to("tasks").value(&"x".repeat(2_000_000))).await.unwrap().await.unwrap();
    let receiver = fixture.receiver().await;
    next(&receiver).await.reject().await.unwrap();
    receiver.close().await.unwrap();
    drained(&fixture.client).await;
    let client = Client::of(&fixture);

    // A compacted topic rejects the record without a key.
    fixture.ok("queue alter jobs --allow-compacted");
    fixture.ok("topic create jobs.redriven -c cleanup.policy=compact");
    apply(&client, &client.get(REDRIVE)).assert(400, "redrive offset 1 of failed:0");
    assert_eq!(listed(&client.get(LIST)), ["0@1"]);
    fixture.ok("topic alter --yes jobs.redriven --set cleanup.policy=delete");
    apply(&client, &client.get(REDRIVE)).assert(200, "Retried 1 dead letter of");
    assert_eq!(fixture.ok("consume --queue jobs -e -f %V,"), "1,2000000,");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_has_pages_and_omits_the_letters_of_other_queues() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    let client = Client::of(&fixture);
    client.get(LIST).assert(200, "No dead letters wait");
    fixture.input("foreign\n").ok("produce failed -H __dlq.errors.group=other");
    fixture.reject_all(&"a".repeat(52)).await;
    let first = client.get(LIST);
    assert_eq!(listed(&first), (1..=50).map(|offset| format!("0@{offset}")).collect::<Vec<_>>());
    let link = first.body.split("rel=\"next\" href=\"").nth(1).unwrap().split('"').next().unwrap();
    assert_eq!(listed(&client.get(&link.replace("&amp;", "&"))), ["0@51", "0@52"]);
    fixture.ok("queue create plain --topic tasks --drop-failed");
    client.get("/ui/queue/dead-letters?id=plain").assert(200, "has no dead letter topic");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_cannot_be_sent_to_its_topic_again() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.reject_all("a").await;
    let client = Client::of(&fixture);
    let assert_page = |text| {
        let page = client.get("/ui/topics/failed/record?partition=0&offset=0");
        page.assert(200, text);
        assert!(!page.body.contains("Send again"), "{page:?}");
    };
    assert_page(">Retry</a>");
    fixture.ok("queue redrive jobs");
    assert_page("has already been retried");
    for (topic, offset) in [("failed", 0), ("jobs.redriven", 0)] {
        let form = client.get(&format!("/ui/topics/{topic}/produce?partition=0&offset={offset}"));
        assert!(
            form.status == 200 && !form.body.contains("__dlq") && !form.body.contains("__redrive"),
            "{form:?}"
        );
    }
    fixture.ok("queue delete jobs --yes");
    assert_page("cannot be retried here");
    // An application has copied the headers.
    fixture.input("v\n").ok("produce tasks -H __dlq.errors.group=jobs -H __dlq.errors.target=failed");
    client.get("/ui/topics/tasks/record?partition=0&offset=1").assert(200, "Send again");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_result_for_one_letter_is_shown_above_the_others() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.reject_all("abc").await;
    let client = Client::of(&fixture);
    let retried = apply(&client, &preview_of(&client, 1));
    retried.assert(200, "Retried 1 dead letter");
    assert_eq!(listed(&retried), ["0@0", "0@2"]);

    let preview = client.get(&format!("{DISCARD}&partition=0&offset=2"));
    preview.assert(200, ">0@2</a>");
    preview.assert(200, "<summary>c</summary>");
    let discarded = client.post(DISCARD, &[&preview.hidden_fields()[..], &[("step", "apply")]].concat());
    discarded.assert(200, "Discarded 1 dead letter");
    assert_eq!(listed(&discarded), ["0@0"]);
    assert_eq!(fixture.ok("consume jobs.redriven -e -f %v"), "b");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overview_counts_failed_jobs_until_they_are_discarded() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    let client = Client::of(&fixture);
    assert!(!client.get("/ui/").body.contains("to retry or discard"));
    fixture.reject_all("ab").await;
    let preview = client.get(DISCARD);
    fixture.reject_all("c").await;
    client.get("/ui/").assert(200, "3 failed jobs to retry or discard");
    let confirm = |name| {
        client
            .post(DISCARD, &[&preview.hidden_fields()[..], &[("step", "apply"), ("confirm", name)]].concat())
    };
    confirm("").assert(400, "does not match");
    confirm("jobs").assert(200, "Discarded 2 dead letters");
    client.get("/ui/").assert(200, "1 failed job to retry or discard");
    assert_eq!(fixture.ok("consume tasks -e -f %v"), "abc");

    fixture.ok("topic trim failed -p 0 --before-offset 3 --yes");
    client.get("/ui/").assert(200, "1 failed job deleted before a retry");
    fixture.ok("queue discard jobs --all --yes");
    assert!(!client.get("/ui/").body.contains("deleted before a retry"));

    fixture.ok("queue create plain --topic tasks --drop-failed");
    fixture.run(["consume", "--queue", "plain", "-n", "1", "--exec", "exit 65"]);
    client.get("/ui/").assert(200, "1 failed job dropped");
}
