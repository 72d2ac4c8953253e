//! Copies the queues of a Caudal source.
//!
//! A copy carries the annotation [`ORIGIN`] until it is activated, and no other queue is ever changed. Meanwhile it has no push
//! endpoint, and its dead letter topic is in import mode, which rejects dead letters.

mod source;
mod start;

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::administration::queues::{
    Queue, QueueDescription, QueueOffset, QueueOwner, QueuePosition,
};
use caudal_client::{Admin, Client, ErrorKind};

use self::source::SourceQueue;
pub(super) use self::source::SourceQueues;
use super::copies::Ends;
use super::limits::REQUESTS;
use super::{Error, Migration, Problem, ProblemKind, saved};
use crate::queues::{
    OWNER_BLOCKED, PARKED_OWNER, PARKED_PUSH_ENDPOINT, PUSH_ENDPOINT, REDRIVE, builder, list, with_owner,
    with_timers,
};
use crate::tasks::{concurrently, to_completion};

/// The source's cluster id, a space, and the time at which the queue was created there.
const ORIGIN: &str = "caudal.migrate.source";

pub(super) fn topics(queue: &Queue) -> BTreeSet<&str> {
    queue.topics.iter().filter(|topic| !topic.deleted).map(|topic| topic.topic.as_str()).collect()
}

fn is_copy_from(queue: &Queue, cluster: &str) -> bool {
    queue
        .annotations
        .get(ORIGIN)
        .and_then(|origin| origin.split_once(' '))
        .is_some_and(|(id, _)| id == cluster)
}

fn rejection(queue: &str, problem: impl Into<String>) -> Error {
    Error::Queue { queue: queue.to_owned(), problem: problem.into() }
}

/// What a queue's last seek was based on. A seek is a write, so it is repeated only after a change.
#[derive(PartialEq)]
struct Seek {
    offsets: Vec<QueueOffset>,
    /// The records that the copy has delivered to receivers of its own.
    delivered: u64,
}

/// Copies queues repeatedly, and sends only what has changed.
#[derive(Default)]
pub(super) struct QueueCopy {
    seeks: BTreeMap<String, Seek>,
}

impl QueueCopy {
    /// Creates, changes, moves and deletes the copies of the queues that read the topics in `ends`. Returns the errors.
    pub(super) async fn update(
        &mut self,
        migration: &Migration,
        source: &SourceQueues,
        ends: &Ends,
    ) -> Vec<Error> {
        let (admin, mut errors, mut copies) = (migration.target.admin(), Vec::new(), BTreeMap::new());
        let listed = match list(&admin).await {
            Ok(listed) => listed,
            Err(error) => return vec![error.into()],
        };
        let mut deleted = Vec::new();
        for copy in listed {
            let queue = &copy.queue;
            let is_deleted = is_copy_from(queue, &migration.source_id)
                && topics(queue).into_iter().all(|topic| (migration.options.selection)(topic))
                && source.origins.get(&queue.name) != queue.annotations.get(ORIGIN);
            if is_deleted {
                deleted.push(copy.queue.name);
            } else {
                copies.insert(queue.name.clone(), copy);
            }
        }
        errors.extend(delete_all(&admin, deleted).await);

        let (mut before, mut requests) = (std::mem::take(&mut self.seeks), Vec::new());
        for (name, original) in &source.selected {
            let copy = copies.remove(name);
            let is_copied =
                check(&original.queue, copy.as_ref(), &migration.source_id, |topic| ends.contains(topic));
            if !is_copied.map_err(|error| errors.push(error)).unwrap_or(false) {
                continue;
            }
            let delivered = copy.as_ref().map_or(0, |copy| copy.totals.delivered);
            if delivered > 0 {
                migration.warn_once(format!(
                    "queue {name:?} has had receivers on the standby: their acknowledgements are discarded"
                ));
            }
            let seek = Seek { offsets: original.offsets.clone(), delivered };
            let has_moved = before.remove(name).as_ref() != Some(&seek);
            let (target, original) = (migration.target.clone(), original.clone());
            requests.push(async move {
                let result = apply(&target, &original, copy.map(|copy| copy.queue), has_moved).await;
                (original.queue.name, result.map(|()| seek))
            });
        }
        for (name, result) in to_completion(REQUESTS, requests).await {
            match result {
                Ok(seek) => drop(self.seeks.insert(name, seek)),
                Err(error) => errors.push(rejection(&name, format!("cannot be copied: {error}"))),
            }
        }
        errors
    }
}

