//! Restores the queues of restored topics: creates those that are missing, and gives the others their topics back.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::administration::queues::{QueueAlteration, QueueOwner, QueuePosition};
use caudal_client::administration::storage::IMPORT_SOURCE;
use caudal_client::administration::topics::NewTopic;
use caudal_client::{Admin, Client, ErrorKind, Reason};
use caudal_proto::delay::{FORWARD_TO, waiting_topic};
use caudal_proto::queue::{COPIES_CONFIG, DEAD_LETTER_TOPIC, default_dead_letter_topic};
use caudal_proto::timer::{DELAYS_ANNOTATION, TIMER_ANNOTATION, due_topic, queue_of_timer, timer_name};

use super::{Progress, Queue};
use crate::backup::groups::{self, with_retries};
use crate::backup::rewind::TopicState;
use crate::backup::{Error, Queues};
use crate::queues::{PUSH_ENDPOINT, REDRIVE, builder, list, with_owner};

pub(super) const FILTER: &str = "filter";

pub(in crate::backup) struct PlannedQueue {
    pub(in crate::backup) name: String,
    queue: Queue,
    /// The progress in each restored topic, by the topic's name in the cluster.
    topics: BTreeMap<String, BTreeMap<i32, Progress>>,
    /// The restored dead letter topic, and the offsets up to which it had been redriven.
    redriven: Option<(String, String)>,
    exists: bool,
    /// Its default dead letter topic is neither restored nor in the cluster, and is created empty.
    lacks_dead_letters: bool,
}

/// Decides what happens to each queue. By topic id, `originals` has the names in the backup, and `restored` those in the cluster.
pub(in crate::backup) async fn plan(
    client: &Client,
    saved: BTreeMap<String, Queue>,
    originals: &BTreeMap<&str, &str>,
    restored: &BTreeMap<&str, &str>,
    wanted: Queues,
    warnings: &mut Vec<String>,
) -> Result<Vec<PlannedQueue>, Error> {
    let mut candidates: Vec<_> =
        saved.into_iter().map(|(name, queue)| PlannedQueue::new(name, queue, restored)).collect();
    candidates.retain(|it| !it.topics.is_empty() || (wanted == Queues::All && it.queue.topics.is_empty()));
    if candidates.is_empty() || wanted == Queues::None {
        return Ok(Vec::new());
    }
    let admin = client.admin();
    let queues = with_retries(client, || list(&admin)).await?;
    let queues: BTreeMap<_, _> = queues.into_iter().map(|it| (it.queue.name.clone(), it.queue)).collect();
    let groups = with_retries(client, || groups::list(&admin)).await?;
    let mut topics: BTreeSet<_> = admin.list_topics(false).await?.into_iter().map(|it| it.name).collect();
    topics.extend(restored.values().map(|name| (*name).to_owned()));
    let mut planned = Vec::new();
    for candidate in candidates {
        let (name, queue) = (candidate.name.as_str(), &candidate.queue);
        let missing =
            queue.settings.get(DEAD_LETTER_TOPIC).filter(|it| !it.is_empty() && !topics.contains(*it));
        match (queues.get(name), missing) {
            (Some(existing), _) if candidate.continues(existing, originals) => {
                if (&existing.settings, existing.share_group) != (&queue.settings, queue.share_group) {
                    warnings
                        .push(format!("queue {name:?} keeps its settings, which differ from the backup's"));
                }
                planned.push(PlannedQueue { exists: true, ..candidate });
            }
            (Some(_), _) => warnings.push(format!("queue {name:?} already exists, and is left as it is")),
            (None, _) if groups.contains(name) => {
                warnings
                    .push(format!("queue {name:?} is not restored, because a consumer group has its name"));
            }
            // Without that setting, the queue would drop what it rejects.
            (None, Some(topic))
                if *topic != default_dead_letter_topic(queue_of_timer(name).unwrap_or(name)) =>
            {
                return Err(Error::DeadLetterTopic { queue: name.to_owned(), topic: topic.clone() });
            }
            (None, missing) => {
                let lacks_dead_letters = missing.is_some();
                warnings.extend(missing.map(|topic| {
                    format!("queue {name:?} is restored without the dead letters of topic {topic}")
                }));
                candidate.check_forwarding(originals, restored, &topics)?;
                let (some, all) = (candidate.topics.len(), queue.topics.len());
                warnings.extend(
                    (some < all)
                        .then(|| format!("queue {name:?} is restored with {some} of its {all} topics")),
                );
                if queue.push_url_omitted {
                    warnings.push(format!(
                        "queue {name:?} is restored as a pull subscription, because the run has no credentials: set \
                         its push endpoint again"
                    ));
                }
                planned.push(PlannedQueue { lacks_dead_letters, ..candidate });
            }
        }
    }
    Ok(planned)
}

impl PlannedQueue {
    fn new(name: String, queue: Queue, restored: &BTreeMap<&str, &str>) -> Self {
        let name_of = |id: &str| restored.get(id).map(|name| (*name).to_owned());
        let redriven = queue.annotations.get(REDRIVE).and_then(|text| {
            let (id, offsets) = text.split_once(' ')?;
            Some((name_of(id)?, offsets.to_owned()))
        });
        let topics = queue.topics.iter().filter_map(|(id, it)| Some((name_of(id)?, it.clone()))).collect();
        PlannedQueue { name, queue, topics, redriven, exists: false, lacks_dead_letters: false }
    }

