//! A consumer group: why it is in its state, its lag, its members and its partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_api::access::{Operation, Right};
use caudal_display::duration::show_duration;
use caudal_display::total::Total;
use caudal_proto::v1::{self, Measure};
use maud::{Markup, html};

use super::groups::{state, time_lag};
use crate::call::Call;
use crate::limits::{EXPLANATION_WAIT, ROWS_PER_PAGE};
use crate::reply::Outcome;
use crate::view::chart::{Unit, chart};
use crate::view::layout::{Page, Section};
use crate::view::table::{Paging, numeric, table, text};
use crate::view::text::{bounded, count, known, partition_list, sentence, visible, with_broker_names};
use crate::view::widgets::{Tone, card, figures, message, missing, name_link, notice};

pub(crate) async fn page(call: &Call) -> Outcome {
    let (id, paging) = (call.parameters.text("id"), Paging::parse(&call.parameters)?);
    let context = call.groups(Operation::Describe);
    let mut group = context.describe_group(v1::DescribeGroupRequest { group_id: id.to_owned() }).await?;
    group.partitions.sort_by(|one, other| one.topic.cmp(&other.topic));
    let history = context.statistics(v1::GetStatisticsRequest { group: id.to_owned(), ..Default::default() });
    let (history, explanation) = tokio::join!(history, explanation(call, id));
    let (history, summary) = (history?, group.group.clone().unwrap_or_default());
    let lags = || group.partitions.iter().map(known_lag);
    let lag_records = Total::sum(lags().map(|lag| Some(lag?.0))).partial_if(group.omits_topics);
    let lag_ms = Total::highest(lags().map(|lag| Some(lag?.1))).partial_if(group.omits_topics);
    let url = |page| call.options.group_url(id, page);
    let partitions = html! {
        @if !group.partitions.is_empty() { (partition_table(call, &group, paging)) (paging.links(group.partitions.len(), &url(""))) }
        @if group.omits_topics { p.blank { "The partitions of topics that you may not describe are not shown." } }
        @else if group.partitions.is_empty() { p.blank { "The group has no assigned partitions and no committed offsets." } }
    };
    let body = html! {
        (explanation)
        (missing(&history.missing))
        (figures(&[
            ("Lag", &bounded(lag_records, count)),
            ("Time lag", &time_lag(lag_ms)),
            ("Members", &count(summary.members)),
            ("Partitions", &bounded(Total::exact(group.partitions.len()).partial_if(group.omits_topics), count)),
            ("Assignor", &known(Some(visible(&group.assignor)).filter(|_| !group.assignor.is_empty()))),
            ("Coordinator", &format!("Broker {}", summary.coordinator)),
        ]))
        div.charts {
            (chart("Lag", Unit::Records, &history.group_history, &[("Records", Measure::LagRecords)]))
            (chart("Time lag", Unit::Duration, &history.group_history, &[("Oldest uncommitted record", Measure::LagMs)]))
        }
        (card("Members", html! {}, member_table(&group.members)))
        (card("Partitions", html! {}, partitions))
    };
    let actions = html! {
        @let may_read = group.partitions.iter().any(|it| call.offers(Right::topic(Operation::Read, &it.topic)));
        @if may_read && call.offers(Right::group(Operation::Read, id)) { a.button href=(url("/seek")) { "Reset offsets" } }
        @if call.offers(Right::group(Operation::Delete, id)) { a.button.danger href=(url("/delete")) { "Delete group" } }
    };
    let (parents, badges) =
        (vec![("Groups".to_owned(), call.options.url("/groups"))], state(summary.state()));
    Ok(Page { parents, badges, actions, refreshes: true, ..Page::new(Section::Groups, id, body) }.into())
}

/// The lag in records and in ms. An offset beyond the end of the log says nothing about it.
fn known_lag(lag: &v1::PartitionLag) -> Option<(i64, i64)> {
    lag.lag_records.zip(lag.lag_ms).filter(|_| lag.committed_offset <= Some(lag.high_watermark))
}

