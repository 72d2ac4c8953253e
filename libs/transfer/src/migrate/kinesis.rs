//! Copies the shards, tags and consumers of Kinesis streams. Without the shards, the copy rejects its consumers' checkpoints.

use std::collections::{BTreeMap, BTreeSet};

use super::plan::TopicPlan;
use super::{Error, Migration, saved};
use crate::tasks::{SMALL_REQUESTS, concurrently};

/// The prefix of the Kinesis listener's annotations.
const PREFIX: &str = "kinesis.";

type Annotations = BTreeMap<String, String>;

/// Updates the copies of these topics, if the source's gRPC address is known.
pub(super) async fn copy(migration: &Migration, plans: Vec<&TopicPlan>) -> Result<(), Error> {
    let Some(source) = migration.source_admin(|_| true).await? else { return Ok(()) };
    let mut originals = source.topic_annotations().await.map_err(Error::CaudalSource)?;
    let (mut copies, mut changed) = (migration.target.admin().topic_annotations().await?, Vec::new());
    for plan in plans {
        let [original, copy] =
            [&mut originals, &mut copies].map(|all| all.remove(&plan.name).unwrap_or_default());
        changed.extend(changes(original, &copy).map(|set| ((plan.name.clone(), plan.id), set)));
    }
    if changed.is_empty() {
        return Ok(());
    }
    // Annotations are listed by name, and a topic may have been recreated since its plan.
    let current: BTreeSet<_> =
        migration.source_topics().await?.into_iter().map(|topic| (topic.name, topic.id)).collect();
    changed.retain(|(topic, _)| current.contains(topic));
    let mut requests = Vec::new();
    for ((topic, _), set) in changed {
        let target = migration.target.clone();
        requests.push(async move {
            if !saved::is_importing(&target, &topic).await? {
                return Ok::<_, Error>(Ok(()));
            }
            let result = target.admin().annotate_topic(&topic, &set).await;
            // A rejection of one topic must not hold back the others.
            Ok(result.map_err(|cause| Error::Kinesis { topic, cause }))
        });
    }
    concurrently(SMALL_REQUESTS, requests).await?.into_iter().collect()
}

/// What to set in the copy; an empty value is a removal. A topic that is a stream only in the target is left alone.
fn changes(mut original: Annotations, copy: &Annotations) -> Option<Annotations> {
    original.keys().find(|name| name.starts_with(PREFIX))?;
    for name in copy.keys() {
        original.entry(name.clone()).or_default();
    }
    original.retain(|name, value| name.starts_with(PREFIX) && copy.get(name) != Some(&*value));
    (!original.is_empty()).then_some(original)
}
