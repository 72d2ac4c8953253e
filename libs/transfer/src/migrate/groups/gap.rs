//! Moves the groups that have read everything past the offsets that a failover skips.

use std::collections::BTreeMap;

use caudal_client::Client;
use tokio::sync::Semaphore;

use super::{Commits, describe, group_error, import};
use crate::gaps;
use crate::migrate::limits::REQUESTS;
use crate::migrate::{Error, FinishedTopic, Problem, ProblemKind};
use crate::tasks::{concurrently, to_completion};

/// The end of each partition, by topic.
type Ends = BTreeMap<String, Vec<i64>>;

/// The topics must still be in import mode. Failures are only reported, because they must not prevent a failover.
pub(in crate::migrate) async fn skip_gaps(target: &Client, topics: &[FinishedTopic]) -> Vec<Problem> {
    let ends: Ends = topics.iter().map(|it| (it.name.clone(), it.ends.clone())).collect();
    let (groups, errors) = match target.admin().list_groups().await {
        Ok(listed) => (listed.groups, listed.errors),
        Err(error) => (Vec::new(), vec![error]),
    };
    let reads = Semaphore::new(REQUESTS);
    let requests = groups.iter().map(|group| move_group(target, &group.name, &ends, &reads));
    let failed = to_completion(REQUESTS, requests).await.into_iter().filter_map(Result::err);
    let problems = errors.into_iter().map(Error::from).chain(failed).map(|error| {
        let message = format!(
            "outside tools may count the skipped offsets as consumer lag until each partition's next record: {error}"
        );
        Problem::new(ProblemKind::Group, message)
    });
    problems.collect()
}

/// It reads the log instead of comparing with the end before the gap, which a repeated failover does not know. `reads`
/// limits the partitions of all groups that are read at a time.
async fn move_group(target: &Client, group: &str, ends: &Ends, reads: &Semaphore) -> Result<(), Error> {
    let failed = |error: caudal_client::Error| group_error(group, error.into());
    let mut candidates = Vec::new();
    for it in describe(target, group).await?.map(|it| it.partitions).unwrap_or_default() {
        let end = ends.get(&it.topic).and_then(|ends| ends.get(it.partition.unsigned_abs() as usize));
        let Some((committed, &end)) = it.committed.zip(end) else { continue };
        if committed >= end || it.lag_records.is_some_and(|lag| lag > 0) {
            continue;
        }
        candidates.push((it, committed, end));
    }

    let admin = target.admin();
    let ids: BTreeMap<_, _> = candidates.iter().map(|(it, ..)| (it.topic.as_str(), it.topic_id)).collect();
    let ids = Vec::from_iter(ids);
    let exports = admin.export_from_each(&ids).await.map_err(failed)?;
    let exports: &BTreeMap<_, _> = &ids.iter().map(|(topic, _)| *topic).zip(exports).collect();

    let searches = candidates.iter().map(|(it, committed, end)| async move {
        let _turn = reads.acquire().await;
        let next = gaps::skip(&exports[it.topic.as_str()], it.partition, *committed).await;
        next.map(|next| {
            (next >= *end).then(|| ((it.topic.clone(), it.partition), (*end, it.metadata.clone())))
        })
    });
    let commits: Commits =
        concurrently(REQUESTS, searches).await.map_err(failed)?.into_iter().flatten().collect();

    // An offset that the group has committed in this cluster is rejected, and stays.
    import(target, group, &commits).await.map(drop).map_err(failed)
}
