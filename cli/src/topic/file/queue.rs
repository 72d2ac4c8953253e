//! The declaration of a queue: its keys, and the settings that they stand for.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::administration::queues::{Queue, QueueBuilder};
use caudal_client::{Admin, Error};
use caudal_display::units::{parse_duration, plain_topic_value};
use caudal_proto::delay::{FORWARD_DELAY_MS, FORWARD_TO, waiting_topic};
use caudal_proto::queue::{ALLOW_COMPACTED, IGNORE_TIMES, default_dead_letter_topic, redriven_topic};
use caudal_proto::timer::{due_topic, user_filter};

use super::Located;
use super::entry::{Entry, unknown};
use crate::values::Refusal;
use crate::values::queues::keys::{
    ATTEMPTS, BACKOFF_MAX_MS, BACKOFF_MIN_MS, DEAD_LETTER_TOPIC, FILTER, ISOLATION, LATE_ACKS, LEASE_MS,
    ORDER, START,
};
use crate::values::queues::{
    DELAYS_ATTEMPTS, DELAYS_BACKOFF_MAX_MS, DELAYS_BACKOFF_MIN_MS, Definition, Topic,
};

pub(in crate::topic) type Settings = BTreeMap<String, String>;

/// The key of each setting, which is the name of its flag if it has one. The setting's own name is accepted too.
const SETTINGS: [(&str, &str); 12] = [
    ("dead-letter-topic", DEAD_LETTER_TOPIC),
    ("max-attempts", ATTEMPTS),
    ("lease", LEASE_MS),
    ("forward-to", FORWARD_TO),
    ("delay", FORWARD_DELAY_MS),
    (BACKOFF_MIN_MS, BACKOFF_MIN_MS),
    (BACKOFF_MAX_MS, BACKOFF_MAX_MS),
    (ORDER, ORDER),
    (FILTER, FILTER),
    (LATE_ACKS, LATE_ACKS),
    (ISOLATION, ISOLATION),
    (START, START),
];

/// The keys that are stored as annotations.
pub(in crate::topic) const FLAGS: [(&str, &str); 2] =
    [("allow-compacted", ALLOW_COMPACTED), ("ignore-times", IGNORE_TIMES)];

const OTHER_KEYS: [&str; 4] = ["name", "topics", "delays", "drop-failed"];

/// One queue of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DeclaredQueue {
    pub(crate) name: String,
    /// The line of the name.
    pub(crate) line: usize,
    pub(in crate::topic) topics: BTreeSet<String>,
    pub(in crate::topic) delays: bool,
    /// The annotations of the [`FLAGS`] that are true.
    pub(in crate::topic) flags: BTreeSet<&'static str>,
    /// By the broker's names, without units.
    pub(in crate::topic) settings: Settings,
    lines: BTreeMap<String, usize>,
}

impl DeclaredQueue {
    pub(super) fn new(name: String, line: usize) -> DeclaredQueue {
        DeclaredQueue { name, line, ..DeclaredQueue::default() }
    }

    /// The shortest declaration that reproduces an existing queue.
    pub(in crate::topic) fn of(queue: &Queue) -> DeclaredQueue {
        let mut declared = DeclaredQueue::new(queue.name.clone(), 0);
        declared.topics = inputs(queue);
        declared.delays = queue.has_delays();
        declared.flags.extend(
            FLAGS.map(|(_, name)| name).into_iter().filter(|name| queue.annotations.contains_key(*name)),
        );

        // What a new queue would get by omission must be written down if this one lacks it.
        let mut complete = stored_settings(queue);
        let implied = declared.completed(&Settings::new());
        for key in declared.completed(&complete).into_keys() {
            let value = queue.setting(&key).unwrap_or_default().to_owned();
            complete.entry(key).or_insert(value);
        }

        let mut short = complete.clone();
        short.retain(|key, value| implied.get(key) != Some(value));
        declared.settings = if declared.completed(&short) == complete { short } else { complete };
        declared
    }

    /// The error completes a sentence that begins with the key.
    pub(super) fn add(&mut self, entry: &Entry) -> Result<(), String> {
        let key = entry.key.as_str();
        if let Some((_, annotation)) = FLAGS.iter().find(|(flag, _)| *flag == key) {
            self.flags.extend(entry.flag()?.then_some(*annotation));
            return Ok(());
        }
        if let Some((_, setting)) = SETTINGS.iter().find(|(short, setting)| [*short, *setting].contains(&key))
        {
            let text = entry.text()?.trim().to_owned();
            let value = match needs_unit(key) {
                true => {
                    parse_duration(&text).map_err(|why| format!("is invalid: {why}"))?.as_millis().to_string()
                }
                false => plain_topic_value(setting, text)?,
            };
            return self.set(setting, value, entry.line);
        }

        match key {
            "name" => {}
            "topics" => self.topics.extend(entry.names()?),
            "delays" => self.delays = entry.flag()?,
            "drop-failed" if entry.flag()? => self.set(DEAD_LETTER_TOPIC, String::new(), entry.line)?,
            "drop-failed" => {}
            _ => {
                let keys =
                    [&OTHER_KEYS[..], &FLAGS.map(|(key, _)| key), &SETTINGS.map(|(key, _)| key)].concat();
                let mut synonyms = Vec::from(SETTINGS.map(|(key, setting)| (setting, key)));
                synonyms.push(("from", START));
                return Err(unknown(key, &keys, &synonyms));
            }
        }
        Ok(())
    }

