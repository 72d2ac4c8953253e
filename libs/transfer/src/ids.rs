//! The topic settings with which a copy recognizes the ids of its records.

use std::collections::BTreeSet;

pub(crate) const WINDOW: &str = "dedup.window.ms";

/// Records that were appended before this time have no ids. It can only be lowered.
pub(crate) const SINCE: &str = "dedup.since.ms";

/// The value of [`SINCE`] on a copy. Its records get their append times from the target's clock, which may be behind the source's.
pub(crate) const ALWAYS: &str = "0";

/// The earlier mappings of keys to partitions, as `partitioner/count`. Setting it adds to them.
pub(crate) const ROUTES: &str = "dedup.routes";

/// Whether the brokers maintain this setting, so that users do not choose it.
pub(crate) fn is_maintained(name: &str) -> bool {
    name == SINCE || name == ROUTES
}

pub(crate) fn routes(value: &str) -> BTreeSet<&str> {
    value.split(',').filter(|route| !route.is_empty()).collect()
}
