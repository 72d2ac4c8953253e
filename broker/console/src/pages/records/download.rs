//! Files of records, with one JSON object per line: those that a page shows, and all results of a search.

use std::collections::BTreeMap;
use std::fmt::Write;

use bytes::Bytes;
use caudal_display::record::Document;
use caudal_display::size::show_size;
use caudal_display::time::show_time;
use caudal_proto::batch::Record;
use http::StatusCode;
use maud::{Markup, html};

use super::selection;
use crate::call::Call;
use crate::limits::{DOWNLOAD_BYTES_MAX, DOWNLOAD_PLACES_MAX, EXPORT_BYTES, SCAN_MS};
use crate::reply::{Failure, Outcome, Reply};
use crate::scan::export::Export;
use crate::scan::{Found, Origin, Query};
use crate::view::icons::Icon;

/// The rest of a file whose beginning is the body of a response. The response has it as an extension.
#[derive(Clone)]
pub struct Download(Export);

impl Download {
    /// Whether all parts have been returned.
    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }

    /// The next lines. It needs the time and the memory of a page, and is empty if a search has found nothing in that time.
    ///
    /// # Errors
    /// Why the file cannot be completed.
    pub async fn next_part(&mut self) -> Result<Bytes, String> {
        self.read().await.map_err(|failure| failure.message)
    }

    async fn read(&mut self) -> Result<Bytes, Failure> {
        let deadline_ms = self.0.now_ms() + SCAN_MS;
        let mut lines = Vec::new();
        while !self.is_finished() && lines.len() < EXPORT_BYTES && self.0.now_ms() < deadline_ms {
            for (partition, record) in self.0.next().await? {
                write_line(&mut lines, self.0.topic(), partition, &record)?;
            }
        }
        Ok(lines.into())
    }
}

/// How the address of a download names a record.
pub(super) fn place(partition: i32, offset: i64) -> String {
    format!("{partition}-{offset}")
}

/// The links of a page. A live tail reveals those that are hidden, and keeps the list of records current.
pub(super) fn links(call: &Call, found: &Found, query: &Query) -> Markup {
    // The address lists the records, because repeating the search would stop at another offset.
    let mut records = hex::encode(&found.topic_id);
    for (partition, record) in &found.records {
        write!(records, ".{}", place(*partition, record.offset))
            .expect("invariant: writing to a string succeeds");
    }
    let shown = call.options.topic_url(&call.topic, "/download").keeping(&call.parameters, &["uncommitted"]);

    // A relative time would begin later than the page does.
    let all = match query.origin {
        Origin::Time(ms) => {
            selection::url_without(call, "/download", "time").with("time", show_time(ms.max(0)))
        }
        _ => selection::url(call, "/download"),
    };

    let is_empty = found.records.is_empty();
    html! {
        a #download.button.small href=(shown.with("records", records)) hidden[is_empty] title="The records on this page" {
            (Icon::DOWNLOAD) "Download"
        }
        a.button.small href=(all) hidden[is_empty && query.earlier == 0 && found.remaining() == 0] title="The records of all pages" {
            (Icon::DOWNLOAD) "Download all"
        }
    }
}

pub(crate) async fn file(call: &Call) -> Outcome {
    let query = selection::query(call)?;
    if let Some(records) = call.parameters.get("records") {
        return listed(call, records, query.uncommitted).await;
    }

    // An error in the first part can still be shown as a page.
    let mut download = Download(Export::of_query(call, query).await?);
    let first = download.read().await?;
    let name = format!("{}-all.jsonl", call.topic);
    Ok(if download.is_finished() {
        Reply::Download(name, first)
    } else {
        Reply::LongDownload(name, first, Box::new(download))
    })
}

/// Exactly these records, in this order.
async fn listed(call: &Call, records: &str, uncommitted: bool) -> Outcome {
    let invalid =
        || Failure::invalid("the list of records in this address is not valid: load the records again");
    let (topic_id, places) = parse_places(records).ok_or_else(invalid)?;
    let mut export = Export::of_places(call, &topic_id, &places, uncommitted)?;

    let mut lines = Vec::new();
    let mut spans = BTreeMap::new();
    while !export.is_finished() {
        for (partition, record) in export.next().await? {
            let start = lines.len();
            write_line(&mut lines, &call.topic, partition, &record)?;
            spans.insert((partition, record.offset), start..lines.len());
        }
    }

    let mut file = Vec::with_capacity(lines.len());
    for (partition, offset) in &places {
        let span = spans.remove(&(*partition, *offset)).ok_or_else(|| {
            let message = format!(
                "the record at offset {offset} of {}:{partition} was deleted after the page was loaded: load the records again",
                call.topic
            );
            Failure::new(StatusCode::CONFLICT, message)
        })?;
        file.extend_from_slice(&lines[span]);
    }
    Ok(Reply::Download(format!("{}-from-{}.jsonl", call.topic, place(places[0].0, places[0].1)), file.into()))
}

/// The id of the topic, and at least one partition with an offset.
fn parse_places(text: &str) -> Option<(Bytes, Vec<(i32, i64)>)> {
    let (topic_id, places) = text.split_once('.')?;
    let places = places.split('.').take(DOWNLOAD_PLACES_MAX + 1).map(|place| {
        let (partition, offset) = place.split_once('-')?;
        Some((partition.parse().ok()?, offset.parse().ok().filter(|offset| (0..i64::MAX).contains(offset))?))
    });
    let places: Vec<_> = places.collect::<Option<_>>()?;
    (places.len() <= DOWNLOAD_PLACES_MAX).then_some((hex::decode(topic_id).ok()?.into(), places))
}

fn write_line(lines: &mut Vec<u8>, topic: &str, partition: i32, record: &Record) -> Result<(), Failure> {
    let content = (record.key.as_deref(), record.value.as_deref());
    let document =
        Document::new((topic, partition, record.offset), record.timestamp, content, record.headers.iter());
    serde_json::to_writer(&mut *lines, &document)
        .expect("invariant: texts and numbers can be written as JSON");
    lines.push(b'\n');

    if lines.len() > DOWNLOAD_BYTES_MAX {
        let limit = show_size(DOWNLOAD_BYTES_MAX as u64);
        return Err(Failure::invalid(format!(
            "the download would need more than {limit} of memory: download single records, or use caudal consume"
        )));
    }
    Ok(())
}
