//! The live tail of the list of records: its button, and the responses that `assets/tail.js` polls.

use maud::{Markup, html};

use super::rows::Rows;
use super::{coverage, selection};
use crate::call::Call;
use crate::limits::RECORDS_PER_POLL;
use crate::reply::{Outcome, Reply};
use crate::scan::{Coverage, Found, Origin, Query};
use crate::view::text::plural;

/// Starts after the newest records of a page. The topic's figures come from an empty key history, which reads no records.
pub(super) fn button(call: &Call, found: &Found, query: &Query) -> Markup {
    html! {
        button.small.scripted type="button" aria-pressed="false" data-tail=(selection::url(call, "/tail"))
            data-cursor=(found.next_poll()) data-noun=(coverage::noun(query))
            data-figures=(call.options.topic_url(&call.topic, "/key")) {
            span.dot {} "Live tail"
        }
    }
}

/// The newest records after the cursor. Offsets between the cursor and the oldest of them are counted as skipped.
pub(crate) async fn poll(call: &Call) -> Outcome {
    let query = Query { origin: Origin::Tail, limit: RECORDS_PER_POLL, ..selection::query(call)? };
    let found = query.run(call, &call.topic).await?;
    let is_retried = |one: &&Coverage| one.error.is_some() && one.scanned.is_empty();
    let skipped: i64 = found.partitions.iter().filter(|one| !is_retried(one)).map(|one| one.remaining).sum();

    let list = selection::url(call, "");
    Ok(Reply::Fragment(html! {
        table data-cursor=(found.next_poll()) data-skipped=(skipped) data-failed=(found.failed()) {
            tbody {
                (Rows::of(&found, &query).body(call))
                @if skipped > 0 { tr.skipped { td colspan="6" { "Skipped " (plural(skipped, "offset")) " to keep up" } } }
            }
        }
        @if found.hidden() > 0 { span #uncommitted { (coverage::uncommitted(&found, list.clone())) } }
        // The page's links, for the time when these are its oldest rows.
        nav.pages aria-label="Pages" {
            span {}
            a.button.small rel="next" href=(list.with("cursor", found.next_page())) { (coverage::next_label(&query)) }
        }
    }))
}
