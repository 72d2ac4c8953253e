//! Positions a consumer whose offsets are committed in transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::requests::Coordinator;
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
    /// `Invalid` for a consumer without a group, or the call failed.
    pub async fn seek_to_committed(&mut self, partitions: &[(Arc<str>, i32)]) -> Result<(), Error> {
        let (group, ..) = self.membership()?;
        let mut coordinator = Coordinator::of_group(self.client().clone(), group);
        for round in 0.. {
            let assigned: Vec<_> =
                partitions.iter().filter_map(|key| Some((key, self.first_offset(key)?))).collect();
            if assigned.is_empty() {
                break;
            }
            let stable = coordinator.stable_offsets().await?;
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
