//! The overview: problems, failed jobs, brokers, charts, and the topics and groups that stand out.

use std::collections::BTreeMap;

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::groups::{GroupOrder, GroupPage, GroupQuery};
use caudal_display::duration::show_duration;
use caudal_display::size::show_size;
use caudal_display::total::Total;
use caudal_proto::v1::{self, Measure};
use maud::{Markup, html};

use super::totals::Totals;
use super::{addresses, balancer, groups, jobs, problems, topics};
use crate::call::Call;
use crate::reply::Outcome;
use crate::view::chart::{self, Unit, chart};
use crate::view::layout::{Page, Section};
use crate::view::table::{numeric, table, text};
use crate::view::text::{bounded, byte_rate, count, known, visible};
use crate::view::widgets::{Tone, badge, card, figures, message, missing, name_link, notice};

/// Rows in the lists of topics and groups.
const TOP: usize = 5;

pub(crate) async fn page(call: &Call) -> Outcome {
    let shows_cluster = call.context.may(Right::cluster(Operation::Describe));
    let cluster = shows_cluster.then(|| call.context.describe_cluster());
    let request = v1::GetStatisticsRequest { brokers: shows_cluster, topics: true, ..Default::default() };
    let by_lag = GroupQuery { order: GroupOrder::LagRecords, limit: TOP, ..GroupQuery::default() };
    let problems = async { Some(problems::find(call, cluster.as_ref()?).await) };
    let balancer = async { balancer::section(call, cluster.as_ref()?).await };
    let queues = async { call.queues().list_queues(v1::ListQueuesRequest { with_lag: true }).await };
    let (statistics, groups, problems, balancer, queues) = tokio::join!(
        call.context.statistics(request),
        call.context.group_page(&by_lag),
        problems,
        balancer,
        queues
    );
    let (statistics, groups) = (statistics?, groups.ok());
    let all_topics = call.topics(Operation::Describe).list_topics(false).topics;
    let partitions: i64 = all_topics.iter().map(|topic| i64::from(topic.partitions)).sum();
    let brokers = cluster.as_ref().map(|cluster| {
        html! { (cluster.nodes.iter().filter(|node| node.up).count()) small { " of " (cluster.nodes.len()) " up" } }
    });
    let latency = [("p99", Measure::CommitP99Ms), ("p50", Measure::CommitP50Ms)];
    let body = html! {
        @match problems {
            Some(Ok(problems)) => (problems::section(problems)),
            Some(Err(failure)) => (message(Tone::Bad, &failure.message)),
            None => (notice(Tone::Neutral, html! {
                "You see only the topics and groups that your ACLs allow. Brokers, problems and charts require the "
                code { "describe" } " permission on the cluster."
            })),
        }
        @match &queues {
            Ok(queues) => (jobs::failures(call, queues)),
            Err(failed) => (message(Tone::Warning, &format!("failed jobs are not shown: {}", failed.error().message))),
        }
        (figures(&[
            ("Brokers", &known(brokers)),
            ("Topics", &count(all_topics.len())),
            ("Partitions", &count(partitions)),
            ("Groups", &bounded(groups.as_ref().map_or(Total::UNKNOWN, groups::total), count)),
            ("Size of topics", &total_size(&all_topics, &statistics.topics)),
        ]))
        @if all_topics.is_empty() { (topics::none(call)) }
        @if let Some(cluster) = &cluster {
            (card("Brokers", html! {}, broker_table(cluster, &statistics.brokers)))
            (missing(&statistics.missing))
            @if let Some(balancer) = balancer { (balancer) }
            div.charts {
                (chart::throughput(&statistics.cluster_history))
                (chart("Commit latency", Unit::Latency, &statistics.cluster_history, &latency))
            }
        }
        @if !all_topics.is_empty() {
            div.halves {
                (busiest(call, statistics.topics))
                @if let Some(page) = &groups { (lagging(call, page)) }
            }
        }
        (addresses::section(call))
    };
    Ok(Page { refreshes: true, ..Page::new(Section::Overview, "Overview", body) }.into())
}

