//! The log start offsets and group offsets of a topic at the time to which it is restored.

use std::collections::BTreeMap;

use super::Error;
use super::directory::Backup;
use super::manifest::{GroupOffset, Manifest, Topic};

/// The state of a topic, apart from its records.
pub(super) struct TopicState {
    /// By partition; `None` for the first offset of the copy.
    pub(super) starts: Vec<Option<i64>>,
    pub(super) groups: BTreeMap<String, BTreeMap<i32, GroupOffset>>,
}

impl TopicState {
    /// The last run up to `restored` that began by this time, or else the first run.
    pub(super) fn run_before(backup: &Backup, restored: &Manifest, time_ms: i64) -> Result<Manifest, Error> {
        let mut manifest = restored.clone();
        for run in backup.runs()?.into_iter().rev().filter(|run| *run < restored.run) {
            if manifest.time_ms <= time_ms {
                break;
            }
            manifest = backup.manifest(Some(run))?;
        }
        Ok(manifest)
    }

    /// The state in the topic's own run.
    pub(super) fn latest(topic: &Topic) -> TopicState {
        let starts = topic.partitions.iter().map(|entry| Some(entry.start)).collect();
        TopicState { starts, groups: topic.groups.clone() }
    }

    /// The state in an earlier run. Offsets that it lacks stay as they are: a consumer without one might skip to the end.
    pub(super) fn rewound(
        topic: &Topic,
        run: u64,
        earlier: Option<&Topic>,
        warnings: &mut Vec<String>,
    ) -> TopicState {
        let mut state =
            TopicState { starts: vec![None; topic.partitions.len()], groups: topic.groups.clone() };
        let Some(earlier) = earlier.filter(|it| it.partitions.len() <= topic.partitions.len()) else {
            return state;
        };
        for (partition, (before, entry)) in earlier.partitions.iter().zip(&topic.partitions).enumerate() {
            if before.copy == entry.copy {
                state.starts[partition] = Some(before.start);
            } else {
                warnings.push(format!(
                    "partition {partition} of topic {:?} was copied again after run {run}, so records that had been \
                     deleted by then are missing; --run {run} restores the earlier copy",
                    topic.name
                ));
            }
        }
        for (group, offsets) in &earlier.groups {
            state.groups.entry(group.clone()).or_default().extend(offsets.clone());
        }
        state
    }
}
