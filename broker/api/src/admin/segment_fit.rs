//! Below [`LARGE_BATCHES_LEVEL`], keeps `max.message.bytes` within what `segment.bytes` allows, for requests that do not set it.
//!
//! The value is added to the request before that is forwarded, so a controller of any release accepts it, and every broker
//! applies the same command.

use caudal_broker_state::{
    ConfigSource, LARGE_BATCHES_LEVEL, TopicConfig, TopicDefaults, TopicValues, check_topic_value,
};
use caudal_proto::v1;

const SEGMENT_BYTES: &str = "segment.bytes";
const MESSAGE_BYTES: &str = "max.message.bytes";

/// The largest `max.message.bytes` for a `segment.bytes`; `None` if that is invalid, which the controller reports.
fn limit(segment_bytes: &str) -> Option<u64> {
    let bytes = check_topic_value(SEGMENT_BYTES, segment_bytes).ok()?.parse().ok()?;
    Some(TopicConfig::message_bytes_limit(bytes))
}

fn default_message_bytes(defaults: &TopicDefaults) -> Option<u64> {
    defaults.resolve(MESSAGE_BYTES)?.value.parse().ok()
}

/// For the settings of a new topic.
pub(super) fn creation(topic: &mut v1::NewTopic, defaults: &TopicDefaults, level: u32) {
    let bytes = topic.configs.get(SEGMENT_BYTES).or(defaults.values().get(SEGMENT_BYTES));
    let limit = bytes.filter(|_| level < LARGE_BATCHES_LEVEL).and_then(|bytes| limit(bytes));
    if let Some(limit) = limit.filter(|limit| Some(*limit) < default_message_bytes(defaults)) {
        topic.configs.entry(MESSAGE_BYTES.to_owned()).or_insert(limit.to_string());
    }
}

/// For a change of a topic that has these values. A limit that was lowered to fit rises again with the segment size.
pub(super) fn alteration(
    change: &mut v1::TopicAlteration,
    values: &TopicValues,
    defaults: &TopicDefaults,
    level: u32,
) {
    let Some((wanted, limit, was_lowered)) = wanted_and_limit(change, values, defaults) else { return };
    if wanted > limit && level < LARGE_BATCHES_LEVEL {
        change.unset.retain(|key| key != MESSAGE_BYTES);
        change.set.insert(MESSAGE_BYTES.to_owned(), limit.to_string());
    } else if was_lowered {
        change.unset.push(MESSAGE_BYTES.to_owned());
    }
}

/// The `max.message.bytes` that the topic would have with any segment size, the limit after the change, and whether the current
/// value was lowered to fit. `None` if the user has chosen the value, or the change concerns neither setting.
fn wanted_and_limit(
    change: &v1::TopicAlteration,
    values: &TopicValues,
    defaults: &TopicDefaults,
) -> Option<(u64, u64, bool)> {
    let unsets = |key: &str| change.unset.iter().any(|unset| unset == key);
    let old_limit = limit(&values.get(SEGMENT_BYTES)?.value)?;
    let new_limit = match change.set.get(SEGMENT_BYTES) {
        _ if change.set.contains_key(MESSAGE_BYTES) => return None,
        Some(bytes) => limit(bytes)?,
        None if unsets(SEGMENT_BYTES) => limit(&defaults.resolve(SEGMENT_BYTES)?.value)?,
        None if unsets(MESSAGE_BYTES) => old_limit,
        None => return None,
    };
    let (current, default) = (values.get(MESSAGE_BYTES)?, default_message_bytes(defaults)?);
    let bytes: u64 = current.value.parse().ok()?;
    match current.source {
        _ if unsets(MESSAGE_BYTES) => Some((default, new_limit, false)),
        ConfigSource::Topic => (bytes == old_limit && bytes < default).then_some((default, new_limit, true)),
        ConfigSource::Broker | ConfigSource::Default => Some((bytes, new_limit, false)),
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_state::resolve_topic_values;

    use super::*;

    #[test]
    fn a_request_that_older_releases_accept_stays_within_their_limit_until_the_level_rises() {
        let (defaults, mut topic) = (TopicDefaults::default(), v1::NewTopic::default());
        topic.configs.insert(SEGMENT_BYTES.to_owned(), "1048576".to_owned());
        creation(&mut topic, &defaults, 3);
        assert_eq!(topic.configs[MESSAGE_BYTES], "132096");
        let values = resolve_topic_values(&topic.configs.into_iter().collect(), &defaults).unwrap();
        for (level, bytes, expected) in
            [(3, "2097152", Some("263168")), (3, "8388608", None), (4, "2097152", None)]
        {
            let mut change = v1::TopicAlteration::default();
            change.set.insert(SEGMENT_BYTES.to_owned(), bytes.to_owned());
            alteration(&mut change, &values, &defaults, level);
            assert_eq!(change.set.get(MESSAGE_BYTES).map(String::as_str), expected);
            assert_eq!(change.unset.is_empty(), expected.is_some());
        }
    }
}
