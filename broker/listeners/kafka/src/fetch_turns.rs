//! Gives every partition its turn in fetches without a session.
//!
//! A response has no room for a partition if those before it fill it, or if its next batch exceeds its own limit. A client that
//! always names its partitions in the same order would never get that batch while earlier ones have records. So if the client
//! moves on twice without a partition, those that were left out begin the next responses in turn.

use caudal_broker_api::records::{Item, Offset, PartitionHandle, PollResult};
use caudal_broker_api::topics::PartitionId;
use parking_lot::Mutex;

/// The first partition for which the last response of a connection had no room.
#[derive(Default)]
pub(super) struct Turns(Mutex<Option<LeftOut>>);

struct LeftOut {
    /// Its position in the request.
    at: usize,
    wanted: Option<(PartitionId, Offset)>,
    /// The sum of all offsets: it grows when the client moves on in any partition.
    offsets: i128,
    /// Whether the next response begins with it.
    is_due: bool,
}

impl Turns {
    /// Leaves out the items before the one whose turn it is. Returns whether the client has moved on without that one.
    pub(super) fn apply(&self, items: &mut [Item]) -> bool {
        let Some(last) = self.0.lock().take() else { return false };
        let is_starving = items.get(last.at).is_some_and(|item| wanted(item) == last.wanted)
            && offsets(items) > last.offsets;
        if is_starving && last.is_due {
            for item in &mut items[..last.at] {
                item.max_bytes = 0;
            }
        }
        is_starving
    }

    /// Notes the results of a fetch, for which [`Turns::apply`] has returned `is_due`.
    pub(super) fn note(&self, items: &[Item], found: &[PollResult], is_due: bool) {
        let at = found.iter().position(|found| matches!(found, PollResult::NoRoom));
        *self.0.lock() =
            at.map(|at| LeftOut { at, wanted: wanted(&items[at]), offsets: offsets(items), is_due });
    }
}

fn wanted(item: &Item) -> Option<(PartitionId, Offset)> {
    item.view.as_ref().ok().map(PartitionHandle::id).zip(Some(item.offset))
}

fn offsets(items: &[Item]) -> i128 {
    items.iter().map(|item| i128::from(item.offset.0)).sum()
}
