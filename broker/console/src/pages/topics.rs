//! The list of topics.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_api::access::{Operation, ResourceType, Right};
use caudal_broker_api::topics::Topic;
use caudal_proto::v1;
use maud::{Markup, html};

use super::topic::badges;
use super::totals::Totals;
use crate::call::Call;
use crate::reply::Outcome;
use crate::url::Url;
use crate::view::icons::Icon;
use crate::view::layout::{Page, Section};
use crate::view::table::{Paging, filter, numeric, table, text};
use crate::view::text::{count, plural};
use crate::view::widgets::{command, empty, missing, name_link};

type Row<'a> = (Arc<Topic>, Option<&'a v1::TopicStatistics>);

pub(crate) async fn page(call: &Call) -> Outcome {
    let (wanted, sort) =
        (call.parameters.text("q").trim().to_lowercase(), call.parameters.get("sort").unwrap_or("name"));
    let paging = Paging::parse(&call.parameters)?;
    let statistics =
        call.context.statistics(v1::GetStatisticsRequest { topics: true, ..Default::default() }).await?;
    let by_name: BTreeMap<&str, _> = statistics.topics.iter().map(|topic| (&*topic.name, topic)).collect();
    let all = call.topics(Operation::Describe).topics(false);
    if all.is_empty() {
        return Ok(Page { refreshes: true, ..Page::new(Section::Topics, "Topics", none(call)) }.into());
    }
    let matching = all.iter().filter(|topic| topic.name.to_lowercase().contains(&wanted));
    let mut rows: Vec<Row<'_>> =
        matching.map(|topic| (Arc::clone(topic), by_name.get(&*topic.name).copied())).collect();
    // Names that begin with two underscores are the broker's own, and come last.
    rows.sort_by_key(|row| (Reverse(sort_value(row, sort)), row.0.name.starts_with("__")));
    let list = call.options.url("/topics").keeping(&call.parameters, &["q"]);
    let body = html! {
        (missing(&statistics.missing))
        div.card {
            header {
                (filter("Filter topics", call.options.url("/topics"), &call.parameters))
                span.hint { @if !wanted.is_empty() { (count(rows.len())) " of " } (plural(all.len(), "topic")) }
            }
            @if rows.is_empty() {
                p.blank { "No topic matches the filter. " a href=(call.options.url("/topics")) { "Show all topics" } }
            } @else {
                (topic_table(call, paging.of(&rows), &list, sort))
                (paging.links(rows.len(), &list.keeping(&call.parameters, &["sort"])))
            }
        }
    };
    Ok(Page { actions: create_button(call), refreshes: true, ..Page::new(Section::Topics, "Topics", body) }
        .into())
}

fn sort_value((topic, statistics): &Row<'_>, sort: &str) -> u64 {
    let rates = statistics.and_then(|statistics| statistics.rates).unwrap_or_default();
    match sort {
        "partitions" => topic.partitions.len() as u64,
        "records" => statistics.map_or(0, |statistics| statistics.records),
        "size" => statistics.map_or(0, |statistics| statistics.bytes),
        "produced" => rates.produced_bytes as u64,
        "fetched" => rates.fetched_bytes as u64,
        _ => 0,
    }
}

fn topic_table<'a>(call: &Call, rows: impl Iterator<Item = &'a Row<'a>>, list: &Url, sort: &str) -> Markup {
    let context = call.topics(Operation::Describe);
    let rows = rows.map(|(topic, statistics)| {
        let request = v1::ListPartitionsRequest { topic: topic.name.to_string(), internal: false };
        // The topic may have been deleted in the meantime.
        let states = context.list_partitions(request).unwrap_or_default().partitions;
        let totals = Totals::new(topic, *statistics);
        [
            html! { (name_link(&topic.name, call.options.topic_url(&topic.name, ""))) (badges(topic, &states)) },
            html! { (count(topic.partition_count())) },
            html! { (topic.replica_count()) },
            totals.records(),
            totals.size(),
            totals.produced(),
            totals.fetched(),
        ]
    });
    let columns = [
        text("Topic").sorts(list, "name", sort),
        numeric("Partitions").wide().sorts(list, "partitions", sort),
        numeric("Replicas").wide(),
        numeric("Records").wide().sorts(list, "records", sort),
        numeric("Size").sorts(list, "size", sort),
        numeric("Produced").sorts(list, "produced", sort),
        numeric("Fetched").wide().sorts(list, "fetched", sort),
    ];
    table("Topics", columns, rows)
}

fn create_button(call: &Call) -> Markup {
    html! {
        @if call.offers_some(ResourceType::Topic, Operation::Create) { a.button.primary href=(call.options.url("/create-topic")) { (Icon::PLUS) "Create topic" } }
    }
}

/// Takes the place of the list if the user sees no topic.
pub(super) fn none(call: &Call) -> Markup {
    match call.context.may(Right::cluster(Operation::Describe)) {
        true => empty(
            "No topics yet",
            html! {
                p { "A topic stores a stream of records. Create one, and then produce to it here or with any Kafka client." }
                (create_button(call))
                (command("caudal topic create orders --partitions 3"))
            },
        ),
        false => empty(
            "No topics to show",
            html! {
                p { "Only the topics that you may describe are listed. Ask an administrator for access." }
                (create_button(call))
            },
        ),
    }
}
