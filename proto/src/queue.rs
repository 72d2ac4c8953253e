//! The topics and annotations with which a queue keeps its jobs: the names on which brokers and tools agree (ADR 100).

use crate::name::NAME_BYTES_MAX;
use crate::timer::due_topic;

/// The annotation of a queue whose topics may be compacted.
pub const ALLOW_COMPACTED: &str = "caudal.allow-compacted";
/// The annotation of a queue that delivers records without regard to their delivery time.
pub const IGNORE_TIMES: &str = "caudal.ignore-times";
/// The annotation with the number of deleted jobs that an operator has accepted; see [`accepted_removals`].
pub const REMOVALS_ACCEPTED: &str = "caudal.removals-accepted";

/// The setting that names the dead letter topic. An empty value makes the queue drop failed jobs.
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// The configuration of the topics that are created for a queue's dead letters and redrives. They take any record that its
/// inputs have taken, with further headers.
pub const COPIES_CONFIG: [(&str, &str); 4] = [
    ("cleanup.policy", "delete"),
    ("durability", "synced"),
    ("max.message.bytes", "16777216"),
    ("retention.bytes", "-1"),
];

/// The end of the name of every [`redriven_topic`].
pub const REDRIVEN_SUFFIX: &str = ".redriven";

/// The dead letter topic of a queue that names none.
pub fn default_dead_letter_topic(queue: &str) -> String {
    topic_named_after(queue, ".dead")
}

/// The topic through which a queue receives its redriven dead letters.
pub fn redriven_topic(queue: &str) -> String {
    topic_named_after(queue, REDRIVEN_SUFFIX)
}

/// Whether this could be the topic of a queue's due or redriven jobs.
pub fn has_suffix_of_jobs(topic: &str) -> bool {
    topic.ends_with(REDRIVEN_SUFFIX) || topic.ends_with(&due_topic(""))
}

/// The value of [`REMOVALS_ACCEPTED`]. It names the queue's creation time, because a restored queue counts from zero again.
pub fn accept_removals(created_ms: i64, count: u64) -> String {
    format!("{created_ms} {count}")
}

/// The count in such a value; 0 if it is about another queue.
pub fn accepted_removals(annotation: &str, created_ms: i64) -> u64 {
    let count = annotation.strip_prefix(&format!("{created_ms} "));
    count.and_then(|count| count.parse().ok()).unwrap_or(0)
}

/// The name of a queue can be longer than that of a topic, and have other characters.
fn topic_named_after(queue: &str, suffix: &str) -> String {
    let is_valid = |character: char| character.is_ascii_alphanumeric() || ".-_".contains(character);
    let valid = queue.chars().map(|character| if is_valid(character) { character } else { '_' });
    let mut name: String = valid.take(NAME_BYTES_MAX - suffix.len()).collect();
    name.push_str(suffix);
    name
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name::TopicName;

    #[test]
    fn any_queue_has_valid_topics() {
        assert_eq!(default_dead_letter_topic("shop.jobs"), "shop.jobs.dead");
        for queue in ["team a:jöbs".to_owned(), "q".repeat(NAME_BYTES_MAX)] {
            assert!(TopicName::new(&redriven_topic(&queue)).is_ok(), "{queue}");
        }
    }

    #[test]
    fn a_restored_queue_has_accepted_no_removals() {
        let annotation = accept_removals(17, 5);
        assert_eq!([17, 1, 170].map(|created_ms| accepted_removals(&annotation, created_ms)), [5, 0, 0]);
    }
}