fn broker_table(cluster: &v1::DescribeClusterResponse, statistics: &[v1::BrokerStatistics]) -> Markup {
    let rows = cluster.nodes.iter().map(|node| {
        let own = statistics.iter().find(|broker| broker.node_id == node.node_id);
        let rates = own.and_then(|own| own.rates);
        let state = match node {
            v1::NodeDescription { replaced_by: Some(new), .. } => badge(Tone::Warning, &format!("Replaced by {new}")),
            _ if !node.up => badge(Tone::Bad, "Down"),
            _ if node.removing => badge(Tone::Warning, "Removing"),
            _ if node.draining => badge(Tone::Warning, "Draining"),
            _ => badge(Tone::Good, "Up"),
        };
        [
            html! {
                b { "Broker " (node.node_id) }
                @if !node.name.is_empty() { " " (visible(&node.name)) }
                @if cluster.control_leader == Some(node.node_id) { " " span.tag { "controller" } }
                div.hint { (visible(&node.address)) @if !node.rack.is_empty() { span.wide { " · rack " (visible(&node.rack)) } } }
            },
            html! {
                (state)
                @if !node.demotion.is_empty() {
                    " " (badge(Tone::Warning, "Demoted"))
                    div.hint { (node.demotion) @if node.recovering { ", recovering" } }
                }
            },
            known(own.map(|own| html! { (own.version) div.hint { "up " (show_duration(own.uptime_ms.cast_signed())) } })),
            html! { (count(node.leaders)) },
            html! { (count(node.replicas)) },
            known(own.map(|own| count(own.connections))),
            known(rates.map(|rates| byte_rate(rates.produced_bytes.into()))),
            known(rates.map(|rates| byte_rate(rates.fetched_bytes.into()))),
            known(own.and_then(disk)),
        ]
    });
    let columns = [
        text("Broker"),
        text("State"),
        text("Version").wide(),
        numeric("Leaders").wide(),
        numeric("Replicas").wide(),
        numeric("Connections").wide(),
        numeric("Produced").wide(),
        numeric("Fetched").wide(),
        text("Disk"),
    ];
    table("Brokers", columns, rows)
}

fn disk(broker: &v1::BrokerStatistics) -> Option<Markup> {
    let (total, free) = (broker.disk_bytes?, broker.disk_free_bytes?);
    Some(html! {
        meter max=(total) value=(total.saturating_sub(free)) low=(total / 100 * 90) high=(total / 100 * 97) optimum="0"
            aria-label="Disk usage" {}
        div.hint { (show_size(free)) " free" span.wide { " · " (show_size(broker.log_bytes)) " of logs" } }
    })
}

/// Only leaders report their partitions, so the sum may be a lower bound.
fn total_size(topics: &[v1::TopicSummary], statistics: &[v1::TopicStatistics]) -> Markup {
    let reported: BTreeMap<&str, i64> =
        statistics.iter().map(|it| (&*it.name, it.partitions.into())).collect();
    let is_partial =
        topics.iter().any(|it| reported.get(&*it.name).copied().unwrap_or(0) < i64::from(it.partitions));
    let bytes: u64 = statistics.iter().map(|it| it.bytes).sum();
    bounded(Total::exact(bytes).partial_if(is_partial), |bytes| show_size(bytes.unsigned_abs()))
}

fn busiest(call: &Call, mut topics: Vec<v1::TopicStatistics>) -> Markup {
    let produced = |topic: &v1::TopicStatistics| topic.rates.unwrap_or_default().produced_bytes;
    topics.sort_by(|one, other| produced(other).total_cmp(&produced(one)).then(other.bytes.cmp(&one.bytes)));
    let context = call.topics(Operation::Describe);
    let rows = topics.iter().take(TOP).map(|statistics| {
        // The topic may have been deleted in the meantime.
        let found = context.any_topic(&statistics.name).ok();
        let totals = found.map(|found| Totals::new(&found, Some(statistics)));
        [
            name_link(&statistics.name, call.options.topic_url(&statistics.name, "")),
            known(totals.map(Totals::produced)),
            known(totals.map(Totals::size)),
        ]
    });
    let list = table("Busiest topics", [text("Topic"), numeric("Produced"), numeric("Size")], rows);
    card("Busiest topics", html! { a href=(call.options.url("/topics")) { "View all" } }, list)
}

fn lagging(call: &Call, page: &GroupPage) -> Markup {
    let rows = page.groups.iter().map(|group| {
        let id = &group.summary.group_id;
        [
            name_link(id, call.options.group_url(id, "")),
            bounded(group.lag_records, count),
            groups::time_lag(group.lag_ms),
        ]
    });
    let list = html! {
        @if !page.groups.is_empty() { (table("Highest lag", [text("Group"), numeric("Lag"), numeric("Time lag")], rows)) }
        @if !page.errors.is_empty() { p.blank { "Groups may be missing, because a coordinator did not respond." } }
        @else if page.groups.is_empty() { p.blank { "A group appears when a consumer joins it." } }
    };
    card(
        "Highest lag",
        html! { a href=(call.options.url("/groups").with("sort", "lag")) { "View all" } },
        list,
    )
}