    /// A forwarding queue finds its waiting topic and its target by name. Without the former it would lose the waiting records,
    /// and with renamed copies of its topics it would deliver to the original target.
    fn check_forwarding(
        &self,
        originals: &BTreeMap<&str, &str>,
        restored: &BTreeMap<&str, &str>,
        available: &BTreeSet<String>,
    ) -> Result<(), Error> {
        let is_timer = self.queue.annotations.contains_key(TIMER_ANNOTATION);
        let shown = queue_of_timer(&self.name).filter(|_| is_timer).unwrap_or(&self.name);
        let needs =
            |topic: &str| Err(Error::ForwardingTopic { queue: shown.to_owned(), topic: topic.to_owned() });
        if self.queue.annotations.contains_key(DELAYS_ANNOTATION) {
            // Without these, the queue would skip its delayed jobs. Its timer checks the other topics.
            let own = [waiting_topic(&timer_name(&self.name)), due_topic(&self.name)];
            let missing = own.iter().find(|topic| !restored.values().any(|name| *name == topic.as_str()));
            return missing.map_or(Ok(()), |topic| needs(topic));
        }
        let Some(target) = self.queue.settings.get(FORWARD_TO) else { return Ok(()) };
        for (id, original) in originals {
            let is_complete = match restored.get(id) {
                Some(name) => name == original,
                // The target may already exist in the cluster.
                None => *original == target.as_str(),
            };
            if !is_complete && (self.queue.topics.contains_key(*id) || *original == target.as_str()) {
                return needs(original);
            }
        }
        let waiting = waiting_topic(&self.name);
        if !self.topics.contains_key(&waiting) {
            return needs(&waiting);
        }
        if available.contains(target) { Ok(()) } else { needs(target) }
    }

    /// Whether a queue of the cluster is this one: its topics were deleted, or an earlier restore has created it. A copy of a
    /// topic under a new name is not added to it, because its receivers would handle the records twice.
    fn continues(
        &self,
        existing: &caudal_client::administration::queues::Queue,
        originals: &BTreeMap<&str, &str>,
    ) -> bool {
        let listed: BTreeSet<&str> = existing.topics.iter().map(|it| it.topic.as_str()).collect();
        let own: BTreeSet<&str> =
            self.queue.topics.keys().filter_map(|id| originals.get(id.as_str()).copied()).collect();
        // A share consumer that waits for its topic creates a queue without topics.
        let is_related = listed.is_empty() || !listed.is_disjoint(&own);
        // Records that one filter has skipped are not finished for another.
        existing.setting(FILTER).unwrap_or_default()
            == self.queue.settings.get(FILTER).map_or("", String::as_str)
            && !self.topics.is_empty()
            && self
                .topics
                .keys()
                .map(String::as_str)
                .all(|topic| listed.contains(topic) || (is_related && own.contains(topic)))
    }

    pub(in crate::backup) async fn restore(
        &self,
        admin: &Admin,
        topics: &BTreeMap<String, TopicState>,
    ) -> Result<(), Error> {
        let (mut offsets, none) = (Vec::new(), Progress::default());
        for (topic, progress) in &self.topics {
            for (partition, extent) in (0..).zip(&topics[topic].partitions) {
                offsets
                    .push(progress.get(&partition).unwrap_or(&none).position(topic, partition, extent.end));
            }
        }
        let result = self.apply(admin, QueuePosition::Offsets(offsets)).await;
        result.map_err(|cause| Error::Queue { queue: self.name.clone(), cause })
    }

    async fn apply(&self, admin: &Admin, position: QueuePosition) -> Result<(), caudal_client::Error> {
        let topics = self.topics.keys().map(String::as_str);
        if self.exists {
            topics.fold(admin.alter_queue(&self.name), QueueAlteration::add_topic).apply().await?;
            return admin.seek_queue(&self.name, position, false).await.map(drop);
        }
        let Queue { share_group, settings, annotations, .. } = &self.queue;
        if self.lacks_dead_letters {
            create_dead_letter_topic(admin, &settings[DEAD_LETTER_TOPIC]).await?;
        }

        let mut annotations = annotations.clone();
        annotations.remove(REDRIVE);
        if let Some((topic, offsets)) = &self.redriven {
            for (_, described) in admin.describe_topics(&[topic]).await? {
                annotations.insert(REDRIVE.to_owned(), format!("{} {offsets}", described?.id));
            }
        }
        let builder = builder(admin, &self.name, topics, settings, &annotations);
        let builder = builder.share_group(*share_group).start(position);
        // An unknown owner may have been deleted, so its subscription pushes only if the cluster checks no permissions.
        let unknown = if annotations.contains_key(PUSH_ENDPOINT) { QueueOwner::ANONYMOUS } else { "" };
        let owner = self.queue.owner.clone().unwrap_or_else(|| unknown.to_owned());
        with_owner(owner, |owner| builder.clone().owner(owner).create()).await.map(drop)
    }
}

/// Creates an empty dead letter topic, unless it exists.
async fn create_dead_letter_topic(admin: &Admin, name: &str) -> Result<(), caudal_client::Error> {
    let topic = NewTopic::new(name).config("retention.ms", "-1");
    let topic = COPIES_CONFIG.into_iter().fold(topic, |topic, (key, value)| topic.config(key, value));

    match admin.create_topic(topic.clone()).await {
        Err(error) if error.kind() == ErrorKind::Exists => Ok(()),
        // The name collides with another topic's, which the brokers accept only for an import.
        Err(error) if error.reason() == Some(Reason::InvalidTopicName) => {
            admin.create_topic(topic.config(IMPORT_SOURCE, "dead-letters")).await?;
            admin.finish_import(&[name]).await
        }
        created => created.map(drop),
    }
}
