//! The delayed jobs of a queue that are due first.

use bytes::Bytes;
use caudal_proto::v1;
use maud::{Markup, html};

use crate::call::Call;
use crate::limits::{PREVIEW_BYTES, ROWS_PER_PAGE};
use crate::reply::Outcome;
use crate::view::key::key_line;
use crate::view::layout::{Page, Section};
use crate::view::table::{table, text};
use crate::view::text::{known, time, visible};
use crate::view::value::{Value, null};
use crate::view::widgets::{Tone, message};

pub(crate) async fn page(call: &Call) -> Outcome {
    let name = call.parameters.text("id");
    let request = v1::ListWaitingJobsRequest { queue: name.to_owned(), limit: ROWS_PER_PAGE as u32 };
    let waiting = call.queues().list_waiting_jobs(request).await?;
    let columns = [text("Due (UTC)"), text("Record"), text("Key").wide(), text("Beginning of the value")];
    let body = html! {
        @if !waiting.partial_reason.is_empty() {
            (message(Tone::Warning, &format!("the list is partial, and may lack earlier jobs: {}", waiting.partial_reason)))
        }
        div.card {
            @if waiting.jobs.is_empty() { p.blank { "No waiting jobs to show." } }
            @else { (table("Waiting jobs", columns, waiting.jobs.iter().map(row))) }
            @if waiting.has_more { p.blank { "More jobs are due later." } }
        }
    };
    let parents = vec![
        ("Queues".to_owned(), call.options.url("/queues")),
        (name.to_owned(), call.options.queue_url(name, "")),
    ];
    Ok(Page { parents, ..Page::new(Section::Queues, "Waiting jobs", body) }.into())
}

fn row(job: &v1::WaitingJob) -> [Markup; 4] {
    let value = |bytes: &Bytes| Value::new(bytes, PREVIEW_BYTES).line(None);
    [
        time(job.due_ms),
        visible(&job.source),
        known(job.key_preview.as_ref().map(|key| key_line(key, None))),
        job.value_preview.as_ref().map_or_else(null, value),
    ]
}
