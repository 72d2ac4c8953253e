//! Surveys all groups and queues that this broker coordinates every few seconds: for the metrics, and for `ExplainGroup`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_runtime::meters::groups::{GroupLook, GroupsLook, PartitionLook};
use caudal_broker_state::GroupSummary;
use caudal_proto::v1::list_offsets_item::At;
use tokio::time::sleep;

use crate::RequestContext;
use crate::groups::lag::Lag;
use crate::groups::{coordinator, describe};
use crate::limits::{GROUP_LOOK_MS, GROUP_LOOK_PARTITIONS_MAX, GROUPS_LOOKED_AT_MAX};
use crate::records::cluster_offsets;
use crate::topics::coordinators;

/// Repeats the survey until the future is dropped.
pub(super) async fn run(context: RequestContext) {
    loop {
        sleep(Duration::from_millis(GROUP_LOOK_MS)).await;
        let queues = context.areas.extension.installed_queues().survey(&context);
        let (groups, queues) = tokio::join!(look(&context), queues);
        context.areas.groups.surveys.keep(GroupsLook { queues, ..groups });
    }
}

/// One survey. The partitions of a broker that does not respond are left out, and their topics are marked.
async fn look(context: &RequestContext) -> GroupsLook {
    let mut all: Vec<(PartitionId, GroupSummary)> = Vec::new();
    for home in coordinators::partitions(&context.views) {
        if context.views.leader(home).0 == context.views.node() {
            let groups = coordinator::list(context, home).await.unwrap_or_default();
            all.extend(groups.into_iter().map(|group| (home, group)));
        }
    }
    let coordinated = all.len();
    // Groups with members come first.
    all.sort_by(|(_, a), (_, b)| (a.members == 0, &a.group).cmp(&(b.members == 0, &b.group)));
    all.truncate(GROUPS_LOOKED_AT_MAX);
    let mut groups = BTreeMap::new();
    let mut asked: Vec<(Arc<str>, Option<i64>)> = Vec::new();
    let mut places: Vec<(PartitionId, At)> = Vec::new();
    for (home, summary) in all {
        let Ok(group) = coordinator::describe(context, &summary.group).await else { continue };
        let read = describe::counted_in_lag(&context.views, &group);
        if asked.len() + read.len() > GROUP_LOOK_PARTITIONS_MAX {
            continue;
        }
        let name: Arc<str> = summary.group.as_str().into();
        for (id, committed) in read {
            asked.push((Arc::clone(&name), committed.map(|committed| committed.offset.0)));
            places.push((id, describe::oldest(committed)));
        }
        let members = group.members.len();
        let look = GroupLook { home, members, partitions: BTreeMap::new(), partial_topics: BTreeSet::new() };
        groups.insert(name, look);
    }
    let found = cluster_offsets::find(context, &places).await;
    let now = context.clock.now();
    for (((name, committed), (id, _)), found) in asked.into_iter().zip(places).zip(found) {
        let Some((group, topic)) = groups.get_mut(&name).zip(context.views.topic_by_id(id.topic)) else {
            continue;
        };
        // An offset beyond the end of the log says nothing about the lag either.
        if !found.as_ref().is_ok_and(|found| committed <= Some(found.high_watermark)) {
            group.partial_topics.insert(Arc::from(&*topic.name));
        }

        let Ok(found) = found else { continue };
        let lag = Lag::of(committed, &found, now.wall_ms);
        if describe::is_untouched(group.members, committed, Some(lag.records)) {
            continue;
        }
        let partition = PartitionLook {
            topic: Arc::from(&*topic.name),
            committed,
            since_ms: now.mono_ms,
            high_watermark: found.high_watermark,
            lag_records: lag.records,
            lag_ms: lag.ms,
        };
        group.partitions.insert(id, partition);
    }
    GroupsLook { at_ms: now.mono_ms, coordinated, groups, ..GroupsLook::default() }
}
