//! Finds out what planned changes of topics destroy, and asks for confirmation.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::Admin;
use caudal_client::administration::topics::{ConfigChange, TopicDescription, TopicId};
use caudal_display::topic_change::{
    AgeSearch, Contents, Loss, PartitionContents, SettingsChange, exceeds_estimate, moved_keys,
};

use super::readers::Readers;
use crate::clock;
use crate::concurrency::concurrently;
use crate::confirm::{confirm, has_terminal, outdated};
use crate::context::tell;
use crate::failure::Failure;

/// Topics that get partitions at the same time. Each request waits for its new leaders, which must fit in the timeout.
pub(super) const CONCURRENT_TOPICS: usize = 32;

/// A valid change of one topic.
pub(super) struct Planned<'a> {
    pub(super) name: &'a str,
    /// `None` if it could not be described.
    pub(super) topic: Option<&'a TopicDescription>,
    pub(super) changes: &'a [ConfigChange],
    /// The keys that are reset only because a file omits them.
    pub(super) omitted: Vec<String>,
    pub(super) adds_partitions: bool,
}

impl Planned<'_> {
    /// The topic's settings before and after the changes of the selected keys.
    fn change(&self, is_selected: impl Fn(&String) -> bool) -> SettingsChange {
        let mut change = settings(self.topic);
        for ConfigChange { key, before, after, .. } in self.changes.iter().filter(|it| is_selected(&it.key)) {
            change.alter(key, before, after);
        }
        change
    }

    /// Nobody has written such a limit down, so it needs confirmation even if no record exceeds it yet.
    fn lowered_by_omission(&self) -> Option<String> {
        let limits = self.change(|key| self.omitted.contains(key)).limits();
        let is_lowered = !limits.is_empty() && self.change(|_| true).retains_less();

        is_lowered.then(|| format!("topic {} {limits}, because the file omits its own setting", self.name))
    }
}

#[derive(Default)]
pub(super) struct Warnings {
    /// By topic.
    messages: BTreeMap<String, Vec<String>>,
    /// The number of records that each topic is estimated to lose.
    losses: BTreeMap<String, u64>,
}

