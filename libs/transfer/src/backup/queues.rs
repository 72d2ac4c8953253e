//! Queues: their form in a backup, and how they are read from a cluster.

mod delayed;
mod restore;

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::Admin;
use caudal_client::administration::queues::{QueueDescription, QueueOffset};
use caudal_client::administration::topics::TopicId;
use caudal_proto::delay::{FORWARD_TO, waiting_topic};
use serde::{Deserialize, Serialize};

pub(super) use self::delayed::finish_moved_records;
pub(super) use self::restore::{PlannedQueue, plan};
use super::create::{MIGRATION_STATE, unless_deleted};
use super::limits::CONSUMERS;
use super::manifest::{Manifest, Topic};
use crate::queues::{PARKED_OWNER, PARKED_PUSH_ENDPOINT, PUSH_ENDPOINT, REDRIVE, list};
use crate::tasks::concurrently;

const PUSH_NO_WRAPPER: &str = "pubsub.push.no_wrapper";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Queue {
    /// Distinguishes the queue from an earlier one of the same name.
    created_ms: i64,
    share_group: bool,
    settings: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    /// By topic id and partition. A partition that is missing has no finished records.
    topics: BTreeMap<String, BTreeMap<i32, Progress>>,
    #[serde(default)]
    push_url_omitted: bool,
    /// Release 0.3.0 did not report it.
    #[serde(default)]
    owner: Option<String>,
}

impl Queue {
    /// Any part of a URL can be its secret.
    pub(super) fn omit_push_url(&mut self) {
        self.push_url_omitted |= self.annotations.remove(PUSH_ENDPOINT).is_some();
        self.annotations.remove(PUSH_NO_WRAPPER);
    }

    /// What [`Queue::hold_back`] needs of an earlier state.
    pub(super) fn progress_only(&self) -> Queue {
        let mut queue = Queue { settings: BTreeMap::new(), ..self.clone() };
        queue.annotations.retain(|name, _| name == REDRIVE);
        queue
    }

    /// Keeps only the progress that the queue had already made in an earlier state.
    pub(super) fn hold_back(&mut self, earlier: Option<&Queue>) {
        let (earlier, none) = (earlier.filter(|it| it.created_ms == self.created_ms), Progress::default());
        for (id, partitions) in &mut self.topics {
            for (partition, progress) in partitions {
                let before = earlier.and_then(|it| it.topics.get(id)?.get(partition));
                *progress = progress.intersection(before.unwrap_or(&none));
            }
        }
        self.annotations.remove(REDRIVE);
        let redriven = earlier.and_then(|it| it.annotations.get(REDRIVE));
        self.annotations.extend(redriven.map(|offsets| (REDRIVE.to_owned(), offsets.clone())));
    }
}

/// The progress of the forwarding queue whose waiting topic this is; `None` for any other topic.
fn waiting_progress<'a>(
    queues: &'a BTreeMap<String, Queue>,
    topic: &Topic,
) -> Option<&'a BTreeMap<i32, Progress>> {
    let queue = queues.get(topic.name.strip_suffix(&waiting_topic(""))?)?;
    queue.topics.get(&topic.id).filter(|_| queue.settings.contains_key(FORWARD_TO))
}

/// The offset below which all records have moved on from a partition of a waiting topic, so that its queue trims them.
/// It is 0 for any other topic.
pub(super) fn moved_on_to(queues: &BTreeMap<String, Queue>, topic: &Topic, partition: i32) -> i64 {
    let progress = waiting_progress(queues, topic).and_then(|partitions| partitions.get(&partition));
    progress.map_or(0, |progress| progress.offset)
}

pub(super) fn is_waiting_topic(queues: &BTreeMap<String, Queue>, topic: &Topic) -> bool {
    waiting_progress(queues, topic).is_some()
}

/// Replaces the progress in the topic `partial` with that of the previous run in the topic `id`.
pub(super) fn keep_previous(
    queues: &mut BTreeMap<String, Queue>,
    previous: &BTreeMap<String, Queue>,
    id: &str,
    partial: &str,
) {
    for (name, earlier) in previous {
        let Some(progress) = earlier.topics.get(id) else { continue };
        let queue = queues
            .entry(name.clone())
            .or_insert_with(|| Queue { topics: BTreeMap::new(), ..earlier.clone() });
        queue.topics.remove(partial);
        queue.topics.insert(id.to_owned(), progress.clone());
    }
}

