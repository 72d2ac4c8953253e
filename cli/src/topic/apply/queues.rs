//! Compares the queues of a file with the cluster, and creates or alters them.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::administration::queues::{Queue, QueueAlteration, QueueDescription};
use caudal_client::{Admin, Error, ErrorKind, Reason};
use caudal_proto::delay::{self, FORWARD_TO};
use caudal_proto::queue::ALLOW_COMPACTED;
use caudal_proto::timer::timer_name;

use super::report::{Item, Kind, Step};
use crate::concurrency::concurrently;
use crate::context::tell;
use crate::failure::Failure;
use crate::topic::file::queue::{self, DeclaredQueue, FLAGS, Settings};
use crate::topic::file::{Annotations, Errors, TopicFile};
use crate::values::queues::Definition;
use crate::values::queues::keys::{DEAD_LETTER_TOPIC, FILTER};

/// What happens to one queue of the file.
pub(super) struct QueuePlan<'a> {
    declared: &'a DeclaredQueue,
    /// `None` if it is to be created.
    current: Option<QueueDescription>,
    added: Vec<String>,
    removed: Vec<String>,
    set: Settings,
    reset: Vec<String>,
    steps: Vec<Step>,
}

impl<'a> QueuePlan<'a> {
    fn new(
        declared: &'a DeclaredQueue,
        current: Option<QueueDescription>,
        marks: &Annotations,
    ) -> QueuePlan<'a> {
        let mut plan = QueuePlan {
            declared,
            current: None,
            added: declared.topics.iter().cloned().collect(),
            removed: Vec::new(),
            set: declared.settings.clone(),
            reset: Vec::new(),
            steps: Vec::new(),
        };
        match &current {
            Some(description) => plan.compare(&description.queue, marks),
            None => plan.describe_creation(),
        }
        QueuePlan { current, ..plan }
    }

    fn describe_creation(&mut self) {
        let declared = self.declared;
        let flags = FLAGS.iter().filter(|(_, name)| declared.flags.contains(name)).map(|(key, _)| *key);

        self.steps.push(Step::new("create", "topics", None, &self.added.join(",")));
        for key in declared.delays.then_some("delays").into_iter().chain(flags) {
            self.steps.push(Step::new("create", key, None, "true"));
        }
        for (key, value) in &declared.settings {
            self.steps.push(Step::new("create", key, None, value));
        }
    }

    fn compare(&mut self, current: &Queue, marks: &Annotations) {
        let declared = self.declared;
        let inputs = queue::inputs(current);
        self.added.retain(|topic| !inputs.contains(topic) || lacks_mark(current, marks.get(topic)));
        self.removed = inputs.difference(&declared.topics).cloned().collect();
        self.steps.extend(self.added.iter().map(|topic| Step::new("add-topic", "topics", Some(""), topic)));
        self.steps
            .extend(self.removed.iter().map(|topic| Step::new("remove-topic", "topics", Some(topic), "")));

        for (key, name) in FLAGS {
            match (current.annotations.contains_key(name), declared.flags.contains(name)) {
                (false, true) => self.steps.push(Step::new("set", key, Some("false"), "true")),
                (true, false) => self.steps.push(Step::new("unset", key, Some("true"), "false")),
                _ => {}
            }
        }

        // Only settings that differ are sent, because sending a dead letter topic also changes the queue's owner.
        let stored = queue::stored_settings(current);
        let wanted = declared.wanted();
        self.reset = stored.keys().filter(|key| !wanted.contains_key(*key)).cloned().collect();
        self.set = wanted.clone();
        self.set.retain(|key, value| stored.get(key) != Some(value));

        // Defaults depend on other settings, so the steps show the effective values.
        let before = effective(stored);
        let after = effective(wanted);
        for key in BTreeSet::from_iter(before.keys().chain(after.keys())) {
            let [old, new] = [&before, &after].map(|values| values.get(key).map_or("", String::as_str));
            if old != new {
                let action = if declared.settings.contains_key(key) { "set" } else { "unset" };
                self.steps.push(Step::new(action, key, Some(old), new));
            }
        }
    }

    pub(super) fn item(&self) -> Item {
        let name = &self.declared.name;
        let mut item = Item::new(Kind::Queue, name, self.current.is_none(), self.steps.clone());
        for topic in &self.removed {
            item.warnings
                .push(format!("queue {name} discards its progress in topic {topic}, which the file omits"));
        }

        let timer =
            self.current.as_ref().and_then(|current| current.delays.as_ref().or(current.forwarding.as_ref()));
        if self.set.contains_key(FILTER) && timer.is_some_and(|timer| timer.waiting != Some(0)) {
            item.warnings
                .push(format!("queue {name} will not run the waiting jobs that do not match its new filter"));
        }
        item
    }

    /// Whether the step may depend on an earlier one: forwarding queues create and mark topics that others can share.
    pub(super) fn is_ordered(&self) -> bool {
        self.declared.settings.contains_key(FORWARD_TO)
    }

    /// The topics that must exist before the step.
    fn needed_topics(&self) -> impl Iterator<Item = &String> {
        let targets = [DEAD_LETTER_TOPIC, FORWARD_TO].into_iter().filter_map(|key| self.set.get(key));
        self.added.iter().chain(targets).filter(|topic| !topic.is_empty())
    }

    /// `is_ready` selects the topics that can be added.
    fn alteration(&self, admin: &Admin, is_ready: impl Fn(&String) -> bool) -> QueueAlteration {
        let mut change = admin.alter_queue(&self.declared.name);
        change =
            self.added.iter().filter(|topic| is_ready(topic)).fold(change, |it, topic| it.add_topic(topic));
        change = self.removed.iter().fold(change, |change, topic| change.remove_topic(topic));
        change = self.set.iter().fold(change, |change, (key, value)| change.set(key, value));
        change = self.reset.iter().fold(change, |change, key| change.reset(key));

        for (_, name) in FLAGS {
            let is_wanted = self.declared.flags.contains(name);
            if self.current.as_ref().is_some_and(|it| it.queue.annotations.contains_key(name) != is_wanted) {
                change = change.annotation(name, if is_wanted { "true" } else { "" });
            }
        }
        change
    }

    /// What the brokers cannot see, or would not report before the topics of the file exist.
    fn problem(&self, file: &TopicFile, existing: &BTreeSet<&str>) -> Option<String> {
        if let Some(current) = &self.current {
            if let Some(owner) = queue::owner(&current.queue) {
                return Some(format!("it belongs to {owner}: remove it from the file"));
            }
            if current.queue.has_delays() != self.declared.delays {
                return Some(format!(
                    "delays cannot be changed: declare delays = {}, or use a new queue",
                    current.queue.has_delays()
                ));
            }
        }

        // Topics that the queue already reads count too, or the file could not build another cluster.
        for name in self.needed_topics().chain(&self.declared.topics) {
            let Some(topic) = file.topics.iter().find(|topic| topic.name == *name) else {
                if existing.contains(name.as_str()) {
                    continue;
                }
                return Some(format!("topic {name} does not exist: declare it in a [[topic]] table"));
            };

            let is_compacted =
                topic.settings.get("cleanup.policy").is_some_and(|it| it.value.contains("compact"));
            let holds_jobs = self.set.get(FORWARD_TO) != Some(name);
            if is_compacted && holds_jobs && !self.declared.flags.contains(ALLOW_COMPACTED) {
                return Some(format!(
                    "compaction would delete unfinished jobs from topic {name}: use another topic, or declare \
                     allow-compacted = true"
                ));
            }
        }
        None
    }

    async fn validate(&self, admin: &Admin, existing: &BTreeSet<&str>) -> Result<(), Error> {
        let exists = |topic: &String| existing.contains(topic.as_str());
        let result = match self.current {
            None => self.declared.new_queue(admin).validate_only(true).create().await,
            Some(_) if self.steps.is_empty() => return Ok(()),
            Some(_) => self.alteration(admin, exists).validate_only(true).apply().await,
        };

        // The missing topics are declared, so they will exist by then.
        let is_early =
            |error: &Error| error.reason() == Some(Reason::UnknownTopic) && !self.needed_topics().all(exists);
        result.err().filter(|error| !is_early(error)).map_or(Ok(()), Err)
    }

    pub(super) async fn execute(&self, admin: &Admin) -> Result<(), Error> {
        // Creating a queue with delays again completes it, if a broker has failed before it created the timer.
        let lacks_timer = |current: &QueueDescription| self.declared.delays && current.delays.is_none();
        if self.current.as_ref().is_none_or(lacks_timer) {
            match self.declared.new_queue(admin).create_with_report().await {
                Ok(report) => {
                    for warning in report.warnings {
                        tell(&format!("warning: queue {}: {warning}", self.declared.name));
                    }
                }
                Err(error) if self.current.is_some() && error.kind() == ErrorKind::Exists => {}
                Err(error) => return Err(error),
            }
        }

        if self.current.is_some() {
            self.alteration(admin, |_| true).apply().await?;
        }
        Ok(())
    }
}

