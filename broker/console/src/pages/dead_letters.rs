//! The dead letters of a queue that have not been redriven, and what a record's own page says about a dead letter.

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::queues::DeadLetterTopic;
use caudal_broker_api::topics::topic_id_bytes;
use caudal_proto::batch::Record;
use caudal_proto::redrive::letter_header;
use maud::{Markup, html};
use tokio::time::timeout;

use super::records::coverage;
use super::records::decoded::shown;
use crate::call::Call;
use crate::changes::Command;
use crate::limits::{PARTITIONS_PER_SCAN, PREVIEW_BYTES, READ_PATIENCE, RECORDS_PER_PAGE};
use crate::reply::{Failure, Outcome};
use crate::scan::decode::Decoded;
use crate::scan::filter::Filter;
use crate::scan::{Cursor, Found, Origin, Query};
use crate::url::{Url, hex};
use crate::view::key::key_line;
use crate::view::layout::{Page, Section};
use crate::view::table::{numeric, table, text};
use crate::view::text::{count, known, plural, sentence, time, visible};
use crate::view::value::{Value, null};
use crate::view::widgets::{Tone, command, empty, name_link, notice};

/// The characters of a reason that are shown. The broker writes at most 512 bytes, but a client can write any header.
const REASON_CHARS: usize = 512;

pub(crate) async fn page(call: &Call) -> Outcome {
    let name = call.parameters.text("id");
    let url = |page| call.options.queue_url(name, page);
    let parents = vec![("Queues".to_owned(), call.options.url("/queues")), (name.to_owned(), url(""))];
    let Some(letters) = call.context.dead_letter_topic(name).await? else {
        let alter = Command::new("queue alter").option("--dead-letter-topic", "failed").on(name);
        let advice = html! { p { "With one, the queue keeps the records that its workers cannot handle." } (command(&alter)) };
        let body = empty("This queue has no dead letter topic", advice);
        return Ok(Page { parents, ..Page::new(Section::Queues, "Dead letters", body) }.into());
    };
    let topic = letters.topic.name.to_string();
    let found = query(call, &letters)?.run(call, &topic).await?;
    let is_first_page = call.parameters.get("cursor").is_none();
    let body = html! {
        (coverage::errors(&found))
        (omissions(call, &letters))
        div.card.letters {
            @if !found.records.is_empty() { (letter_table(call, &letters, &found)) }
            @else if found.remaining() > 0 { p.blank { "No dead letters were found in this part of the topic." } }
            @else if is_first_page { p.blank { "No dead letters wait for a retry." } }
            @else { p.blank { "No more dead letters." } }
            @if !is_first_page || found.remaining() > 0 {
                nav.pages aria-label="Pages" {
                    span { (plural(found.remaining(), "offset")) " not yet scanned" }
                    @if !is_first_page { a.button.small href=(url("/dead-letters")) { "First page" } }
                    @if found.remaining() > 0 {
                        a.button.small rel="next" href=(url("/dead-letters").with("cursor", found.next_page())) { "Next" }
                    }
                }
            }
        }
    };
    let actions = html! {
        a.button href=(call.options.topic_url(&topic, "")) { "Open the topic" }
        @if offers_retry(call, &letters) && (!found.records.is_empty() || found.remaining() > 0) {
            a.button.primary href=(url("/redrive")) { "Retry all" }
        }
    };
    Ok(Page { parents, actions, ..Page::new(Section::Queues, "Dead letters", body) }.into())
}

/// The oldest pending letters. The first page begins where a redrive would.
fn query(call: &Call, letters: &DeadLetterTopic) -> Result<Query, Failure> {
    let partitions = 0..letters.topic.partition_count();
    let offsets = partitions.map(|partition| Some(letters.progress.position(partition))).collect();
    let start = Cursor { topic_id: topic_id_bytes(letters.topic.id), offsets };
    Ok(Query {
        cursor: Some(Cursor::parse(call.parameters.text("cursor"))?.unwrap_or(start)),
        filter: Some(Filter::pending_letters(&letters.queue.name, letters.progress.clone())),
        ..Query::new(Origin::Oldest, RECORDS_PER_PAGE)
    })
}

fn offers_retry(call: &Call, letters: &DeadLetterTopic) -> bool {
    call.offers(Right::group(Operation::AlterConfigs, &letters.queue.name))
        && call.offers(Right::topic(Operation::Write, &letters.topic.name))
        && letters
            .queue
            .topics
            .iter()
            .any(|source| call.offers(Right::topic(Operation::Write, &source.topic)))
}

