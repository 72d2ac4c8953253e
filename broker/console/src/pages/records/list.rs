//! The list of records, its live tail, and its download.

use std::ops::Range;

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::errors::shown;
use caudal_display::record::Document;
use caudal_display::size::show_size;
use http::StatusCode;
use maud::{Markup, html};

use super::coverage;
use super::rows::Rows;
use crate::assets;
use crate::call::Call;
use crate::changes::Command;
use crate::limits::{DOWNLOAD_BYTES_MAX, PARTITIONS_PER_SCAN, RECORDS_PER_PAGE, RECORDS_PER_POLL};
use crate::pages::topic::Heading;
use crate::reply::{Failure, Outcome, Reply};
use crate::scan::filter::{Filter, KINDS, PARTS};
use crate::scan::{Coverage, Cursor, Found, Origin, Query};
use crate::url::{Parameters, Url};
use crate::view::icons::Icon;
use crate::view::layout::Page;
use crate::view::text::{count, plural};
use crate::view::widgets::{Tone, command, message, notice};

/// The parameters that select records, other than the cursor.
const SELECTION: [&str; 8] = ["from", "offset", "time", "partition", "q", "match", "in", "uncommitted"];

const ORIGINS: [(&str, &str); 4] =
    [("newest", "Newest"), ("oldest", "Oldest"), ("offset", "Offset"), ("time", "Time")];

/// The choice of `match` that leads to the key's history instead of a scan.
const EXACT_KEY: (&str, &str) = ("key", "Exact key");

fn query(call: &Call) -> Result<Query, Failure> {
    let parameters = &call.parameters;
    let origin = match parameters.text("from") {
        "oldest" => Origin::Oldest,
        "offset" => Origin::Offset(parameters.required("offset", "offset")?),
        "time" => Origin::Time(parameters.time("time", call.now_ms())?),
        _ => Origin::Newest,
    };
    Ok(Query {
        cursor: Cursor::parse(parameters.text("cursor"))?,
        partitions: partitions(parameters.text("partition").trim())?,
        filter: Filter::parse(parameters.text("q"), parameters.text("match"), parameters.text("in"))?,
        uncommitted: parameters.get("uncommitted").is_some(),
        ..Query::new(origin, RECORDS_PER_PAGE)
    })
}

/// One partition, or a range that includes both ends: `3`, `0-9`.
fn partitions(text: &str) -> Result<Option<Range<i32>>, Failure> {
    if text.is_empty() {
        return Ok(None);
    }
    let (first, last) = text.split_once(['-', '–']).unwrap_or((text, text));
    let number = |text: &str| text.trim().parse::<u16>().ok().map(i32::from);
    let range = number(first)
        .zip(number(last))
        .map(|(first, last)| first..last + 1)
        .filter(|range| !range.is_empty());
    let invalid =
        || format!("{:?} is not a valid partition: enter a number, or a range such as 0-9", shown(text));
    range.map(Some).ok_or_else(|| Failure::invalid(invalid()))
}

fn url(call: &Call, page: &str) -> Url {
    call.options.topic_url(&call.topic, page).keeping(&call.parameters, &SELECTION)
}

pub(crate) async fn page(call: &Call) -> Outcome {
    let may = |operation| call.context.may(Right::topic(operation, &call.topic));
    if may(Operation::Describe) && !may(Operation::Read) {
        return Ok(Reply::Redirect(call.options.topic_url(&call.topic, "/partitions")));
    }
    if call.parameters.text("match") == EXACT_KEY.0 {
        let history = call.options.topic_url(&call.topic, "/key").with("key", call.parameters.text("q"));
        return Ok(Reply::Redirect(history));
    }

    let heading = Heading::load(call, false).await?;
    let scanning = async {
        let query = query(call)?;
        Ok::<_, Failure>((query.run(call, &call.topic).await?, query))
    };
    let form = search_form(&call.parameters, call.options.topic_url(&call.topic, ""));
    let page = match scanning.await {
        Ok((found, query)) => {
            let content = html! {
                (form) (notices(call, &found, &query, heading.topic.partition_count())) (results(call, &found, &query))
            };
            heading.page(call, "Records", content)
        }
        Err(failure) => {
            let content = html! { (form) (message(Tone::Bad, &failure.message)) };
            Page { status: failure.status, ..heading.page(call, "Records", content) }
        }
    };
    Ok(page.into())
}

fn search_form(parameters: &Parameters, action: Url) -> Markup {
    html! {
        form.toolbar method="get" action=(action) role="search" {
            (parameters.field("from", "Start at").select(&ORIGINS))
            (parameters.field("offset", "Offset").only_if("offset").placeholder("0").input())
            (parameters.field("time", "Time (UTC)").only_if("time").placeholder("-1h or 2026-11-25 08:00").input())
            (parameters.field("partition", "Partition").placeholder("All").input())
            (parameters.field("q", "Search for").placeholder("Anything in a key, value or header").input())
            (parameters.field("match", "Match").select(&[&KINDS[..], &[EXACT_KEY]].concat()))
            (parameters.field("in", "Look in").select(&PARTS))
            @if parameters.get("uncommitted").is_some() { input type="hidden" name="uncommitted" value="1"; }
            button { (Icon::SEARCH) "Search" }
        }
    }
}

