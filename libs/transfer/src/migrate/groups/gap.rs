//! Moves the groups that have read everything past the offsets that a failover skips.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use caudal_client::Client;

use super::{Commits, describe, group_error, import};
use crate::gaps;
use crate::migrate::limits::REQUESTS;
use crate::migrate::{Error, FinishedTopic, Problem, ProblemKind};
use crate::tasks::concurrently;

/// The end of each partition, by topic.
type Ends = BTreeMap<String, Vec<i64>>;

/// The topics must still be in import mode. Failures are only reported, because they must not prevent a failover.
pub(in crate::migrate) async fn skip_gaps(target: &Client, topics: &[FinishedTopic]) -> Vec<Problem> {
    let ends: Arc<Ends> = Arc::new(topics.iter().map(|it| (it.name.clone(), it.ends.clone())).collect());
    let (groups, errors) = match target.admin().list_groups().await {
        Ok(listed) => (listed.groups, listed.errors),
        Err(error) => (Vec::new(), vec![error]),
    };
    let requests = groups.into_iter().map(|group| {
        let (target, ends) = (target.clone(), Arc::clone(&ends));
        async move { Ok::<_, Infallible>(move_group(&target, &group.name, &ends).await.err()) }
    });
    let Ok(failed) = concurrently(REQUESTS, requests).await;
    let problems = errors.into_iter().map(Error::from).chain(failed.into_iter().flatten()).map(|error| {
        let message = format!(
            "outside tools may count the skipped offsets as consumer lag until each partition's next record: {error}"
        );
        Problem::new(ProblemKind::Group, message)
    });
    problems.collect()
}

/// It reads the log instead of comparing with the end before the gap, which a repeated failover does not know.
async fn move_group(target: &Client, group: &str, ends: &Ends) -> Result<(), Error> {
    let failed = |error: caudal_client::Error| group_error(group, error.into());
    let (mut commits, mut exports) = (Commits::new(), BTreeMap::new());
    for it in describe(target, group).await?.map(|it| it.partitions).unwrap_or_default() {
        let end = ends.get(&it.topic).and_then(|ends| ends.get(it.partition.unsigned_abs() as usize));
        let Some((committed, &end)) = it.committed.zip(end) else { continue };
        if committed >= end || it.lag_records.is_some_and(|lag| lag > 0) {
            continue;
        }
        let export =
            exports.entry(it.topic_id).or_insert_with(|| target.admin().export_from(&it.topic, it.topic_id));
        if gaps::skip(export, it.partition, committed).await.map_err(failed)? >= end {
            commits.insert((it.topic, it.partition), (end, it.metadata));
        }
    }
    // An offset that the group has committed in this cluster is rejected, and stays.
    import(target, group, &commits).await.map(drop).map_err(failed)
}
