//! Each member gets a range of each topic's partitions. Topics with the same number of partitions and the same members are
//! split in the same way. So a member that joins such topics by key has both sides.

use super::{AllPartitions, Sharing, subscribers};

pub(super) fn share(sharing: &Sharing<'_>, all: &AllPartitions<'_>) -> Vec<Option<usize>> {
    let mut owners = vec![None; all.partitions];
    for topic in &all.topics {
        let mut subscribers = subscribers(sharing, topic);
        if subscribers.is_empty() {
            continue;
        }
        // Sorted by name, so that a static member keeps its range after a restart.
        subscribers.sort_by_key(|at| (sharing.members[*at].name, *at));
        let (each, more) = (topic.count / subscribers.len(), topic.count % subscribers.len());
        let mut next = topic.first;
        for (place, receiver) in subscribers.into_iter().enumerate() {
            let end = next + each + usize::from(place < more);
            owners[next..end].fill(Some(receiver));
            next = end;
        }
    }
    owners
}
