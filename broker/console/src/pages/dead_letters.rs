//! The dead letters of a queue that have not been redriven or discarded, and what a record's own page says about a dead letter.

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::topics::topic_id_bytes;
use caudal_broker_api_queues::DeadLetterTopic;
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
use crate::url::Url;
use crate::view::key::key_line;
use crate::view::layout::{Page, Section};
use crate::view::table::{numeric, table, text};
use crate::view::text::{count, plural, sentence, time, visible};
use crate::view::value::{Value, null};
use crate::view::widgets::{Tone, command, empty, name_link, notice};

/// The characters of a reason that are shown. The broker writes at most 512 bytes, but a client can write any header.
const REASON_CHARS: usize = 512;

/// The headers that name the type of an event: that of signed webhooks, those of `CloudEvents`, and common conventions.
const TYPE_HEADERS: [&str; 7] =
    ["webhook_type", "ce_type", "ce-type", "event_type", "event-type", "eventType", "type"];

pub(crate) async fn page(call: &Call) -> Outcome {
    Ok(list(call).await?.into())
}

pub(crate) async fn list(call: &Call) -> Result<Page, Failure> {
    let name = call.parameters.text("id");
    let url = |page| call.options.queue_url(name, page);
    let parents = vec![("Queues".to_owned(), call.options.url("/queues")), (name.to_owned(), url(""))];
    let Some(letters) = call.queues().dead_letter_topic(name).await? else {
        let alter = Command::new("queue alter").option("--dead-letter-topic", "failed").on(name);
        let advice = html! { p { "With one, the queue keeps the records that its workers cannot handle." } (command(&alter)) };
        let body = empty("This queue has no dead letter topic", advice);
        return Ok(Page { parents, ..Page::new(Section::Queues, "Dead letters", body) });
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
        @let has_letters = !found.records.is_empty() || found.remaining() > 0;
        @if offers_discard(call, &letters) && has_letters {
            a.button.danger href=(url("/discard")) { "Discard all" }
        }
        @if offers_retry(call, &letters) && has_letters {
            a.button.primary href=(url("/redrive")) { "Retry all" }
        }
    };
    Ok(Page { parents, actions, ..Page::new(Section::Queues, "Dead letters", body) })
}

/// The oldest pending letters.
fn query(call: &Call, letters: &DeadLetterTopic) -> Result<Query, Failure> {
    let partitions = 0..letters.topic.partition_count();
    let offsets = partitions.map(|partition| Some(letters.progress.first_pending(partition))).collect();
    let start = Cursor { topic_id: topic_id_bytes(letters.topic.id), offsets };
    Ok(Query {
        cursor: Some(Cursor::parse(call.parameters.text("cursor"))?.unwrap_or(start)),
        filter: Some(Filter::pending_letters(&letters.queue.name, letters.progress.clone())),
        ..Query::new(Origin::Oldest, RECORDS_PER_PAGE)
    })
}

fn offers_discard(call: &Call, letters: &DeadLetterTopic) -> bool {
    letters.may_read_sources
        && call.offers(Right::group(Operation::AlterConfigs, &letters.queue.name))
        && call.offers(Right::topic(Operation::Write, &letters.topic.name))
}

fn offers_retry(call: &Call, letters: &DeadLetterTopic) -> bool {
    let redriven = caudal_proto::queue::redriven_topic(&letters.queue.name);
    let offers = |operation| call.offers(Right::topic(operation, &redriven));
    if !offers_discard(call, letters) || !offers(Operation::Write) {
        return false;
    }

    // The first retry creates the topic, and adds it to the queue.
    let exists = || call.topics(Operation::Write).topic_by_name(&redriven).is_ok();
    letters.queue.topics.iter().any(|it| it.topic == redriven)
        || (offers(Operation::Read) && (offers(Operation::Create) || exists()))
}

/// Names the letters that the list or a plain retry leaves out.
fn omissions(call: &Call, letters: &DeadLetterTopic) -> Markup {
    let with_unverified = call.options.queue_url(&letters.queue.name, "/redrive").with("unverified", 1);
    html! {
        @if letters.topic.partition_count() > PARTITIONS_PER_SCAN {
            (notice(Tone::Warning, html! {
                "Only the first " (count(PARTITIONS_PER_SCAN)) " partitions are listed. "
                code { "caudal queue dead-letters" } " reads all of them."
            }))
        }
        @if letters.progress.has_skipped() {
            (notice(Tone::Warning, html! {
                "An earlier retry skipped dead letters that match no record of their source topic. They wait until you include or discard them. "
                @if offers_retry(call, letters) { a href=(with_unverified) { "Include unverified letters" } }
            }))
        }
    }
}

