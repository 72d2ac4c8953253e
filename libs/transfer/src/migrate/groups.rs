//! Copies the committed offsets of consumer groups.

mod gap;
mod start;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_client::administration::groups::GroupDescription;
use caudal_client::{Client, ErrorKind, NewOffset, Reason};
use caudal_transfer_kafka::Group;

pub(super) use self::gap::skip_gaps;
use super::copies::Ends;
use super::limits::{OFFSETS_PER_COMMIT, RECOMMIT_INTERVAL, REQUESTS};
use super::{Error, Migration, Problem, ProblemKind};
use crate::tasks::{concurrently, to_completion};

/// A group's offsets and their metadata, by topic and partition.
pub(super) type Commits = BTreeMap<(String, i32), (i64, String)>;

/// The offsets of several groups, by group.
pub(super) type GroupCommits = BTreeMap<String, Commits>;

impl Migration {
    /// Omits the groups that cannot have committed offsets.
    pub(super) fn with_offsets(&self, mut groups: Vec<Group>) -> Vec<Group> {
        for Group { id, .. } in
            groups.iter().filter(|group| group.protocol_type == "share" && !self.copies_queues())
        {
            self.warn_once(format!(
                "share group or queue {id:?} is not migrated: pass --queues if the source is Caudal; otherwise let it \
                 finish its records on the source, and create it in Caudal before producers move"
            ));
        }
        groups.retain(|group| !matches!(group.protocol_type.as_str(), "connect" | "share" | "sr"));
        groups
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
    /// The log starts that the offsets in the target are known to have reached.
    started: GroupCommits,
    recommitted_ms: i64,
    /// The groups that have been copied at least once.
    pub(super) copied: BTreeSet<String>,
}

impl GroupCopy {
    /// Sends all offsets again the next time.
    pub(super) fn forget(&mut self) {
        self.sent.clear();
        self.started.clear();
    }

    fn forget_if_due(&mut self, migration: &Migration) {
        if migration.since(self.recommitted_ms) >= RECOMMIT_INTERVAL {
            self.recommitted_ms = migration.now_ms();
            self.forget();
        }
    }

    /// Copies the offsets of these groups, and returns the errors.
    pub(super) async fn update(
        &mut self,
        migration: &Migration,
        groups: &[Group],
        ends: &Ends,
    ) -> Vec<Error> {
        self.forget_if_due(migration);
        self.sent.retain(|id, _| groups.binary_search_by(|group| group.id.cmp(id)).is_ok());
        let (mut changed, mut errors) = (GroupCommits::new(), Vec::new());
        for group in groups {
            match capped(group, |topic, partition| ends.get(topic, partition)) {
                Ok(commits) => drop(changed.insert(group.id.clone(), commits)),
                Err(error) => errors.push(error),
            }
        }
        errors.extend(in_use(&migration.target, &changed).await.unwrap_or_else(|error| vec![error]));
        changed.retain(|group, commits| {
            let sent = self.sent.get(group);
            commits.retain(|partition, commit| sent.and_then(|sent| sent.get(partition)) != Some(commit));
            !commits.is_empty()
        });
        for (group, result) in commit_all(&migration.target, changed).await {
            match result {
                Ok(commits) => {
                    self.started.remove(&group);
                    self.copied.insert(group.clone());
                    self.sent.entry(group).or_default().extend(commits);
                }
                Err(error) => errors.push(error),
            }
        }
        errors
    }
}

/// Imports the offsets of these groups, and returns each group's offsets or its error.
pub(super) async fn commit_all(
    target: &Client,
    groups: GroupCommits,
) -> Vec<(String, Result<Commits, Error>)> {
    let requests = groups.into_iter().map(|(group, commits)| async move {
        let result = commit(target, &group, &commits).await.map(|()| commits);
        (group, result)
    });
    to_completion(REQUESTS, requests).await
}

/// Fails if the group has committed other offsets in the target, which are never replaced.
async fn commit(target: &Client, group: &str, commits: &Commits) -> Result<(), Error> {
    let conflicts = import(target, group, commits).await.map_err(|error| group_error(group, error.into()))?;
    if conflicts.is_empty() {
        return Ok(());
    }
    let different = differences_of(target.clone(), group.to_owned(), conflicts).await?;
    different.into_iter().next().map_or(Ok(()), |difference| Err(difference.into()))
}

/// Returns the offsets that were rejected because the group has its own.
async fn import(target: &Client, group: &str, commits: &Commits) -> Result<Commits, caudal_client::Error> {
    let mut conflicts = Commits::new();
    let offsets = commits.iter().map(|((topic, partition), (offset, metadata))| {
        NewOffset::new(topic, *partition, *offset).metadata(metadata)
    });
    for offsets in offsets.collect::<Vec<_>>().chunks(OFFSETS_PER_COMMIT) {
        for rejected in target.admin().import_offsets(group, offsets.to_vec()).await? {
            let key = (rejected.topic, rejected.partition);
            match rejected.error.reason() {
                Some(Reason::OffsetCommitted) => {
                    conflicts.extend(commits.get(&key).map(|commit| (key, commit.clone())))
                }
                // A cutover has overtaken this process, and checks the offsets itself.
                Some(Reason::NotImporting) => {}
                _ => return Err(rejected.error),
            }
        }
    }
    Ok(conflicts)
}

pub(super) async fn describe(target: &Client, group: &str) -> Result<Option<GroupDescription>, Error> {
    match target.admin().describe_group(group).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some).map_err(|error| group_error(group, error.into())),
    }
}

