//! The state of topics at the time to which they are restored: their identity, settings, records and positions.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::Semaphore;

use super::Error;
use super::directory::Backup;
use super::extent::Extent;
use super::history::{History, Version};
use super::limits::READ_PARTITIONS;
use super::manifest::{GroupOffset, Groups, Topic};
use super::queues::{self, Queue};
use crate::ids;
use crate::tasks::{blocking, concurrently};

/// A topic as it is restored.
pub(super) struct TopicState {
    versions: Vec<Version>,
    pub(super) annotations: BTreeMap<String, String>,
    pub(super) partitions: Vec<Extent>,
    /// Set by [`positions`].
    pub(super) groups: Groups,
    /// Whether the latest run has records under this name that are not restored.
    is_rewound: bool,
}

impl TopicState {
    /// For each name, its topic unless no run has one, and the warnings about it.
    pub(super) async fn find_all(
        backup: &Backup,
        history: &History,
        names: impl Iterator<Item = &str>,
    ) -> Result<Vec<(Option<TopicState>, Vec<String>)>, Error> {
        let readers = &Semaphore::new(READ_PARTITIONS);
        let tasks = names.map(|name| async move {
            let mut warnings = Vec::new();
            let state = TopicState::find(backup, history, readers, name, &mut warnings).await?;
            Ok((state, warnings))
        });
        concurrently(READ_PARTITIONS, tasks).await
    }

    async fn find(
        backup: &Backup,
        history: &History,
        readers: &Semaphore,
        name: &str,
        warnings: &mut Vec<String>,
    ) -> Result<Option<TopicState>, Error> {
        let state = match history.named(name)[..] {
            [] => return Ok(None),
            [old @ [last], new, ..] if !history.is_later(&last.run) => {
                // Older timestamps prove nothing, because a restore or a replay keeps them.
                let successor = TopicState::read(backup, history, readers, new).await?;
                let existed = successor.partitions.iter().any(|it| it.newest_ms > Some(last.run.time_ms));
                let (before, after) = (last.run.run, new[0].run.run);
                let choice = match existed {
                    true => format!(
                        "has records of that time and is restored; --run {before} restores the old one"
                    ),
                    false => "has no records of that time, so the old one is restored as it was last copied"
                        .to_owned(),
                };
                warnings.push(format!(
                    "topic {name:?} was recreated between runs {before} and {after}: the new topic {choice}"
                ));
                if existed { successor } else { TopicState::read(backup, history, readers, old).await? }
            }
            [versions, ..] => {
                let state = TopicState::read(backup, history, readers, versions).await?;
                warnings.extend(uncertainty(history, versions).map(|text| format!("topic {name:?}: {text}")));
                if history.is_later(&versions[0].run)
                    && state.partitions.iter().all(|it| it.newest_ms.is_none())
                {
                    warnings.push(format!(
                        "topic {name:?} is restored empty: the backup begins with no record that old"
                    ));
                }
                state
            }
        };
        for (partition, extent) in state.partitions.iter().enumerate() {
            warnings.extend(
                extent.warnings.iter().map(|it| format!("partition {partition} of topic {name:?}: {it}")),
            );
        }
        Ok(Some(state))
    }

    /// `readers` limits the partitions of all topics that are read at a time.
    async fn read(
        backup: &Backup,
        history: &History,
        readers: &Semaphore,
        versions: &[Version],
    ) -> Result<TopicState, Error> {
        let last = &versions[versions.len() - 1];
        let tasks = (0..).take(last.topic().partitions.len()).map(|partition| async move {
            let _turn = readers.acquire().await;
            let (backup, versions, until) = (backup.clone(), versions.to_vec(), history.until);
            blocking(move || Extent::find(&backup, &versions, partition, until)).await
        });
        let mut partitions = concurrently(READ_PARTITIONS, tasks).await?;
        let is_rewound = last.run.run < history.run() || partitions.iter().any(|it| it.end < it.last_end);
        // Added partitions count only if one has records of that time. Annotations can describe the partitions.
        let used = partitions.iter().rposition(|it| it.newest_ms.is_some()).map_or(0, |index| index + 1);
        let layout = versions.iter().find(|it| it.topic().partitions.len() >= used).unwrap_or(last).topic();
        partitions.truncate(layout.partitions.len());
        let (versions, annotations) = (versions.to_vec(), layout.annotations.clone());
        Ok(TopicState { versions, annotations, partitions, groups: Groups::new(), is_rewound })
    }

    /// The entry that provides the settings.
    pub(super) fn topic(&self) -> &Topic {
        self.versions[0].topic()
    }

