//! Says what a scan has read and what it has not, so that an incomplete result never looks complete.

use std::collections::BTreeMap;

use caudal_display::duration::show_duration;
use caudal_display::size::show_size;
use maud::{Markup, html};

use crate::scan::{Found, Query};
use crate::url::Url;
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

pub(crate) fn summary(found: &Found, query: &Query) -> Markup {
    let scanned: i64 = found.partitions.iter().map(|one| one.scanned.end - one.scanned.start).sum();
    let failed = found.partitions.iter().filter(|one| one.error.is_some()).count();
    let rows = found.partitions.iter().map(|one| {
        let range = (!one.scanned.is_empty())
            .then(|| format!("{} – {}", count(one.scanned.start), count(one.scanned.end - 1)));
        let remaining = one.error.clone().unwrap_or_else(|| count(one.remaining));
        [html! { (one.partition) }, known(range), html! { span.name { (remaining) } }]
    });
    html! {
        details.coverage {
            summary {
                b { (plural(found.records.len(), if query.filter.is_some() { "result" } else { "record" })) "." }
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

/// The links to the first and the next page. `list` is the page without a cursor.
pub(crate) fn links(found: &Found, query: &Query, list: Url) -> Markup {
    let next = match query {
        _ if found.stopped || query.filter.is_some() => "Continue search",
        _ if query.is_backwards() => "Older records",
        _ => "Newer records",
    };
    html! {
        @if query.cursor.is_some() || found.remaining() > 0 {
            nav.pages aria-label="Pages" {
                span { (plural(found.remaining(), "offset")) " not yet scanned" }
                @if query.cursor.is_some() { a.button.small href=(list) { "First page" } }
                @if found.remaining() > 0 {
                    a.button.small.primary[found.stopped] rel="next" href=(list.with("cursor", found.next_page())) { (next) }
                }
            }
        }
    }
}
