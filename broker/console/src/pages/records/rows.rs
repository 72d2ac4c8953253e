//! The table of records. Each row unfolds to the formatted record.

use caudal_display::size::show_size;
use caudal_proto::batch::Record;
use maud::{Markup, html};

use super::decoded::{origin, shown};
use crate::call::Call;
use crate::limits::{HIGHLIGHT_BYTES, PREVIEW_BYTES};
use crate::scan::decode::Decoded;
use crate::scan::{Found, Query};
use crate::url::Url;
use crate::view::key::key_line;
use crate::view::text::{count, time};
use crate::view::value::{Value, headers, null};
use crate::view::widgets::copy_button;

pub(super) fn table(call: &Call, found: &Found, query: &Query) -> Markup {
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
            tbody { (rows(call, found, query)) }
        }
    }
}

pub(super) fn rows(call: &Call, found: &Found, query: &Query) -> Markup {
    let line = |bytes: Option<&[u8]>, is_key| {
        let Some(bytes) = bytes else { return null() };
        let value = Value::new(bytes, if query.filter.is_some() { HIGHLIGHT_BYTES } else { PREVIEW_BYTES });
        let found =
            query.filter.as_ref().zip(value.text()).and_then(|(filter, text)| filter.find(text, is_key));
        if is_key { key_line(bytes, found) } else { value.line(found) }
    };
    html! {
        @for ((partition, record), [key, value]) in found.records.iter().zip(&found.decoded) {
            @let permalink = call.options.record_url(&call.topic, "/record", *partition, record.offset);
            @let permalink = permalink.keeping(&call.parameters, &["uncommitted"]);
            tr {
                td.time { (time(record.timestamp)) }
                td.number.partition { (partition) }
                td.number.offset { a href=(permalink) { (count(record.offset)) } }
                td.key { (line(shown(key, record.key.as_deref()), true)) }
                td.value {
                    details {
                        summary { (line(shown(value, record.value.as_deref()), false)) }
                        div.unfolded { (unfolded(call, record, [key, value], &permalink)) }
                    }
                }
                td.number.size { (show_size(record.value.as_ref().map_or(0, |value| value.len() as u64))) }
            }
        }
    }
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
