//! Restores the queues of restored topics: creates those that are missing, and gives the others their topics back.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::{Admin, QueueAlteration, QueueBuilder, QueuePosition};

use super::{Progress, Queue, list};
use crate::backup::{Error, Manifest, Queues, Topic};

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const FILTER: &str = "filter";

/// The annotation with the progress of `caudal queue redrive`: the id of the dead letter topic, a space, and offsets.
const REDRIVE: &str = "caudal.redrive";

pub(in crate::backup) struct PlannedQueue<'a> {
    pub(in crate::backup) name: &'a str,
    queue: &'a Queue,
    /// The progress in each restored topic, by the topic's name in the cluster.
    topics: BTreeMap<&'a str, BTreeMap<i32, Progress>>,
    /// The restored dead letter topic, and the offsets up to which it had been redriven.
    redriven: Option<(&'a str, &'a str)>,
    exists: bool,
}

/// Decides what happens to each queue. `restored` has the names in the cluster by topic id, and `earlier` is the run that
/// provides the progress for a point in time.
pub(in crate::backup) async fn plan<'a>(
    admin: &Admin,
    manifest: &'a Manifest,
    earlier: Option<&Manifest>,
    restored: &BTreeMap<&str, &'a str>,
    wanted: Queues,
    warnings: &mut Vec<String>,
) -> Result<Vec<PlannedQueue<'a>>, Error> {
    let mut candidates: Vec<_> = manifest
        .queues
        .iter()
        .map(|(name, queue)| PlannedQueue::new(name, queue, earlier, restored))
        .collect();
    candidates.retain(|it| !it.topics.is_empty() || (wanted == Queues::All && it.queue.topics.is_empty()));
    if candidates.is_empty() || wanted == Queues::None {
        return Ok(Vec::new());
    }
    let queues: BTreeMap<_, _> = list(admin).await?.into_iter().map(|it| (it.name.clone(), it)).collect();
    let groups: BTreeSet<_> = admin.list_groups().await?.groups.into_iter().map(|it| it.name).collect();
    let mut topics: BTreeSet<_> = admin.list_topics(false).await?.into_iter().map(|it| it.name).collect();
    topics.extend(restored.values().map(|name| (*name).to_owned()));
    let (originals, mut planned) = (manifest.by_id(), Vec::new());
    for candidate in candidates {
        let (name, queue) = (candidate.name, candidate.queue);
        let missing =
            queue.settings.get(DEAD_LETTER_TOPIC).filter(|it| !it.is_empty() && !topics.contains(*it));
        match (queues.get(name), missing) {
            (Some(existing), _) if candidate.continues(existing, &originals) => {
                planned.push(PlannedQueue { exists: true, ..candidate });
            }
            (Some(_), _) => warnings.push(format!("queue {name:?} already exists, and is left as it is")),
            (None, _) if groups.contains(name) => {
                warnings
                    .push(format!("queue {name:?} is not restored, because a consumer group has its name"));
            }
            // Without that setting, the queue would drop what it rejects.
            (None, Some(topic)) => {
                return Err(Error::DeadLetterTopic { queue: name.to_owned(), topic: topic.clone() });
            }
            (None, None) => {
                let (some, all) = (candidate.topics.len(), queue.topics.len());
                warnings.extend(
                    (some < all)
                        .then(|| format!("queue {name:?} is restored with {some} of its {all} topics")),
                );
                planned.push(candidate);
            }
        }
    }
    Ok(planned)
}

impl<'a> PlannedQueue<'a> {
    fn new(
        name: &'a str,
        queue: &'a Queue,
        earlier: Option<&Manifest>,
        restored: &BTreeMap<&str, &'a str>,
    ) -> Self {
        // A restore to a point in time may cut off the redriven copies.
        let redriven = queue.annotations.get(REDRIVE).filter(|_| earlier.is_none()).and_then(|text| {
            let (id, offsets) = text.split_once(' ')?;
            Some((*restored.get(id)?, offsets))
        });
        let earlier =
            earlier.and_then(|run| run.queues.get(name)).filter(|it| it.created_ms == queue.created_ms);
        let topics = queue.topics.iter().filter_map(|(id, latest)| {
            let progress = earlier.and_then(|earlier| earlier.topics.get(id)).unwrap_or(latest);
            Some((*restored.get(id.as_str())?, progress.clone()))
        });
        PlannedQueue { name, queue, topics: topics.collect(), redriven, exists: false }
    }

    /// Whether a queue of the cluster is this one: its topics were deleted, or an earlier restore has created it. A copy of a
    /// topic under a new name is not added to it, because its receivers would handle the records twice.
    fn continues(&self, existing: &caudal_client::Queue, originals: &BTreeMap<&str, &Topic>) -> bool {
        let listed: BTreeSet<&str> = existing.topics.iter().map(|it| it.topic.as_str()).collect();
        let own: BTreeSet<&str> = self
            .queue
            .topics
            .keys()
            .filter_map(|id| Some(originals.get(id.as_str())?.name.as_str()))
            .collect();
        let is_related = !listed.is_disjoint(&own);
        // Records that one filter has skipped are not finished for another.
        existing.setting(FILTER).unwrap_or_default()
            == self.queue.settings.get(FILTER).map_or("", String::as_str)
            && !self.topics.is_empty()
            && self.topics.keys().all(|topic| listed.contains(topic) || (is_related && own.contains(topic)))
    }

    /// `ends` has the first offset that was not restored, by topic and partition.
    pub(in crate::backup) async fn restore(
        &self,
        admin: &Admin,
        ends: &BTreeMap<&str, &[i64]>,
    ) -> Result<(), Error> {
        let (mut offsets, none) = (Vec::new(), Progress::default());
        for (topic, progress) in &self.topics {
            for (partition, end) in (0..).zip(ends[topic]) {
                offsets.push(progress.get(&partition).unwrap_or(&none).position(topic, partition, *end));
            }
        }
        let result = self.apply(admin, QueuePosition::Offsets(offsets)).await;
        result.map_err(|cause| Error::Queue { queue: self.name.to_owned(), cause })
    }

    async fn apply(&self, admin: &Admin, position: QueuePosition) -> Result<(), caudal_client::Error> {
        let topics = self.topics.keys().copied();
        if self.exists {
            topics.fold(admin.alter_queue(self.name), QueueAlteration::add_topic).apply().await?;
            return admin.seek_queue(self.name, position, false).await.map(drop);
        }
        let Queue { share_group, settings, annotations, .. } = self.queue;
        let mut annotations = annotations.clone();
        annotations.remove(REDRIVE);
        if let Some((topic, offsets)) = self.redriven {
            for (_, described) in admin.describe_topics(&[topic]).await? {
                annotations.insert(REDRIVE.to_owned(), format!("{} {offsets}", described?.id));
            }
        }
        let builder = topics.fold(admin.new_queue(self.name), QueueBuilder::topic);
        let builder = settings.iter().fold(builder, |builder, (key, value)| builder.setting(key, value));
        let builder =
            annotations.iter().fold(builder, |builder, (key, value)| builder.annotation(key, value));
        builder.share_group(*share_group).start(position).create().await.map(drop)
    }
}
