//! Judges what a change of a topic destroys. The CLI and the console ask for confirmation exactly if this finds something.

mod age_search;

use std::collections::BTreeMap;

use caudal_proto::delay::{RUNGS, waiting_topic};

pub use self::age_search::AgeSearch;
use crate::counted::number;
use crate::duration::duration_in_words;
use crate::size::show_size;
use crate::time::show_time;

/// Records that expire this soon count as deleted, so that `6m` for six months is caught on a new topic too.
const HORIZON_MS: i64 = 3_600_000;

/// A limit of -1.
const UNLIMITED: u64 = u64::MAX;

/// The size of a loss that cannot be counted.
pub const UNCOUNTED: u64 = u64::MAX;

/// Whether a loss is larger than the confirmed estimate. It may grow by a tenth, or no change of a busy topic could be confirmed.
pub fn exceeds_estimate(records: u64, confirmed: u64) -> bool {
    match confirmed {
        // A loss that has become countable is shown before it happens.
        UNCOUNTED => ![0, UNCOUNTED].contains(&records),
        _ => records > confirmed.saturating_add(confirmed / 10),
    }
}

/// The settings that decide which records a topic accepts and keeps.
const KEYS: [&str; 11] = [
    "cleanup.policy",
    "confluent.key.schema.validation",
    "confluent.value.schema.validation",
    "delete.retention.ms",
    "import.source",
    "min.compaction.lag.ms",
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
    "schema.validation.key",
    "schema.validation.value",
];

/// Whether a change of this setting can delete records, or admit invalid ones.
pub fn affects_records(key: &str) -> bool {
    KEYS.contains(&key)
}

/// The values of [`KEYS`]. A setting without a value has its built-in default.
#[derive(Debug, Clone, Default)]
struct Settings(BTreeMap<&'static str, String>);

impl Settings {
    fn set(&mut self, key: &str, value: &str) {
        let Some(key) = KEYS.into_iter().find(|known| *known == key) else { return };
        if value.is_empty() {
            self.0.remove(key);
        } else {
            self.0.insert(key, value.to_owned());
        }
    }

    fn limit(&self, key: &str, default: u64) -> u64 {
        self.0.get(key).map_or(default, |value| value.parse().unwrap_or(UNLIMITED))
    }

    fn has_policy(&self, policy: &str) -> bool {
        self.0.get("cleanup.policy").map_or("delete", String::as_str).contains(policy)
    }

    /// The limit that `retention.ms` or `retention.bytes` imposes.
    fn retention(&self, key: &str) -> u64 {
        let applies = self.has_policy("delete") && !self.0.contains_key("import.source");
        let default = if key == "retention.ms" { 7 * 86_400_000 } else { UNLIMITED };
        if applies { self.limit(key, default) } else { UNLIMITED }
    }

    fn is_tiered(&self) -> bool {
        self.0.get("remote.storage.enable").is_some_and(|value| value == "true")
    }

    /// How strictly the `key` or the `value` of a record is validated: 0 is not at all, 1 its schema id, and 2 its contents too.
    fn validation(&self, part: &str) -> u8 {
        let value_of = |key: String| self.0.get(key.as_str()).map(|value| value.to_ascii_lowercase());
        let level = value_of(format!("schema.validation.{part}"));
        let alias = value_of(format!("confluent.{part}.schema.validation"));

        match (level.as_deref(), alias.as_deref()) {
            (Some("full"), _) => 2,
            (Some("id"), _) | (_, Some("true")) => 1,
            _ => 0,
        }
    }
}

/// The records of a topic.
#[derive(Debug, Clone, Default)]
pub struct Contents {
    /// An upper bound with compaction or transactions.
    pub records: u64,
    /// Those whose leaders have responded.
    pub partitions: Vec<PartitionContents>,
    /// Whether `partitions` has all of them.
    pub is_complete: bool,
}

/// The records of a partition.
#[derive(Debug, Clone, Copy)]
pub struct PartitionContents {
    /// Its number.
    pub partition: i32,
    /// Its first offset.
    pub log_start: i64,
    /// Lower offsets are only in tiered storage.
    pub local_start: i64,
    /// The first offset that a lower time limit keeps. It is `log_start` until an [`AgeSearch`] moves it.
    pub retained_start: i64,
    /// Its high watermark.
    pub end: i64,
    /// The size to which `retention.bytes` applies.
    pub bytes: u64,
}

/// What a change destroys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// A message that begins with the topic.
    pub text: String,
    /// About how many records can be lost; [`UNCOUNTED`] if that is unknown.
    pub records: u64,
    /// The estimated log start of each partition that loses its oldest records.
    pub new_starts: BTreeMap<i32, i64>,
}

