//! The heading that all pages of a topic share, and the pages of its partitions and groups.

use std::slice;
use std::sync::Arc;

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::topics::Topic;
use caudal_display::size::show_size;
use caudal_display::total::Total;
use caudal_proto::v1;
use maud::{Markup, html};

use super::groups::time_lag;
use super::records::history;
use super::storage;
use super::totals::Totals;
use crate::call::Call;
use crate::changes::Command;
use crate::reply::{Failure, Outcome};
use crate::view::chart;
use crate::view::icons::Icon;
use crate::view::layout::{Page, Section};
use crate::view::table::{Paging, numeric, table, text};
use crate::view::text::{bounded, count, known, prose, sentence};
use crate::view::widgets::{Tone, badge, card, command, empty, figures, missing, name_link, notice, tabs};

pub(super) struct Heading {
    pub topic: Arc<Topic>,
    statistics: v1::GetStatisticsResponse,
    states: Vec<v1::PartitionState>,
    key_index: Option<v1::TopicKeyIndex>,
}

impl Heading {
    pub(super) async fn load(call: &Call, lags: bool) -> Result<Heading, Failure> {
        let (context, name) = (call.topics(Operation::Describe), call.topic.clone());
        let topic = context.any_topic(&name)?;
        let states =
            context.list_partitions(v1::ListPartitionsRequest { topic: name.clone(), internal: false })?;
        let statistics =
            context.statistics(v1::GetStatisticsRequest { topic: name, lags, ..Default::default() }).await?;

        // A description may cost a request to each leader, so other topics do without it.
        let key_index = match topic.config.has_key_index {
            true => context
                .describe_topics(slice::from_ref(&call.topic))
                .await?
                .topics
                .pop()
                .and_then(|it| it.key_index),
            false => None,
        };
        Ok(Heading { topic, statistics, states: states.partitions, key_index })
    }

    pub(super) fn page(&self, call: &Call, tab: &str, content: Markup) -> Page {
        let (topic, url) = (&self.topic, |page| call.options.topic_url(&call.topic, page));
        let statistics = self.statistics.topics.first();
        let totals = Totals::new(topic, statistics);
        let remote = statistics.and_then(|statistics| statistics.remote);
        let may = |operation| call.context.may(Right::topic(operation, &topic.name));
        let pages = [
            may(Operation::Read).then(|| ("Records", url(""))),
            may(Operation::Read).then(|| (history::TAB, url("/key"))),
            Some(("Partitions", url("/partitions"))),
            Some(("Groups", url("/groups"))),
            Some(("Queues", url("/queues"))),
            Some(("Settings", url("/settings"))),
        ];
        let body = html! {
            (missing(&self.statistics.missing))
            @if topic.config.importing {
                (notice(Tone::Neutral, html! {
                    "This topic is in import mode: it may be incomplete, and it rejects producers. A restore ends import mode when it "
                    "succeeds. For a migration or a standby, run " code { "caudal migrate finish" } "."
                }))
            }
            (figures(&[
                ("Records", &totals.records()),
                (if remote.is_some() { "Local size" } else { "Size" }, &totals.size()),
                ("Partitions", &count(topic.partition_count())),
                ("Replicas", &topic.replica_count()),
                ("Produced", &totals.produced()),
                ("Fetched", &totals.fetched()),
            ]))
            @if let Some(remote) = remote { (storage::totals(totals, remote)) }
            @if let Some(index) = &self.key_index { (key_index(index)) }
            (tabs("Topic", tab, &pages.into_iter().flatten().collect::<Vec<_>>()))
            (content)
        };
        Page {
            parents: vec![("Topics".to_owned(), call.options.url("/topics"))],
            badges: badges(topic, &self.states),
            actions: html! {
                @if !topic.config.importing && call.offers(Right::topic(Operation::Write, &topic.name)) {
                    a.button.primary href=(url("/produce")) { (Icon::PLUS) "Produce record" }
                }
            },
            ..Page::new(Section::Topics, &topic.name, body)
        }
    }
}

fn key_index(index: &v1::TopicKeyIndex) -> Markup {
    let tone = if index.active { Tone::Good } else { Tone::Warning };
    notice(tone, prose(&format!("key index ({}): {}", show_size(index.bytes), index.state)))
}

pub(super) fn badges(topic: &Topic, states: &[v1::PartitionState]) -> Markup {
    let offline = states.iter().filter(|state| state.leader_node.is_none()).count();
    let is_behind = |state: &&v1::PartitionState| state.replicas.iter().any(|replica| !replica.in_step);
    let behind = states.iter().filter(|state| state.leader_node.is_some()).filter(is_behind).count();
    html! {
        @if topic.config.compacts { " " span.tag { "compacted" } }
        @if topic.config.tiering.enabled { " " span.tag { "tiered" } }
        @if topic.config.importing { " " (badge(Tone::Warning, "import mode")) }
        @if offline > 0 { " " (badge(Tone::Bad, &format!("{} offline", count(offline)))) }
        @if behind > 0 { " " (badge(Tone::Warning, &format!("{} under-replicated", count(behind)))) }
    }
}

