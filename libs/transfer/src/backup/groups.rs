//! Reads the offsets of consumer groups, and restores them without competing with running consumers.
//!
//! A consumer that finds a topic before its offsets are restored chooses its own position, by default the end, and keeps it.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::administration::groups::{GroupDescription, GroupKind, GroupMember, TopicPartitions};
use caudal_client::administration::topics::TopicId;
use caudal_client::{Admin, Client, ErrorKind, NewOffset, Reason};
use regex::bytes::RegexBuilder;

use super::Error;
use super::create::unless_deleted;
use super::limits::{CONSUMERS, ITEMS_PER_REQUEST, POLL};
use super::manifest::{GroupOffset, Groups};
use super::rewind::TopicState;
use crate::queues;
use crate::tasks::concurrently;

/// Repeats a request while coordinators are being elected, within the request timeout.
pub(super) async fn with_retries<T, F: Future<Output = Result<T, caudal_client::Error>>>(
    client: &Client,
    request: impl Fn() -> F,
) -> Result<T, caudal_client::Error> {
    use ErrorKind::{Busy, TimedOut, UnknownOutcome, Unreachable};
    let mut timeout = std::pin::pin!(tokio::time::sleep(client.config().request_timeout));
    loop {
        match request().await {
            Err(error) if matches!(error.kind(), Busy | TimedOut | UnknownOutcome | Unreachable) => {
                if tokio::time::timeout(POLL, &mut timeout).await.is_ok() {
                    return Err(error);
                }
            }
            result => return result,
        }
    }
}

/// The names of all groups that the user may describe.
pub(super) async fn list(admin: &Admin) -> Result<BTreeSet<String>, caudal_client::Error> {
    let mut list = admin.list_groups().await?;
    list.errors.pop().map_or(Ok(list.groups.into_iter().map(|group| group.name).collect()), Err)
}

/// The committed offsets of all topics.
pub(super) async fn export(admin: &Admin) -> Result<BTreeMap<TopicId, Groups>, caudal_client::Error> {
    let requests = list(admin).await?.into_iter().map(|group| async move {
        let described = unless_deleted(admin.describe_group(&group).await)?;
        let offsets = described.into_iter().flat_map(|it| it.partitions).filter_map(|it| {
            let offset = it.committed.filter(|offset| *offset >= 0)?;
            Some((
                it.topic_id,
                it.partition,
                GroupOffset { offset, metadata: it.metadata, committed_ms: it.committed_ms },
            ))
        });
        Ok::<_, caudal_client::Error>((group, offsets.collect::<Vec<_>>()))
    });

    let mut topics: BTreeMap<TopicId, Groups> = BTreeMap::new();
    for (group, offsets) in concurrently(CONSUMERS, requests).await? {
        for (topic, partition, committed) in offsets {
            topics.entry(topic).or_default().entry(group.clone()).or_default().insert(partition, committed);
        }
    }
    Ok(topics)
}

/// The offsets that a restore gives a group.
#[derive(Default)]
pub(super) struct PlannedGroup {
    name: String,
    /// By the topic's name in the cluster, and partition.
    offsets: BTreeMap<String, BTreeMap<i32, GroupOffset>>,
    /// Whether a topic has its original name, to which the group's consumers are likely to subscribe.
    has_original_name: bool,
    /// The topics for which the group has committed other offsets since an earlier attempt began.
    replaced: BTreeSet<String>,
}