/// A topic's settings before and after a change.
#[derive(Debug, Clone, Default)]
pub struct SettingsChange {
    before: Settings,
    after: Settings,
}

impl SettingsChange {
    /// Begins with the current settings, as keys and values.
    pub fn new<'a>(current: impl IntoIterator<Item = (&'a str, &'a str)>) -> SettingsChange {
        let mut before = Settings::default();
        for (key, value) in current {
            before.set(key, value);
        }
        SettingsChange { after: before.clone(), before }
    }

    /// Adds one line of the broker's preview.
    pub fn alter(&mut self, key: &str, before: &str, after: &str) {
        self.before.set(key, before);
        self.after.set(key, after);
    }

    /// Whether the topic is compacted before or after the change.
    pub fn involves_compaction(&self) -> bool {
        self.before.has_policy("compact") || self.after.has_policy("compact")
    }

    /// Whether the topic retains less than before. If not, there is no need to look at its records.
    pub fn retains_less(&self) -> bool {
        self.lowered("retention.ms").is_some()
            || self.lowered("retention.bytes").is_some()
            || self.ends_tiering()
            || self.compacts_more()
    }

    /// The append time from which records are kept, if the change lowers the time limit.
    pub fn retained_since(&self, now_ms: i64) -> Option<i64> {
        let limit_ms = i64::try_from(self.lowered("retention.ms")?).unwrap_or(i64::MAX);
        if limit_ms <= HORIZON_MS {
            // Every stored record expires by then.
            return Some(i64::MAX);
        }
        Some((now_ms + HORIZON_MS).saturating_sub(limit_ms).max(0))
    }

    /// What the change deletes of these records; `None` if it is known to delete nothing.
    pub fn loss(&self, topic: &str, contents: &Contents) -> Option<Loss> {
        if !self.retains_less() || (contents.is_complete && contents.records == 0) {
            return None;
        }

        let mut new_starts = BTreeMap::new();
        let mut offsets = 0;
        for partition in &contents.partitions {
            let start = self.new_start(partition);
            if start > partition.log_start {
                new_starts.insert(partition.partition, start);
                offsets += start.abs_diff(partition.log_start);
            }
        }

        // Compaction and recoveries leave offsets without records.
        let expired = offsets.min(contents.records);
        let stored = records(contents.records);
        let limits = self.limits();
        let mut findings = Vec::new();
        if !contents.is_complete {
            findings.push("retains less, and its records cannot be counted now".to_owned());
        } else if offsets > 0 {
            let lost = number(expired.cast_signed());
            findings.push(format!("loses about {lost} of its {stored} within an hour, because it {limits}"));
        } else if let Some(queue) = waiting_queue(topic, contents.partitions.len()) {
            findings.push(format!(
                "holds the waiting records of queue {queue}, which can then be deleted before they are due"
            ));
        } else if !self.before.has_policy("delete") && !limits.is_empty() {
            findings.push(format!(
                "no longer keeps the latest record of each key: it has {stored}, and {limits}"
            ));
        }
        if contents.is_complete && self.compacts_more() {
            let when = if self.before.has_policy("compact") { " sooner" } else { "" };
            findings.push(format!(
                "loses those of its {stored} that a later record or a tombstone replaces{when}"
            ));
        }

        let text = format!("topic {topic} {}", findings.join("; it also "));
        let records = match contents.is_complete {
            false => UNCOUNTED,
            true if self.compacts_more() => contents.records,
            true => expired,
        };
        (!findings.is_empty()).then_some(Loss { text, records, new_starts })
    }

    /// Says that the topic accepts records which it has rejected so far; `None` if it validates as strictly as before.
    pub fn weaker_validation(&self, topic: &str) -> Option<String> {
        let weaker: Vec<String> = ["key", "value"]
            .into_iter()
            .filter(|part| self.after.validation(part) < self.before.validation(part))
            .map(|part| format!("{part}s"))
            .collect();
        let parts = weaker.join(" and ");

        (!weaker.is_empty()).then(|| format!("topic {topic} accepts {parts} that do not conform to a schema"))
    }

    /// The new limit, if it is lower.
    fn lowered(&self, key: &str) -> Option<u64> {
        Some(self.after.retention(key)).filter(|limit| *limit < self.before.retention(key))
    }

    fn ends_tiering(&self) -> bool {
        self.before.is_tiered() && !self.after.is_tiered()
    }

    fn compacts_more(&self) -> bool {
        let is_lowered = |key, default| self.after.limit(key, default) < self.before.limit(key, default);
        self.after.has_policy("compact")
            && (!self.before.has_policy("compact")
                || is_lowered("min.compaction.lag.ms", 0)
                || is_lowered("delete.retention.ms", 86_400_000))
    }

    fn new_start(&self, partition: &PartitionContents) -> i64 {
        let mut start = partition.retained_start.max(partition.log_start);
        if self.ends_tiering() {
            start = start.max(partition.local_start);
        }
        if let Some(limit) = self.lowered("retention.bytes").filter(|limit| *limit < partition.bytes) {
            // This assumes records of equal size.
            let offsets = u128::from(partition.end.abs_diff(partition.log_start));
            let kept = offsets * u128::from(limit) / u128::from(partition.bytes);
            start = start.max(partition.end - i64::try_from(kept).unwrap_or(0));
        }
        start.min(partition.end)
    }

    /// The limits that the change lowers, with units in words: the usual mistake is the unit. Empty if there are none.
    pub fn limits(&self) -> String {
        let mut limits = Vec::new();
        if let Some(ms) = self.lowered("retention.ms") {
            limits.push(format!("keeps records for {}", duration_in_words(ms)));
        }
        if let Some(bytes) = self.lowered("retention.bytes") {
            limits.push(format!("keeps {} per partition", show_size(bytes)));
        }
        if self.ends_tiering() {
            limits.push("keeps nothing in tiered storage".to_owned());
        }
        limits.join(" and ")
    }
}

