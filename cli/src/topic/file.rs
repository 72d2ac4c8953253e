//! The TOML file that declares topics, queues and ACLs, for `caudal topic apply`, `caudal topic export` and `caudal dev`.

mod acl;
mod entry;
mod parse;
pub(super) mod queue;
#[cfg(test)]
mod tests;
pub(super) mod write;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use caudal_client::administration::access::Rule;
use caudal_client::administration::storage::IMPORT_SOURCE;
use caudal_client::administration::topics::{NewTopic, TopicDescription, TopicSummary};
use caudal_client::{Admin, Error};
use caudal_display::topic_change::waiting_queue;
use caudal_proto::delay::waiting_topic;
use caudal_proto::queue::redriven_topic;
use caudal_proto::timer::{due_topic, queue_of_timer, timer_name};

use self::queue::DeclaredQueue;
use crate::context::tell;
use crate::counted::counted;
use crate::failure::{Failure, one_line};
use crate::values::AUDIT_TOPIC;
use crate::values::queues::INTERNAL_TO;

/// Far more than [`TOPICS_MAX`] topics need.
const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The brokers validate this many topics in one request.
const TOPICS_MAX: usize = 10_000;

/// Partitions in one request for descriptions. A topic has at most this many.
const DESCRIBED_PARTITIONS_MAX: i32 = 10_000;

/// Settings that the brokers, a migration, a restore or a reassignment maintain.
const MANAGED_SETTINGS: [&str; 5] = [
    IMPORT_SOURCE,
    "dedup.routes",
    "dedup.since.ms",
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];

/// The annotations of each topic that has any.
pub(super) type Annotations = BTreeMap<String, BTreeMap<String, String>>;

/// A value, and the line that declares it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Located<T> {
    pub(crate) value: T,
    pub(crate) line: usize,
}

/// One topic of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Declared {
    pub(crate) name: String,
    /// The line of the name.
    pub(crate) line: usize,
    pub(crate) partitions: Option<Located<i32>>,
    pub(crate) replicas: Option<Located<i32>>,
    /// Without units, as the broker takes them.
    pub(crate) settings: BTreeMap<String, Located<String>>,
}

impl Declared {
    pub(crate) fn new_topic(&self) -> NewTopic {
        let mut topic = NewTopic::new(&self.name);
        topic.partitions = self.partitions.as_ref().map(|partitions| partitions.value);
        topic.replicas = self.replicas.as_ref().map(|replicas| replicas.value);
        self.settings.iter().fold(topic, |topic, (key, setting)| topic.config(key, &setting.value))
    }

    /// The line that a broker's error is about, or else that of the name.
    pub(crate) fn line_of(&self, error: &Error) -> usize {
        let message = error.message();
        let line = match error.metadata().get("key") {
            Some(key) => self.settings.get(key).map(|setting| setting.line),
            None if message.contains("replication factor") => {
                self.replicas.as_ref().map(|replicas| replicas.line)
            }
            None if message.contains("partitions") => {
                self.partitions.as_ref().map(|partitions| partitions.line)
            }
            None => None,
        };
        line.unwrap_or(self.line)
    }
}

#[derive(Debug, Default)]
struct Declarations {
    topics: Vec<Declared>,
    queues: Vec<DeclaredQueue>,
    acls: Vec<Located<Rule>>,
}

/// A file without errors of form. The brokers validate its names and settings.
pub(crate) struct TopicFile {
    /// The name for messages.
    source: String,
    pub(crate) topics: Vec<Declared>,
    pub(crate) queues: Vec<DeclaredQueue>,
    /// With the line of their user.
    pub(super) acls: Vec<Located<Rule>>,
}

impl TopicFile {
    /// Reads a file, or standard input for `-`, and reports all its errors.
    pub(crate) fn read(path: &Path) -> Result<TopicFile, Failure> {
        let is_stdin = path == Path::new("-");
        let source = if is_stdin { "stdin".to_owned() } else { path.display().to_string() };
        let mut bytes = Vec::new();
        let read = match is_stdin {
            true => io::stdin().take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes),
            false => File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)),
        };
        read.map_err(|error| Failure::io(&format!("cannot read {source}"), error))?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(Failure::refused(format!(
                "{source} is larger than 16 MiB: split it into several files"
            )));
        }

        let text = caudal_text::decode(&bytes).map_err(|line| {
            Failure::refused(format!("{source}:{line}: the text is not valid UTF-8: save the file as UTF-8"))
        })?;
        match parse::declarations(&text) {
            Ok(Declarations { topics, queues, acls }) => Ok(TopicFile { source, topics, queues, acls }),
            Err(errors) => {
                let failure = |error: Located<String>| {
                    Failure::refused(format!("{source}:{}: {}", error.line, error.value))
                };
                Err(reject(errors.into_iter().map(failure).collect()))
            }
        }
    }

    /// The beginning of a message about a subject such as `topic orders`.
    pub(crate) fn place(&self, line: usize, subject: &str) -> String {
        format!("{}:{line}: {subject}", self.source)
    }
}

