//! Copies the committed offsets of consumer groups.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use caudal_client::{Client, ErrorKind, NewOffset, Reason};
use caudal_transfer_kafka::Group;

use super::limits::{OFFSETS_PER_COMMIT, REQUESTS};
use super::{Error, Event, Migration};
use crate::tasks::concurrently;

/// A group's offsets and their metadata, by topic and partition.
pub(super) type Commits = BTreeMap<(String, i32), (i64, String)>;

/// The offsets of several groups, by group.
pub(super) type GroupCommits = BTreeMap<String, Commits>;

impl Migration {
    /// The source's groups, except those that cannot have committed offsets.
    pub(super) async fn source_groups(&self) -> Result<Vec<Group>, Error> {
        let mut groups = self.source.groups().await?;
        for Group { id, .. } in groups.iter().filter(|group| group.protocol_type == "share") {
            if self.share_groups.lock().is_ok_and(|mut reported| reported.insert(id.clone())) {
                self.report(Event::Warning(format!(
                    "share group or queue {id:?} is not migrated: let it finish its records on the source, and create it in \
                     Caudal before producers move"
                )));
            }
        }
        groups.retain(|group| !matches!(group.protocol_type.as_str(), "connect" | "share" | "sr"));
        Ok(groups)
    }
}

/// A group's offsets in the partitions for which `end` returns the end of the copy, limited to that end.
pub(super) fn capped(group: &Group, end: impl Fn(&str, i32) -> Option<i64>) -> Result<Commits, Error> {
    let offsets = group.offsets.as_ref().map_err(|error| group_error(&group.id, error.clone().into()))?;
    let commits = offsets.iter().filter_map(|commit| {
        let offset = commit.offset.min(end(&commit.topic, commit.partition)?);
        Some(((commit.topic.clone(), commit.partition), (offset, commit.metadata.clone())))
    });
    Ok(commits.collect())
}

fn group_error(group: &str, cause: Error) -> Error {
    Error::Group { group: group.to_owned(), cause: Box::new(cause) }
}

/// Copies group offsets repeatedly, and sends only what has changed.
#[derive(Default)]
pub(super) struct GroupCopy {
    sent: GroupCommits,
    /// The groups that have been copied at least once.
    pub(super) copied: BTreeSet<String>,
}

impl GroupCopy {
    /// Sends all offsets again the next time.
    pub(super) fn forget(&mut self) {
        self.sent.clear();
    }

    /// Copies the present offsets. Returns the errors of single groups.
    pub(super) async fn update(
        &mut self,
        migration: &Migration,
        end: impl Fn(&str, i32) -> Option<i64>,
    ) -> Result<Vec<Error>, Error> {
        let groups = migration.source_groups().await?;
        self.sent.retain(|id, _| groups.binary_search_by(|group| group.id.cmp(id)).is_ok());
        let (mut changed, mut errors) = (GroupCommits::new(), Vec::new());
        for group in groups {
            let mut commits = capped(&group, &end).map_err(|error| errors.push(error)).unwrap_or_default();
            let sent = self.sent.get(&group.id);
            commits.retain(|partition, commit| sent.and_then(|sent| sent.get(partition)) != Some(commit));
            if !commits.is_empty() {
                changed.insert(group.id, commits);
            }
        }
        for (group, result) in commit_all(&migration.target, changed).await {
            match result {
                Ok(commits) => {
                    self.copied.insert(group.clone());
                    self.sent.entry(group).or_default().extend(commits);
                }
                Err(error) => errors.push(error),
            }
        }
        Ok(errors)
    }
}

/// Imports the offsets of these groups, and returns each group's offsets or its error.
pub(super) async fn commit_all(
    target: &Client,
    groups: GroupCommits,
) -> Vec<(String, Result<Commits, Error>)> {
    let requests = groups.into_iter().map(|(group, commits)| {
        let target = target.clone();
        async move {
            let result = commit(&target, &group, &commits).await;
            let result = result.map(|()| commits).map_err(|error| group_error(&group, error.into()));
            Ok::<_, Infallible>((group, result))
        }
    });
    let Ok(results) = concurrently(REQUESTS, requests).await;
    results
}

async fn commit(target: &Client, group: &str, commits: &Commits) -> Result<(), caudal_client::Error> {
    let offsets = commits.iter().map(|((topic, partition), (offset, metadata))| NewOffset {
        topic: topic.clone(),
        partition: *partition,
        offset: *offset,
        leader_epoch: None,
        metadata: metadata.clone(),
    });
    for offsets in offsets.collect::<Vec<_>>().chunks(OFFSETS_PER_COMMIT) {
        for rejected in target.admin().import_offsets(group, offsets.to_vec()).await? {
            // The group's own commits in Caudal take priority, and so does a cutover. A cutover checks the result.
            if !matches!(rejected.error.reason(), Some(Reason::OffsetCommitted | Reason::NotImporting)) {
                return Err(rejected.error);
            }
        }
    }
    Ok(())
}

/// An offset that the target does not have.
pub(super) struct Difference {
    pub(super) group: String,
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) offset: i64,
}

/// Compares the target's committed offsets with the expected ones.
pub(super) async fn differences(target: &Client, expected: &GroupCommits) -> Result<Vec<Difference>, Error> {
    let requests = expected.clone().into_iter().map(|(group, mut commits)| {
        let admin = target.admin();
        async move {
            let partitions = match admin.describe_group(&group).await {
                Ok(description) => description.partitions,
                Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
                Err(error) => return Err(group_error(&group, error.into())),
            };
            for partition in partitions {
                let key = (partition.topic, partition.partition);
                if commits.get(&key).map(|(offset, _)| *offset) == partition.committed {
                    commits.remove(&key);
                }
            }
            let missing = commits.into_iter().map(|((topic, partition), (offset, _))| Difference {
                group: group.clone(),
                topic,
                partition,
                offset,
            });
            Ok(missing.collect::<Vec<_>>())
        }
    });
    Ok(concurrently(REQUESTS, requests).await?.into_iter().flatten().collect())
}
