//! Says what a scan has read and what it has not, so that an incomplete result never looks complete.

use std::collections::BTreeMap;

use caudal_display::duration::show_duration;
use caudal_display::size::show_size;
use maud::{Markup, html};

use crate::reply::Failure;
use crate::scan::{Found, Query};
use crate::url::{Parameters, Url};
use crate::view::table::{numeric, table, text};
use crate::view::text::{count, known, plural, ranges};
use crate::view::widgets::{Tone, message};

/// Errors with different messages that are shown at the top. The table of partitions has all of them.
const ERRORS_SHOWN: usize = 3;

pub(crate) fn errors(found: &Found) -> Markup {
    let mut by_message: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for one in &found.partitions {
        if let Some(error) = &one.error {
            by_message.entry(error).or_default().push(one.partition);
        }
    }
    html! {
        @for (error, partitions) in by_message.iter().take(ERRORS_SHOWN) {
            @let noun = if partitions.len() == 1 { "partition" } else { "partitions" };
            (message(Tone::Bad, &format!("the result is incomplete: cannot read {noun} {}: {error}", ranges(partitions))))
        }
    }
}

/// Says what open transactions hide. `list` is the page without a cursor.
pub(super) fn uncommitted(found: &Found, list: Url) -> Markup {
    html! {
        "An open transaction hides the newest " (plural(found.hidden(), "offset")) ". "
        a href=(list.with("uncommitted", 1)) { "Include uncommitted records" }
    }
}

/// The number of records on earlier pages, which [`links`] passes on.
pub(crate) fn earlier(parameters: &Parameters) -> Result<u64, Failure> {
    Ok(parameters.number("earlier", "number of earlier records")?.unwrap_or(0))
}

fn total(found: &Found, query: &Query) -> u64 {
    query.earlier.saturating_add(found.records.len() as u64)
}

pub(super) fn noun(query: &Query) -> &'static str {
    if query.filter.is_some() { "result" } else { "record" }
}

/// Explains an empty page. `None` if it is certain that no page has a record.
pub(crate) fn nothing_yet(found: &Found, query: &Query) -> Option<Markup> {
    let noun = noun(query);
    let (title, advice) = if found.failed() > 0 {
        (
            "The result is incomplete".to_owned(),
            format!("The partitions that cannot be read may have {noun}s."),
        )
    } else if found.remaining() > 0 {
        let title = if query.earlier > 0 { "Nothing more found so far" } else { "Nothing found so far" };
        (title.to_owned(), "Continue the search, or narrow it to a partition or a time.".to_owned())
    } else if query.earlier > 0 {
        (format!("No more {noun}s"), format!("The earlier pages have {}.", plural(query.earlier, noun)))
    } else {
        return None;
    };
    Some(html! { h2 { (title) } p { (advice) } })
}

pub(crate) fn summary(found: &Found, query: &Query) -> Markup {
    let scanned: i64 = found.partitions.iter().map(|one| one.scanned.end - one.scanned.start).sum();
    let failed = found.failed();
    let rows = found.partitions.iter().map(|one| {
        let range = (!one.scanned.is_empty())
            .then(|| format!("{} – {}", count(one.scanned.start), count(one.scanned.end - 1)));
        let remaining = one.error.clone().unwrap_or_else(|| count(one.remaining));
        [html! { (one.partition) }, known(range), html! { span.name { (remaining) } }]
    });
    html! {
        details.coverage {
            summary {
                b {
                    (plural(found.records.len(), noun(query)))
                    @if query.earlier > 0 {
                        " on this page, " (count(total(found, query))) (if found.has_more() { " so far" } else { " in total" })
                    }
                    "."
                }
                " Scanned " (count(scanned)) " of " (plural(scanned + found.remaining(), "offset"))
                " in " (plural(found.partitions.len(), "partition"))
                span.wide {
                    " (" (show_size(found.bytes as u64)) " in " (show_duration(found.elapsed_ms.max(1).cast_signed())) ")"
                } "."
                @if failed > 0 { " " span.notable { (plural(failed, "partition")) " could not be read." } }
                @if found.unsearched > 0 {
                    " " span.notable { "Keys and values that could not be decoded were searched as bytes: " (count(found.unsearched)) "." }
                }
                @if found.stopped { " " span.notable { "The scan stopped at its limit of size or time." } }
            }
            (table("Scanned offsets", [text("Partition"), numeric("Scanned offsets"), numeric("Not yet scanned")], rows))
        }
    }
}

pub(super) fn next_label(query: &Query) -> &'static str {
    match query {
        _ if query.filter.is_some() => "Continue search",
        _ if query.is_backwards() => "Older records",
        _ => "Newer records",
    }
}

/// The links to the first and the next page. `list` is the page without a cursor.
pub(crate) fn links(found: &Found, query: &Query, list: Url) -> Markup {
    let next = list.clone().with("cursor", found.next_page()).with("earlier", total(found, query));
    let label = if found.stopped || found.failed() > 0 { "Continue search" } else { next_label(query) };
    html! {
        @if query.cursor.is_some() || found.has_more() {
            nav.pages aria-label="Pages" {
                span {
                    @if found.failed() > 0 { (plural(found.failed(), "partition")) " not read completely" }
                    @else { (plural(found.remaining(), "offset")) " not yet scanned" }
                }
                @if query.cursor.is_some() { a.button.small href=(list) { "First page" } }
                @if found.has_more() { a.button.small.primary[found.stopped] rel="next" href=(next) { (label) } }
            }
        }
    }
}
