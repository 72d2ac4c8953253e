//! Queues: their form in a backup, and how they are read from a cluster.

mod restore;

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::{Admin, ErrorKind, QueueDescription, QueueOffset, TopicId};
use serde::{Deserialize, Serialize};

pub(super) use self::restore::{PlannedQueue, plan};
use super::create::unless_deleted;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Queue {
    /// Distinguishes the queue from an earlier one of the same name.
    created_ms: i64,
    share_group: bool,
    settings: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    /// By topic id and partition. A partition that is missing has no finished records.
    topics: BTreeMap<String, BTreeMap<i32, Progress>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Progress {
    /// The first unfinished offset.
    offset: i64,
    /// The first and last offset of each later span that is finished.
    finished: Vec<(i64, i64)>,
}

impl Progress {
    /// The position in a partition that was restored up to `end`. Later offsets will belong to new records.
    fn position(&self, topic: &str, partition: i32, end: i64) -> QueueOffset {
        let spans = self.finished.iter().filter(|(first, _)| *first < end);
        QueueOffset::new(topic, partition, self.offset.min(end))
            .finished(spans.map(|&(first, last)| first..=last.min(end - 1)))
    }
}

/// All queues that the user may describe. Releases before 0.3.0 have none.
async fn list(admin: &Admin) -> Result<Vec<caudal_client::Queue>, caudal_client::Error> {
    let mut list = match admin.list_queues(false).await {
        Err(error) if error.kind() == ErrorKind::Unsupported => return Ok(Vec::new()),
        list => list?,
    };
    list.errors.pop().map_or(Ok(list.queues.into_iter().map(|it| it.queue).collect()), Err)
}

/// Reads the queues of these topics, and the share groups that have only settings so far.
pub(super) async fn export(
    admin: &Admin,
    selected: &BTreeSet<TopicId>,
) -> Result<BTreeMap<String, Queue>, caudal_client::Error> {
    let mut queues = BTreeMap::new();
    for listed in list(admin).await? {
        let is_wanted = listed.topics.iter().any(|topic| selected.contains(&topic.topic_id))
            || (listed.share_group && listed.topics.is_empty());
        if is_wanted
            && let Some(description) = unless_deleted(admin.describe_queue_with_finished(&listed.name).await)?
        {
            queues.insert(listed.name, entry(description));
        }
    }
    Ok(queues)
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
    let caudal_client::Queue { created_ms, share_group, settings, annotations, .. } = queue;
    Queue { created_ms, share_group, settings, annotations, topics }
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