/// Everything that the cluster finds wrong with a file.
pub(super) struct Errors<'a> {
    file: &'a TopicFile,
    found: Vec<(usize, Failure)>,
}

impl Errors<'_> {
    pub(super) fn new(file: &TopicFile) -> Errors<'_> {
        Errors { file, found: Vec::new() }
    }

    pub(super) fn add(&mut self, line: usize, subject: &str, failure: Failure) {
        self.found.push((line, failure.about(self.file.place(line, subject))));
    }

    pub(super) fn add_of_topic(&mut self, topic: &Declared, line: usize, failure: Failure) {
        self.add(line, &format!("topic {}", topic.name), failure);
    }

    pub(super) fn add_rejection(&mut self, topic: &Declared, error: Error) {
        self.add_of_topic(topic, topic.line_of(&error), error.into());
    }

    /// Fails with all errors, by line.
    pub(super) fn finish(mut self) -> Result<(), Failure> {
        if self.found.is_empty() {
            return Ok(());
        }

        self.found.sort_by_key(|(line, _)| *line);
        Err(reject(self.found.into_iter().map(|(_, failure)| failure).collect()))
    }
}

/// Prints the errors of a file, and returns one failure for them.
fn reject(mut errors: Vec<Failure>) -> Failure {
    assert!(!errors.is_empty(), "a rejected file has an error");
    if errors.len() == 1 {
        return errors.swap_remove(0);
    }
    for error in &errors {
        tell(&format!("error: {}", one_line(&error.to_string())));
    }
    Failure::new(
        errors[0].code(),
        format!("the file has {}; nothing was changed", counted(errors.len() as u64, "error")),
    )
}

/// Whether another feature owns this setting.
pub(super) fn is_managed_setting(key: &str) -> bool {
    MANAGED_SETTINGS.contains(&key)
}

/// The feature that owns a topic, if any does. `all` is the cluster's list of topics, which is sorted by name.
pub(super) fn owner(topic: &TopicSummary, all: &[TopicSummary], annotations: &Annotations) -> Option<String> {
    if topic.internal || topic.name == AUDIT_TOPIC {
        return Some("the brokers".to_owned());
    }

    let creator = annotations.get(&topic.name).and_then(|annotations| annotations.get(INTERNAL_TO));
    if let Some(queue) = creator.filter(|queue| topic.name == redriven_topic(queue)) {
        return Some(format!("queue {queue}"));
    }

    // A queue with delays has a topic for its due jobs, besides the waiting topic of its timer.
    let waiting = match topic.name.strip_suffix(&due_topic("")) {
        Some(queue) => {
            let name = waiting_topic(&timer_name(queue));
            &all[all.binary_search_by(|other| other.name.cmp(&name)).ok()?]
        }
        None => topic,
    };
    let queue = waiting_queue(&waiting.name, waiting.partitions.unsigned_abs() as usize)?;
    Some(format!("queue {}", queue_of_timer(queue).unwrap_or(queue)))
}

/// Describes any number of topics, in order. A topic whose settings the user may not see is an error, not one without settings.
pub(super) async fn describe(
    admin: &Admin,
    topics: &[&TopicSummary],
) -> Result<Vec<Result<TopicDescription, Failure>>, Failure> {
    let mut described = Vec::new();
    let mut rest = topics.iter().peekable();
    while rest.peek().is_some() {
        let mut names = Vec::new();
        let mut partitions = 0;
        while let Some(topic) = rest.next_if(|_| partitions < DESCRIBED_PARTITIONS_MAX) {
            names.push(topic.name.as_str());
            partitions += topic.partitions;
        }

        for (_, topic) in admin.describe_topics(&names).await? {
            described.push(match topic {
                Ok(topic) if topic.configs.iter().any(|entry| entry.key == "retention.ms") => Ok(topic),
                Ok(_) => {
                    Err(Failure::refused("reading its settings requires the describe-configs permission"))
                }
                Err(error) => Err(error.into()),
            });
        }
    }
    Ok(described)
}