    /// The entry's settings. Those that describe ids also cover the records of later runs.
    pub(super) fn settings(&self) -> BTreeMap<String, String> {
        let mut settings = self.topic().settings.clone();
        settings.retain(|name, _| !ids::is_maintained(name));

        let with_ids =
            self.versions.iter().map(Version::topic).filter(|it| it.settings.contains_key(ids::SINCE));
        let mut routes = BTreeSet::new();
        for topic in with_ids {
            settings.insert(ids::SINCE.to_owned(), ids::ALWAYS.to_owned());
            routes.insert(route(topic, topic.partitions.len()));
            let earlier = topic.settings.get(ids::ROUTES).into_iter().flat_map(|value| ids::routes(value));
            routes.extend(earlier.map(str::to_owned));
        }

        // A larger count belongs to a later time.
        let is_restored = |route: &String| {
            route.split_once('/').and_then(|(_, count)| count.parse::<usize>().ok())
                <= Some(self.partitions.len())
        };
        routes.retain(is_restored);
        routes.remove(&route(self.topic(), self.partitions.len()));
        if !routes.is_empty() {
            settings.insert(ids::ROUTES.to_owned(), Vec::from_iter(routes).join(","));
        }
        settings
    }

    /// The values of the settings that the entry does not list.
    pub(super) fn defaults(&self) -> &BTreeMap<String, String> {
        &self.versions[0].run.defaults
    }

    /// The end of a partition when the last run before the time began; 0 if there is no such run.
    pub(super) fn end_before(&self, history: &History, partition: usize) -> i64 {
        let has_base = !history.is_later(&self.versions[0].run);
        self.topic().high_watermarks.get(partition).filter(|_| has_base).copied().unwrap_or(0)
    }

    /// Takes each offset from the oldest run that has one, and returns the groups that are reset instead.
    fn set_groups(&mut self, history: &History, allows_later: bool) -> BTreeSet<String> {
        let mut reset = BTreeSet::new();
        for version in &self.versions {
            for (group, offsets) in &version.topic().groups {
                for (&partition, committed) in offsets {
                    let Some(extent) = self.partitions.get(partition.unsigned_abs() as usize) else {
                        continue;
                    };
                    let committed_ms = committed.committed_ms.unwrap_or(i64::MAX).min(version.run.time_ms);
                    let is_later = history.until.is_some_and(|until| committed_ms > until.time_ms);
                    // Later offsets will belong to new records.
                    let mut offset = committed.offset.min(extent.end);
                    if version.run.no_records {
                        // A consumer below the log start might skip to the end.
                        offset = offset.max(extent.start);
                    }
                    self.groups.entry(group.clone()).or_default().entry(partition).or_insert_with(|| {
                        if is_later && !allows_later && offset > extent.start {
                            reset.insert(format!("group {group:?}"));
                            return GroupOffset::at(extent.start);
                        }
                        GroupOffset { offset, ..committed.clone() }
                    });
                }
            }
        }
        reset
    }
}

/// How an entry's partitioner maps keys to this many partitions, as an element of `dedup.routes`.
fn route(topic: &Topic, partitions: usize) -> String {
    format!("{}/{partitions}", topic.settings.get("key.partitioner").map_or("murmur2", String::as_str))
}

/// What the runs around the time leave open about a topic.
fn uncertainty(history: &History, versions: &[Version]) -> Option<String> {
    let (first, run) = (versions[0].topic(), versions[0].run.run);
    if history.is_later(&versions[0].run) {
        return Some(format!(
            "no run from before that time has it, so it gets the settings of run {run}, and lacks any records that \
             were deleted before that run"
        ));
    }
    let Some(next) = versions.get(1) else {
        return (run < history.run())
            .then(|| format!("run {run} is the last one that has it, so later records are missing"));
    };
    let (before, after) = (&first.settings, &next.topic().settings);
    let keys = before.keys().chain(after.keys());
    let keys = keys.filter(|key| before.get(*key) != after.get(*key) && !ids::is_maintained(key));
    let changed = Vec::from_iter(keys.map(String::as_str).collect::<BTreeSet<_>>()).join(", ");
    (!changed.is_empty()).then(|| {
        format!(
            "{changed} changed between runs {run} and {}; it gets the settings of run {run}",
            next.run.run
        )
    })
}

/// Sets the group offsets of the topics, and returns their queues.
///
/// A position from after the time is used only if no other topic is rewound, since that one may lose the consumer's results.
pub(super) fn positions(
    history: &History,
    topics: &mut BTreeMap<String, TopicState>,
    warnings: &mut Vec<String>,
) -> BTreeMap<String, Queue> {
    let rewound = topics.values().filter(|state| state.is_rewound).count();
    let (mut reset, mut allows_later) = (BTreeSet::new(), BTreeMap::new());
    for state in topics.values_mut() {
        let allowed = rewound == usize::from(state.is_rewound);
        reset.extend(state.set_groups(history, allowed));
        allows_later.insert(state.topic().id.clone(), allowed);
    }
    let Some(until) = history.until else { return history.latest.queues.clone() };
    let runs = topics.values().flat_map(|state| &state.versions).map(|version| &version.run);
    let runs: BTreeMap<_, _> =
        runs.chain([&history.base, &history.latest]).map(|it| (it.run, &**it)).collect();
    let queues = queues::at_time(runs.into_values(), until.time_ms, &allows_later, &mut reset);
    warnings.extend(reset.iter().map(|name| {
        format!("{name} begins at the log start in partitions for which no run has its position of that time")
    }));
    queues
}