/// The topics that a group's members read.
fn consumed(group: &GroupDescription) -> impl Iterator<Item = &String> {
    group
        .members
        .iter()
        .flat_map(|member| member.topics.iter().chain(member.assigned.iter().map(|it| &it.topic)))
}

/// An error for each of these groups whose members already read a copy. They chose their positions when they joined, and will
/// commit them over the imported ones.
pub(super) async fn in_use(target: &Client, groups: &GroupCommits) -> Result<Vec<Error>, Error> {
    let running = target.admin().list_groups().await?.groups.into_iter().filter(|group| group.members > 0);
    let requests = running.map(|listed| async move {
        if let Some(commits) = groups.get(&listed.name).filter(|commits| !commits.is_empty())
            && let Some(group) = describe(target, &listed.name).await?
            && let Some(topic) = consumed(&group).find(|topic| commits.keys().any(|(it, _)| it == *topic))
        {
            return Ok(Some(Error::GroupInUse { group: listed.name, topic: topic.clone() }));
        }
        Ok::<_, Error>(None)
    });
    Ok(concurrently(REQUESTS, requests).await?.into_iter().flatten().collect())
}

/// A problem for each group whose position in one of these topics is its own rather than the source's. The broker reveals that
/// by rejecting an import of the offsets that the group already has.
pub(super) async fn early_use(target: &Client, topics: BTreeSet<String>) -> Result<Vec<Problem>, Error> {
    let (mut listed, topics) = (target.admin().list_groups().await?, Arc::new(topics));
    listed.errors.pop().map_or(Ok(()), Err)?;
    let requests = listed.groups.into_iter().map(|listed| {
        let (target, topics, name) = (target.clone(), Arc::clone(&topics), listed.name);
        async move {
            let Some(group) = describe(&target, &name).await? else { return Ok::<_, Error>(None) };
            let (read, mut commits) = (consumed(&group).find(|topic| topics.contains(*topic)).cloned(), Commits::new());
            for it in group.partitions.into_iter().filter(|it| topics.contains(&it.topic)) {
                commits.extend(it.committed.map(|offset| ((it.topic, it.partition), (offset, it.metadata))));
            }
            let committed = import(&target, &name, &commits).await?.pop_first().map(|((topic, _), _)| topic);
            Ok(committed.or(read).map(|topic| {
                let message = format!(
                    "group {name} has read topic {topic} on the standby, and continues from its own position instead of \
                     the source's: move it with `caudal group seek` if necessary"
                );
                Problem::new(ProblemKind::Group, message)
            }))
        }
    });
    Ok(concurrently(REQUESTS, requests).await?.into_iter().flatten().collect())
}

/// An offset that the target does not have.
pub(super) struct Difference {
    pub(super) group: String,
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) offset: i64,
}

impl From<Difference> for Error {
    fn from(Difference { group, topic, partition, offset }: Difference) -> Error {
        Error::GroupDiffers { group, topic, partition, offset }
    }
}

/// Compares the target's committed offsets with the expected ones.
pub(super) async fn differences(target: &Client, expected: &GroupCommits) -> Result<Vec<Difference>, Error> {
    let requests =
        expected.clone().into_iter().map(|(group, commits)| differences_of(target.clone(), group, commits));
    Ok(concurrently(REQUESTS, requests).await?.into_iter().flatten().collect())
}

async fn differences_of(
    target: Client,
    group: String,
    mut commits: Commits,
) -> Result<Vec<Difference>, Error> {
    for partition in describe(&target, &group).await?.map(|it| it.partitions).unwrap_or_default() {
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
    Ok(missing.collect())
}
