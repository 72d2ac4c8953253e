//! Lets the partitions that this broker leads delete their expired records, as far as no queue needs them (ADR 100).

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_api::extension::{Expired, Release};
use caudal_broker_base::ids::{Offset, PartitionId, TopicId};
use caudal_broker_queues::Status;
use caudal_broker_runtime::views::problems::ProblemKind;
use caudal_display::escape::shell_word;
use tokio::time::sleep;

use crate::QueueContext;
use crate::limits::{HELD_BYTES_TOLERATED, RELEASE_INTERVAL, WARNINGS_MAX};

const UNKNOWN: &str =
    "the default retention deletes nothing, because the positions of some queues are unknown";

/// The first record of a partition that a queue needs.
struct Hold<'a> {
    queue: &'a str,
    partition: PartitionId,
    offset: Offset,
    is_dead_letter: bool,
}

/// Never returns.
pub(crate) async fn run(context: QueueContext) {
    loop {
        sleep(RELEASE_INTERVAL).await;
        release(&context).await;
    }
}

async fn release(context: &QueueContext) {
    // The records have expired before the queues are asked, so a queue that is created meanwhile has no claim on them.
    let expired = context.api.expired_records().await;
    let (queues, errors) = if expired.is_empty() { Default::default() } else { context.all_statuses().await };
    let problems = &context.api.views().problems;
    if let Some(error) = errors.first() {
        problems.note(ProblemKind::QueueHolds, "", Some(format!("{UNKNOWN}: {}", error.message)));
        return;
    }

    let expired: BTreeMap<PartitionId, Expired> = expired.into_iter().map(|it| (it.partition, it)).collect();
    let mut holds = Vec::new();
    for queue in queues.iter().filter(|queue| queue.definition.keeps_jobs(&queue.name)) {
        holds.extend(job_holds(queue, &expired));
        holds.extend(dead_letter_holds(context, queue, &expired).await);
    }
    holds.retain(|hold| hold.offset < expired[&hold.partition].to);

    let mut log_starts: BTreeMap<PartitionId, Offset> =
        expired.values().map(|it| (it.partition, it.to)).collect();
    for hold in &holds {
        log_starts.entry(hold.partition).and_modify(|start| *start = hold.offset.min(*start));
    }
    log_starts.retain(|partition, start| *start > expired[partition].from);

    let is_disk_scarce =
        [ProblemKind::DiskNearlyFull, ProblemKind::DiskFull].map(|kind| problems.text_of(kind));
    let overflowing = if is_disk_scarce.iter().any(Option::is_some) {
        large_topics(&holds, &expired)
    } else {
        BTreeSet::new()
    };
    report(context, &holds, &overflowing);
    context.api.release(Release { log_starts, overflowing });
}

/// The queue's position in each of these partitions that it reads.
fn job_holds<'a>(queue: &'a Status, expired: &BTreeMap<PartitionId, Expired>) -> Vec<Hold<'a>> {
    let positions: BTreeMap<PartitionId, i64> =
        queue.partitions.iter().map(|it| (it.position.partition.into(), it.position.offset)).collect();
    let mut holds = Vec::new();
    for topic in &queue.definition.topics {
        for partition in partitions_of(topic.id.into(), expired) {
            let offset = Offset(positions.get(&partition).copied().unwrap_or(0));
            holds.push(Hold { queue: shown_name(queue), partition, offset, is_dead_letter: false });
        }
    }
    holds
}

/// The first pending letter in each of these partitions, unless the queue is known to have no dead letters.
async fn dead_letter_holds<'a>(
    context: &QueueContext,
    queue: &'a Status,
    expired: &BTreeMap<PartitionId, Expired>,
) -> Vec<Hold<'a>> {
    // A timer's dead letters are those of its queue.
    let is_timer = queue.definition.timer_of(&queue.name).is_some();
    let Some((mut positions, _)) = context.redrive_positions(queue).filter(|_| !is_timer) else {
        return Vec::new();
    };
    positions.retain(|(partition, _)| expired.contains_key(&(*partition).into()));
    if positions.is_empty() {
        return Vec::new();
    }

    let logs = context.logs_of(std::slice::from_ref(queue)).await;
    if context.dead_letters(queue, &logs) == Some(0) {
        return Vec::new();
    }
    let mut holds = Vec::new();
    for (partition, offset) in positions {
        holds.push(Hold {
            queue: &queue.name,
            partition: partition.into(),
            offset: Offset(offset),
            is_dead_letter: true,
        });
    }
    holds
}

fn shown_name(queue: &Status) -> &str {
    queue.definition.timer_of(&queue.name).unwrap_or(&queue.name)
}

fn partitions_of(
    topic: TopicId,
    expired: &BTreeMap<PartitionId, Expired>,
) -> impl Iterator<Item = PartitionId> {
    let all = PartitionId { topic, partition: 0 }..=PartitionId { topic, partition: i32::MAX };
    expired.range(all).map(|(partition, _)| *partition)
}

/// The topics whose held records take so much of this broker's disk that they matter when it is nearly full.
fn large_topics(holds: &[Hold<'_>], expired: &BTreeMap<PartitionId, Expired>) -> BTreeSet<TopicId> {
    let held: BTreeSet<PartitionId> = holds.iter().map(|hold| hold.partition).collect();
    let mut sizes = BTreeMap::<TopicId, u64>::new();
    for partition in held {
        *sizes.entry(partition.topic).or_default() += expired[&partition].bytes;
    }
    sizes.retain(|_, bytes| *bytes > HELD_BYTES_TOLERATED);
    sizes.into_keys().collect()
}

fn report(context: &QueueContext, holds: &[Hold<'_>], overflowing: &BTreeSet<TopicId>) {
    let mut warnings = BTreeMap::new();
    let mut failures = BTreeMap::new();
    for hold in holds {
        let Some(topic) = context.api.topic_name(hold.partition.topic) else { continue };
        let queue = shell_word(hold.queue);
        let text = if hold.is_dead_letter {
            format!(
                "it holds dead letters in topic {topic} beyond their retention: run `caudal queue redrive {queue}`, or give \
                 them up with `caudal queue discard {queue} --all`"
            )
        } else {
            format!(
                "it holds unfinished jobs in topic {topic} beyond their retention: start a worker, or give them up with \
                 `caudal queue seek {queue} --to end --execute` or `caudal queue delete {queue}`"
            )
        };

        if overflowing.contains(&hold.partition.topic) {
            failures.insert(
                hold.queue.to_owned(),
                format!("the disk is nearly full, so {topic} rejects writes; {text}"),
            );
        } else if warnings.len() < WARNINGS_MAX {
            warnings.insert(hold.queue.to_owned(), text);
        }
    }

    let problems = &context.api.views().problems;
    problems.replace(ProblemKind::QueueHolds, warnings);
    problems.replace(ProblemKind::QueueFillsDisk, failures);
}
