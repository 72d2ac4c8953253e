//! Whether a group keeps up: compares what it has handled with what was written between two descriptions.

use caudal_broker_base::ids::PartitionId;

use super::causes::GroupHistory;
use super::words::{count, number, time};

/// Uncommitted records that are no older than this are normal: clients commit every few seconds.
const UNDER_WAY_MS: i64 = 10_000;

/// What happened between two descriptions, over all partitions that are in both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Pace {
    handled: i64,
    came: i64,
    waiting: i64,
    oldest_ms: i64,
    /// Whether the lag of a partition or a topic is unknown.
    is_partial: bool,
}

/// The cause, and a sentence that explains it. If another cause was found, the sentence does not call the group healthy.
pub(super) fn judge(seen: &GroupHistory<'_>, has_other_cause: bool) -> (&'static str, String) {
    let pace = measure(seen);
    let Pace { handled, came, waiting, oldest_ms, is_partial } = pace;
    let per_second = |records: i64| records * 1000 / seen.before.ago_ms.max(1);
    let waits = format!("{} not committed yet, the oldest for {}", count(waiting, "record"), time(oldest_ms));
    if is_partial {
        // The pace in some partitions says nothing about the whole group.
        let known = if waiting == 0 { String::new() } else { format!(": at least {waits}") };
        return ("unknown", format!("The total lag is unknown{known}."));
    }
    if waiting == 0 {
        return ("caught_up", "No lag.".to_owned());
    }
    if oldest_ms <= UNDER_WAY_MS {
        let verdict = if has_other_cause { "" } else { "The group is keeping up: " };
        return ("caught_up", format!("{verdict}{waits}."));
    }
    if handled == 0 {
        let since = time(seen.before.ago_ms);
        return (
            "unknown",
            format!("{waits}; nothing was committed in the last {since}. Check again in a minute."),
        );
    }
    let rates = format!(
        "{} records per second are consumed and {} are produced",
        number(per_second(handled)),
        number(per_second(came))
    );
    if handled <= came {
        let text = format!(
            "The group is falling behind: {waits}; {rates}. Add members, up to the number of partitions, or \
             make them faster."
        );
        return ("falling_behind", text);
    }
    let left_ms = i128::from(waiting) * i128::from(seen.before.ago_ms) / i128::from(handled - came);
    let left = time(i64::try_from(left_ms).unwrap_or(i64::MAX));
    let verdict =
        if has_other_cause { "The total lag is shrinking" } else { "The group is healthy and catching up" };
    ("catching_up", format!("{verdict}: {waits}; {rates}; about {left} remaining."))
}

fn measure(seen: &GroupHistory<'_>) -> Pace {
    let mut pace = Pace { is_partial: seen.now.omits_topics, ..Pace::default() };
    for now in &seen.now.partitions {
        let (Some(records), Some(ms)) = (now.lag_records, now.lag_ms) else {
            pace.is_partial = true;
            continue;
        };
        pace.waiting += records;
        pace.oldest_ms = pace.oldest_ms.max(ms);
        let id = PartitionId::of_fields(&now.topic_id, now.partition);
        let Some(before) = id.and_then(|id| seen.before.partitions.get(&id)) else { continue };
        pace.came += (now.high_watermark - before.high_watermark).max(0);
        let stood = before.committed.unwrap_or(now.log_start);
        pace.handled += now.committed_offset.map_or(0, |committed| (committed - stood).max(0));
    }
    pace
}
