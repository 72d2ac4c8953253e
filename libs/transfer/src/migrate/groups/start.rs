//! Safe offsets for groups that are held back. Without an offset inside the log, a Kafka consumer starts at the end by default.

use caudal_client::Client;
use caudal_transfer_kafka::Group;

use super::{Commits, GroupCopy, capped, describe, group_error, import};
use crate::migrate::copies::Ends;
use crate::migrate::limits::REQUESTS;
use crate::migrate::{Error, Migration};
use crate::tasks::to_completion;

impl GroupCopy {
    /// Commits the log start wherever the source has an offset, and the target has none or an earlier one. Returns the errors.
    pub(in crate::migrate) async fn start(
        &mut self,
        migration: &Migration,
        groups: &[Group],
        starts: &Ends,
    ) -> Vec<Error> {
        self.forget_if_due(migration);
        let (mut requests, mut errors) = (Vec::new(), Vec::new());
        for group in groups {
            let commits = capped(group, |topic, partition| starts.get(topic, partition));
            let mut commits = commits.map_err(|error| errors.push(error)).unwrap_or_default();
            for known in [&self.sent, &self.started].into_iter().filter_map(|it| it.get(&group.id)) {
                commits.retain(|key, (start, _)| known.get(key).is_none_or(|(offset, _)| *offset < *start));
            }
            if commits.is_empty() {
                continue;
            }
            let (target, id) = (migration.target.clone(), group.id.clone());
            requests.push(async move {
                let result = raise(&target, &id, commits.clone()).await;
                result.map(|()| (id, commits))
            });
        }
        for result in to_completion(REQUESTS, requests).await {
            match result {
                Ok((id, commits)) => {
                    if let Some(sent) = self.sent.get_mut(&id) {
                        sent.retain(|key, _| !commits.contains_key(key));
                    }
                    self.started.entry(id).or_default().extend(commits);
                }
                Err(error) => errors.push(error),
            }
        }
        errors
    }
}

async fn raise(target: &Client, group: &str, mut starts: Commits) -> Result<(), Error> {
    for partition in describe(target, group).await?.map(|it| it.partitions).unwrap_or_default() {
        let key = (partition.topic, partition.partition);
        if partition.committed >= starts.get(&key).map(|(start, _)| *start) {
            starts.remove(&key);
        }
    }
    // The metadata belongs to the offset that is held back.
    starts.values_mut().for_each(|(_, metadata)| metadata.clear());
    import(target, group, &starts).await.map(drop).map_err(|error| group_error(group, error.into()))
}
