//! Explains the state of a queue.

use caudal_broker_base::ids::TopicId;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::{Counts, Partition, Status};
use caudal_display::counted::counted;
use caudal_display::escape::shell_word;
use caudal_display::total::Total;
use caudal_proto::queue::ALLOW_COMPACTED;
use caudal_proto::v1;

use super::describe::Logs;
use super::owner::PUSH_ENDPOINT;
use super::positions::topic_name;
use crate::QueueContext;

/// From this delivery on, a record counts as failing repeatedly.
const POISON_DELIVERIES: u32 = 5;

fn finding(kind: &str, is_problem: bool, message: String) -> v1::QueueFinding {
    v1::QueueFinding { kind: kind.to_owned(), message, is_problem }
}

pub(super) fn recreated(subject: &str) -> String {
    format!(
        "{subject} was deleted and created again, and the queue does not read the new topic yet. If this lasts, add it \
         with `caudal queue alter --add-topic`, which needs --allow-compacted for a compacted topic, or delete the queue."
    )
}

/// Of the partitions in which a transaction holds records back, the one with the least other work.
fn open_transaction(description: &v1::QueueDescription, logs: &Logs) -> Option<v1::QueueFinding> {
    let held = description.partitions.iter().filter_map(|it| {
        let partition = Partition { topic: TopicId::from_slice(&it.topic_id)?.into(), number: it.partition };
        let (log, end) = logs.get(&(partition, it.next_offset)).zip(it.end_offset)?;
        (end < log.high_watermark).then_some((it, end))
    });
    let (v1::QueuePartition { topic, partition, lag, .. }, end) = held.min_by_key(|(it, _)| it.lag)?;
    let message = format!(
        "An open transaction holds back the records of {topic}:{partition} from offset {end}. If this lasts, find it with \
         `caudal transaction list`."
    );
    Some(finding("open_transaction", *lag == Some(0), message))
}

pub(super) fn findings(
    status: &Status,
    description: &v1::QueueDescription,
    logs: &Logs,
    exists: impl Fn(&str) -> bool,
) -> Vec<v1::QueueFinding> {
    let topics = description.queue.as_ref().map_or(&[][..], |queue| &queue.topics);
    // Errors and offsets name topics.
    let sees_all = topics.len() == status.definition.topics.len();
    let detail = |error: &str| if sees_all { format!(": {error}.") } else { ".".to_owned() };
    let mut findings = Vec::new();
    for v1::QueueTopic { topic, .. } in topics.iter().filter(|topic| topic.deleted) {
        let message = match exists(topic) {
            true => recreated(&format!("Topic {topic:?}")),
            false => format!("Topic {topic:?} was deleted. Add a topic to the queue, or delete the queue."),
        };
        findings.push(finding("topic_deleted", true, message));
    }
    findings.extend(open_transaction(description, logs));
    // The lag does not count the records that these two causes keep from the queue.
    let is_waiting = !findings.is_empty() && description.lag == Some(0);
    if !description.owner_problem.is_empty() {
        findings.push(finding("owner_cannot_act", true, description.owner_problem.clone()));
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
    findings
        .extend(description.dead_letters.filter(|count| *count > 0).map(|count| dead_letters(status, count)));
    findings.extend(super::early_records::finding(status, sees_all));
    if status.is_full {
        let message = "The queue or its coordinator has reached the limit of unfinished records. Later records wait until \
                       earlier ones are finished.";
        findings.push(finding("full", status.counts.ready == 0, message.to_owned()));
    }
    findings.extend(super::forward::findings(status, description));
    if description.forwarding.is_none() {
        findings.extend((!is_waiting).then(|| activity(status, description)));
        findings.extend(oldest_record(status).filter(|_| sees_all));
    }
    findings.extend(unknown_lag(description));
    findings.extend(counts(status, description.totals.unwrap_or_default().removed));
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

impl QueueContext {
    /// Compaction removes records without a trace in the lag or the totals, so its setting is all that can be reported.
    pub(super) fn compaction_findings(&self, status: &Status) -> Vec<v1::QueueFinding> {
        let mut topics = Vec::new();
        for topic in self.live_topics(&status.definition) {
            topics.push((topic, "a record can be removed before it is delivered"));
        }
        if let Some(topic) = self.api.views().topic_by_name(&status.definition.rules.dead_letter_topic) {
            topics.push((topic, "a dead letter can be removed before it is redriven"));
        }

        let mut findings = Vec::new();
        for (topic, loss) in topics {
            if topic.config.compacts && self.api.may(Right::topic(Operation::Describe, &topic.name)) {
                let message = format!(
                    "Topic {} is compacted, so {loss} if a later one has the same key. If every record matters, use a \
                     topic with cleanup.policy=delete.",
                    topic.name
                );
                let is_allowed = status.definition.annotations.contains_key(ALLOW_COMPACTED);
                findings.push(finding("topic_compacted", !is_allowed, message));
            }
        }
        findings
    }
}

fn dead_letters(status: &Status, count: u64) -> v1::QueueFinding {
    let (topic, queue) = (&status.definition.rules.dead_letter_topic, shell_word(&status.name));
    let message = format!(
        "Dead letters that wait in topic {topic}: {count}. `caudal queue dead-letters {queue}` shows them with their \
         reasons, and `caudal queue redrive {queue}` delivers them again."
    );
    finding("dead_letters", true, message)
}

fn unknown_lag(description: &v1::QueueDescription) -> Option<v1::QueueFinding> {
    if description.lag.is_some() {
        return None;
    }

    let why = match description.partitions.iter().find(|it| it.lag.is_none()) {
        Some(v1::QueuePartition { topic, partition, .. }) => {
            format!("the leader of {topic}:{partition} did not respond: see `caudal cluster health`")
        }
        None => "the queue reads topics that you may not describe".to_owned(),
    };
    Some(finding("lag_unknown", false, format!("The lag is unknown, because {why}.")))
}

fn activity(status: &Status, description: &v1::QueueDescription) -> v1::QueueFinding {
    let Counts { leased, delayed, .. } = status.counts;
    if description.lag == Some(0) {
        finding("no_lag", false, "No lag.".to_owned())
    } else if status.has_receivers || leased > 0 {
        let (leased, holders) = (counted(leased, "record"), counted(status.holders.len() as u64, "receiver"));
        let ready = Total { min: description.ready_min, max: description.ready_max };
        let ready = ready.show(|count| count.to_string());
        finding(
            "working",
            false,
            format!("{leased} leased to {holders}. Ready: {ready}. Retrying: {delayed}."),
        )
    } else if status.definition.annotations.contains_key(PUSH_ENDPOINT) {
        let message =
            "No records are being pushed. Check the queue's owner, its endpoint and the coordinator's log.";
        finding("no_receivers", true, message.to_owned())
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
        message += " It is retried without limit: fix the worker, or set --max-attempts.";
    }
    Some(finding("oldest_record", is_poison, message))
}

fn counts(status: &Status, removed: u64) -> impl Iterator<Item = v1::QueueFinding> {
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
            removed,
            "Offsets deleted from the topics before they were finished",
            " A trim, compaction, or a limit that is set on the topic or in the brokers' [topic] section does not wait for queues.",
        ),
    ];
    let all = all.into_iter().filter(|(_, count, ..)| *count > 0);
    all.map(|(kind, count, what, advice)| finding(kind, false, format!("{what}: {count}.{advice}")))
}
