//! Topic names that differ only in `.` and `_`. Kafka's Java client gives such topics the same metric names, and fails when it reads
//! both, so Kafka rejects the second one.

use std::collections::BTreeMap;

use caudal_broker_base::refusal::Refusal;
use caudal_proto::queue::REDRIVEN_SUFFIX;

use super::Catalog;
use crate::access::AUDIT_TOPIC;
use crate::request::NewTopic;
use crate::topic_config::is_import;

const SEPARATORS: [char; 2] = ['.', '_'];

impl Catalog {
    /// The sets of topics whose names collide, each in alphabetical order.
    pub fn colliding_names(&self) -> Vec<Vec<&str>> {
        let mut sets: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for name in self.by_name.keys().filter(|name| name.contains(SEPARATORS)) {
            sets.entry(metric_name(name)).or_default().push(name);
        }

        sets.into_values().filter(|names| names.len() > 1).collect()
    }

    /// Rejects the name of a new topic if it collides with that of an existing one.
    pub(super) fn check_collision(&self, name: &str) -> Result<(), Refusal> {
        let begins_a_name = |prefix: &String| {
            self.topics_from(prefix).next().is_some_and(|topic| topic.name.starts_with(prefix.as_str()))
        };

        // Each separator doubles the possible spellings, so only those with which an existing name begins are continued.
        let mut parts = name.split(SEPARATORS);
        let mut spellings = Vec::from_iter(parts.next().map(str::to_owned));
        for part in parts {
            let longer = spellings.iter().flat_map(|start| SEPARATORS.map(|it| format!("{start}{it}{part}")));
            spellings = longer.filter(begins_a_name).collect();
        }

        let existing = spellings.iter().find(|spelling| self.topic(spelling).is_some());
        existing.map_or(Ok(()), |existing| Err(collision(name, existing)))
    }
}

/// The names that a request creates, by their metric names.
#[derive(Default)]
pub(super) struct NewNames(BTreeMap<String, String>);

impl NewNames {
    /// Rejects a name that collides with an earlier one.
    pub(super) fn add(&mut self, name: &str) -> Result<(), Refusal> {
        let first = self.0.entry(metric_name(name)).or_insert_with(|| name.to_owned());
        if first == name { Ok(()) } else { Err(collision(name, first)) }
    }
}

/// Whether a collision rejects this topic. It does not if nobody can choose another name: for the copy of an existing topic, the
/// brokers' own topics, and the topic for the redrives of an existing queue.
pub(super) fn is_checked(topic: &NewTopic) -> bool {
    let is_own = topic.id.is_managed() || topic.name == AUDIT_TOPIC || topic.name.ends_with(REDRIVEN_SUFFIX);
    topic.name.contains(SEPARATORS) && !is_import(&topic.configs) && !is_own
}

fn metric_name(name: &str) -> String {
    name.replace('.', "_")
}

fn collision(name: &str, other: &str) -> Refusal {
    let why = format!(
        "it collides with topic {other:?}, because Kafka clients treat '.' and '_' as the same character in metric \
         names: use that topic, or choose a name that differs in another way"
    );
    Refusal::InvalidTopicName { name: name.to_owned(), why }
}