/// Fails if a group that has offsets for these topics is running.
pub(super) async fn plan(
    client: &Client,
    topics: &BTreeMap<String, TopicState>,
    warnings: &mut Vec<String>,
) -> Result<Vec<PlannedGroup>, Error> {
    let mut groups: BTreeMap<&String, PlannedGroup> = BTreeMap::new();
    for (topic, state) in topics {
        for (name, offsets) in &state.groups {
            let group = groups.entry(name).or_default();
            group.name.clone_from(name);
            group.has_original_name |= *topic == state.topic().name;
            group.offsets.insert(topic.clone(), offsets.clone());
        }
    }
    if groups.is_empty() {
        return Ok(Vec::new());
    }
    let (admin, mut running) = (client.admin(), Vec::new());
    let queues: BTreeSet<String> =
        with_retries(client, || queues::list(&admin)).await?.into_iter().map(|it| it.queue.name).collect();
    let existing = with_retries(client, || list(&admin)).await?;
    for (name, _) in groups.extract_if(.., |name, _| queues.contains(*name)) {
        warnings.push(format!("group {name:?} is not restored, because a queue has its name"));
    }

    let existing = &existing;
    let requests = groups.into_values().map(|mut group| async move {
        let is_running = existing.contains(&group.name) && group.inspect(client).await?;
        Ok::<_, Error>((group, is_running))
    });
    let mut planned = Vec::new();
    for (group, is_running) in concurrently(CONSUMERS, requests).await? {
        let name = &group.name;
        running.extend(is_running.then(|| format!("{name:?}")));
        warnings.extend(group.replaced.iter().map(|topic| {
            format!(
                "group {name:?} committed offsets for topic {topic:?} during the unfinished restore; those of \
                 the backup replace them"
            )
        }));
        planned.push(group);
    }
    if running.is_empty() { Ok(planned) } else { Err(Error::Consuming { groups: running.join(", ") }) }
}

impl PlannedGroup {
    /// Finds the offsets that must be replaced, and returns whether the group is running.
    async fn inspect(&mut self, client: &Client) -> Result<bool, Error> {
        let Some(described) = self.describe(client).await? else { return Ok(false) };
        self.replaced = self.conflicts(&described);

        // Only the members of a classic group know their subscriptions.
        let may_subscribe = described.summary.kind == GroupKind::Classic && self.has_original_name;
        Ok(described.members.iter().any(|member| may_subscribe || self.is_read_by(member)))
    }

    /// Commits the offsets, and fails if a consumer may have chosen another position before.
    pub(super) async fn restore(&self, client: &Client) -> Result<(), Error> {
        let admin = client.admin();
        for topic in &self.replaced {
            let partitions = self.offsets[topic].keys().copied().collect();
            let topics = vec![TopicPartitions::new(topic.clone(), partitions)];
            unless_deleted(admin.delete_offsets(&self.name, topics, false).await)?;
        }
        let mut all = Vec::new();
        for (topic, offsets) in &self.offsets {
            all.extend(
                offsets.iter().map(|(&partition, it)| {
                    NewOffset::new(topic, partition, it.offset).metadata(&it.metadata)
                }),
            );
        }
        for offsets in all.chunks(ITEMS_PER_REQUEST) {
            let rejected = admin.import_offsets(&self.name, offsets.to_vec()).await?;
            // An offset that the group has committed itself is compared below.
            if let Some(it) =
                rejected.into_iter().find(|it| it.error.reason() != Some(Reason::OffsetCommitted))
            {
                return Err(it.error.into());
            }
        }
        let Some(described) = self.describe(client).await? else { return Ok(()) };
        let is_running = described.members.iter().any(|member| self.is_read_by(member));
        if is_running || !self.conflicts(&described).is_empty() {
            return Err(Error::Consuming { groups: format!("{:?}", self.name) });
        }
        Ok(())
    }

    async fn describe(&self, client: &Client) -> Result<Option<GroupDescription>, caudal_client::Error> {
        let admin = client.admin();
        unless_deleted(with_retries(client, || admin.describe_group(&self.name)).await)
    }

    fn is_read_by(&self, member: &GroupMember) -> bool {
        let held = member.assigned.iter().chain(&member.releasing).map(|it| &it.topic);
        let matches = |pattern: &String| {
            let pattern = RegexBuilder::new(&format!(r"\A(?:{pattern})\z")).unicode(false).build();
            pattern.ok().is_none_or(|it| self.offsets.keys().any(|topic| it.is_match(topic.as_bytes())))
        };
        held.chain(&member.topics).any(|topic| self.offsets.contains_key(topic))
            || member.pattern.as_ref().is_some_and(matches)
    }

    /// The topics for which the group has other offsets than the planned ones.
    fn conflicts(&self, described: &GroupDescription) -> BTreeSet<String> {
        let conflicting = described.partitions.iter().filter(|it| {
            let planned = self.offsets.get(&it.topic).and_then(|offsets| offsets.get(&it.partition));
            planned.zip(it.committed).is_some_and(|(planned, actual)| actual >= 0 && actual != planned.offset)
        });
        conflicting.map(|it| it.topic.clone()).collect()
    }
}
