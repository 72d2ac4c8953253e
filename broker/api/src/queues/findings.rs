//! Explains the state of a queue.

use caudal_broker_queues::{Counts, Status};
use caudal_display::counted::counted;
use caudal_proto::v1;

use super::positions::topic_name;

/// From this delivery on, a record counts as failing repeatedly.
const POISON_DELIVERIES: u32 = 5;

fn finding(kind: &str, is_problem: bool, message: String) -> v1::QueueFinding {
    v1::QueueFinding { kind: kind.to_owned(), message, is_problem }
}

pub(super) fn findings(status: &Status, description: &v1::QueueDescription) -> Vec<v1::QueueFinding> {
    let topics = description.queue.as_ref().map_or(&[][..], |queue| &queue.topics);
    // Errors and offsets name topics.
    let sees_all = topics.len() == status.definition.topics.len();
    let detail = |error: &str| if sees_all { format!(": {error}.") } else { ".".to_owned() };
    let mut findings = Vec::new();
    for v1::QueueTopic { topic, .. } in topics.iter().filter(|topic| topic.deleted) {
        let message = format!("Topic {topic:?} was deleted. Add a topic to the queue, or delete the queue.");
        findings.push(finding("topic_deleted", true, message));
    }
    if !status.scan_error.is_empty() {
        findings.push(finding(
            "unreadable",
            true,
            format!("A partition cannot be read{}", detail(&status.scan_error)),
        ));
    }
    if status.counts.dead > 0 && !status.dead_letter_error.is_empty() {
        let (dead, why) = (counted(status.counts.dead, "record"), detail(&status.dead_letter_error));
        let message =
            format!("{dead} cannot be written to the dead letter topic{why} The queue keeps trying.");
        findings.push(finding("dead_letters_blocked", true, message));
    }
    if status.is_full {
        let message = "The queue or its coordinator has reached the limit of unfinished records. Later records wait until \
                       earlier ones are finished.";
        findings.push(finding("full", status.counts.ready == 0, message.to_owned()));
    }
    findings.push(activity(status, description.lag));
    findings.extend(oldest_record(status).filter(|_| sees_all));
    findings.extend(counts(status));
    if !status.inexact.is_empty() {
        let message = format!(
            "Some finished records may count as unfinished, because {}. A backup or snapshot that is taken now may deliver \
             them again, but skips nothing.",
            status.inexact
        );
        findings.push(finding("inexact_position", false, message));
    }
    findings.sort_by_key(|finding| !finding.is_problem);
    findings
}

fn activity(status: &Status, lag: Option<i64>) -> v1::QueueFinding {
    let Counts { ready, leased, delayed, .. } = status.counts;
    if lag == Some(0) {
        finding("no_lag", false, "No lag.".to_owned())
    } else if status.has_receivers || leased > 0 {
        let (leased, holders) = (counted(leased, "record"), counted(status.holders.len() as u64, "receiver"));
        finding(
            "working",
            false,
            format!("{leased} leased to {holders}, {ready} ready, and {delayed} waiting for a retry."),
        )
    } else {
        finding("no_receivers", true, "No receiver is requesting records. Start a worker.".to_owned())
    }
}

/// Of the first unfinished records of all partitions, the one with the most deliveries.
fn oldest_record(status: &Status) -> Option<v1::QueueFinding> {
    let oldest = status.partitions.iter().filter(|it| it.deliveries > 0).max_by_key(|it| it.deliveries)?;
    let (partition, offset) = (oldest.position.partition, oldest.position.offset);
    let (topic, times) =
        (topic_name(&status.definition, partition), counted(u64::from(oldest.deliveries), "time"));
    let mut message = format!(
        "The oldest unfinished record of {topic}:{}, offset {offset}, was delivered {times}.",
        partition.number
    );
    if !oldest.receiver.is_empty() {
        message += &format!(" Receiver {:?} holds it.", oldest.receiver);
    }
    let is_poison = oldest.deliveries >= POISON_DELIVERIES && status.definition.rules.attempts == 0;
    if is_poison {
        message += " It is retried without limit: fix the worker, or set a dead letter topic.";
    }
    Some(finding("oldest_record", is_poison, message))
}

fn counts(status: &Status) -> impl Iterator<Item = v1::QueueFinding> {
    let all = [
        (
            "parked_keys",
            status.counts.parked_keys,
            "Keys with a long backlog, which do not delay other keys",
            "",
        ),
        (
            "dropped",
            status.totals.dropped,
            "Records dropped after a rejection or their last attempt",
            " Set a dead letter topic to keep such records.",
        ),
        (
            "removed",
            status.totals.removed,
            "Offsets deleted from the topics before they were finished",
            " Queues do not hold back retention or compaction.",
        ),
    ];
    let all = all.into_iter().filter(|(_, count, ..)| *count > 0);
    all.map(|(kind, count, what, advice)| finding(kind, false, format!("{what}: {count}.{advice}")))
}
