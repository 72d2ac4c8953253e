//! The topic settings of tiered storage, and Kafka's rules for combining and changing them.

use caudal_broker_base::refusal::Refusal;

use super::keys::{Accepts, TopicKey, acts_where_set};
use super::{CLEANUP_POLICY, ConfigSource, TopicConfig, Values, invalid};
use crate::topic::Topic;

/// The value of a local limit that stands for the topic's total limit.
const AS_TOTAL: i64 = -2;

/// The tiered storage settings of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tiering {
    pub enabled: bool,
    pub copy_disabled: bool,
    pub delete_on_disable: bool,
    /// With a negative value, only `retention.ms` deletes local files by age.
    pub local_retention_ms: i64,
    /// With a negative value, only `retention.bytes` deletes local files by size.
    pub local_retention_bytes: i64,
}

impl Default for Tiering {
    fn default() -> Tiering {
        Tiering {
            enabled: false,
            copy_disabled: false,
            delete_on_disable: false,
            local_retention_ms: AS_TOTAL,
            local_retention_bytes: AS_TOTAL,
        }
    }
}

impl Tiering {
    /// Whether new records are uploaded, and local retention applies.
    pub fn uploads(&self) -> bool {
        self.enabled && !self.copy_disabled
    }
}

pub(super) const ENABLE: TopicKey = acts_where_set(
    "remote.storage.enable",
    "false",
    Accepts::Boolean,
    |config, on| config.tiering.enabled = on == 1,
    "Uploads records to the remote store, so that the brokers' disks need to hold only the newest ones.",
);

pub(super) const COPY_DISABLE: TopicKey = acts_where_set(
    "remote.log.copy.disable",
    "false",
    Accepts::Boolean,
    |config, on| config.tiering.copy_disabled = on == 1,
    "With tiered storage, stops uploads and local retention. Uploaded records remain readable.",
);

pub(super) const DELETE_ON_DISABLE: TopicKey = acts_where_set(
    "remote.log.delete.on.disable",
    "false",
    Accepts::Boolean,
    |config, on| config.tiering.delete_on_disable = on == 1,
    "Allows tiered storage to be disabled, which deletes the records that are only in the remote store.",
);

pub(super) const LOCAL_BYTES: TopicKey = acts_where_set(
    "local.retention.bytes",
    "-2",
    Accepts::Integer(AS_TOTAL, i64::MAX),
    |config, bytes| config.tiering.local_retention_bytes = bytes,
    "With tiered storage, the local size of a partition above which uploaded segments are deleted from disk. \
     -2 means retention.bytes.",
);

pub(super) const LOCAL_MS: TopicKey = acts_where_set(
    "local.retention.ms",
    "-2",
    Accepts::Integer(AS_TOTAL, i64::MAX),
    |config, ms| config.tiering.local_retention_ms = ms,
    "With tiered storage, the age at which uploaded segments are deleted from disk. -2 means retention.ms.",
);

/// A broker that tiers new topics by default must still create compacted ones.
pub(super) fn exempt_compacted(values: &mut Values) {
    if values.get(CLEANUP_POLICY).is_some_and(|policy| policy.value.contains("compact")) {
        values.retain(|name, value| name != ENABLE.name || value.source != ConfigSource::Broker);
    }
}

/// For a topic whose settings may be out of date, and whose retention becomes unlimited.
pub(crate) fn without_deletion(tiering: Tiering, values: &mut Values) -> Tiering {
    values.remove(DELETE_ON_DISABLE.name);
    if !tiering.copy_disabled {
        return Tiering { delete_on_disable: false, ..tiering };
    }
    values.retain(|name, _| name != LOCAL_MS.name && name != LOCAL_BYTES.name);
    Tiering { enabled: tiering.enabled, copy_disabled: true, ..Tiering::default() }
}

/// Rejects settings that contradict each other.
pub(super) fn check(config: &TopicConfig) -> Result<(), Refusal> {
    let tiering = config.tiering;
    if !tiering.enabled {
        return Ok(());
    }
    if config.compacts {
        let why = "a topic cannot be both tiered and compacted, because uploaded records are never rewritten; use \
                   cleanup.policy=delete";
        return Err(invalid(ENABLE.name, "true", why.to_owned()));
    }
    for (key, local, total) in [
        (LOCAL_MS.name, tiering.local_retention_ms, config.retention_ms.unwrap_or(-1)),
        (
            LOCAL_BYTES.name,
            tiering.local_retention_bytes,
            config.retention_bytes.map_or(-1, u64::cast_signed),
        ),
    ] {
        let total_key = key.trim_start_matches("local.");
        let why = if local == AS_TOTAL || local == total {
            continue;
        } else if total >= 0 && !(0..total).contains(&local) {
            format!("it must not exceed {total_key}={total}")
        } else if tiering.copy_disabled {
            format!(
                "local retention does not apply with remote.log.copy.disable=true; set it to -2, or to {total_key}"
            )
        } else {
            continue;
        };
        return Err(invalid(key, &local.to_string(), why));
    }
    Ok(())
}

/// Rejects a change that would delete records without consent, or compact uploaded ones.
pub(crate) fn check_change(topic: &Topic, after: &TopicConfig) -> Result<(), Refusal> {
    if after.compacts && topic.was_tiered() {
        let why = "a topic that was tiered cannot be compacted, because uploaded records are never rewritten; create a new topic";
        return Err(invalid(CLEANUP_POLICY, "compact", why.to_owned()));
    }
    if topic.config.tiering.enabled && !after.tiering.enabled && !after.tiering.delete_on_disable {
        let why = "this deletes the records that are only in the remote store; confirm it with \
                   remote.log.delete.on.disable=true, or keep them and stop uploads with remote.log.copy.disable=true";
        return Err(invalid(ENABLE.name, "false", why.to_owned()));
    }
    Ok(())
}

/// The rejection of a tiered topic in a cluster whose brokers would each use their own directory.
pub(crate) fn needs_shared_store() -> Refusal {
    let why = "a cluster of several brokers needs a shared remote store; set remote.url to the same bucket or shared \
               directory on every broker";
    invalid(ENABLE.name, "true", why.to_owned())
}