/// Returns the errors.
async fn delete_all(admin: &Admin, names: Vec<String>) -> Vec<Error> {
    let requests = with_timers(names, String::as_str).into_iter().map(|related| async move {
        let mut errors = Vec::new();
        for name in related {
            if let Err(error) = admin.delete_queue(&name, false).await {
                errors.push(rejection(&name, format!("cannot be deleted: {error}")));
            }
        }
        errors
    });
    to_completion(REQUESTS, requests).await.into_iter().flatten().collect()
}

/// Whether a queue of the source belongs to the topics that are copied. Fails if it does, but cannot be copied.
fn check(
    queue: &Queue,
    existing: Option<&QueueDescription>,
    cluster: &str,
    is_copied: impl Fn(&str) -> bool,
) -> Result<bool, Error> {
    let (topics, is_taken) = (topics(queue), existing.is_some_and(|it| !is_copy_from(&it.queue, cluster)));
    // A share group without topics consists of settings. An earlier cutover of other topics may have activated it.
    let is_relevant = if topics.is_empty() { !is_taken } else { topics.iter().any(|topic| is_copied(topic)) };
    if !is_relevant {
        return Ok(false);
    }
    if is_taken {
        return Err(rejection(
            &queue.name,
            "already exists in Caudal, and is left unchanged: delete it there",
        ));
    }
    let mut used = topics.into_iter().chain(queue.dead_letter_topic()).chain(queue.forward_target());
    match used.find(|topic| !is_copied(topic)) {
        Some(topic) => Err(rejection(
            &queue.name,
            format!("also uses topic {topic}, which is not being copied: select all of its topics, or none"),
        )),
        None => Ok(true),
    }
}

async fn apply(
    target: &Client,
    original: &SourceQueue,
    copy: Option<Queue>,
    has_moved: bool,
) -> Result<(), Error> {
    let (admin, queue) = (target.admin(), &original.queue);
    let mut annotations = annotations(&admin, original).await?;
    if let Some(owner) = annotations.get_mut(PARKED_OWNER)
        && copy.as_ref().and_then(|copy| copy.annotations.get(PARKED_OWNER)) != Some(&*owner)
        && !may_name(&admin, &queue.name, owner).await
    {
        *owner = QueueOwner::NOBODY.to_owned();
    }
    let position = QueuePosition::Offsets(original.offsets.clone());
    // A queue with other topics is created again: an added topic could start at its end, ahead of the source.
    if let Some(copy) = copy.as_ref().filter(|copy| topics(copy) == topics(queue)) {
        if copy.settings != queue.settings || copy.annotations != annotations {
            let removed = copy.settings.keys().filter(|key| !queue.settings.contains_key(*key));
            let change = removed.fold(admin.alter_queue(&queue.name), |change, key| change.reset(key));
            let change = queue.settings.iter().fold(change, |change, (key, value)| change.set(key, value));
            let changed = copy
                .annotations
                .keys()
                .chain(annotations.keys())
                .filter(|key| copy.annotations.get(*key) != annotations.get(*key));
            let value = |key| annotations.get(key).map_or("", String::as_str);
            changed.fold(change, |change, key| change.annotation(key, value(key))).apply().await?;
        }
        if has_moved && !original.offsets.is_empty() {
            admin.seek_queue(&queue.name, position, false).await?;
        }
        return Ok(());
    }
    // After a failover, nothing would activate a new copy.
    if let Some(topic) = topics(queue).first()
        && !saved::is_importing(target, topic).await?
    {
        return Err(Error::CopyChanged);
    }
    if copy.is_some() {
        admin.delete_queue(&queue.name, false).await?;
    }
    let new = builder(&admin, &queue.name, topics(queue), &queue.settings, &annotations);
    new.share_group(queue.share_group).start(position).create().await?;
    Ok(())
}