fn letter_table(call: &Call, letters: &DeadLetterTopic, found: &Found) -> Markup {
    let columns = [text("Letter"), text("Job"), text("Reason"), numeric("Actions")];
    let rows = found.records.iter().zip(&found.decoded).map(|((partition, record), decoded)| {
        let [letter, job, reason] = cells(call, letters, *partition, record, decoded);
        [letter, job, reason, actions(call, letters, *partition, record.offset)]
    });
    table("Dead letters", columns, rows)
}

/// One letter as the list shows it, for the preview of a change.
pub(crate) async fn letter(
    call: &Call,
    letters: &DeadLetterTopic,
    partition: i32,
    offset: i64,
) -> Result<Markup, Failure> {
    let query = Query { partitions: Some(partition..partition + 1), ..Query::new(Origin::Offset(offset), 1) };
    let found = query.run(call, &letters.topic.name).await?;

    let records = found.records.iter().zip(&found.decoded).filter(|((_, record), _)| record.offset == offset);
    let rows = records.map(|((_, record), decoded)| cells(call, letters, partition, record, decoded));
    Ok(html! {
        (coverage::errors(&found))
        div.card.letters { (table("Dead letter", [text("Letter"), text("Job"), text("Reason")], rows)) }
    })
}

fn cells(
    call: &Call,
    letters: &DeadLetterTopic,
    partition: i32,
    record: &Record,
    [key, value]: &[Decoded; 2],
) -> [Markup; 3] {
    let position = format!("{partition}@{}", record.offset);
    let permalink = call.options.record_url(&letters.topic.name, "/record", partition, record.offset);
    let attempts = letter_header(record, "delivery.count").and_then(|text| text.parse::<u32>().ok());
    [
        html! { a href=(permalink) { (position) } div.hint { (time(record.timestamp)) } },
        html! {
            div.event {
                (event_type(record))
                @if let Some(key) = shown(key, record.key.as_deref()) { span.key title="Key" { (key_line(key, None)) } }
            }
            @match shown(value, record.value.as_deref()).map(|value| Value::new(value, PREVIEW_BYTES)) {
                Some(value) => details { summary { (value.line(None)) } div.code { (value.block()) } },
                None => (null()),
            }
        },
        html! { (reason(record)) @if let Some(attempts) = attempts { div.hint { (plural(attempts, "attempt")) } } },
    ]
}

/// Both lead to a preview. The list moves up after a change, so a second click on a button would hit another letter.
fn actions(call: &Call, letters: &DeadLetterTopic, partition: i32, offset: i64) -> Markup {
    let position = format!("{partition}@{offset}");
    let url =
        |page| letter_url(call, letters, page, partition, offset).keeping(&call.parameters, &["cursor"]);
    html! {
        @if offers_retry(call, letters) {
            a.button.small href=(url("/redrive")) aria-label={ "Retry " (position) } { "Retry" } " "
        }
        @if offers_discard(call, letters) {
            a.button.small.danger href=(url("/discard")) aria-label={ "Discard " (position) } { "Discard" }
        }
    }
}

/// Nothing if no header names it. GitHub divides its types into actions.
fn event_type(record: &Record) -> Markup {
    let header = |name: &str| {
        let (_, value) = record.headers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name.as_bytes()))?;
        Some(Value::new(&value?, PREVIEW_BYTES).line(None))
    };
    html! {
        @if let Some(event) = TYPE_HEADERS.into_iter().find_map(header) {
            b.name title="Event type" { (event) @if let Some(action) = header("webhook_action") { " · " (action) } }
        }
    }
}

/// The worker's reason, or else the broker's.
fn reason(record: &Record) -> Markup {
    let text = |name| Some(letter_header(record, name)?.chars().take(REASON_CHARS).collect::<String>());
    html! {
        @if let Some(reason) = text("reason") { span.name { (visible(&reason)) } }
        @else if let Some(message) = text("message") { span.name.faint { (visible(&sentence(&message))) } }
    }
}

fn letter_url(call: &Call, letters: &DeadLetterTopic, page: &str, partition: i32, offset: i64) -> Url {
    let url = call.options.queue_url(&letters.queue.name, page);
    url.with("partition", partition)
        .with("offset", offset)
        .with("topic_id", hex::encode(topic_id_bytes(letters.topic.id)))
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
        && let Ok(Ok(found)) = timeout(READ_PATIENCE, call.queues().dead_letter_topic(&queue)).await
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
        @else { "It has already been retried or discarded." }
    };
    let action = html! {
        @if letters.progress.is_pending(partition, record.offset) {
            @let url = |page| letter_url(call, &letters, page, partition, record.offset);
            @if offers_discard(call, &letters) { a.button.danger href=(url("/discard")) { "Discard" } }
            @if offers_retry(call, &letters) { a.button.primary href=(url("/redrive")) { "Retry" } }
        }
    };
    Some(LetterDetails { notice: notice(Tone::Neutral, content), action })
}
