//! One record, at its permanent address.

use caudal_broker_api::access::{Operation, Right};
use caudal_proto::batch::Record;
use http::StatusCode;
use maud::{Markup, html};

use super::decoded::{origin, shown};
use super::history;
use crate::call::Call;
use crate::changes::Command;
use crate::limits::DETAIL_BYTES;
use crate::pages::dead_letters;
use crate::reply::{Failure, Outcome, Reply};
use crate::scan::decode::Decoded;
use crate::scan::{Origin, Query};
use crate::url::Url;
use crate::view::icons::Icon;
use crate::view::layout::{Page, Section};
use crate::view::text::{count, time};
use crate::view::value::{Value, headers, null};
use crate::view::widgets::{card, command, copy_button, figures};

/// The record that the parameters `partition` and `offset` name, with its partition.
async fn find(call: &Call) -> Result<(i32, Record), Failure> {
    Ok(find_decoded(call).await?.0)
}

pub(crate) async fn find_decoded(call: &Call) -> Result<((i32, Record), [Decoded; 2]), Failure> {
    let partition = i32::from(call.parameters.required::<u16>("partition", "partition")?);
    let offset = call.parameters.required("offset", "offset")?;
    let query = Query {
        partitions: Some(partition..partition + 1),
        uncommitted: call.parameters.get("uncommitted").is_some(),
        ..Query::new(Origin::Offset(offset), 1)
    };
    let mut found = query.run(call, &call.topic).await?;
    if let Some(error) = found.partitions.pop().and_then(|one| one.error) {
        return Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, error));
    }
    found.records.pop().filter(|(_, record)| record.offset == offset).zip(found.decoded.pop()).ok_or_else(
        || {
            let why =
                "it was deleted, belongs to a transaction that is not committed, or has not been written yet";
            Failure::new(
                StatusCode::NOT_FOUND,
                format!("there is no record at offset {offset} of {}:{partition}: {why}", call.topic),
            )
        },
    )
}

pub(crate) async fn page(call: &Call) -> Outcome {
    let ((partition, record), [key, value]) = find_decoded(call).await?;
    let (topic, offset) = (&call.topic, record.offset);
    let url = |page| {
        call.options.record_url(topic, page, partition, offset).keeping(&call.parameters, &["uncommitted"])
    };
    let mut consume = Command::new("consume").option("--partition", partition);
    consume = consume.option("--offset", format_args!("{offset}:{}", offset + 1)).option("--format", "json");
    if call.parameters.get("uncommitted").is_some() {
        consume = consume.option("--isolation", "uncommitted");
    }
    if key.is_some() || value.is_some() {
        consume = consume.flag("--decode");
    }
    let letter = dead_letters::details(call, partition, &record).await;
    let body = html! {
        @if let Some(letter) = &letter { (letter.notice) }
        (figures(&[("Partition", &partition), ("Offset", &offset), ("Time (UTC)", &time(record.timestamp))]))
        (part(call, ("Key", "key"), record.key.as_deref(), &key, &url))
        (part(call, ("Value", "value"), record.value.as_deref(), &value, &url))
        @if !record.headers.is_empty() {
            (card("Headers", html! {}, html! { div.padded { (headers(&record.headers, DETAIL_BYTES)) } }))
        }
        (command(&consume.on(topic)))
    };
    let actions = html! {
        a.button href=(url("").with("from", "offset")) { "Show in topic" }
        @if let Some(url) = record.key.as_ref().and_then(|key| history::link(call, key)) { a.button href=(url) { (history::TAB) } }
        @if let Some(letter) = &letter { (letter.action) }
        @else if call.offers(Right::topic(Operation::Write, topic)) { a.button href=(url("/produce")) { "Send again" } }
    };
    let parents = vec![
        ("Topics".to_owned(), call.options.url("/topics")),
        (topic.clone(), call.options.topic_url(topic, "")),
    ];
    let title = format!("Record at offset {}", count(offset));
    Ok(Page { parents, actions, ..Page::new(Section::Topics, &title, body) }.into())
}

fn part(
    call: &Call,
    (title, name): (&str, &str),
    bytes: Option<&[u8]>,
    decoded: &Decoded,
    url: &dyn Fn(&'static str) -> Url,
) -> Markup {
    let Some(bytes) = bytes else { return card(title, html! {}, html! { div.padded { (null()) } }) };
    let stored = Value::new(bytes, DETAIL_BYTES);
    let value = Value::new(shown(decoded, None).unwrap_or(bytes), DETAIL_BYTES);
    let (is_text, in_hex) = (value.text().is_some(), call.parameters.text("hex") == name);
    let aside = html! {
        (origin(call, decoded))
        span.hint { (stored.description()) }
        @if in_hex { a.button.small href=(url("/record")) aria-label={ "Show the " (name) " as text" } { "Text" } }
        @else if is_text {
            a.button.small href=(url("/record").with("hex", name)) aria-label={ "Show the " (name) " in hex" } { "Hex" }
        }
        a.button.small href=(url("/record/download").with("part", name)) aria-label={ "Download the " (name) } {
            (Icon::DOWNLOAD) "Download"
        }
    };
    let block = if in_hex { stored.in_hex().block() } else { value.block() };
    card(title, aside, html! { div.code { (block) (copy_button(&format!("Copy the {name}"))) } })
}

/// The exact bytes of the key or the value.
pub(crate) async fn download(call: &Call) -> Outcome {
    let (partition, record) = find(call).await?;
    let (name, bytes) =
        if call.parameters.text("part") == "key" { ("key", record.key) } else { ("value", record.value) };
    let bytes = bytes
        .ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, format!("the {name} of this record is null")))?;
    Ok(Reply::Download(format!("{}-{partition}-{}.{name}", call.topic, record.offset), bytes))
}
