//! A queue: why it is in its state, its counts, receivers, partitions and settings.

use std::collections::BTreeMap;

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api_queues::keys;
use caudal_display::duration::show_duration;
use caudal_proto::delay::waiting_topic;
use caudal_proto::timer::{DELAYS_ANNOTATION, timer_name, user_filter};
use caudal_proto::v1;
use maud::{Markup, html};

use super::jobs;
use super::queues::badges;
use super::settings::setting_value;
use crate::call::Call;
use crate::limits::ROWS_PER_PAGE;
use crate::reply::Outcome;
use crate::view::layout::{Page, Section};
use crate::view::table::{Paging, numeric, table, text};
use crate::view::text::{bounded, count, known, plural, prose, visible};
use crate::view::widgets::{Tone, badge, card, name_link, notice};

pub(crate) async fn page(call: &Call) -> Outcome {
    let (name, paging) = (call.parameters.text("id"), Paging::parse(&call.parameters)?);
    let request = v1::DescribeQueueRequest { queue: name.to_owned(), with_finished: false };
    let description = call.queues().describe_queue(request).await?;
    let queue = description.queue.clone().unwrap_or_default();
    let forwards = description.forwarding.is_some();
    // The jobs that wait for their time are not lag.
    let mut partitions = description.partitions.clone();
    partitions.retain(|partition| !forwards || partition.topic != waiting_topic(name));
    let url = |page| call.options.queue_url(name, page);
    let body = html! {
        (jobs::headline(call, &queue, &description))
        @for finding in &description.findings { (notice(tone(finding), prose(&finding.message))) }
        @if !forwards { (card("Receivers", html! {}, receiver_table(&description.receivers))) }
        (card("Partitions", html! {}, html! {
            @if partitions.is_empty() { p.blank { "No partitions to show." } }
            @else { (partition_table(call, &partitions, paging)) (paging.links(partitions.len(), &url(""))) }
        }))
        (details(&queue, &description))
        (card("Settings", html! {}, setting_table(&queue)))
    };
    let may_read = call.queues().may_read_sources(name).await?;
    let waiting = waiting_topic(&if forwards { name.to_owned() } else { timer_name(name) });
    let may_list = may_read && call.context.may(Right::topic(Operation::Read, &waiting));
    let actions = html! {
        @if may_list && (forwards || description.delays.is_some()) { a.button href=(url("/waiting")) { "Waiting jobs" } }
        @if let Some(url) = jobs::dead_letters_url(call, &queue) { a.button href=(url) { "Dead letters" } }
        @if may_read && call.offers(Right::group(Operation::Read, name)) { a.button href=(url("/seek")) { "Seek" } }
        @if call.offers(Right::group(Operation::Delete, name)) { a.button.danger href=(url("/delete")) { "Delete queue" } }
    };
    let parents = vec![("Queues".to_owned(), call.options.url("/queues"))];
    let badges = badges(&queue, &description);
    Ok(Page { parents, badges, actions, refreshes: true, ..Page::new(Section::Queues, name, body) }.into())
}

fn details(queue: &v1::Queue, description: &v1::QueueDescription) -> Markup {
    let counts = description.counts.unwrap_or_default();
    let totals = description.totals.unwrap_or_default();
    // A forwarding queue counts each move of a waiting job as a delivery.
    let has_workers = description.forwarding.is_none();
    let state = html! {
        dl.facts {
            dt { "Lag" } dd { (bounded(description.lag.into(), count)) }
            @if has_workers { dt { "Parked keys" } dd { (count(counts.parked_keys)) } }
            dt { "Coordinator" } dd { "Broker " (description.coordinator) }
            dt { "Owner" } dd { (visible(&queue.owner)) }
            @if !description.push_host.is_empty() { dt { "Pushes to" } dd { (visible(&description.push_host)) } }
        }
    };
    let history = html! {
        dl.facts {
            @if has_workers {
                dt { "Delivered" } dd { (count(totals.delivered)) }
                dt { "Accepted" } dd { (count(totals.accepted)) }
                dt { "Released" } dd { (count(totals.released)) }
                dt { "Leases expired" } dd { (count(totals.expired)) }
            }
            dt { "Dead-lettered" } dd { (count(totals.dead_lettered)) }
            dt { "Dropped" } dd { (count(totals.dropped)) }
            dt { "Removed from the topic unfinished" } dd { (count(totals.removed)) }
        }
    };
    html! { div.halves { (card("Details", html! {}, state)) (card("Since the queue was created", html! {}, history)) } }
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
            bounded(it.lag.into(), count),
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
        let is_composed = key == keys::FILTER && queue.annotations.contains_key(DELAYS_ANNOTATION);
        let value = if is_composed { user_filter(value) } else { value.as_str() };
        [
            html! { code { (key) } },
            known((!value.is_empty()).then(|| setting_value(key, value))),
            html! { @if queue.settings.contains_key(key) { (badge(Tone::Neutral, "Queue")) } @else { span.faint { "Default" } } },
        ]
    });
    html! { div.settings { (table("Settings", [text("Setting"), text("Value"), text("Source").wide()], rows)) } }
}