/// Names the letters that the list leaves out.
fn omissions(call: &Call, letters: &DeadLetterTopic) -> Markup {
    let with_unverified = call.options.queue_url(&letters.queue.name, "/redrive").with("unverified", 1);
    html! {
        @if letters.topic.partition_count() > PARTITIONS_PER_SCAN {
            (notice(Tone::Warning, html! {
                "Only the first " (count(PARTITIONS_PER_SCAN)) " partitions are listed. "
                code { "caudal queue dead-letters" } " reads all of them."
            }))
        }
        @if !letters.progress.unverified.is_empty() {
            (notice(Tone::Warning, html! {
                "An earlier retry skipped dead letters that match no record of their source topic. They are not listed. "
                @if offers_retry(call, letters) { a href=(with_unverified) { "Include unverified letters" } }
            }))
        }
    }
}

fn letter_table(call: &Call, letters: &DeadLetterTopic, found: &Found) -> Markup {
    let columns = [
        text("Time (UTC)").wide(),
        text("Letter"),
        text("Key"),
        text("Value").wide(),
        numeric("Attempts"),
        text("Reason"),
        numeric("Action"),
    ];
    let records = found.records.iter().zip(&found.decoded);
    let rows = records.map(|((partition, record), decoded)| row(call, letters, *partition, record, decoded));
    table("Dead letters", columns, rows)
}

fn row(
    call: &Call,
    letters: &DeadLetterTopic,
    partition: i32,
    record: &Record,
    [key, value]: &[Decoded; 2],
) -> [Markup; 7] {
    let position = format!("{partition}@{}", record.offset);
    let permalink = call.options.record_url(&letters.topic.name, "/record", partition, record.offset);
    let attempts = letter_header(record, "delivery.count").and_then(|text| text.parse::<u32>().ok());
    [
        time(record.timestamp),
        html! { a href=(permalink) { (position) } },
        shown(key, record.key.as_deref()).map_or_else(null, |key| key_line(key, None)),
        shown(value, record.value.as_deref())
            .map_or_else(null, |value| Value::new(value, PREVIEW_BYTES).line(None)),
        known(attempts.map(count)),
        reason(record),
        html! {
            @if offers_retry(call, letters) {
                form method="post" action=(retry_url(call, letters, partition, record.offset)) {
                    button.small name="step" value="apply" aria-label={ "Retry " (position) } { "Retry" }
                }
            }
        },
    ]
}

/// The worker's reason, or else the broker's.
fn reason(record: &Record) -> Markup {
    let text = |name| Some(letter_header(record, name)?.chars().take(REASON_CHARS).collect::<String>());
    html! {
        @if let Some(reason) = text("reason") { span.name { (visible(&reason)) } }
        @else if let Some(message) = text("message") { span.name.faint { (visible(&sentence(&message))) } }
    }
}

fn retry_url(call: &Call, letters: &DeadLetterTopic, partition: i32, offset: i64) -> Url {
    let url = call.options.queue_url(&letters.queue.name, "/redrive");
    url.with("partition", partition)
        .with("offset", offset)
        .with("topic_id", hex(&topic_id_bytes(letters.topic.id)))
}

/// What the page of a record shows if that is a dead letter.
pub(super) struct LetterDetails {
    pub notice: Markup,
    /// Replaces "Send again", which would only add another letter to the dead letter topic.
    pub action: Markup,
}

/// `None` if the record is not a dead letter. An application may have copied the headers of one to another topic.
pub(super) async fn details(call: &Call, partition: i32, record: &Record) -> Option<LetterDetails> {
    let queue = letter_header(record, "group")?;
    let mut letters = None;
    if call.context.may(Right::group(Operation::Describe, &queue))
        && let Ok(Ok(found)) = timeout(READ_PATIENCE, call.context.dead_letter_topic(&queue)).await
    {
        letters = found.filter(|found| *found.topic.name == *call.topic);
    }
    let Some(letters) = letters else {
        letter_header(record, "target").filter(|target| *target == call.topic)?;
        let text = "This record is a dead letter. It cannot be retried here, because its queue was deleted, has another dead \
                    letter topic, or is not available to you.";
        return Some(LetterDetails { notice: notice(Tone::Neutral, html! { (text) }), action: html! {} });
    };
    let content = html! {
        "This record is a dead letter of queue " (name_link(&queue, call.options.queue_url(&queue, "/dead-letters"))) ". "
        @if letters.progress.is_pending(partition, record.offset) { (reason(record)) }
        @else { "It has already been retried, or a retry has skipped it." }
    };
    let action = html! {
        @if letters.progress.may_be_retried(partition, record.offset) && offers_retry(call, &letters) {
            a.button.primary href=(retry_url(call, &letters, partition, record.offset)) { "Retry" }
        }
    };
    Some(LetterDetails { notice: notice(Tone::Neutral, content), action })
}
