//! Keeps the positions of groups and queues in a run from being ahead of its records.
//!
//! Any consumer may have written its results to any partition. So positions are valid only together with all records up to
//! the high watermarks that were read after them. If an open transaction or damage withholds some of those, a run stores older
//! positions.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Error;
use super::damaged::Damaged;
use super::directory::Backup;
use super::manifest::{GroupOffset, Groups, Manifest, Warning};
use super::queues::Queue;
use crate::transactions::OpenTransactions;

/// Which positions a run has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Positions {
    /// Those at its beginning. Release 0.3 stored these even if the run lacked records.
    #[default]
    Current,
    Omitted,
    /// Those of the run `from`, or else the log starts.
    HeldBack {
        from: Option<u64>,
        /// Newer ones for a later run. Without them, positions would never advance while transactions overlap.
        pending: Snapshot,
    },
}

/// Positions, and the records that they require.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Snapshot {
    run: Option<u64>,
    time_ms: i64,
    /// By topic id and partition.
    ends: BTreeMap<String, Vec<i64>>,
    /// By topic id.
    groups: BTreeMap<String, Groups>,
    queues: BTreeMap<String, Queue>,
}

/// A partition that a run has not copied up to its high watermark.
pub(super) struct Blocked {
    topic: String,
    id: String,
    partition: i32,
    end: i64,
    /// Otherwise the cause is an open transaction.
    is_damaged: bool,
}

impl Blocked {
    pub(super) fn all(manifest: &Manifest, damaged: &[Damaged]) -> Vec<Blocked> {
        let mut blocked = Vec::new();
        for topic in &manifest.topics {
            for ((partition, entry), high_watermark) in
                (0..).zip(&topic.partitions).zip(&topic.high_watermarks)
            {
                if entry.end < *high_watermark {
                    let (topic, id) = (topic.name.clone(), topic.id.clone());
                    let is_damaged = damaged.iter().any(|it| it.topic == topic && it.partition == partition);
                    blocked.push(Blocked { topic, id, partition, end: entry.end, is_damaged });
                }
            }
        }
        blocked
    }

    /// `None` for a damaged partition, which has its own warning.
    pub(super) fn warning(&self, open: &OpenTransactions) -> Option<Warning> {
        let Blocked { topic, partition, end, .. } = self;
        let ids: Vec<String> = open.ids(topic, *partition).iter().map(|id| format!("{id:?}")).collect();
        let which = match ids.is_empty() {
            true => "it has ended since, or this user may not describe it".to_owned(),
            false => format!("transactional id {}", ids.join(", ")),
        };
        let text = format!(
            "partition {partition} of topic {topic:?}: the backup ends at offset {end}, where an open transaction \
             begins ({which})"
        );
        (!self.is_damaged).then(|| Warning { topic: Some(topic.clone()), text })
    }
}

impl Snapshot {
    /// The positions that a restore of this run sets.
    fn of(manifest: &Manifest) -> Snapshot {
        let (mut run, mut ends) = (Some(manifest.run), BTreeMap::new());
        for topic in manifest.topics.iter().filter(|topic| !topic.high_watermarks.is_empty()) {
            let mut required = topic.high_watermarks.clone();
            if let Positions::HeldBack { from, .. } = manifest.positions {
                (run, required) = (from, topic.partitions.iter().map(|entry| entry.end).collect());
            }
            ends.insert(topic.id.clone(), required);
        }
        Snapshot {
            run,
            time_ms: manifest.time_ms,
            ends,
            groups: manifest.topics.iter().map(|it| (it.id.clone(), it.groups.clone())).collect(),
            queues: manifest.queues.iter().map(|(name, it)| (name.clone(), it.progress_only())).collect(),
        }
    }

    /// Whether these positions require none of the records that are withheld.
    fn is_covered(&self, blocked: &[Blocked], open: &OpenTransactions) -> bool {
        blocked.iter().all(|it| match self.ends.get(&it.id) {
            Some(ends) => ends.get(it.partition.unsigned_abs() as usize).is_none_or(|end| *end <= it.end),
            // The topic is newer or was not selected, or release 0.3 wrote the run.
            None => {
                !it.is_damaged
                    && open.oldest_ms(&it.topic, it.partition).is_some_and(|began| began > self.time_ms)
            }
        })
    }
}

/// Replaces the positions of a new run with the newest ones that its records cover.
pub(super) fn hold_back(
    backup: &Backup,
    manifest: &mut Manifest,
    blocked: &[Blocked],
    open: &OpenTransactions,
) -> Result<(), Error> {
    let (mut pending, mut covered) = (Snapshot::of(manifest), None);
    let runs = if manifest.run > 1 { backup.runs()? } else { Vec::new() };
    for run in runs.into_iter().rev() {
        let earlier = match backup.manifest(Some(run)) {
            Err(Error::Damaged { .. }) => continue,
            earlier => earlier?,
        };
        let mut candidate = Snapshot::of(&earlier);
        match earlier.positions {
            Positions::Omitted => continue,
            Positions::Current => {}
            Positions::HeldBack { pending: older, .. } if older.is_covered(blocked, open) => {
                candidate = older
            }
            // The oldest pending positions are the first to be covered.
            Positions::HeldBack { pending: older, .. } => pending = older,
        }
        if candidate.is_covered(blocked, open) {
            covered = Some(candidate);
            break;
        }
    }
    limit(manifest, covered.as_ref());
    let from = covered.and_then(|snapshot| snapshot.run);
    manifest.positions = Positions::HeldBack { from, pending };
    let which = from.map_or("the log start".to_owned(), |run| format!("those of run {run}"));
    let (damaged, blocked): (Vec<_>, Vec<_>) = blocked.iter().partition(|it| it.is_damaged);
    if !damaged.is_empty() {
        manifest.warn(None, format!(
            "damaged partitions hold the positions of all groups and queues back at {which}, so restored consumers receive \
             later records again"
        ));
    }
    if blocked.is_empty() {
        return Ok(());
    }
    let ids: BTreeSet<&str> = blocked.iter().flat_map(|it| open.ids(&it.topic, it.partition)).collect();
    let ids = Vec::from_iter(ids.iter().map(|id| format!(" {id:?}"))).join(",");
    manifest.warn(None, format!(
        "open transactions{ids} hold the positions of groups and queues back at {which}, so restored consumers receive \
         later records again; see `caudal transaction list`, or increase --wait"
    ));
    Ok(())
}

fn limit(manifest: &mut Manifest, covered: Option<&Snapshot>) {
    for topic in &mut manifest.topics {
        for (group, offsets) in &mut topic.groups {
            for (partition, current) in offsets {
                // Without an offset within the log, a consumer might skip to the end.
                let start = topic.partitions[partition.unsigned_abs() as usize].start;
                let earlier = covered.and_then(|it| it.groups.get(&topic.id)?.get(group)?.get(partition));
                let earlier =
                    earlier.filter(|it| it.offset >= start).cloned().unwrap_or(GroupOffset::at(start));
                if earlier.offset < current.offset {
                    *current = earlier;
                }
            }
        }
    }
    for (name, queue) in &mut manifest.queues {
        queue.hold_back(covered.and_then(|it| it.queues.get(name)));
    }
}
