//! The jobs of a queue by state, for its page, the list of queues and the overview. The terms are those of `caudal queue describe`.

use std::cmp::Reverse;

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api_queues::{keys, setting};
use caudal_display::duration::show_duration;
use caudal_display::total::Total;
use caudal_proto::v1;
use maud::{Markup, Render, html};

use crate::call::Call;
use crate::url::Url;
use crate::view::text::{bounded, count, known, plural};
use crate::view::widgets::{Tone, figures, incomplete, name_link, notice};

/// The queues that a notice on the overview names.
const QUEUES_NAMED: usize = 5;

/// The jobs that a worker can get; `None` for a forwarding queue, which has no workers.
pub(super) fn ready(description: &v1::QueueDescription) -> Option<Total> {
    description
        .forwarding
        .is_none()
        .then_some(Total { min: description.ready_min, max: description.ready_max })
}

/// The jobs that wait for their time; `None` if the queue schedules none.
pub(super) fn waiting(description: &v1::QueueDescription) -> Option<Total> {
    Some(description.forwarding.as_ref().or(description.delays.as_ref())?.waiting.into())
}

fn keeps_failures(queue: &v1::Queue) -> bool {
    !setting(queue, keys::DEAD_LETTER_TOPIC).is_empty()
}

/// The dead letters, including those that have yet to be written. Without a dead letter topic, all jobs that were dropped.
fn failed(queue: &v1::Queue, description: &v1::QueueDescription) -> Total {
    if !keeps_failures(queue) {
        return Total::exact(description.totals.unwrap_or_default().dropped);
    }
    let unwritten = description.counts.unwrap_or_default().dead;
    Total::sum([description.dead_letters, Some(unwritten)].map(|part| part.map(u64::cast_signed)))
}

/// `None` if the queue has no dead letter topic that the user may read.
pub(super) fn dead_letters_url(call: &Call, queue: &v1::Queue) -> Option<Url> {
    let right = Right::topic(Operation::Read, setting(queue, keys::DEAD_LETTER_TOPIC));
    (keeps_failures(queue) && call.context.may(right))
        .then(|| call.options.queue_url(&queue.name, "/dead-letters"))
}

/// The number of failed jobs, which links to them.
fn failed_link(call: &Call, queue: &v1::Queue, description: &v1::QueueDescription) -> Markup {
    let failed = failed(queue, description);
    html! {
        @if failed.min == 0 { (bounded(failed, count)) }
        @else if let Some(url) = dead_letters_url(call, queue) { a.notable href=(url) { (failed.show(count)) } }
        @else { span.notable { (failed.show(count)) } }
    }
}

/// The cell of a list. A queue without a dead letter topic shows its dropped jobs.
pub(super) fn dead_letters_cell(
    call: &Call,
    queue: &v1::Queue,
    description: &v1::QueueDescription,
) -> Markup {
    html! {
        @if keeps_failures(queue) { (failed_link(call, queue, description)) }
        @else if failed(queue, description).min > 0 { (failed_link(call, queue, description)) " dropped" }
        @else { (known(None::<&str>)) }
    }
}

/// The numbers at the top of a queue's page.
pub(super) fn headline(call: &Call, queue: &v1::Queue, description: &v1::QueueDescription) -> Markup {
    let counts = description.counts.unwrap_or_default();
    let target = description.forwarding.as_ref().map(|it| &it.target).filter(|target| !target.is_empty());
    let mut all = Vec::new();

    if let Some(waiting) = waiting(description) {
        let until = html! {
            "until they are due"
            @if let Some(target) = target { " in " (name_link(target, call.options.topic_url(target, ""))) }
        };
        all.push(("Waiting", html! { (bounded(waiting, count)) small { (until) } }));
    }
    if let Some(ready) = ready(description) {
        let workers = plural(description.receivers.len(), "worker");
        all.push(("Ready", html! { (bounded(ready, count)) small { "for a worker" } }));
        all.push(("Leased", html! { (count(counts.leased)) small { "to " (workers) } }));
        all.push(("Retrying", html! { (count(counts.delayed)) small { "after a backoff" } }));
    }
    if let Some(forwarding) = &description.forwarding {
        let late = bounded(forwarding.late_ms.into(), show_duration);
        all.push(("Late", html! { (late) small { "how far the forwarder is behind" } }));
    }

    let failed = html! {
        (failed_link(call, queue, description))
        small {
            @if !keeps_failures(queue) { "there is no dead letter topic" }
            @else if counts.dead > 0 { (count(counts.dead)) " not yet in the dead letter topic" }
            @else { "to retry or discard" }
        }
    };
    all.push((if keeps_failures(queue) { "Dead letters" } else { "Dropped" }, failed));

    let all: Vec<_> = all.iter().map(|(label, value)| (*label, value as &dyn Render)).collect();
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
        if let failed @ 1.. = failed(queue, description).min.unsigned_abs() {
            let list = if keeps_failures(queue) { &mut kept } else { &mut dropped };
            list.push((queue, failed));
        }
    }
    html! {
        (failure_notice(call, Tone::Warning, "to retry or discard", kept))
        (failure_notice(call, Tone::Warning, "deleted before a retry", expired))
        (failure_notice(call, Tone::Neutral, "dropped without a dead letter topic", dropped))
        (incomplete("failed jobs", &listed.errors))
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
