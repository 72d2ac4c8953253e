//! The status of each copy, saved in an annotation of its topic. A failover has no other way to learn what is incomplete.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::Client;
use serde::{Deserialize, Serialize};

use super::limits::{SAVED_PROBLEM_BYTES, STATUS_AGE_MS};
use super::{Error, Migration, Problem, ProblemKind, Progress};
use crate::import::{self, TargetState};
use crate::tasks::{SMALL_REQUESTS, concurrently};

const STATUS: &str = "caudal.migrate.status";

/// The annotation with the names of the users that are copied from the source.
pub(super) const USERS: &str = "caudal.migrate.users";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SavedStatus {
    /// The copy has at least the records that the source had at this time.
    pub(super) complete_ms: Option<i64>,
    /// A checkpoint has been copied, so no offset that release 0.3.0 copied is still ahead of the records.
    pub(super) has_checkpoint: bool,
    /// The topic's most serious problem.
    pub(super) problem: Option<Problem>,
    /// In the first topic of a migration, the problems that belong to no copy.
    pub(super) others: Vec<Problem>,
}

impl SavedStatus {
    /// Whether more than the time or the lag differs.
    fn differs_from(&self, other: &SavedStatus) -> bool {
        let summary = |status: &SavedStatus| {
            let cause = status.problem.clone().filter(|problem| problem.kind != ProblemKind::Behind);
            (status.complete_ms.is_some(), status.has_checkpoint, status.problem.is_some(), cause)
        };
        summary(self) != summary(other) || self.others != other.others
    }
}

/// The saved status of all topics that have one.
pub(super) async fn load(target: &Client) -> Result<BTreeMap<String, SavedStatus>, Error> {
    let topics = target.admin().topic_annotations().await?.into_iter();
    Ok(topics
        .filter_map(|(topic, values)| Some((topic, serde_json::from_str(values.get(STATUS)?).ok()?)))
        .collect())
}

/// Saves every changed problem, and the time of at most `refreshes` further topics, the oldest first.
pub(super) async fn save(
    migration: &Migration,
    importing: &BTreeSet<String>,
    progress: &Progress,
    refreshes: usize,
) -> Result<(), Error> {
    let mut saved = load(&migration.target).await?;
    let times: BTreeMap<_, _> =
        progress.by_topic.iter().filter_map(|it| Some((&it.name, it.complete_ms?))).collect();
    let (mut own, mut others) = (BTreeMap::new(), Vec::new());
    for problem in &progress.problems {
        match problem.topic.as_ref().filter(|topic| importing.contains(*topic)) {
            Some(topic) => _ = own.entry(topic).or_insert(problem),
            None => others.push(problem.clone()),
        }
    }
    let (mut changed, mut aged) = (Vec::new(), Vec::new());
    for topic in importing {
        let (before, complete_ms) = (saved.remove(topic).unwrap_or_default(), times.get(topic).copied());
        // What an earlier process has found holds until this one knows better.
        let inherited = before.problem.as_ref().filter(|_| complete_ms.is_none());
        let status = SavedStatus {
            complete_ms: complete_ms.or(before.complete_ms),
            has_checkpoint: before.has_checkpoint || progress.positions_ms.is_some(),
            problem: own.get(topic).copied().or(inherited).cloned(),
            others: bounded(std::mem::take(&mut others)),
        };
        let is_old =
            before.complete_ms.is_none_or(|ms| migration.now_ms().saturating_sub(ms) >= STATUS_AGE_MS);
        if status.differs_from(&before) {
            changed.push((topic.clone(), status));
        } else if is_old && status != before {
            aged.push((before.complete_ms, (topic.clone(), status)));
        }
    }
    aged.sort_by_key(|(saved_ms, _)| *saved_ms);
    changed.extend(aged.into_iter().take(refreshes).map(|(_, entry)| entry));
    write(&migration.target, changed).await
}

/// Saves the problems of single topics, and keeps everything else.
pub(super) async fn add(target: &Client, problems: Vec<Problem>) -> Result<(), Error> {
    let (saved, mut changed) = (load(target).await?, BTreeMap::new());
    for problem in problems {
        let Some(topic) = problem.topic.clone() else { continue };
        let before = saved.get(&topic).cloned().unwrap_or_default();
        changed.insert(topic, SavedStatus { problem: Some(problem), ..before });
    }
    write(target, changed.into_iter().collect()).await
}

async fn write(target: &Client, changed: Vec<(String, SavedStatus)>) -> Result<(), Error> {
    let requests = changed.into_iter().map(|(topic, status)| {
        let target = target.clone();
        async move { annotate(&target, &topic, STATUS, &status).await }
    });
    concurrently(SMALL_REQUESTS, requests).await.map(drop)
}

/// Sets an annotation, unless the topic has been finished or deleted meanwhile.
pub(super) async fn annotate(
    target: &Client,
    topic: &str,
    name: &str,
    value: &impl Serialize,
) -> Result<(), Error> {
    if !is_importing(target, topic).await? {
        return Ok(());
    }
    let value = serde_json::to_string(value).expect("invariant: the keys of saved values are text");
    let result = target.admin().annotate_topic(topic, &[(name.to_owned(), value)].into()).await;
    result.map_err(|cause| Error::Status { topic: topic.to_owned(), cause })
}

pub(super) async fn is_importing(target: &Client, topic: &str) -> Result<bool, Error> {
    Ok(matches!(import::state(target, topic).await?, TargetState::Importing { .. }))
}

/// Removes the annotations of finished topics. Errors are ignored, because the annotations no longer have a meaning.
pub(super) async fn remove(target: &Client, topics: &[&str]) {
    let requests = topics.iter().map(|topic| {
        let (admin, topic) = (target.admin(), (*topic).to_owned());
        let removals = BTreeMap::from([STATUS, USERS].map(|name| (name.to_owned(), String::new())));
        async move { admin.annotate_topic(&topic, &removals).await }
    });
    drop(concurrently(SMALL_REQUESTS, requests).await);
}

/// The problems that fit into an annotation, and a count of the rest.
fn bounded(mut problems: Vec<Problem>) -> Vec<Problem> {
    let mut bytes = 0;
    let excess = problems.iter().position(|problem| {
        bytes += serde_json::to_string(problem).map_or(0, |text| text.len());
        bytes > SAVED_PROBLEM_BYTES
    });
    if let Some(excess) = excess {
        let omitted = problems.split_off(excess).len();
        problems.push(Problem::new(
            ProblemKind::Request,
            format!("the output of `caudal migrate` names {omitted} more problems"),
        ));
    }
    problems
}

#[test]
fn problems_that_do_not_fit_into_an_annotation_are_counted() {
    let saved = bounded(vec![Problem::stopped("t", "x".repeat(1000)); 100]);
    assert!(serde_json::to_string(&saved).unwrap().len() < SAVED_PROBLEM_BYTES + 1000);
    assert!(saved.last().unwrap().message.contains(&format!(" {} more", 101 - saved.len())));
}
