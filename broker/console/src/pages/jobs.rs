//! How many jobs of a queue wait, run and have failed, for its page, the list of queues and the overview.

use std::cmp::Reverse;

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api_queues::{keys, setting};
use caudal_display::duration::show_duration;
use caudal_proto::v1;
use maud::{Markup, Render, html};

use crate::call::Call;
use crate::url::Url;
use crate::view::text::{count, known, plural};
use crate::view::widgets::{Tone, figures, message, name_link, notice};

/// The queues that a notice on the overview names.
const QUEUES_NAMED: usize = 5;

/// The jobs that wait for a worker, for a retry or for their time; `None` if a leader has not responded.
pub(super) fn waiting(description: &v1::QueueDescription) -> Option<i64> {
    let counts = description.counts.unwrap_or_default();
    let waiting = match &description.forwarding {
        // Its lag is the input that has yet to reach the waiting topic.
        Some(forwarding) => description.lag?.saturating_add(forwarding.waiting?),
        None => description.lag?.saturating_sub_unsigned(counts.leased),
    };
    Some(waiting.saturating_sub_unsigned(counts.dead).max(0))
}

fn keeps_failures(queue: &v1::Queue) -> bool {
    !setting(queue, keys::DEAD_LETTER_TOPIC).is_empty()
}

/// The dead letters, including those that have yet to be written. Without a dead letter topic, all jobs that were dropped.
fn failed(queue: &v1::Queue, description: &v1::QueueDescription) -> Option<u64> {
    if !keeps_failures(queue) {
        return description.totals.map(|totals| totals.dropped);
    }
    let unwritten = description.counts.unwrap_or_default().dead;
    match description.dead_letters {
        Some(written) => Some(written + unwritten),
        None => (unwritten > 0).then_some(unwritten),
    }
}

/// `None` if the queue has no dead letter topic that the user may read.
pub(super) fn dead_letters_url(call: &Call, queue: &v1::Queue) -> Option<Url> {
    let right = Right::topic(Operation::Read, setting(queue, keys::DEAD_LETTER_TOPIC));
    (keeps_failures(queue) && call.context.may(right))
        .then(|| call.options.queue_url(&queue.name, "/dead-letters"))
}

/// The number of failed jobs, which links to them.
pub(super) fn failed_link(call: &Call, queue: &v1::Queue, description: &v1::QueueDescription) -> Markup {
    let failed = failed(queue, description);
    let Some(failed @ 1..) = failed else { return known(failed) };
    html! {
        @if let Some(url) = dead_letters_url(call, queue) { a.notable href=(url) { (count(failed)) } }
        @else { span.notable { (count(failed)) } }
    }
}

/// The numbers at the top of a queue's page.
pub(super) fn headline(call: &Call, queue: &v1::Queue, description: &v1::QueueDescription) -> Markup {
    let counts = description.counts.unwrap_or_default();
    let waiting = html! {
        (known(waiting(description).map(count)))
        small {
            @if let Some(v1::QueueForwarding { target, .. }) = &description.forwarding {
                "until they are due"
                @if !target.is_empty() { " in " (name_link(target, call.options.topic_url(target, ""))) }
            }
            @else if counts.delayed > 0 { (count(counts.delayed)) " of them for a retry" }
            @else { "for a worker" }
        }
    };
    let failed = html! {
        (failed_link(call, queue, description))
        small {
            @if !keeps_failures(queue) { "dropped: there is no dead letter topic" }
            @else if counts.dead > 0 { (count(counts.dead)) " not yet in the dead letter topic" }
            @else { "to retry or discard" }
        }
    };
    let label = if description.forwarding.is_some() { "Late by" } else { "Running" };
    let activity = match &description.forwarding {
        Some(forwarding) => {
            html! { (known(forwarding.late_ms.map(show_duration))) small { "how far the forwarder is behind" } }
        }
        None => {
            html! { (count(counts.leased)) small { "on " (plural(description.receivers.len(), "worker")) } }
        }
    };
    let scheduled = description.delays.as_ref().map(|delays| {
        html! { (known(delays.waiting.map(count))) small { "until they are due" } }
    });
    let mut all: Vec<(&str, &dyn Render)> =
        vec![("Waiting", &waiting), (label, &activity), ("Failed", &failed)];
    if let Some(scheduled) = &scheduled {
        all.insert(0, ("Scheduled", scheduled));
    }
    html! { div.headline { (figures(&all)) } }
}

/// The notices of the overview. Dropped jobs are no warning, because nothing could clear it.
pub(super) fn failures(call: &Call, listed: &v1::ListQueuesResponse) -> Markup {
    let mut kept = Vec::new();
    let mut dropped = Vec::new();
    let mut expired = Vec::new();
    for description in &listed.queues {
        let Some(queue) = &description.queue else { continue };
        if let Some(deleted @ 1..) = description.dead_letters_expired {
            expired.push((queue, deleted));
        }
        if let Some(failed @ 1..) = failed(queue, description) {
            let list = if keeps_failures(queue) { &mut kept } else { &mut dropped };
            list.push((queue, failed));
        }
    }
    html! {
        (failure_notice(call, Tone::Warning, "to retry or discard", kept))
        (failure_notice(call, Tone::Warning, "deleted before a retry", expired))
        (failure_notice(call, Tone::Neutral, "dropped without a dead letter topic", dropped))
        @if let Some(error) = listed.errors.first() {
            (message(Tone::Warning, &format!("some failed jobs may not be shown: {}", error.message)))
        }
    }
}

fn failure_notice(call: &Call, tone: Tone, state: &str, mut queues: Vec<(&v1::Queue, u64)>) -> Markup {
    if queues.is_empty() {
        return html! {};
    }
    queues.sort_by_key(|(_, failed)| Reverse(*failed));
    let total: u64 = queues.iter().map(|(_, failed)| failed).sum();
    let more = queues.len().saturating_sub(QUEUES_NAMED);
    let content = html! {
        b { (plural(total, "failed job")) " " (state) ":" }
        @for (index, (queue, failed)) in queues.iter().take(QUEUES_NAMED).enumerate() {
            @if index > 0 { "," }
            " " (count(*failed)) " in " (name_link(&queue.name, call.options.queue_url(&queue.name, "")))
        }
        @if more > 0 { ", and the rest in " a href=(call.options.url("/queues")) { (plural(more, "more queue")) } }
        "."
    };
    notice(tone, content)
}
