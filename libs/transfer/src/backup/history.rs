//! Finds the runs that a restore needs: one run, or those around a point in time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Error;
use super::directory::Backup;
use super::limits::OMITTED_RUNS;
use super::manifest::{Manifest, Topic};

/// The point in time to which topics are restored. Both values are milliseconds since the epoch.
#[derive(Debug, Clone, Copy)]
pub struct Until {
    /// The point in time.
    pub time_ms: i64,
    /// The current time.
    pub now_ms: i64,
}

/// A topic in one run.
#[derive(Clone)]
pub(super) struct Version {
    pub(super) run: Arc<Manifest>,
    index: usize,
}

impl Version {
    pub(super) fn topic(&self) -> &Topic {
        &self.run.topics[self.index]
    }

    fn copies(&self) -> impl Iterator<Item = u32> {
        self.topic().partitions.iter().map(|entry| entry.copy)
    }
}

/// The runs that a restore reads.
pub struct History {
    pub(super) latest: Arc<Manifest>,
    /// The last run that began by the time, or else the first run.
    pub(super) base: Arc<Manifest>,
    pub(super) until: Option<Until>,
    /// By name and id, the oldest first. Only the first version of an id can be from before the time.
    topics: BTreeMap<String, BTreeMap<String, Vec<Version>>>,
    names: BTreeSet<String>,
    warnings: Vec<String>,
}

impl History {
    /// Reads a run, by default the latest one, and with `until` the runs before it back to that time.
    ///
    /// # Errors
    /// There is no such run, its manifest is damaged, or a manifest cannot be read.
    pub fn read(backup: &Backup, run: Option<u64>, until: Option<Until>) -> Result<History, Error> {
        let latest = Arc::new(backup.manifest(run)?);
        let (base, topics, names) = (Arc::clone(&latest), BTreeMap::new(), BTreeSet::new());
        let mut history =
            History { latest: Arc::clone(&latest), base, until, topics, names, warnings: Vec::new() };
        history.add(&latest, true);
        let (mut next, mut oldest) = (Arc::clone(&latest), Arc::clone(&latest));
        for run in backup.runs()?.into_iter().rev().filter(|run| *run < latest.run) {
            // A run that has only some topics says nothing about the others.
            let has_base = !history.is_later(&history.base);
            if has_base && (oldest.all_topics || history.versions().all(|it| !history.is_later(&it[0].run))) {
                break;
            }
            oldest = match backup.manifest(Some(run)) {
                Err(error @ Error::Damaged { .. }) => {
                    history.warnings.push(format!("run {run} is ignored, because {error}"));
                    continue;
                }
                manifest => Arc::new(manifest?),
            };
            history.add(&oldest, !has_base);
            if !has_base {
                next = std::mem::replace(&mut history.base, Arc::clone(&oldest));
            }
        }
        let base = Arc::clone(&history.base);
        history
            .names
            .extend([&base, &next, &latest].iter().flat_map(|run| &run.topics).map(|it| it.name.clone()));
        Ok(history)
    }

    /// The number of the newest run that is used.
    pub fn run(&self) -> u64 {
        self.latest.run
    }

    /// The names of the topics that can be restored.
    pub fn topic_names(&self) -> Vec<String> {
        self.names.iter().cloned().collect()
    }

    /// The oldest run, if even that one began after the time.
    pub fn first_run_if_later(&self) -> Option<&Manifest> {
        Some(&*self.base).filter(|run| self.is_later(run))
    }

    /// The topics that only earlier runs have, and that may still have existed, with the last run that has each.
    pub fn omitted(&self, backup: &Backup) -> BTreeMap<String, u64> {
        let runs = backup.runs().unwrap_or_default().into_iter().rev().filter(|run| *run < self.base.run);
        let mut earlier = runs.take(OMITTED_RUNS).filter_map(|run| backup.manifest(Some(run)).ok());
        let (mut omitted, mut has_all) = (BTreeMap::new(), self.base.all_topics);
        while !has_all && let Some(manifest) = earlier.next() {
            for topic in manifest.topics.iter().filter(|topic| !self.names.contains(&topic.name)) {
                omitted.entry(topic.name.clone()).or_insert(manifest.run);
            }
            has_all = manifest.all_topics;
        }
        omitted
    }

    /// What the run lacks of these topics, one line each. With all topics, that includes the topics that it omits.
    pub(super) fn gaps(&self, selected: &BTreeMap<String, String>, is_all: bool) -> Vec<String> {
        let concerns = |name: &String| selected.contains_key(name) || (is_all && !self.names.contains(name));
        let stored = self.base.warnings.iter().filter(|it| it.topic.as_ref().is_none_or(concerns));
        stored.map(|it| format!("run {}: {}", self.base.run, it.text)).collect()
    }

    /// The gaps, and the warnings about the runs themselves.
    pub(super) fn warnings(&self, selected: &BTreeMap<String, String>, is_all: bool) -> Vec<String> {
        [self.gaps(selected, is_all), self.warnings.clone()].concat()
    }

    /// Whether a run began after the time.
    pub(super) fn is_later(&self, run: &Manifest) -> bool {
        self.until.is_some_and(|until| run.time_ms > until.time_ms)
    }

    /// The versions of each topic that had this name, the oldest topic first.
    pub(super) fn named(&self, name: &str) -> Vec<&[Version]> {
        let topics = self.topics.get(name).into_iter().flat_map(BTreeMap::values);
        let mut topics: Vec<&[Version]> = topics.map(Vec::as_slice).collect();
        topics.sort_by_key(|versions| versions[0].run.run);
        topics
    }

    /// The names of all topics, by id.
    pub(super) fn names_by_id(&self) -> BTreeMap<&str, &str> {
        self.versions().map(|it| it[0].topic()).map(|it| (it.id.as_str(), it.name.as_str())).collect()
    }

    fn versions(&self) -> impl Iterator<Item = &Vec<Version>> {
        self.topics.values().flat_map(BTreeMap::values)
    }

    /// Adds a run that is older than all others.
    fn add(&mut self, run: &Arc<Manifest>, with_new_names: bool) {
        let is_later = self.is_later(run);
        for (index, topic) in run.topics.iter().enumerate() {
            let oldest = self.named(&topic.name).first().map(|versions| &versions[0]);
            if !oldest.map_or(with_new_names, |it| self.is_later(&it.run)) {
                continue;
            }
            let versions =
                self.topics.entry(topic.name.clone()).or_default().entry(topic.id.clone()).or_default();
            // A run has all files of the earlier runs with the same copies, so most manifests need not stay in memory.
            if is_later && matches!(&versions[..], [one, next, ..] if one.copies().eq(next.copies())) {
                versions.remove(0);
            }
            versions.insert(0, Version { run: Arc::clone(run), index });
        }
    }
}
