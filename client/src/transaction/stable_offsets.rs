//! Positions a consumer whose offsets are committed in transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_proto::v1 as wire;

use super::requests::Coordinator;
use crate::concurrency::concurrently;
use crate::consumer::{Consumer, Start};
use crate::error::{Error, ErrorKind};
use crate::{clock, retry};

impl Consumer {
    /// Waits until no transaction has pending offsets for these partitions, and seeks each to the offset that the group has
    /// committed. A partition without one returns to where it began. Partitions that are no longer assigned are left out.
    ///
    /// A consumer whose offsets are committed in transactions must call this after each assignment, because the previous
    /// owner's last transaction may still commit, and after each abort.
    ///
    /// # Errors
    /// `Invalid` for a consumer without a group; `Denied` if the offsets of one of the topics are hidden; or the call failed.
    pub async fn seek_to_committed(&mut self, partitions: &[(Arc<str>, i32)]) -> Result<(), Error> {
        let (group, ..) = self.membership()?;
        let mut coordinator = Coordinator::of_group(self.client().clone(), group);
        for round in 0.. {
            let assigned: Vec<_> =
                partitions.iter().filter_map(|key| Some((key, self.first_offset(key)?))).collect();
            if assigned.is_empty() {
                break;
            }
            let topics = assigned.iter().map(|((topic, _), _)| &**topic).collect();
            let stable = stable_offsets(&mut coordinator, topics).await?;
            let pending = stable
                .pending
                .iter()
                .flat_map(|topic| topic.partitions.iter().map(|at| (&*topic.topic, *at)));
            let pending: BTreeSet<(&str, i32)> = pending.collect();
            if assigned.iter().any(|((topic, partition), _)| pending.contains(&(&**topic, *partition))) {
                tokio::time::sleep(retry::backoff(round, clock::random())).await;
                continue;
            }
            let committed: BTreeMap<(&str, i32), i64> =
                stable.offsets.iter().map(|one| ((&*one.topic, one.partition), one.offset)).collect();
            for ((topic, partition), first) in assigned {
                let offset = committed.get(&(&**topic, *partition)).copied().unwrap_or(first);
                match self.seek(topic, *partition, Start::Offset(offset)).await {
                    Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                    _ => {}
                }
            }
            break;
        }
        Ok(())
    }
}

/// The group's offsets, which are complete for `topics`.
///
/// A broker leaves out the topics that the user may not see, unless the request names them. Such a topic must not pass for one
/// without offsets, whose records would be processed again.
async fn stable_offsets(
    coordinator: &mut Coordinator,
    mut topics: BTreeSet<&str>,
) -> Result<wire::FetchStableOffsetsResponse, Error> {
    let mut stable = coordinator.stable_offsets(None).await?;
    for offset in &stable.offsets {
        topics.remove(offset.topic.as_str());
    }

    let mut requests = Vec::new();
    for topic in topics {
        let mut coordinator = coordinator.clone();
        requests.push(async move { coordinator.stable_offsets(Some(topic)).await });
    }
    for response in concurrently(requests).await {
        match response {
            Ok(named) => {
                stable.offsets.extend(named.offsets);
                stable.pending.extend(named.pending);
            }
            // The partitions of a deleted topic are about to be revoked.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(stable)
}
