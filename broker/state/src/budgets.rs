//! The settings that size replicated state. Only a leader reads them, so brokers whose settings differ still apply each
//! command identically. See `docs/internals/adr/0036-shared-budgets.md`.

use crate::IdLimits;
use crate::limits::{ANNOTATIONS_BYTES_MAX, GROUPS_BYTES_MAX, PRODUCERS_PER_BROKER_DEFAULT};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budgets {
    /// `offset_retention`. Without it, offsets expire only to make space.
    pub offset_retention_ms: Option<i64>,
    /// `max_group_bytes`.
    pub group_bytes: u64,
    /// `max_annotation_bytes`.
    pub annotation_bytes: u64,
    pub transactional_ids: IdLimits,
    /// `max_producer_ids`. Followers apply it too.
    pub producer_ids: usize,
}

/// The broker's settings of the schema registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RegistrySettings {
    /// `registry.max_bytes`: all schemas, versions and settings. Every broker keeps them in memory.
    pub bytes: usize,
    /// `registry.cache_bytes`: the schemas that stay compiled.
    pub cache_bytes: usize,
    /// `registry.private_subjects`.
    pub has_private_subjects: bool,
}

impl Default for RegistrySettings {
    fn default() -> RegistrySettings {
        RegistrySettings { bytes: 64 << 20, cache_bytes: 64 << 20, has_private_subjects: true }
    }
}

impl Default for Budgets {
    fn default() -> Budgets {
        Budgets {
            offset_retention_ms: None,
            group_bytes: 2 * GROUPS_BYTES_MAX,
            annotation_bytes: 2 * ANNOTATIONS_BYTES_MAX,
            transactional_ids: IdLimits::default(),
            producer_ids: PRODUCERS_PER_BROKER_DEFAULT,
        }
    }
}