pub(crate) async fn partitions(call: &Call) -> Outcome {
    let (paging, heading) = (Paging::parse(&call.parameters)?, Heading::load(call, false).await?);
    let url = |page| call.options.topic_url(&call.topic, page);
    let logs = &heading.statistics.partitions;
    let largest = logs.iter().map(|log| log.bytes).max().unwrap_or(0).max(1);
    let may_read = call.context.may(Right::topic(Operation::Read, &call.topic));
    let log_of =
        |partition: i32| logs.binary_search_by_key(&partition, |log| log.partition).ok().map(|at| &logs[at]);
    let tiered = storage::partitions(paging.of(&heading.states).filter_map(|state| log_of(state.partition)));
    let rows = paging.of(&heading.states).map(|state| {
        let log = log_of(state.partition);
        let number = state.partition.to_string();
        [
            if may_read { name_link(&number, url("").with("partition", &number)) } else { html! { (number) } },
            partition_state(state),
            known(state.leader_node.map(|node| format!("Broker {node}"))),
            html! {
                @for replica in &state.replicas {
                    span.replica.behind[!replica.in_step] title=(if replica.in_step { "In sync" } else { "Out of sync" }) {
                        (replica.node_id) @if !replica.in_step { span.unseen { " (out of sync)" } }
                    } " "
                }
                @if !state.pin.is_empty() { span.tag { "pinned " (state.pin) } }
            },
            known(log.map(|log| count(log.log_start))),
            known(log.map(|log| count(log.high_watermark))),
            known(log.map(|log| html! { (show_size(log.bytes)) meter.wide max=(largest) value=(log.bytes) aria-hidden="true" {} })),
        ]
    });
    let columns = [
        text("Partition"),
        text("State"),
        text("Leader").wide(),
        text("Replicas"),
        numeric("Start offset").wide(),
        numeric("End offset").wide(),
        numeric("Size"),
    ];
    let add = html! {
        @if !heading.topic.config.has_key_index && call.offers(Right::topic(Operation::Alter, &call.topic)) {
            a.button.small href=(url("/add-partitions")) { "Add partitions" }
        }
    };
    let list = html! { (table("Partitions", columns, rows)) (paging.links(heading.states.len(), &url("/partitions"))) };
    let content = html! { div.charts { (chart::throughput(&heading.statistics.topic_history)) } (card("Partitions", add, list)) (tiered) };
    Ok(Page { refreshes: true, ..heading.page(call, "Partitions", content) }.into())
}

fn partition_state(state: &v1::PartitionState) -> Markup {
    match state {
        _ if !state.closed.is_empty() => {
            html! { (badge(Tone::Bad, "Closed")) div.hint { (sentence(&state.closed)) } }
        }
        _ if state.leader_node.is_none() => badge(Tone::Bad, "No leader"),
        _ if !state.moving_to.is_empty() => badge(Tone::Warning, "Moving"),
        _ if state.replicas.iter().any(|replica| !replica.in_step) => {
            badge(Tone::Warning, "Under-replicated")
        }
        _ if !state.balancing_to.is_empty() => badge(Tone::Good, "Balancing"),
        _ => badge(Tone::Good, "In sync"),
    }
}

pub(crate) async fn groups(call: &Call) -> Outcome {
    let (paging, heading) = (Paging::parse(&call.parameters)?, Heading::load(call, true).await?);
    let lags = &heading.statistics.lags;
    let rows = paging.of(lags).map(|lag| {
        let link = name_link(&lag.group_id, call.options.group_url(&lag.group_id, ""));
        let total = |value| Total::exact(value).partial_if(lag.is_partial);
        [link, bounded(total(lag.lag_records), count), time_lag(total(lag.lag_ms))]
    });
    let content = match lags.is_empty() {
        true if !heading.statistics.missing.is_empty() => empty(
            "No groups to show",
            html! { p { "Those of a broker that has not responded are unknown." } },
        ),
        true => empty(
            "No group reads this topic",
            html! {
                p { "A group appears here a few seconds after one of its consumers subscribes." }
                (command(&Command::new("consume").option("--group", "my-group").on(&call.topic)))
            },
        ),
        false => html! {
            div.card {
                (table("Groups", [text("Group"), numeric("Lag in this topic"), numeric("Time lag")], rows))
                (paging.links(lags.len(), &call.options.topic_url(&call.topic, "/groups")))
            }
        },
    };
    Ok(Page { refreshes: true, ..heading.page(call, "Groups", content) }.into())
}