/// Whether the target lets this user choose a queue's later owner. Other errors are left to the request that follows.
async fn may_name(admin: &Admin, queue: &str, owner: &str) -> bool {
    let check = admin.alter_queue(queue).annotation(PARKED_OWNER, owner).validate_only(true);
    !check.apply().await.is_err_and(|error| error.kind() == ErrorKind::Denied)
}

/// The annotations of a queue's copy.
async fn annotations(admin: &Admin, original: &SourceQueue) -> Result<BTreeMap<String, String>, Error> {
    let mut annotations = original.queue.annotations.clone();
    annotations.remove(OWNER_BLOCKED);
    annotations.insert(ORIGIN.to_owned(), original.origin.clone());
    if let Some(url) = annotations.remove(PUSH_ENDPOINT) {
        annotations.insert(PARKED_PUSH_ENDPOINT.to_owned(), url);
    }
    if let Some(owner) = &original.owner {
        // If the source is a standby itself, it already has the annotation.
        annotations.entry(PARKED_OWNER.to_owned()).or_insert_with(|| owner.clone());
    }
    annotations.remove(REDRIVE);
    if let (Some(topic), Some(offsets)) = (original.queue.dead_letter_topic(), &original.redriven) {
        for (_, described) in admin.describe_topics(&[topic]).await? {
            annotations.insert(REDRIVE.to_owned(), format!("{} {offsets}", described?.id));
        }
    }
    Ok(annotations)
}

/// The names of the queues that would be copied with these topics, and the errors of those that cannot be.
pub(super) async fn preview(
    migration: &Migration,
    is_copied: impl Fn(&str) -> bool,
) -> Result<(Vec<String>, Vec<Error>), Error> {
    let (mut names, mut errors) = (Vec::new(), Vec::new());
    let Some(source) = SourceQueues::read(migration).await? else { return Ok((names, errors)) };
    let listed = list(&migration.target.admin()).await?;
    for (name, original) in source.selected {
        let existing = listed.iter().find(|it| it.queue.name == name);
        match check(&original.queue, existing, &migration.source_id, &is_copied) {
            Ok(is_copied) => names.extend(is_copied.then_some(name)),
            Err(error) => errors.push(error),
        }
    }
    Ok((names, errors))
}

/// The copies that are not active yet, and that read one of these topics or none at all.
pub(super) async fn inactive(
    target: &Client,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Vec<QueueDescription>, Error> {
    let mut queues = list(&target.admin()).await?;
    queues.retain(|QueueDescription { queue, .. }| {
        let topics = topics(queue);
        queue.annotations.contains_key(ORIGIN) && (topics.is_empty() || topics.into_iter().any(&is_selected))
    });
    Ok(queues)
}

/// The problem of a copy whose position may be its own rather than the source's.
pub(super) fn early_use(copy: &QueueDescription) -> Option<Problem> {
    let message = format!(
        "queue {:?} has had receivers on the standby, and may skip the records that they accepted",
        copy.queue.name
    );
    (copy.totals.delivered > 0).then(|| Problem::new(ProblemKind::Queue, message))
}

/// Turns the copies that read these topics into ordinary queues, and returns their names.
pub(super) async fn activate(
    target: &Client,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Vec<String>, Error> {
    let failed = |cause| Error::Activation { cause: Box::new(cause) };
    let requests = inactive(target, is_selected).await.map_err(failed)?.into_iter().map(
        |QueueDescription { queue, .. }| {
            let mut change =
                target.admin().alter_queue(&queue.name).annotation(ORIGIN, "").annotation(PARKED_OWNER, "");
            if let Some(url) = queue.annotations.get(PARKED_PUSH_ENDPOINT) {
                change = change.annotation(PUSH_ENDPOINT, url).annotation(PARKED_PUSH_ENDPOINT, "");
            }
            let owner = queue.annotations.get(PARKED_OWNER).cloned().unwrap_or_default();
            async move { Ok(with_owner(owner, |owner| change.clone().owner(owner).apply()).await?.name) }
        },
    );
    concurrently(REQUESTS, requests).await.map_err(failed)
}