/// The queues at a time, from runs in ascending order. `allows_later` says for the id of each restored topic whether progress
/// from after the time may be used. Queues that lose such progress are added to `reset`.
pub(super) fn at_time<'a>(
    runs: impl Iterator<Item = &'a Manifest>,
    time_ms: i64,
    allows_later: &BTreeMap<String, bool>,
    reset: &mut BTreeSet<String>,
) -> BTreeMap<String, Queue> {
    let mut queues: BTreeMap<String, Queue> = BTreeMap::new();
    for run in runs {
        if run.time_ms <= time_ms {
            queues.extend(run.queues.clone());
            continue;
        }
        for (name, later) in &run.queues {
            let known = queues.get(name).map(|it| it.created_ms);
            let is_new = known != Some(later.created_ms);
            // If the topic was recreated too and the old one is restored, so is the old queue.
            let is_restored = later.topics.keys().any(|id| allows_later.contains_key(id));
            if is_new && known.is_some() && (later.created_ms > time_ms || !is_restored) {
                continue;
            }
            if is_new {
                queues.remove(name);
            }
            let queue = queues.entry(name.clone()).or_insert_with(|| later.clone());
            for (id, progress) in &later.topics {
                let Some(allowed) = allows_later.get(id) else { continue };
                if is_new || !queue.topics.contains_key(id) {
                    // A forwarding queue writes to its own waiting topic, which loses those records if it is rewound.
                    let is_waiting =
                        run.topics.iter().any(|it| it.id == *id && is_waiting_topic(&run.queues, it));
                    let is_allowed = *allowed && (!is_waiting || allows_later.values().all(|it| *it));
                    let is_reset = !is_allowed && progress.values().any(|it| *it != Progress::default());
                    reset.extend(is_reset.then(|| format!("queue {name:?}")));
                    queue
                        .topics
                        .insert(id.clone(), if is_reset { BTreeMap::new() } else { progress.clone() });
                }
            }
        }
    }
    // The restore may cut off the redriven copies.
    queues.values_mut().for_each(|queue| drop(queue.annotations.remove(REDRIVE)));
    queues
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Progress {
    /// The first unfinished offset.
    offset: i64,
    /// The first and last offset of each later span that is finished.
    finished: Vec<(i64, i64)>,
}

impl Progress {
    fn is_finished(&self, offset: i64) -> bool {
        let next = self.finished.partition_point(|(_, last)| *last < offset);
        offset < self.offset || self.finished.get(next).is_some_and(|(first, _)| *first <= offset)
    }

    /// What is finished in both. A seek may have moved a queue backwards.
    fn intersection(&self, other: &Progress) -> Progress {
        let spans = |it: &Progress| [&[(0, it.offset - 1)], &it.finished[..]].concat().into_iter().peekable();
        let (mut ours, mut theirs) = (spans(self), spans(other));
        let mut both = Progress { offset: self.offset.min(other.offset), finished: Vec::new() };
        while let (Some(&a), Some(&b)) = (ours.peek(), theirs.peek()) {
            let (first, last) = (a.0.max(b.0), a.1.min(b.1));
            if both.offset <= first && first <= last {
                both.finished.push((first, last));
            }
            (if a.1 < b.1 { &mut ours } else { &mut theirs }).next();
        }
        both
    }

    /// The position in a partition that was restored up to `end`. Later offsets will belong to new records.
    fn position(&self, topic: &str, partition: i32, end: i64) -> QueueOffset {
        let spans = self.finished.iter().filter(|(first, _)| *first < end);
        QueueOffset::new(topic, partition, self.offset.min(end))
            .finished(spans.map(|&(first, last)| first..=last.min(end - 1)))
    }
}

/// Reads the queues of these topics, and the share groups that have only settings so far. Also returns warnings.
pub(super) async fn export(
    admin: &Admin,
    selected: &BTreeMap<TopicId, String>,
) -> Result<(BTreeMap<String, Queue>, Vec<String>), caudal_client::Error> {
    let requests = list(admin).await?.into_iter().map(|QueueDescription { queue: listed, .. }| async move {
        let mut warnings = Vec::from_iter(partly_selected(&listed, selected));
        let is_wanted = listed.topics.iter().any(|topic| selected.contains_key(&topic.topic_id))
            || (listed.share_group && listed.topics.is_empty());
        if is_wanted && let Some(description) = unless_deleted(admin.export_queue(&listed.name).await)? {
            let inexact = description.findings.iter().filter(|it| it.kind == "inexact_position");
            warnings.extend(inexact.map(|it| format!("queue {:?}: {}", listed.name, it.message)));
            return Ok((Some((listed.name, entry(description))), warnings));
        }
        Ok::<_, caudal_client::Error>((None, warnings))
    });

    let (queues, warnings): (Vec<_>, Vec<_>) = concurrently(CONSUMERS, requests).await?.into_iter().unzip();
    Ok((queues.into_iter().flatten().collect(), warnings.concat()))
}

/// A warning if a run has only some of the topics through which a queue forwards delayed records.
fn partly_selected(
    queue: &caudal_client::administration::queues::Queue,
    selected: &BTreeMap<TopicId, String>,
) -> Option<String> {
    let target = queue.forward_target()?;
    let topics = queue.topics.iter().filter(|it| !it.deleted).map(|it| it.topic.as_str()).chain([target]);
    let (present, missing): (Vec<&str>, Vec<&str>) =
        topics.partition(|topic| selected.values().any(|name| name == topic));
    (!present.is_empty() && !missing.is_empty()).then(|| {
        format!(
            "the backup lacks delayed records of queue {:?}: also select {}",
            queue.timer_of().unwrap_or(&queue.name),
            missing.join(", ")
        )
    })
}

fn entry(QueueDescription { queue, partitions, .. }: QueueDescription) -> Queue {
    let mut topics: BTreeMap<String, BTreeMap<i32, Progress>> = queue
        .topics
        .iter()
        .filter(|it| !it.deleted)
        .map(|it| (it.topic_id.to_string(), BTreeMap::new()))
        .collect();
    for partition in partitions {
        if let Some(topic) = topics.get_mut(&partition.topic_id.to_string()) {
            let finished = partition.finished.into_iter().map(std::ops::RangeInclusive::into_inner).collect();
            topic.insert(partition.partition, Progress { offset: partition.start_offset, finished });
        }
    }
    let caudal_client::administration::queues::Queue {
        created_ms,
        share_group,
        settings,
        mut annotations,
        owner,
        ..
    } = queue;
    // The queue of a standby is restored as an ordinary one.
    if let Some(url) = annotations.remove(PARKED_PUSH_ENDPOINT) {
        annotations.insert(PUSH_ENDPOINT.to_owned(), url);
    }
    let owner = annotations.remove(PARKED_OWNER).or(owner);
    annotations.retain(|name, _| !name.starts_with(MIGRATION_STATE));
    Queue { created_ms, share_group, settings, annotations, topics, push_url_omitted: false, owner }
}

#[test]
fn exactly_the_finished_offsets_below_the_end_stay_finished() {
    let progress = Progress { offset: 2, finished: vec![(3, 5), (7, 7)] };
    for end in 0..10 {
        let position = progress.position("t", 0, end);
        assert!(position.finished.iter().all(|span| !span.is_empty()), "{position:?}");
        let finished: Vec<i64> =
            (0..position.offset).chain(position.finished.into_iter().flatten()).collect();
        let expected: Vec<i64> = [0, 1, 3, 4, 5, 7].into_iter().filter(|offset| *offset < end).collect();
        assert_eq!(finished, expected, "end {end}");
    }
}

#[test]
fn an_intersection_has_the_offsets_that_are_finished_in_both() {
    let progress = |bits: u8| {
        let offset = i64::from(bits.trailing_ones());
        let finished: Vec<i64> = (offset..8).filter(|at| (bits >> at) & 1 == 1).collect();
        let spans = finished.chunk_by(|a, b| a + 1 == *b).map(|span| (span[0], span[span.len() - 1]));
        Progress { offset, finished: spans.collect() }
    };
    for (a, b) in (0..64).flat_map(|a| (0..64).map(move |b| (a, b))) {
        assert_eq!(progress(a).intersection(&progress(b)), progress(a & b), "{a:b} {b:b}");
    }
}
