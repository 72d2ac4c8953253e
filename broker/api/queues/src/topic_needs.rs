//! What a queue needs of its topics. One check runs when a queue gets a topic, and whenever a topic's settings change.
//!
//! Topics and queues are stored in different partitions, so two concurrent changes can both pass. The queue's findings then
//! report the conflict.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_api::errors::invalid;
use caudal_broker_api::extension::TopicChange;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::{Definition, Status};
use caudal_broker_state::{ConfigSource, Topic, TopicConfig};
use caudal_proto::delay::waiting_topic;
use caudal_proto::queue::ALLOW_COMPACTED;

use crate::QueueContext;
use crate::forward::waiting_topic_flaw;
use crate::keys::DEAD_LETTER_TOPIC;

const RETENTION_MS: &str = "retention.ms";

/// What a topic is to a queue.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Input,
    Waiting,
    DeadLetters,
}

/// Why a topic's settings do not suit a queue.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flaw {
    Compaction,
    /// A rejected dead letter is retried forever.
    Validation,
    /// A request resets an unlimited retention.
    InheritedLimit,
    /// A waiting topic lacks this setting.
    Lacks(&'static str),
}

impl Flaw {
    fn explain(self) -> String {
        match self {
            Flaw::Compaction => "compaction would delete jobs before they are finished: use a topic with \
                                 cleanup.policy=delete, or give the queue --allow-compacted if only the latest job of each key matters"
                .to_owned(),
            Flaw::Validation => "a dead letter topic must accept every record, so it cannot use schema validation".to_owned(),
            Flaw::InheritedLimit => "a dead letter topic keeps retention.ms=-1 unless you set another limit".to_owned(),
            Flaw::Lacks(setting) => format!("it must have {setting}, or it could lose waiting records"),
        }
    }
}

fn role(name: &str, queue: &Definition, topic: &str) -> Option<Role> {
    if queue.rules.dead_letter_topic == topic {
        return Some(Role::DeadLetters);
    }
    let is_waiting = queue.forward_to().is_some() && topic == waiting_topic(name);
    queue.topics.iter().any(|it| it.name == topic).then_some(if is_waiting {
        Role::Waiting
    } else {
        Role::Input
    })
}

fn flaws(role: Role, config: &TopicConfig) -> Vec<Flaw> {
    if role == Role::Waiting {
        return waiting_topic_flaw(config).map(Flaw::Lacks).into_iter().collect();
    }
    let compaction = config.compacts.then_some(Flaw::Compaction);
    let validation =
        (role == Role::DeadLetters && config.validation.is_enabled()).then_some(Flaw::Validation);
    validation.into_iter().chain(compaction).collect()
}

/// The flaws that a change would add. A topic that has one from an earlier release can still be changed in other ways.
fn new_flaws(role: Role, change: &TopicChange) -> Vec<Flaw> {
    let Ok(after) = TopicConfig::from_values(&change.after) else { return Vec::new() };
    let mut found = flaws(role, &after);
    let Some(before) = &change.before else {
        // Creating a compacted topic must not depend on the coordinators. A queue does not follow its name to such a topic.
        found.retain(|flaw| *flaw == Flaw::Validation);
        return found;
    };

    let known = flaws(role, &before.config);
    found.retain(|flaw| !known.contains(flaw));
    let is_inherited = change.after.get(RETENTION_MS).is_none_or(|it| it.source != ConfigSource::Topic);
    if role == Role::DeadLetters
        && is_inherited
        && before.config.retention_ms.is_none()
        && after.retention_ms.is_some()
    {
        found.push(Flaw::InheritedLimit);
    }
    found
}

fn matters(name: &str, queue: &Definition, flaw: Flaw) -> bool {
    match flaw {
        Flaw::Compaction => queue.keeps_jobs(name) && !queue.annotations.contains_key(ALLOW_COMPACTED),
        Flaw::InheritedLimit => queue.keeps_jobs(name),
        Flaw::Validation | Flaw::Lacks(_) => true,
    }
}

/// Whether the change could conflict with any queue. The settings of a copy follow its source, where they were checked.
fn is_risky(change: &TopicChange) -> bool {
    let may_wait = change.name.ends_with(&waiting_topic(""));
    let is_copy = change.before.as_ref().is_some_and(|topic| topic.config.importing);
    let roles = [Some(Role::DeadLetters), may_wait.then_some(Role::Waiting)];
    !is_copy && roles.into_iter().flatten().any(|role| !new_flaws(role, change).is_empty())
}

/// Checks the topics that a queue gets. The copy of an existing queue may have compacted ones.
pub(crate) fn check_topics(
    name: &str,
    queue: &Definition,
    topics: &[Arc<Topic>],
    is_copy: bool,
) -> Result<(), Refusal> {
    for topic in topics {
        let Some(role) = role(name, queue, &topic.name) else { continue };
        let mut found = flaws(role, &topic.config).into_iter();
        let Some(flaw) =
            found.find(|flaw| matters(name, queue, *flaw) && !(is_copy && *flaw == Flaw::Compaction))
        else {
            continue;
        };

        return Err(match role {
            Role::DeadLetters => queue.invalid(DEAD_LETTER_TOPIC, flaw.explain()),
            Role::Input | Role::Waiting => {
                invalid("topics", format!("topic {:?}: {}", topic.name, flaw.explain()))
            }
        });
    }
    Ok(())
}

impl QueueContext {
    /// The errors of the topics whose new settings would not suit one of their queues.
    pub(crate) async fn topic_conflicts(&self, mut changes: Vec<TopicChange>) -> BTreeMap<String, Refusal> {
        changes.retain(is_risky);
        if changes.is_empty() {
            return BTreeMap::new();
        }

        let (queues, errors) = self.for_queues().all_statuses().await;
        let mut conflicts = BTreeMap::new();
        for change in changes {
            let conflict = queues.iter().find_map(|queue| self.conflict(queue, &change));
            // A coordinator that has not responded may have such a queue.
            let unknown = (!errors.is_empty() && change.before.is_some()).then_some(Refusal::LeaderNotReady);
            conflicts.extend(conflict.or(unknown).map(|refusal| (change.name, refusal)));
        }
        conflicts
    }

    fn conflict(&self, Status { name, definition, .. }: &Status, change: &TopicChange) -> Option<Refusal> {
        let role = role(name, definition, &change.name)?;
        let flaw = new_flaws(role, change).into_iter().find(|flaw| matters(name, definition, *flaw))?;

        let is_changed = |key: &&String| {
            change.before.as_ref().and_then(|it| it.values.get(*key)) != change.after.get(*key)
        };
        let is_cause = |key: &&String| match flaw {
            Flaw::Compaction => *key == "cleanup.policy",
            Flaw::InheritedLimit => *key == RETENTION_MS,
            Flaw::Validation => {
                caudal_broker_state::Validation::is_enabled_by(key, &change.after[*key].value)
            }
            Flaw::Lacks(_) => is_changed(key),
        };
        let key = change.after.keys().find(is_cause)?.clone();

        let name = definition.timer_of(name).unwrap_or(name);
        let is_visible = self.api.may(Right::group(Operation::Describe, name));
        let queue = if is_visible { format!("queue {name}") } else { "a queue".to_owned() };
        let uses =
            if role == Role::DeadLetters { "writes its dead letters here" } else { "reads this topic" };
        let value = change.after[&key].value.clone();
        Some(Refusal::InvalidConfigValue { key, value, why: format!("{queue} {uses}; {}", flaw.explain()) })
    }
}
