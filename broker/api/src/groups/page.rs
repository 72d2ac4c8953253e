//! One page of the groups of all coordinators, with their lag from the coordinators' last surveys.

use std::cmp::Reverse;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_display::total::Total;
use caudal_proto::v1;

use crate::RequestContext;
use crate::access::Needs;

/// By id, or with the highest lag first.
#[derive(Debug, Clone, Copy, Default)]
pub enum GroupOrder {
    #[default]
    Id,
    LagRecords,
    LagTime,
}

#[derive(Debug, Clone, Default)]
pub struct GroupQuery {
    /// A part of the group's id, in any case.
    pub contains: String,
    pub order: GroupOrder,
    pub skip: usize,
    pub limit: usize,
}

#[derive(Debug, Clone, Default)]
pub struct GroupPage {
    pub groups: Vec<ListedGroup>,
    /// How many groups match the query.
    pub total: usize,
    /// The coordinators that did not respond. Their groups are missing, also from the total.
    pub errors: Vec<v1::PartitionError>,
    /// Which lags are missing, and why.
    pub warnings: Vec<String>,
}

/// A group, with the topics that the caller may describe. Its lag in other topics is unknown, as is all lag before its first survey.
#[derive(Debug, Clone)]
pub struct ListedGroup {
    pub summary: v1::GroupSummary,
    pub topics: Vec<String>,
    pub lag_records: Total,
    pub lag_ms: Total,
}

impl RequestContext {
    /// The groups that the caller may see, whatever the listener has said that the request needs.
    ///
    /// # Errors
    /// The caller's login has ended, or the cluster has no partitions for groups yet.
    pub async fn group_page(&self, query: &GroupQuery) -> Result<GroupPage, Refusal> {
        let context = self.needing(Needs::Group(Operation::Describe, Operation::Describe));
        let lags = context.statistics(v1::GetStatisticsRequest { lags: true, ..Default::default() });
        let (listed, statistics) =
            tokio::try_join!(context.list_groups(v1::ListGroupsRequest::default()), lags)?;
        // A broker that is down coordinates no groups.
        let missing = statistics
            .missing
            .iter()
            .filter(|broker| listed.groups.iter().any(|group| group.coordinator == broker.node_id));
        let missing = missing.map(|broker| {
            format!("the lag of the groups on broker {} is missing: {}", broker.node_id, broker.reason)
        });
        let warnings = missing.collect();
        Ok(GroupPage { errors: listed.errors, warnings, ..page(listed.groups, &statistics.lags, query) })
    }
}

/// `groups` and `lags` are ordered by group id.
fn page(groups: Vec<v1::GroupSummary>, lags: &[v1::GroupLag], query: &GroupQuery) -> GroupPage {
    let part = query.contains.to_lowercase();
    let with_lag = |summary: v1::GroupSummary| {
        let from = lags.partition_point(|lag| lag.group_id < summary.group_id);
        let own = &lags[from..lags.partition_point(|lag| lag.group_id <= summary.group_id)];
        let is_partial = own.is_empty() || own.iter().any(|lag| lag.is_partial || lag.omits_topics);
        ListedGroup {
            topics: own.iter().map(|lag| lag.topic.clone()).collect(),
            lag_records: Total::sum(own.iter().map(|lag| Some(lag.lag_records))).partial_if(is_partial),
            lag_ms: Total::highest(own.iter().map(|lag| Some(lag.lag_ms))).partial_if(is_partial),
            summary,
        }
    };
    let matching = groups.into_iter().filter(|group| group.group_id.to_lowercase().contains(&part));
    let mut groups: Vec<_> = matching.map(with_lag).collect();
    match query.order {
        GroupOrder::Id => {}
        GroupOrder::LagRecords => groups.sort_by_key(|it| Reverse((it.lag_records.rank(), it.lag_ms.rank()))),
        GroupOrder::LagTime => groups.sort_by_key(|it| Reverse((it.lag_ms.rank(), it.lag_records.rank()))),
    }
    let total = groups.len();
    GroupPage {
        groups: groups.into_iter().skip(query.skip).take(query.limit).collect(),
        total,
        ..GroupPage::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_cut_after_filtering_and_sorting_by_the_lag_of_all_topics() {
        let groups =
            ["A1", "a2", "a3", "b"].map(|id| v1::GroupSummary { group_id: id.into(), ..Default::default() });
        let lags = [("A1", "t", 1, 30), ("a3", "t", 2, 5), ("a3", "u", 3, 20), ("b", "t", 9, 99)].map(
            |(group, topic, lag_records, lag_ms)| v1::GroupLag {
                group_id: group.into(),
                topic: topic.into(),
                lag_records,
                lag_ms,
                ..Default::default()
            },
        );
        let shown = |order, skip| {
            let page =
                page(groups.to_vec(), &lags, &GroupQuery { contains: "A".into(), order, skip, limit: 2 });
            assert_eq!(page.total, 3);
            let row = |one: ListedGroup| {
                (one.summary.group_id, one.topics.concat(), one.lag_records.max.zip(one.lag_ms.max))
            };
            page.groups.into_iter().map(row).collect::<Vec<_>>()
        };
        let first = ("A1".to_owned(), "t".to_owned(), Some((1, 30)));
        let second = ("a2".to_owned(), String::new(), None);
        let third = ("a3".to_owned(), "tu".to_owned(), Some((5, 20)));
        assert_eq!(shown(GroupOrder::Id, 0), [first.clone(), second.clone()]);
        assert_eq!(shown(GroupOrder::LagRecords, 0), [third.clone(), first.clone()]);
        assert_eq!(shown(GroupOrder::LagTime, 0), [first, third]);
        assert_eq!(shown(GroupOrder::LagRecords, 2), [second]);
        assert!(shown(GroupOrder::LagRecords, usize::MAX).is_empty());
    }
}
