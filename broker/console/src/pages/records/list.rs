//! The list of records, with its search form.

use std::ops::Range;

use caudal_broker_api::access::{Operation, Right};
use maud::{Markup, html};

use super::rows::Rows;
use super::selection::{query, url, url_without};
use super::{coverage, download, tail};
use crate::call::Call;
use crate::changes::Command;
use crate::limits::PARTITIONS_PER_SCAN;
use crate::pages::topic::Heading;
use crate::reply::{Failure, Outcome, Reply};
use crate::scan::filter::{KINDS, PARTS, looks_like_field};
use crate::scan::{Found, Origin, Query};
use crate::url::{Parameters, Url};
use crate::view::icons::Icon;
use crate::view::layout::Page;
use crate::view::text::count;
use crate::view::widgets::{Tone, command, message, notice};

const ORIGINS: [(&str, &str); 4] =
    [("newest", "Newest"), ("oldest", "Oldest"), ("offset", "Offset"), ("time", "Time")];

/// The choice of `match` that leads to the key's history instead of a scan.
const EXACT_KEY: (&str, &str) = ("key", "Exact key");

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
                (form)
                (suggestion(call))
                (notices(call, &found, &query, heading.topic.partition_count()))
                (results(call, &found, &query))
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

/// A field and a value rarely appear in a record as the user has typed them.
fn suggestion(call: &Call) -> Markup {
    html! {
        @if call.parameters.text("match") != "field" && looks_like_field(call.parameters.text("q")) {
            (notice(Tone::Neutral, html! {
                "This looks like a field and a value, but was searched as text. "
                a href=(url_without(call, "", "match").with("match", "field")) { "Search by field" }
            }))
        }
    }
}

/// Names the records that the scan has left out.
fn notices(call: &Call, found: &Found, query: &Query, partition_count: i32) -> Markup {
    let Range { start, end } = query.partitions.clone().unwrap_or(0..partition_count);
    let (next, last) = (start + PARTITIONS_PER_SCAN, end.min(partition_count) - 1);
    html! {
        (coverage::errors(found))
        @if next <= last {
            (notice(Tone::Warning, html! {
                "At most " (count(PARTITIONS_PER_SCAN)) " partitions are read together; these are " (start) " to " (next - 1) ". "
                a href=(url_without(call, "", "partition").with("partition", format_args!("{next}-{last}"))) { "Read the next partitions" }
            }))
        }
        @if query.uncommitted {
            (notice(Tone::Neutral, html! {
                "The records of open and aborted transactions are included. "
                a href=(url_without(call, "", "uncommitted")) { "Show only committed records" }
            }))
        } @else if found.hidden() > 0 {
            div #uncommitted { (notice(Tone::Neutral, coverage::uncommitted(found, url(call, "")))) }
        }
    }
}

fn results(call: &Call, found: &Found, query: &Query) -> Markup {
    let is_newest = query.origin == Origin::Newest && query.cursor.is_none();
    html! {
        div.card #results {
            div.status {
                (coverage::summary(found, query))
                div.actions { @if is_newest { (tail::button(call, found, query)) } (download::links(call, found, query)) }
            }
            p #tail role="status" {}
            (Rows::of(found, query).table(call))
            @if found.records.is_empty() {
                div.blank { (coverage::nothing_yet(found, query).unwrap_or_else(|| nothing(call, found, query))) }
            }
            (coverage::links(found, query, url(call, "")))
        }
    }
}

/// For a scan that has reached its end without a record on any page.
fn nothing(call: &Call, found: &Found, query: &Query) -> Markup {
    let is_whole = query.cursor.is_none()
        && query.partitions.is_none()
        && matches!(query.origin, Origin::Newest | Origin::Oldest);
    html! {
        @if query.filter.is_some() {
            h2 { "No matching records" }
            p { "Nothing in the scanned offsets matches. Try another text, or look in other parts of the records." }
        } @else if is_whole && found.hidden() == 0 {
            h2 { "No records yet" } p { "Produce a record, or start the live tail to watch records arrive." }
            (command(&format!("echo hello | {}", Command::new("produce").on(&call.topic))))
        } @else {
            h2 { "No records here" } p { "Choose another start or partition." }
        }
    }
}