    fn set(&mut self, setting: &str, value: String, line: usize) -> Result<(), String> {
        if let Some(first) = self.lines.insert(setting.to_owned(), line) {
            return Err(format!("sets the same as line {first}: remove one of them"));
        }

        // An empty dead letter topic drops failed jobs. Any other empty value is the default.
        if !value.is_empty() || setting == DEAD_LETTER_TOPIC {
            self.settings.insert(setting.to_owned(), value);
        }
        Ok(())
    }

    /// Checks the keys together, as the brokers do. They can do so only after the topics exist.
    pub(super) fn check(&self) -> Result<(), Located<String>> {
        let forwards = self.settings.contains_key(FORWARD_TO);
        let drops = self.settings.get(DEAD_LETTER_TOPIC).is_some_and(String::is_empty);
        let conflicts = [
            (self.topics.is_empty(), "it has no topics: add topics = [\"TOPIC\"]"),
            (self.delays && forwards, "delays and forward-to exclude each other: remove one"),
            (self.delays && drops, "a queue with delays needs a dead letter topic: remove drop-failed"),
            (
                (self.delays || forwards) && self.flags.contains(IGNORE_TIMES),
                "a queue that has delays or forwards follows delivery times: remove ignore-times",
            ),
        ];
        if let Some((_, why)) = conflicts.into_iter().find(|(applies, _)| *applies) {
            return Err(Located { value: why.to_owned(), line: self.line });
        }

        let topics =
            self.topics.iter().map(|name| Topic { name: name.clone(), ..Topic::default() }).collect();
        match (Definition { topics, settings: self.wanted(), ..Definition::default() }).resolve() {
            Ok(_) => Ok(()),
            Err(Refusal::InvalidConfigValue { key, why, .. }) => Err(Located {
                value: format!("{} is invalid: {why}", key_of(&key)),
                line: self.line_of(&key),
            }),
            Err(other) => Err(Located { value: other.to_string(), line: self.line }),
        }
    }

    /// The settings that the brokers store for a new queue with this declaration.
    pub(in crate::topic) fn wanted(&self) -> Settings {
        self.completed(&self.settings)
    }

    fn completed(&self, declared: &Settings) -> Settings {
        let has = |key: &str| declared.contains_key(key);
        let mut implied = vec![(DEAD_LETTER_TOPIC, default_dead_letter_topic(&self.name))];
        if self.delays {
            implied.push((ATTEMPTS, DELAYS_ATTEMPTS.to_string()));
        } else if !has(DEAD_LETTER_TOPIC) && !has(FORWARD_TO) {
            implied.push((ATTEMPTS, "0".to_owned()));
        }
        if self.delays && !has(BACKOFF_MIN_MS) && !has(BACKOFF_MAX_MS) {
            implied.push((BACKOFF_MIN_MS, DELAYS_BACKOFF_MIN_MS.to_string()));
            implied.push((BACKOFF_MAX_MS, DELAYS_BACKOFF_MAX_MS.to_string()));
        }

        implied.into_iter().map(|(key, value)| (key.to_owned(), value)).chain(declared.clone()).collect()
    }

    pub(crate) fn new_queue(&self, admin: &Admin) -> QueueBuilder {
        let mut queue = admin.new_queue(&self.name).delays(self.delays);
        queue = self.topics.iter().fold(queue, |queue, topic| queue.topic(topic));
        queue = self.settings.iter().fold(queue, |queue, (key, value)| queue.setting(key, value));
        self.flags.iter().fold(queue, |queue, name| queue.annotation(*name, "true"))
    }

    /// The line that a broker's error is about, or else that of the name.
    pub(crate) fn line_of_error(&self, error: &Error) -> usize {
        error.metadata().get("key").map_or(self.line, |key| self.line_of(key))
    }

    fn line_of(&self, setting: &str) -> usize {
        self.lines.get(setting).copied().unwrap_or(self.line)
    }
}

/// The key with which a file declares a setting.
pub(in crate::topic) fn key_of(setting: &str) -> &str {
    SETTINGS.iter().find(|(_, name)| *name == setting).map_or(setting, |(key, _)| *key)
}

/// Whether this is the key of a duration that does not name its unit.
pub(super) fn needs_unit(key: &str) -> bool {
    matches!(key, "lease" | "delay")
}

/// The topics that a queue reads, without those that it keeps for itself.
pub(in crate::topic) fn inputs(queue: &Queue) -> BTreeSet<String> {
    let mut own = vec![redriven_topic(&queue.name)];
    own.extend(queue.has_delays().then(|| due_topic(&queue.name)));
    own.extend(queue.forward_target().map(|_| waiting_topic(&queue.name)));

    let live = queue.topics.iter().filter(|topic| !topic.deleted);
    live.map(|topic| topic.topic.clone()).filter(|name| !own.contains(name)).collect()
}

/// The settings of an existing queue, in the form of [`DeclaredQueue::wanted`].
pub(in crate::topic) fn stored_settings(queue: &Queue) -> Settings {
    let mut settings = queue.settings.clone();
    if let Some(filter) = settings.get_mut(FILTER).filter(|_| queue.has_delays()) {
        *filter = user_filter(filter).to_owned();
    }
    settings.values_mut().for_each(|value| *value = value.trim().to_owned());
    settings.retain(|_, value| !value.is_empty());
    settings.entry(DEAD_LETTER_TOPIC.to_owned()).or_default();
    settings
}

/// The feature that owns a queue, if any does.
pub(in crate::topic) fn owner(queue: &Queue) -> Option<String> {
    let definition = Definition { settings: queue.settings.clone(), ..Definition::default() };
    match queue.timer_of() {
        Some(name) => Some(format!("queue {name}")),
        None if queue.share_group => Some("Kafka's share consumers".to_owned()),
        None => (!definition.keeps_jobs(&queue.name)).then(|| "Pub/Sub".to_owned()),
    }
}
