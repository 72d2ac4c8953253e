//! The fields that several resources have: labels, durations, timestamps and update masks.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use caudal_broker_api::errors::{check_count, shown};
use prost_types::{Duration, FieldMask, Timestamp};
use tonic::Status;

use crate::limits::{
    ACK_DEADLINE_SECONDS_MAX, LABEL_CHARS_MAX, LABELS_MAX, RETENTION_MS, STORED_FIELD_BYTES_MAX,
};
use crate::status::{failed, invalid};

/// The annotation with the labels, as a JSON object.
pub(crate) const LABELS: &str = "pubsub.labels";

/// The same for the tags.
pub(crate) const TAGS: &str = "pubsub.tags";

/// The annotation with `message_retention_duration`, in ms.
pub(crate) const RETENTION: &str = "pubsub.retention.ms";

/// The value of [`LABELS`]; empty if there are none.
pub(crate) fn encode_labels(labels: &BTreeMap<String, String>) -> Result<String, Status> {
    if labels.len() > LABELS_MAX {
        return Err(invalid("labels", format!("{} labels exceed the limit of {LABELS_MAX}", labels.len())));
    }
    let is_long = |text: &str| text.chars().count() > LABEL_CHARS_MAX;
    if let Some((key, _)) =
        labels.iter().find(|(key, value)| key.is_empty() || is_long(key) || is_long(value))
    {
        let rule = format!("a key must have 1 to {LABEL_CHARS_MAX} characters, and a value at most as many");
        return Err(invalid("labels", format!("{:?}: {rule}", shown(key))));
    }
    Ok(if labels.is_empty() { String::new() } else { serde_json::json!(labels).to_string() })
}

/// The value of [`TAGS`]; empty if there are none.
pub(crate) fn encode_tags(tags: &BTreeMap<String, String>) -> Result<String, Status> {
    if tags.is_empty() { Ok(String::new()) } else { encode_stored("tags", &serde_json::json!(tags)) }
}

/// The annotation for a field that is only stored and returned.
pub(crate) fn encode_stored(field: &str, value: &serde_json::Value) -> Result<String, Status> {
    let json = value.to_string();
    check_count(&format!("bytes of {field}"), json.len(), STORED_FIELD_BYTES_MAX).map_err(failed)?;
    Ok(json)
}

pub(crate) fn decode_map(annotation: Option<&String>) -> BTreeMap<String, String> {
    annotation.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
}

pub(crate) fn retention_ms(retention: Option<Duration>) -> Result<Option<i64>, Status> {
    retention.map(|retention| duration_ms("message_retention_duration", retention, RETENTION_MS)).transpose()
}

pub(crate) fn decode_duration(annotation: Option<&String>) -> Option<Duration> {
    annotation.and_then(|ms| ms.parse().ok()).map(duration)
}

pub(crate) fn duration_ms(
    field: &str,
    duration: Duration,
    range: RangeInclusive<i64>,
) -> Result<i64, Status> {
    let ms = duration.seconds.saturating_mul(1000).saturating_add(i64::from(duration.nanos) / 1_000_000);
    match range.contains(&ms) {
        true => Ok(ms),
        false => Err(invalid(
            field,
            format!("expected {} to {} seconds", range.start() / 1000, range.end() / 1000),
        )),
    }
}

pub(crate) fn deadline_ms(field: &str, seconds: i32) -> Result<u32, Status> {
    match u32::try_from(seconds) {
        Ok(seconds @ ..=ACK_DEADLINE_SECONDS_MAX) => Ok(seconds * 1000),
        _ => Err(invalid(
            field,
            format!("{seconds} is out of range: expected 0 to {ACK_DEADLINE_SECONDS_MAX}"),
        )),
    }
}

pub(crate) fn duration(ms: i64) -> Duration {
    Duration { seconds: ms / 1000, nanos: (ms % 1000) as i32 * 1_000_000 }
}

/// Other producers can set any time, but clients fail on one after the year 9999.
pub(crate) fn timestamp(ms: i64) -> Timestamp {
    let Duration { seconds, nanos } = duration(ms.clamp(0, jiff::Timestamp::MAX.as_millisecond()));
    Timestamp { seconds, nanos }
}

pub(crate) fn mask(mask: Option<FieldMask>) -> Result<Vec<String>, Status> {
    let mut paths = mask.unwrap_or_default().paths;
    paths.sort();
    paths.dedup();
    if paths.is_empty() { Err(invalid("update_mask", "name at least one field")) } else { Ok(paths) }
}

pub(crate) fn not_updatable(path: &str) -> Status {
    invalid("update_mask", format!("{:?} is not a field that can be updated", shown(path)))
}
