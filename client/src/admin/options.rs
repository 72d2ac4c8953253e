//! The named options of requests that change a cluster.

/// Whether a request changes anything. A `bool` converts to it, with `true` for [`RunMode::ValidateOnly`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunMode {
    /// Makes the change.
    Apply,
    /// Checks the request, and returns what would happen.
    ValidateOnly,
}

impl From<bool> for RunMode {
    fn from(validate_only: bool) -> RunMode {
        if validate_only { RunMode::ValidateOnly } else { RunMode::Apply }
    }
}

/// The options of [`Admin::move_partition`](crate::Admin::move_partition). A [`RunMode`] converts to them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MoveOptions {
    pub(super) mode: RunMode,
    pub(super) bytes_per_second: Option<u64>,
}

impl MoveOptions {
    /// Sends the new replicas at most this much (4,096 or more), apart from the records that are written during the move. Such a
    /// move does not pin the partition.
    pub fn at_rate(bytes_per_second: u64) -> MoveOptions {
        MoveOptions { mode: RunMode::Apply, bytes_per_second: Some(bytes_per_second) }
    }
}

impl<T: Into<RunMode>> From<T> for MoveOptions {
    fn from(mode: T) -> MoveOptions {
        MoveOptions { mode: mode.into(), bytes_per_second: None }
    }
}

/// The options of [`Admin::add_partitions`](crate::Admin::add_partitions). A [`RunMode`] converts to them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GrowthOptions {
    pub(super) mode: RunMode,
    pub(super) expected_count: Option<i32>,
}

impl GrowthOptions {
    /// Rejects the request unless the topic has this many partitions, so that two callers cannot both add them.
    pub fn expecting(partitions: i32) -> GrowthOptions {
        GrowthOptions { mode: RunMode::Apply, expected_count: Some(partitions) }
    }
}

impl<T: Into<RunMode>> From<T> for GrowthOptions {
    fn from(mode: T) -> GrowthOptions {
        GrowthOptions { mode: mode.into(), expected_count: None }
    }
}
