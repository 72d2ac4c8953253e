//! One page of the groups of all coordinators, with their lag from the coordinators' last surveys.

use std::cmp::Reverse;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_proto::v1;

use crate::RequestContext;
use crate::access::Needs;

#[derive(Debug, Clone, Default)]
pub struct GroupQuery {
    /// A part of the group's id, in any case.
    pub contains: String,
    /// The highest lag in time comes first. Otherwise groups are ordered by id.
    pub by_lag: bool,
    pub skip: usize,
    pub limit: usize,
}

#[derive(Debug, Clone, Default)]
pub struct GroupPage {
    pub groups: Vec<ListedGroup>,
    /// How many groups match the query.
    pub total: usize,
    /// Which groups or lags are missing, and why.
    pub warnings: Vec<String>,
}

/// A group, with its lag in the topics that the caller may describe. It has no lag before its first survey, and without such topics.
#[derive(Debug, Clone, Default)]
pub struct ListedGroup {
    pub summary: v1::GroupSummary,
    pub topics: Vec<String>,
    pub lag_records: Option<i64>,
    pub lag_ms: Option<i64>,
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
        let warnings = listed.errors.iter().map(|error| error.message.clone()).chain(missing).collect();
        Ok(GroupPage { warnings, ..page(listed.groups, &statistics.lags, query) })
    }
}

/// `groups` and `lags` are ordered by group id.
fn page(groups: Vec<v1::GroupSummary>, lags: &[v1::GroupLag], query: &GroupQuery) -> GroupPage {
    let part = query.contains.to_lowercase();
    let with_lag = |summary: v1::GroupSummary| {
        let from = lags.partition_point(|lag| lag.group_id < summary.group_id);
        let own = &lags[from..lags.partition_point(|lag| lag.group_id <= summary.group_id)];
        ListedGroup {
            topics: own.iter().map(|lag| lag.topic.clone()).collect(),
            lag_records: own.iter().map(|lag| lag.lag_records).reduce(i64::saturating_add),
            lag_ms: own.iter().map(|lag| lag.lag_ms).max(),
            summary,
        }
    };
    let matching = groups.into_iter().filter(|group| group.group_id.to_lowercase().contains(&part));
    let mut groups: Vec<_> = matching.map(with_lag).collect();
    if query.by_lag {
        groups.sort_by_key(|group| Reverse((group.lag_ms, group.lag_records)));
    }
    let total = groups.len();
    GroupPage {
        groups: groups.into_iter().skip(query.skip).take(query.limit).collect(),
        total,
        warnings: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_cut_after_filtering_and_sorting_by_the_lag_of_all_topics() {
        let groups =
            ["A1", "a2", "a3", "b"].map(|id| v1::GroupSummary { group_id: id.into(), ..Default::default() });
        let lags = [("A1", "t", 1, 10), ("a3", "t", 2, 5), ("a3", "u", 3, 20), ("b", "t", 9, 99)].map(
            |(group, topic, lag_records, lag_ms)| v1::GroupLag {
                group_id: group.into(),
                topic: topic.into(),
                lag_records,
                lag_ms,
            },
        );
        let shown = |by_lag, skip| {
            let page =
                page(groups.to_vec(), &lags, &GroupQuery { contains: "A".into(), by_lag, skip, limit: 2 });
            assert_eq!(page.total, 3);
            let row = |one: ListedGroup| {
                (one.summary.group_id, one.topics.concat(), one.lag_records.zip(one.lag_ms))
            };
            page.groups.into_iter().map(row).collect::<Vec<_>>()
        };
        let first = ("A1".to_owned(), "t".to_owned(), Some((1, 10)));
        let second = ("a2".to_owned(), String::new(), None);
        assert_eq!(shown(false, 0), [first.clone(), second.clone()]);
        assert_eq!(shown(true, 0), [("a3".into(), "tu".into(), Some((5, 20))), first]);
        assert_eq!(shown(true, 2), [second]);
        assert!(shown(true, usize::MAX).is_empty());
    }
}