impl Warnings {
    pub(super) fn add(&mut self, topic: &str, messages: impl IntoIterator<Item = String>) {
        for message in messages {
            self.messages.entry(topic.to_owned()).or_default().push(message);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn take(&mut self, topic: &str) -> Vec<String> {
        self.messages.remove(topic).unwrap_or_default()
    }

    /// Prints a message that applies to several topics only once.
    pub(super) fn print(&self) {
        let mut printed = BTreeSet::new();
        for message in self.messages.values().flatten() {
            if printed.insert(message) {
                tell(&format!("warning: {message}"));
            }
        }
    }

    /// Prints the warnings, and asks for confirmation if there are any.
    pub(super) async fn confirm(
        &self,
        admin: &Admin,
        planned: &[Planned<'_>],
        question: &str,
        yes: bool,
    ) -> Result<(), Failure> {
        self.print();
        if yes || self.is_empty() {
            return Ok(());
        }

        let names: Vec<&str> = planned.iter().map(|planned| planned.name).collect();
        ask(admin, &names, question).await?;
        self.check_losses(admin, planned).await
    }

    /// Fails if a topic would now lose more than these warnings have said.
    pub(super) async fn check_losses(&self, admin: &Admin, planned: &[Planned<'_>]) -> Result<(), Failure> {
        for (planned, (loss, _)) in planned.iter().zip(judge_topics(admin, planned).await) {
            let confirmed = self.losses.get(planned.name).copied().unwrap_or(0);
            if let Some(loss) = loss.filter(|loss| exceeds_estimate(loss.records, confirmed)) {
                return Err(outdated(&format!("the loss has grown since the question ({})", loss.text)));
            }
        }
        Ok(())
    }
}

/// Asks for confirmation. The answer may take long, and does not count for a topic that was created again in the meantime.
pub(super) async fn ask(admin: &Admin, names: &[&str], question: &str) -> Result<(), Failure> {
    if !has_terminal() {
        return confirm(question, false);
    }
    let before = topic_ids(admin).await?;
    confirm(question, false)?;

    let after = topic_ids(admin).await?;
    match names.iter().find(|name| before.get(**name) != after.get(**name)) {
        Some(name) => Err(outdated(&format!("topic {name} was deleted or created since the question"))),
        None => Ok(()),
    }
}

async fn topic_ids(admin: &Admin) -> Result<BTreeMap<String, TopicId>, Failure> {
    Ok(admin.list_topics(false).await?.into_iter().map(|topic| (topic.name, topic.id)).collect())
}

/// Those of the topics that can be described. The change itself reports why the others cannot.
pub(super) async fn describe(admin: &Admin, names: &[&str]) -> BTreeMap<String, TopicDescription> {
    let described = admin.describe_topics(names).await.unwrap_or_default();
    described.into_iter().filter_map(|(name, topic)| Some((name, topic.ok()?))).collect()
}

pub(super) fn is_compacted(topic: &TopicDescription) -> bool {
    settings(Some(topic)).involves_compaction()
}

/// What the changes destroy, and what the readers of the topics lose. A failed lookup is a warning too.
pub(super) async fn judge(admin: &Admin, planned: &[Planned<'_>]) -> Warnings {
    let mut warnings = Warnings::default();
    let mut losses = Vec::new();
    for (planned, (loss, moved)) in planned.iter().zip(judge_topics(admin, planned).await) {
        warnings.add(planned.name, moved);
        warnings.add(planned.name, planned.change(|_| true).weaker_validation(planned.name));
        match loss {
            Some(loss) => {
                warnings.add(planned.name, [loss.text]);
                warnings.losses.insert(planned.name.to_owned(), loss.records);
                losses.push((planned.name, loss.new_starts));
            }
            None => warnings.add(planned.name, planned.lowered_by_omission()),
        }
    }

    losses.retain(|(_, new_starts)| !new_starts.is_empty());
    let names: Vec<&str> = losses.iter().map(|(name, _)| *name).collect();
    let readers = Readers::find(admin, &names).await;
    for (name, new_starts) in losses {
        warnings.add(name, readers.of_trim(name, &new_starts));
    }
    warnings
}

async fn judge_topics(admin: &Admin, planned: &[Planned<'_>]) -> Vec<(Option<Loss>, Option<String>)> {
    concurrently(planned.iter().map(|planned| judge_topic(admin, planned))).await
}

/// The records that one topic loses, and the warning that its keys move.
async fn judge_topic(admin: &Admin, planned: &Planned<'_>) -> (Option<Loss>, Option<String>) {
    let change = planned.change(|_| true);
    if !change.retains_less() && !planned.adds_partitions {
        return (None, None);
    }

    let contents = match planned.topic {
        Some(topic) => {
            contents(admin, topic, change.retained_since(clock::wall_ms())).await.unwrap_or_default()
        }
        None => Contents::default(),
    };
    let moved = moved_keys(planned.name, change.involves_compaction(), &contents);
    (change.loss(planned.name, &contents), moved.filter(|_| planned.adds_partitions))
}

fn settings(topic: Option<&TopicDescription>) -> SettingsChange {
    let entries = topic.into_iter().flat_map(|topic| &topic.configs);
    SettingsChange::new(entries.map(|entry| (entry.key.as_str(), entry.value.as_str())))
}

/// `None` if a lookup fails.
async fn contents(admin: &Admin, topic: &TopicDescription, since_ms: Option<i64>) -> Option<Contents> {
    let size = admin.topic_size(&topic.name).await.ok()?;
    let is_complete = size.partitions.len() == topic.partitions.len();

    let mut partitions = Vec::new();
    for partition in size.partitions {
        partitions.push(PartitionContents {
            partition: partition.partition,
            log_start: partition.log_start,
            local_start: partition.local_start,
            retained_start: partition.log_start,
            end: partition.high_watermark,
            bytes: partition.bytes,
        });
    }

    if let Some(since_ms) = since_ms {
        let mut search = AgeSearch::new(&mut partitions, since_ms);
        while let probes @ [_, ..] = &search.probes()[..] {
            for (partition, time) in admin.list_append_times(&topic.name, probes).await.ok()? {
                search.report(partition, time.ok()?);
            }
        }
    }
    Some(Contents { records: size.records, partitions, is_complete })
}
