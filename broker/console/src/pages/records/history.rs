//! The history of one key, and its current state.

use caudal_broker_api::access::Operation;
use caudal_broker_api::topics::Topic;
use caudal_display::duration::show_duration;
use http::StatusCode;
use maud::{Markup, html};

use super::rows::Rows;
use crate::call::Call;
use crate::changes::Command;
use crate::encoded::{self, ENCODINGS, as_text};
use crate::limits::{LINKED_KEY_BYTES_MAX, SLOW_HISTORY_MS};
use crate::pages::topic::Heading;
use crate::reply::Outcome;
use crate::scan::history::{End, History};
use crate::url::Url;
use crate::view::icons::Icon;
use crate::view::layout::Page;
use crate::view::text::{count, plural};
use crate::view::widgets::{Tone, command, empty, message, notice};

pub(in crate::pages) const TAB: &str = "Key history";

/// The address of a key's history. `None` if the key is too long for a link.
pub(super) fn link(call: &Call, key: &[u8]) -> Option<Url> {
    (key.len() <= LINKED_KEY_BYTES_MAX).then(|| {
        // The key is in the query, because browsers and proxies rewrite a path that contains `..` or `%2F`.
        let url = call.options.topic_url(&call.topic, "/key");
        match as_text(key, false).filter(|text| !text.is_empty()) {
            Some(text) => url.with("key", text),
            None => url.with("key", hex::encode(key)).with("key_format", "hex"),
        }
    })
}

pub(crate) async fn page(call: &Call) -> Outcome {
    call.topics(Operation::Read).topic_by_name(&call.topic)?;
    let heading = Heading::load(call, false).await?;

    let history = match encoded::key(&call.parameters).transpose() {
        Some(Ok(key)) => Some(History::read(call, key, call.parameters.text("cursor")).await),
        Some(Err(failure)) => Some(Err(failure)),
        None => None,
    };
    let (status, content) = match history {
        Some(Ok(history)) => (status(&history), results(call, &heading.topic, &history)),
        Some(Err(failure)) => (failure.status, message(Tone::Bad, &failure.message)),
        None => {
            let next = html! { p { "Its records appear here, newest first." } };
            (StatusCode::OK, empty("Enter a key", next))
        }
    };
    Ok(Page { status, ..heading.page(call, TAB, html! { (form(call)) (content) }) }.into())
}

fn status(history: &History) -> StatusCode {
    match &history.end {
        End::Failed(failure) if history.records.is_empty() => failure.status,
        _ => StatusCode::OK,
    }
}

fn form(call: &Call) -> Markup {
    html! {
        form.toolbar method="get" action=(call.options.topic_url(&call.topic, "/key")) role="search" {
            (call.parameters.field("key", "Key").placeholder("The exact key").input())
            (call.parameters.field("key_format", "Key format").select(&ENCODINGS))
            button { (Icon::SEARCH) "Search" }
        }
    }
}

fn results(call: &Call, topic: &Topic, history: &History) -> Markup {
    let is_continued = !call.parameters.text("cursor").is_empty();
    // A search that has stopped before its first record continues with a cursor, but without `older`.
    let is_newest = call.parameters.get("older").is_none();
    let rows =
        Rows { records: &history.records, decoded: &history.decoded, filter: None, marks_first: is_newest };

    html! {
        @if let End::Failed(failure) = &history.end {
            (message(Tone::Bad, &format!("the result is incomplete: {}", failure.message)))
        }
        @if !topic.config.has_key_index && is_slow(history) { (index_advice(&topic.name)) }
        div.card #results {
            div.status {
                p {
                    @if is_newest { (state(history)) }
                    "Found " (plural(history.records.len(), if is_newest { "record" } else { "older record" }))
                    " in " (show_duration(history.elapsed_ms.max(1).cast_signed())) "."
                    @if history.end == End::Stopped { " " span.notable { "The search stopped at its limit of size or time." } }
                    @if is_continued && is_newest { " Records that were written after the search began are not included." }
                }
            }
            (rows.table(call))
            @if history.records.is_empty() { div.blank { (nothing(&history.end, is_newest)) } }
            (links(call, history, is_continued, is_newest))
        }
    }
}

/// What the newest record means for the key.
fn state(history: &History) -> Markup {
    html! {
        @if let Some((partition, record)) = history.records.first() {
            b {
                @if record.value.is_some() { "The current record is" } @else { "The key is deleted: its newest record is a tombstone" }
                " at offset " (count(record.offset)) " of partition " (partition) "."
            } " "
        }
    }
}

fn nothing(end: &End, is_newest: bool) -> Markup {
    html! {
        @if *end != End::Start {
            h2 { "The search is not finished" } p { "The part of the topic that was not searched may have records of this key." }
        } @else if is_newest {
            h2 { "No record has this key" }
            p {
                "Keys are compared byte by byte, and only committed records count. For a part of a key, or a key with a schema, "
                "search the records and click the key."
            }
        } @else {
            h2 { "No older records" }
        }
    }
}

fn links(call: &Call, history: &History, is_continued: bool, is_newest: bool) -> Markup {
    let first = call.options.topic_url(&call.topic, "/key").keeping(&call.parameters, &["key", "key_format"]);
    let has_shown_newest = !is_newest || !history.records.is_empty();
    let next =
        first.clone().with("cursor", &history.cursor).with("older", if has_shown_newest { "1" } else { "" });
    let label = match history.end {
        End::Start => None,
        End::FullPage => Some("Older records"),
        End::Stopped | End::Failed(_) => Some("Continue search"),
    };

    html! {
        @if is_continued || label.is_some() {
            nav.pages aria-label="Pages" {
                span { @if label.is_none() { "End of the history" } }
                @if is_continued { a.button.small href=(first) { "First page" } }
                @if let Some(label) = label {
                    a.button.small.primary[history.end != End::FullPage] rel="next" href=(next) { (label) }
                }
            }
        }
    }
}

/// A failed search has usually waited for a leader, which an index would not change.
fn is_slow(history: &History) -> bool {
    !matches!(history.end, End::Failed(_)) && history.elapsed_ms >= SLOW_HISTORY_MS
}

fn index_advice(topic: &str) -> Markup {
    html! {
        (notice(Tone::Neutral, html! {
            "This topic has no key index, so every search by key scans it. The command below turns the index on. The topic then "
            "rejects added partitions, and records that are not in their key's partition."
        }))
        (command(&Command::new("topic alter").option("--set", "key.index=true").on(topic)))
    }
}