fn effective(settings: Settings) -> Settings {
    let definition = Definition { settings, ..Definition::default() };
    definition.defaults().into_iter().chain(definition.settings).collect()
}

/// The last step of a creation marks the topics that accept delivery times. Adding a topic again repeats it.
fn lacks_mark(queue: &Queue, annotations: Option<&BTreeMap<String, String>>) -> bool {
    let forwarder = match queue.forward_target() {
        Some(_) => queue.name.clone(),
        None if queue.has_delays() => timer_name(&queue.name),
        None => return false,
    };
    !annotations.is_some_and(|annotations| annotations.contains_key(&delay::annotation(&forwarder)))
}

/// The plan for each valid queue, in the order of the file.
pub(super) async fn plan<'a>(
    admin: &Admin,
    file: &'a TopicFile,
    existing: &BTreeSet<&str>,
    annotations: &Annotations,
    errors: &mut Errors<'_>,
) -> Vec<QueuePlan<'a>> {
    let requests = file.queues.iter().map(|it| plan_one(admin, file, it, existing, annotations));
    let results = concurrently(requests).await;

    let mut plans = Vec::new();
    for (declared, result) in file.queues.iter().zip(results) {
        match result {
            Ok(plan) => plans.push(plan),
            Err((line, failure)) => errors.add(line, &format!("queue {}", declared.name), failure),
        }
    }
    plans
}

/// The error has its line.
async fn plan_one<'a>(
    admin: &Admin,
    file: &TopicFile,
    declared: &'a DeclaredQueue,
    existing: &BTreeSet<&str>,
    annotations: &Annotations,
) -> Result<QueuePlan<'a>, (usize, Failure)> {
    let located = |error: Error| (declared.line_of_error(&error), Failure::from(error));
    let current = match admin.describe_queue(&declared.name).await {
        Ok(description) => Some(description),
        Err(error) if error.reason() == Some(Reason::UnknownQueue) => None,
        Err(error) => return Err(located(error)),
    };

    let plan = QueuePlan::new(declared, current, annotations);
    if let Some(problem) = plan.problem(file, existing) {
        return Err((declared.line, Failure::refused(problem)));
    }
    plan.validate(admin, existing).await.map_err(located)?;
    Ok(plan)
}
