//! A queue: why it is in its state, its counts, receivers, partitions and settings.

use std::collections::BTreeMap;

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::queues::{keys, setting};
use caudal_display::duration::show_duration;
use caudal_proto::v1;
use maud::{Markup, html};

use super::queues::badges;
use super::settings::setting_value;
use crate::call::Call;
use crate::limits::ROWS_PER_PAGE;
use crate::reply::Outcome;
use crate::view::layout::{Page, Section};
use crate::view::table::{Paging, numeric, table, text};
use crate::view::text::{count, known, plural, prose, visible};
use crate::view::widgets::{Tone, badge, card, figures, name_link, notice};

pub(crate) async fn page(call: &Call) -> Outcome {
    let (name, paging) = (call.parameters.text("id"), Paging::parse(&call.parameters)?);
    let request = v1::DescribeQueueRequest { queue: name.to_owned(), with_finished: false };
    let description = call.context.describe_queue(request).await?;
    let (queue, partitions) = (description.queue.unwrap_or_default(), &description.partitions);
    let (counts, totals) = (description.counts.unwrap_or_default(), description.totals.unwrap_or_default());
    let url = |page| call.options.queue_url(name, page);
    let body = html! {
        @for finding in &description.findings { (notice(tone(finding), prose(&finding.message))) }
        (figures(&[
            ("Lag", &known(description.lag.map(count))),
            ("Ready", &count(counts.ready)),
            ("Leased", &count(counts.leased)),
            ("Delayed", &count(counts.delayed)),
            ("Dead", &count(counts.dead)),
            ("Parked keys", &count(counts.parked_keys)),
            ("Coordinator", &format!("Broker {}", description.coordinator)),
        ]))
        (figures(&[
            ("Delivered", &count(totals.delivered)),
            ("Accepted", &count(totals.accepted)),
            ("Released", &count(totals.released)),
            ("Expired", &count(totals.expired)),
            ("Dead-lettered", &count(totals.dead_lettered)),
            ("Dropped", &count(totals.dropped)),
            ("Removed", &count(totals.removed)),
        ]))
        (figures(&[
            ("Owner", &html! { (visible(&queue.owner)) }),
            ("Pushes to", &known((!description.push_host.is_empty()).then(|| html! { (visible(&description.push_host)) }))),
        ]))
        (card("Receivers", html! {}, receiver_table(&description.receivers)))
        (card("Partitions", html! {}, html! {
            @if partitions.is_empty() { p.blank { "No partitions to show." } }
            @else { (partition_table(call, partitions, paging)) (paging.links(partitions.len(), &url(""))) }
        }))
        (card("Settings", html! {}, setting_table(&queue)))
    };
    let dead_letters = setting(&queue, keys::DEAD_LETTER_TOPIC);
    let actions = html! {
        @if !dead_letters.is_empty() && call.context.may(Right::topic(Operation::Read, dead_letters)) {
            a.button href=(url("/dead-letters")) { "Dead letters" }
        }
        @if call.offers(Right::group(Operation::Read, name)) { a.button href=(url("/seek")) { "Seek" } }
        @if call.offers(Right::group(Operation::Delete, name)) { a.button.danger href=(url("/delete")) { "Delete queue" } }
    };
    let (parents, badges) = (
        vec![("Queues".to_owned(), call.options.url("/queues"))],
        badges(&queue, counts, description.dead_letters),
    );
    Ok(Page { parents, badges, actions, refreshes: true, ..Page::new(Section::Queues, name, body) }.into())
}

fn tone(finding: &v1::QueueFinding) -> Tone {
    match &*finding.kind {
        _ if finding.is_problem => Tone::Warning,
        "no_lag" => Tone::Good,
        _ => Tone::Neutral,
    }
}

fn receiver_table(receivers: &[v1::QueueHolder]) -> Markup {
    if receivers.is_empty() {
        return html! { p.blank { "No receiver holds a record." } };
    }
    let rows = receivers.iter().take(ROWS_PER_PAGE).map(|holder| {
        [
            html! { b.name { (visible(&holder.receiver)) } },
            html! { (count(holder.records)) },
            html! { (show_duration(holder.held_ms.cast_signed())) },
        ]
    });
    let more = receivers.len().saturating_sub(ROWS_PER_PAGE);
    html! {
        (table("Receivers", [text("Receiver"), numeric("Leased records"), numeric("Oldest lease")], rows))
        @if more > 0 { p.blank { "And " (plural(more, "more receiver")) "." } }
    }
}

fn partition_table(call: &Call, partitions: &[v1::QueuePartition], paging: Paging) -> Markup {
    let rows = paging.of(partitions).map(|it| {
        let records = call.options.topic_url(&it.topic, "").with("partition", it.partition);
        let records = records.with("from", "offset").with("offset", it.start_offset);
        [
            name_link(&format!("{}:{}", it.topic, it.partition), records),
            html! { (count(it.start_offset)) },
            html! { (count(it.next_offset)) },
            known(it.end_offset.map(count)),
            known(it.lag.map(count)),
        ]
    });
    let columns = [
        text("Partition"),
        numeric("First unfinished"),
        numeric("First unread").wide(),
        numeric("End offset").wide(),
        numeric("Lag"),
    ];
    table("Partitions", columns, rows)
}

fn setting_table(queue: &v1::Queue) -> Markup {
    let values: BTreeMap<&String, &String> = queue.defaults.iter().chain(&queue.settings).collect();
    let rows = values.into_iter().map(|(key, value)| {
        [
            html! { code { (key) } },
            known((!value.is_empty()).then(|| setting_value(key, value))),
            html! { @if queue.settings.contains_key(key) { (badge(Tone::Neutral, "Queue")) } @else { span.faint { "Default" } } },
        ]
    });
    html! { div.settings { (table("Settings", [text("Setting"), text("Value"), text("Source").wide()], rows)) } }
}
