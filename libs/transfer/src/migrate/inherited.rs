//! Finds the offsets that release 0.3.0 copied, which did not wait for records.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::administration::topics::OffsetSpec;
use caudal_client::{Admin, Client};

use super::limits::REQUESTS;
use super::{Error, Problem, ProblemKind, groups, saved};
use crate::tasks::{SMALL_REQUESTS, concurrently};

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
    let mut groups = concurrently(REQUESTS, requests).await?;
    groups.iter_mut().for_each(|(_, partitions)| partitions.retain(|it| topics.contains(&it.topic)));
    let read: BTreeSet<&str> =
        groups.iter().flat_map(|(_, partitions)| partitions).map(|it| it.topic.as_str()).collect();
    let starts = concurrently(SMALL_REQUESTS, read.iter().map(|topic| log_starts(&admin, topic))).await?;
    let starts: BTreeMap<_, _> = read.into_iter().zip(starts).collect();

    let mut problems = Vec::new();
    for (name, partitions) in &groups {
        let ahead: BTreeSet<&str> = partitions
            .iter()
            .filter(|it| it.committed > starts[it.topic.as_str()].get(&it.partition).copied().flatten())
            .map(|it| it.topic.as_str())
            .collect();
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

async fn log_starts(admin: &Admin, topic: &str) -> Result<BTreeMap<i32, Option<i64>>, Error> {
    let partitions = admin.partitions(topic).await?;
    let starts = admin.list_offsets(topic, &partitions, OffsetSpec::Start).await?;
    starts.into_iter().map(|(partition, start)| Ok((partition, start?.offset))).collect()
}
