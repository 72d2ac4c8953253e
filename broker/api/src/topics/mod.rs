//! Finds, describes and changes topics. A topic is found only for a caller with the permission that its request needs.

pub(crate) mod coordinators;
mod describe;
mod expected_id;
pub(crate) mod key_index;
pub(crate) mod locate;
pub(crate) mod messages;
mod metadata;
mod missing;

pub use caudal_broker_base::ids::{PartitionId, TopicId};
pub use caudal_broker_state::{
    Accepts, ConfigSource, ConfigValue, Effect, IMPORT_SOURCE, MoveReason, PartitionPlacement, Pin,
    TOPIC_KEYS, Topic, TopicDefaults, TopicKey, TopicValues, Validation, is_key_setting,
    is_maintained_setting,
};

pub use self::locate::{named as topic_ref, partition as partition_id, topic_id as topic_id_bytes};
