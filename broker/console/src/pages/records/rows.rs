//! The table of records. Each row unfolds to the formatted record.

use caudal_display::size::show_size;
use caudal_proto::batch::Record;
use maud::{Markup, html};

use super::decoded::{origin, shown};
use super::{download, history};
use crate::call::Call;
use crate::limits::{HIGHLIGHT_BYTES, PREVIEW_BYTES};
use crate::scan::decode::Decoded;
use crate::scan::filter::Filter;
use crate::scan::{Found, Query};
use crate::url::Url;
use crate::view::key::{key_line, key_width};
use crate::view::text::{count, time};
use crate::view::value::{Value, headers, null};
use crate::view::widgets::{Tone, badge, copy_button};

pub(super) struct Rows<'a> {
    /// Each with its partition.
    pub records: &'a [(i32, Record)],
    /// The key and the value of each record.
    pub decoded: &'a [[Decoded; 2]],
    /// Its matches are highlighted.
    pub filter: Option<&'a Filter>,
    /// The first record is the newest of its key, and is marked as such.
    pub marks_first: bool,
}

impl<'a> Rows<'a> {
    pub(super) fn of(found: &'a Found, query: &'a Query) -> Rows<'a> {
        Rows {
            records: &found.records,
            decoded: &found.decoded,
            filter: query.filter.as_ref(),
            marks_first: false,
        }
    }

    pub(super) fn table(&self, call: &Call) -> Markup {
        html! {
            table.records aria-label="Records" {
                thead {
                    tr {
                        th scope="col" { "Time (UTC)" }
                        th.number scope="col" { "Partition" }
                        th.number scope="col" { "Offset" }
                        th scope="col" { "Key" }
                        th scope="col" { "Value" }
                        th.number scope="col" { "Size" }
                    }
                }
                tbody { (self.body(call)) }
            }
        }
    }

    pub(super) fn body(&self, call: &Call) -> Markup {
        html! {
            @for (at, ((partition, record), [key, value])) in self.records.iter().zip(self.decoded).enumerate() {
                @let permalink = call.options.record_url(&call.topic, "/record", *partition, record.offset);
                @let permalink = permalink.keeping(&call.parameters, &["uncommitted"]);
                @let shown_key = shown(key, record.key.as_deref());
                @let key_line = self.line(shown_key, true);
                tr data-place=(download::place(*partition, record.offset)) data-key-width=[shown_key.and_then(key_width)] {
                    td.time { (time(record.timestamp)) }
                    td.number.partition { (partition) }
                    td.number.offset { a href=(permalink) { (count(record.offset)) } }
                    td.key {
                        @match record.key.as_ref().and_then(|key| history::link(call, key)) {
                            Some(url) => a href=(url) title="Show the history of this key" { (key_line) },
                            None => (key_line),
                        }
                    }
                    td.value {
                        details {
                            summary {
                                @if self.marks_first && at == 0 { (state_badge(record)) " " }
                                (self.line(shown(value, record.value.as_deref()), false))
                            }
                            div.unfolded { (unfolded(call, record, [key, value], &permalink)) }
                        }
                    }
                    td.number.size { (show_size(record.value.as_ref().map_or(0, |value| value.len() as u64))) }
                }
            }
        }
    }

    fn line(&self, bytes: Option<&[u8]>, is_key: bool) -> Markup {
        let Some(bytes) = bytes else { return null() };
        let value = Value::new(bytes, if self.filter.is_some() { HIGHLIGHT_BYTES } else { PREVIEW_BYTES });
        let found = self.filter.zip(value.text()).and_then(|(filter, text)| filter.find(text, is_key));
        if is_key { key_line(bytes, found) } else { value.line(found) }
    }
}

fn state_badge(newest: &Record) -> Markup {
    if newest.value.is_some() { badge(Tone::Good, "Current") } else { badge(Tone::Warning, "Deleted") }
}

fn unfolded(call: &Call, record: &Record, [key, value]: [&Decoded; 2], permalink: &Url) -> Markup {
    html! {
        @match shown(value, record.value.as_deref()) {
            Some(value) => div.code { (Value::new(value, PREVIEW_BYTES).block()) (copy_button("Copy the value")) },
            None => p.hint { "The value is null. In a compacted topic, this deletes the key." },
        }
        div.parts {
            @if value.is_some() { h3 { "Schema" } div { (origin(call, value)) } }
            @if let Some(key) = shown(key, record.key.as_deref()) { h3 { "Key" } code.name { (key_line(key, None)) } }
            @if key.is_some() { div { (origin(call, key)) } }
            @if !record.headers.is_empty() { h3 { "Headers" } (headers(&record.headers, PREVIEW_BYTES)) }
            a.button.small href=(permalink) { "Open record" }
        }
    }
}
