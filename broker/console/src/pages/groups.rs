//! The list of consumer groups.

use caudal_broker_api::groups::{GroupOrder, GroupPage, GroupQuery, ListedGroup};
use caudal_display::duration::show_duration;
use caudal_display::total::Total;
use caudal_proto::v1::GroupState;
use maud::{Markup, html};

use crate::call::Call;
use crate::limits::ROWS_PER_PAGE;
use crate::reply::Outcome;
use crate::view::layout::{Page, Section};
use crate::view::table::{Paging, filter, numeric, table, text};
use crate::view::text::{bounded, count, plural};
use crate::view::widgets::{Tone, badge, command, empty, incomplete, message, name_link};

/// Topics that a row names; further ones are only counted.
pub(super) const TOPICS_NAMED: usize = 3;

/// A time lag above this is highlighted.
const LAG_NOTABLE_MS: i64 = 60_000;

pub(crate) async fn page(call: &Call) -> Outcome {
    let (contains, sort) = (call.parameters.text("q").trim(), call.parameters.get("sort").unwrap_or("name"));
    let paging = Paging::parse(&call.parameters)?;
    let mut query = GroupQuery {
        contains: contains.to_owned(),
        order: match sort {
            "lag" => GroupOrder::LagRecords,
            "time-lag" => GroupOrder::LagTime,
            _ => GroupOrder::Id,
        },
        skip: paging.skip(),
        limit: ROWS_PER_PAGE,
    };
    let mut found = call.context.group_page(&query).await?;
    if query.skip != paging.within(found.total).skip() {
        query.skip = paging.within(found.total).skip();
        found = call.context.group_page(&query).await?;
    }
    let all = call.options.url("/groups");
    let list = all.clone().with("q", contains);
    let columns = [
        text("Group").sorts(&list, "name", sort),
        text("State"),
        numeric("Members").wide(),
        text("Topics").wide(),
        numeric("Lag").sorts(&list, "lag", sort),
        numeric("Time lag").wide().sorts(&list, "time-lag", sort),
    ];
    let body = html! {
        (warnings(&found))
        @if found.total == 0 && !found.errors.is_empty() {
            (empty("The groups are unknown", html! {}))
        } @else if found.total == 0 && contains.is_empty() {
            (empty("No consumer groups to show", html! {
                p { "A group appears here, with its lag, when a consumer joins it or commits an offset." }
                (command("caudal consume orders --group my-group"))
            }))
        } @else {
            div.card {
                header { (filter("Filter groups", all.clone(), &call.parameters)) span.hint { (total(&found).show(|n| plural(n, "group"))) } }
                @if found.total == 0 {
                    p.blank { "No group matches the filter. " a href=(all) { "Show all groups" } }
                } @else {
                    (table("Groups", columns, found.groups.iter().map(|group| row(call, group))))
                    (paging.links(found.total, &list.keeping(&call.parameters, &["sort"])))
                }
            }
        }
    };
    Ok(Page { refreshes: true, ..Page::new(Section::Groups, "Groups", body) }.into())
}

/// The number of groups that match the query.
pub(super) fn total(found: &GroupPage) -> Total {
    Total::exact(found.total).partial_if(!found.errors.is_empty())
}

fn warnings(found: &GroupPage) -> Markup {
    html! {
        (incomplete("groups", &found.errors))
        @for warning in &found.warnings { (message(Tone::Warning, warning)) }
    }
}

fn row(call: &Call, group: &ListedGroup) -> [Markup; 6] {
    let id = &group.summary.group_id;
    [
        name_link(id, call.options.group_url(id, "")),
        state(group.summary.state()),
        html! { (count(group.summary.members)) },
        html! {
            @for topic in group.topics.iter().take(TOPICS_NAMED) { a.tag href=(call.options.topic_url(topic, "")) { (topic) } " " }
            @if group.topics.len() > TOPICS_NAMED { span.hint { "and " (count(group.topics.len() - TOPICS_NAMED)) " more" } }
        },
        bounded(group.lag_records, count),
        time_lag(group.lag_ms),
    ]
}

pub(super) fn state(state: GroupState) -> Markup {
    match state {
        GroupState::Stable => badge(Tone::Good, "Stable"),
        GroupState::Rebalancing => badge(Tone::Warning, "Rebalancing"),
        GroupState::Empty => badge(Tone::Neutral, "Empty"),
        GroupState::Unspecified => badge(Tone::Neutral, "Unknown"),
    }
}

/// The age of the oldest record that a group has not committed.
pub(super) fn time_lag(ms: Total) -> Markup {
    html! { @if ms.min > LAG_NOTABLE_MS { span.notable { (ms.show(show_duration)) } } @else { (bounded(ms, show_duration)) } }
}