/// Names the records that the scan has left out.
fn notices(call: &Call, found: &Found, query: &Query, partition_count: i32) -> Markup {
    let hidden: i64 = found.partitions.iter().map(|one| one.hidden).sum();
    let Range { start, end } = query.partitions.clone().unwrap_or(0..partition_count);
    let (next, last) = (start + PARTITIONS_PER_SCAN, end.min(partition_count) - 1);
    let without = |left_out| {
        let names: Vec<_> = SELECTION.into_iter().filter(|name| *name != left_out).collect();
        call.options.topic_url(&call.topic, "").keeping(&call.parameters, &names)
    };
    html! {
        (coverage::errors(found))
        @if next <= last {
            (notice(Tone::Warning, html! {
                "At most " (count(PARTITIONS_PER_SCAN)) " partitions are read together; these are " (start) " to " (next - 1) ". "
                a href=(without("partition").with("partition", format_args!("{next}-{last}"))) { "Read the next partitions" }
            }))
        }
        @if query.uncommitted {
            (notice(Tone::Neutral, html! {
                "The records of open and aborted transactions are included. "
                a href=(without("uncommitted")) { "Show only committed records" }
            }))
        } @else if hidden > 0 {
            (notice(Tone::Neutral, html! {
                "An open transaction hides the newest " (plural(hidden, "offset")) ". "
                a href=(url(call, "").with("uncommitted", 1)) { "Include uncommitted records" }
            }))
        }
    }
}

fn results(call: &Call, found: &Found, query: &Query) -> Markup {
    let is_newest = query.origin == Origin::Newest && query.cursor.is_none();
    let download = url(call, "/download").with("cursor", found.this_page(query));
    html! {
        div.card #results {
            div.status {
                (coverage::summary(found, query))
                div.actions {
                    @if is_newest {
                        button.small.scripted type="button" aria-pressed="false"
                            data-tail=(url(call, "/tail")) data-cursor=(found.next_poll()) {
                            span.dot {} "Live tail"
                        }
                    }
                    @if !found.records.is_empty() { a.button.small href=(download) { (Icon::DOWNLOAD) "Download" } }
                }
            }
            p #tail role="status" {}
            (Rows::of(found, query).table(call))
            @if found.records.is_empty() { div.blank { (nothing(call, found, query)) } }
            (coverage::links(found, query, url(call, "")))
        }
        @if is_newest { script src=(assets::url(&call.options, "tail.js")) defer {} }
    }
}

fn nothing(call: &Call, found: &Found, query: &Query) -> Markup {
    let is_whole = query.cursor.is_none()
        && query.partitions.is_none()
        && matches!(query.origin, Origin::Newest | Origin::Oldest);
    let is_certain = found.partitions.iter().all(|one| one.error.is_none() && one.hidden == 0);
    html! {
        @if found.remaining() > 0 {
            h2 { "Nothing found so far" } p { "Continue the search, or narrow it to a partition or a time." }
        } @else if query.filter.is_some() {
            h2 { "No matching records" }
            p { "Nothing in the scanned offsets matches. Try another text, or look in other parts of the records." }
        } @else if is_whole && is_certain {
            h2 { "No records yet" } p { "Produce a record, or start the live tail to watch records arrive." }
            (command(&format!("echo hello | {}", Command::new("produce").on(&call.topic))))
        } @else {
            h2 { "No records here" } p { "Choose another start or partition." }
        }
    }
}

/// The newest records after the cursor. Offsets between the cursor and the oldest of them are counted as skipped.
pub(crate) async fn tail(call: &Call) -> Outcome {
    let query = Query { origin: Origin::Tail, limit: RECORDS_PER_POLL, ..query(call)? };
    let found = query.run(call, &call.topic).await?;
    let is_retried = |one: &&Coverage| one.error.is_some() && one.scanned.is_empty();
    let skipped: i64 = found.partitions.iter().filter(|one| !is_retried(one)).map(|one| one.remaining).sum();
    let failed = found.partitions.iter().filter(|one| one.error.is_some()).count();
    Ok(Reply::Fragment(html! {
        table data-cursor=(found.next_poll()) data-skipped=(skipped) data-failed=(failed) {
            tbody {
                (Rows::of(&found, &query).body(call))
                @if skipped > 0 { tr.skipped { td colspan="6" { "Skipped " (plural(skipped, "offset")) " to keep up" } } }
            }
        }
    }))
}

/// The records of a page in full, one JSON object per line.
pub(crate) async fn download(call: &Call) -> Outcome {
    let found = query(call)?.run(call, &call.topic).await?;
    if let Some(error) = found.partitions.iter().find_map(|one| Some((one.partition, one.error.as_ref()?))) {
        let message =
            format!("cannot read partition {}: {}; select other partitions, or try again", error.0, error.1);
        return Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, message));
    }
    let mut lines = Vec::new();
    for (partition, record) in &found.records {
        let (place, content) =
            ((&*call.topic, *partition, record.offset), (record.key.as_deref(), record.value.as_deref()));
        let document = Document::new(place, record.timestamp, content, record.headers.iter());
        serde_json::to_writer(&mut lines, &document)
            .expect("invariant: texts and numbers can be written as JSON");
        lines.push(b'\n');
        if lines.len() > DOWNLOAD_BYTES_MAX {
            let limit = show_size(DOWNLOAD_BYTES_MAX as u64);
            return Err(Failure::invalid(format!(
                "the file would be larger than {limit}: download single records, or use caudal consume"
            )));
        }
    }
    Ok(Reply::Download(format!("{}.jsonl", call.topic), lines.into()))
}

#[test]
fn partitions_are_a_number_or_a_range() {
    assert_eq!(["", "3", "0 - 9"].map(partitions), [Ok(None), Ok(Some(3..4)), Ok(Some(0..10))]);
    for wrong in ["-1", "3-", "4-3", "x", "1,2", "2147483647"] {
        assert!(partitions(wrong).is_err(), "{wrong}");
    }
}
