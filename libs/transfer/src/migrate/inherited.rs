//! Finds the offsets that release 0.3.0 copied, which did not wait for records.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::Client;
use caudal_client::administration::topics::OffsetSpec;

use super::limits::REQUESTS;
use super::{Error, Problem, ProblemKind, groups, saved};
use crate::tasks::concurrently;

/// A problem for each group that is past the log start in one of these topics, although no checkpoint has been copied for it.
pub(super) async fn groups_ahead(
    target: &Client,
    mut topics: BTreeSet<String>,
) -> Result<Vec<Problem>, Error> {
    let (admin, saved) = (target.admin(), saved::load(target).await?);
    topics.retain(|topic| saved.get(topic).is_none_or(|status| !status.has_checkpoint));
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let mut listed = admin.list_groups().await?;
    listed.errors.pop().map_or(Ok(()), Err)?;
    let requests = listed.groups.into_iter().map(|listed| {
        let target = target.clone();
        async move {
            let group = groups::describe(&target, &listed.name).await?;
            Ok::<_, Error>((listed.name, group.map(|it| it.partitions).unwrap_or_default()))
        }
    });
    let (mut starts, mut problems) = (BTreeMap::new(), Vec::new());
    for (name, mut partitions) in concurrently(REQUESTS, requests).await? {
        partitions.retain(|it| topics.contains(&it.topic));
        let mut ahead = BTreeSet::new();
        for partition in partitions {
            let (topic, key) = (&partition.topic, (partition.topic.clone(), partition.partition));
            if !starts.contains_key(&key) {
                let indexes = admin.partitions(topic).await?;
                for (index, start) in admin.list_offsets(topic, &indexes, OffsetSpec::Start).await? {
                    starts.insert((topic.clone(), index), start?.offset);
                }
            }
            if partition.committed > starts.get(&key).copied().flatten() {
                ahead.insert(partition.topic);
            }
        }
        if !ahead.is_empty() {
            let message = format!(
                "group {name} may be ahead of its output, because release 0.3.0 copied offsets without waiting for \
                 records: let `caudal migrate` catch up, or after a failover, rewind it in {} with `caudal group seek` \
                 before its consumers start",
                Vec::from_iter(ahead).join(", ")
            );
            problems.push(Problem::new(ProblemKind::Group, message));
        }
    }
    Ok(problems)
}