/// The text of `caudal group explain`.
async fn explanation(call: &Call, id: &str) -> Markup {
    let context = call.groups(Operation::Describe);
    let wait = if call.parameters.get("wait").is_some() { Duration::MAX } else { EXPLANATION_WAIT };
    let explaining = context.explain_group(v1::ExplainGroupRequest { group_id: id.to_owned() });
    match tokio::time::timeout(wait, explaining).await {
        Ok(Ok(explained)) => {
            let tone = match &*explained.cause {
                "caught_up" => Tone::Good,
                "catching_up" | "no_members" | "no_partitions" | "unknown" => Tone::Neutral,
                _ => Tone::Warning,
            };
            notice(tone, visible(&with_broker_names(&explained.text)))
        }
        Ok(Err(failed)) => message(Tone::Warning, &failed.error().message),
        Err(_) => notice(
            Tone::Neutral,
            html! {
                "Observing the group's progress… "
                a data-pending href=(call.options.group_url(id, "").with("wait", 1)) { "Explain now" }
            },
        ),
    }
}

fn member_table(members: &[v1::MemberDescription]) -> Markup {
    if members.is_empty() {
        return html! { p.blank { "No consumer is connected. The committed offsets are kept." } };
    }
    let rows = members.iter().take(ROWS_PER_PAGE).map(|member| {
        [
            html! {
                b.name { (visible(member_name(member))) }
                div.hint {
                    (visible(&member.member_id)) @if !member.instance_id.is_empty() { " · instance " (visible(&member.instance_id)) }
                }
            },
            visible(&member.client_host),
            html! {
                (partition_list(&member.assigned))
                @if !member.releasing.is_empty() { div.hint { "Releasing: " (partition_list(&member.releasing)) } }
            },
            html! { (show_duration(member.silent_ms.cast_signed())) " ago" },
        ]
    });
    html! {
        (table("Members", [text("Client"), text("Host").wide(), text("Assigned partitions"), numeric("Last heartbeat").wide()], rows))
        @if members.len() > ROWS_PER_PAGE {
            p.blank { "Showing the first " (ROWS_PER_PAGE) " members. " code { "caudal group describe" } " lists all of them." }
        }
    }
}

fn member_name(member: &v1::MemberDescription) -> &str {
    if member.client_id.is_empty() { &member.member_id } else { &member.client_id }
}

fn partition_table(call: &Call, group: &v1::DescribeGroupResponse, paging: Paging) -> Markup {
    let names: BTreeMap<&str, &str> =
        group.members.iter().map(|member| (&*member.member_id, member_name(member))).collect();
    let highest = group.partitions.iter().filter_map(|lag| lag.lag_records).max().unwrap_or(0).max(1);
    let rows = paging.of(&group.partitions).map(|lag| {
        let records =
            call.options.topic_url(&lag.topic, "").with("partition", lag.partition).with("from", "offset");
        let records = records.with("offset", lag.committed_offset.unwrap_or(lag.log_start));
        let (lag_records, lag_ms) = known_lag(lag).unzip();
        [
            html! {
                (name_link(&format!("{}:{}", lag.topic, lag.partition), records))
                @if let Some(error) = &lag.error { div.hint { (sentence(&error.message)) } }
            },
            known(
                names
                    .get(&*lag.member_id)
                    .map(|name| html! { span.name title=(lag.member_id) { (visible(name)) } }),
            ),
            known(lag.committed_offset.map(count)),
            known(lag.error.is_none().then(|| count(lag.high_watermark))),
            known(lag.committed_ms.map(|ms| format!("{} ago", show_duration((call.now_ms() - ms).max(0))))),
            html! {
                (bounded(lag_records.into(), count))
                @if let Some(lag) = lag_records { meter.wide max=(highest) value=(lag) aria-hidden="true" {} }
            },
            time_lag(lag_ms.into()),
        ]
    });
    let columns = [
        text("Partition"),
        text("Client").wide(),
        numeric("Committed offset").wide(),
        numeric("End offset").wide(),
        numeric("Last commit").wide(),
        numeric("Lag"),
        numeric("Time lag"),
    ];
    table("Partitions", columns, rows)
}
