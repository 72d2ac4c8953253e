//! The kind and the state of a group, in one word each.

use caudal_client::administration::groups::{GroupKind, GroupState};

/// Who assigns its partitions.
pub(super) fn kind(kind: GroupKind) -> &'static str {
    match kind {
        GroupKind::Consumer => "consumer",
        GroupKind::Classic => "classic",
        GroupKind::Offsets => "offsets",
        _ => "unknown",
    }
}

/// The state of the group.
pub(super) fn state(state: GroupState) -> &'static str {
    match state {
        GroupState::Empty => "empty",
        GroupState::Rebalancing => "rebalancing",
        GroupState::Stable => "stable",
        _ => "unknown",
    }
}