/// The forwarding queue whose records wait in this topic. The topic is recognized by its form, because the user may not be
/// allowed to see the queue.
pub fn waiting_queue(topic: &str, partitions: usize) -> Option<&str> {
    let has_rungs = i32::try_from(partitions).is_ok_and(|partitions| partitions >= RUNGS);
    topic.strip_suffix(&waiting_topic("")).filter(|_| has_rungs)
}

/// What new partitions do to the keys of a topic; `None` if it is known to have no records.
pub fn moved_keys(topic: &str, is_compacted: bool, contents: &Contents) -> Option<String> {
    if contents.is_complete && contents.records == 0 {
        return None;
    }
    let stored = if contents.is_complete { records(contents.records) } else { "records".to_owned() };
    let effect = match is_compacted {
        true => "a later value or tombstone of a key may never replace its old value",
        false => "a key's new records may be consumed before its old ones",
    };
    Some(format!(
        "topic {topic} moves keys to other partitions, while its {stored} stay where they are: {effect}, and this cannot be undone"
    ))
}

/// Says what a trim to a time in the future deletes; `None` for any other time.
pub fn future_trim(before_ms: i64, now_ms: i64) -> Option<String> {
    (before_ms > now_ms)
        .then(|| format!("{} is in the future, so even the newest records are deleted", show_time(before_ms)))
}

fn records(count: u64) -> String {
    format!("{} {}", number(count.cast_signed()), if count == 1 { "record" } else { "records" })
}

#[cfg(test)]
mod tests;
