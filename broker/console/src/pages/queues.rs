//! The list of all queues, and that of a topic's queues.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use caudal_broker_api::access::{Operation, ResourceType, Right};
use caudal_display::total::Total;
use caudal_proto::timer::{TIMER_ANNOTATION, timer_name};
use caudal_proto::v1;
use maud::{Markup, html};

use super::groups::TOPICS_NAMED;
use super::jobs;
use super::topic::Heading;
use crate::call::Call;
use crate::changes::Command;
use crate::reply::{Failure, Outcome};
use crate::url::Url;
use crate::view::icons::Icon;
use crate::view::layout::{Page, Section};
use crate::view::table::{Paging, filter, numeric, table, text};
use crate::view::text::{bounded, count, known, plural};
use crate::view::widgets::{Tone, badge, command, empty, incomplete, name_link};

pub(crate) async fn page(call: &Call) -> Outcome {
    let body = list(call, call.options.url("/queues"), None).await?;
    Ok(Page {
        refreshes: true,
        actions: create_button(call, None),
        ..Page::new(Section::Queues, "Queues", body)
    }
    .into())
}

pub(crate) async fn of_topic(call: &Call) -> Outcome {
    let heading = Heading::load(call, false).await?;
    let content = list(call, call.options.topic_url(&call.topic, "/queues"), Some(&call.topic)).await?;
    Ok(Page { refreshes: true, ..heading.page(call, "Queues", content) }.into())
}

fn create_button(call: &Call, topic: Option<&str>) -> Markup {
    let url = call.options.url("/create-queue").with("topic", topic.unwrap_or_default());
    let may_read = match topic {
        Some(topic) => call.offers(Right::topic(Operation::Read, topic)),
        None => call.offers_some(ResourceType::Topic, Operation::Read),
    };
    let is_offered = may_read && call.offers_some(ResourceType::Group, Operation::AlterConfigs);
    html! { @if is_offered { a.button.primary href=(url) { (Icon::PLUS) "Create queue" } } }
}

async fn list(call: &Call, all: Url, topic: Option<&str>) -> Result<Markup, Failure> {
    let (contains, sort) = (call.parameters.text("q").trim(), call.parameters.get("sort").unwrap_or("name"));
    let (paging, lower_case) = (Paging::parse(&call.parameters)?, contains.to_lowercase());
    let response = call.queues().list_queues(v1::ListQueuesRequest { with_lag: true }).await?;
    let mut queues: Vec<_> = response.queues.iter().filter_map(|it| Some((it.queue.as_ref()?, it))).collect();
    // A timer is shown as a part of its queue.
    let with_delays = queues.iter().filter(|(_, description)| description.delays.is_some());
    let timers: BTreeSet<String> = with_delays.map(|(queue, _)| timer_name(&queue.name)).collect();
    queues.retain(|(queue, _)| {
        !(timers.contains(&queue.name) && queue.annotations.contains_key(TIMER_ANNOTATION))
    });
    queues.retain(|(queue, _)| {
        queue.name.to_lowercase().contains(&lower_case)
            && topic.is_none_or(|topic| queue.topics.iter().any(|it| it.topic == topic && !it.deleted))
    });
    if sort == "lag" {
        queues.sort_by_key(|(_, description)| Reverse(Total::from(description.lag).rank()));
    }
    let list = all.clone().with("q", contains);
    let columns = [
        text("Queue").sorts(&list, "name", sort),
        text("Topics").wide(),
        numeric("Waiting").wide(),
        numeric("Ready"),
        numeric("Leased"),
        numeric("Retrying").wide(),
        numeric("Dead letters"),
        numeric("Lag").wide().sorts(&list, "lag", sort),
    ];
    let total = Total::exact(queues.len()).partial_if(!response.errors.is_empty());
    Ok(html! {
        (incomplete("queues", &response.errors))
        @if total == Total::UNKNOWN {
            (empty("The queues are unknown", html! {}))
        } @else if queues.is_empty() && contains.is_empty() {
            (empty("No queues to show", html! {
                p { "A queue hands the records of a topic to any number of workers, which acknowledge each one." }
                (command(&Command::new("queue create").option("--topic", topic.unwrap_or("tasks")).on("jobs")))
                @if topic.is_some() { (create_button(call, topic)) }
            }))
        } @else {
            div.card {
                header { (filter("Filter queues", all.clone(), &call.parameters)) span.hint { (total.show(|n| plural(n, "queue"))) } }
                @if queues.is_empty() {
                    p.blank { "No queue matches the filter. " a href=(all) { "Show all queues" } }
                } @else {
                    (table("Queues", columns, paging.of(&queues).map(|(queue, description)| row(call, queue, description))))
                    (paging.links(queues.len(), &list.keeping(&call.parameters, &["sort"])))
                }
            }
        }
    })
}

fn row(call: &Call, queue: &v1::Queue, description: &v1::QueueDescription) -> [Markup; 8] {
    // A forwarding queue has no workers.
    let counts = description.counts.filter(|_| description.forwarding.is_none());
    [
        html! { (name_link(&queue.name, call.options.queue_url(&queue.name, ""))) (badges(queue, description)) },
        html! {
            @for v1::QueueTopic { topic, deleted, .. } in queue.topics.iter().take(TOPICS_NAMED) {
                @if *deleted { span.tag { (topic) " (deleted)" } } @else { a.tag href=(call.options.topic_url(topic, "")) { (topic) } }
                " "
            }
            @if queue.topics.len() > TOPICS_NAMED { span.hint { "and " (count(queue.topics.len() - TOPICS_NAMED)) " more" } }
        },
        known(jobs::waiting(description).map(|waiting| bounded(waiting, count))),
        known(jobs::ready(description).map(|ready| bounded(ready, count))),
        known(counts.map(|counts| count(counts.leased))),
        known(counts.map(|counts| count(counts.delayed))),
        jobs::dead_letters_cell(call, queue, description),
        bounded(description.lag.into(), count),
    ]
}

pub(super) fn badges(queue: &v1::Queue, description: &v1::QueueDescription) -> Markup {
    html! {
        @if queue.share_group { " " span.tag { "share group" } }
        @if let Some(forwarding) = description.forwarding.as_ref().or(description.delays.as_ref()) {
            " " span.tag { (if description.delays.is_some() { "delays" } else { "forwarding" }) }
            @if !forwarding.problem.is_empty() { " " (badge(Tone::Bad, "Blocked")) }
        }
    }
}
