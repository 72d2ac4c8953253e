//! Finds the items that a request names more than once. As in Kafka, each of them gets one error, and nothing is done for it.

use std::collections::BTreeMap;

/// The message for such an item.
pub(crate) const MESSAGE: &str = "the request names this topic more than once";

/// The first item with each key, in order, and whether the key occurs again.
pub(crate) fn mark<T, K: Ord>(items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<(T, bool)> {
    let (mut positions, mut marked) = (BTreeMap::new(), Vec::<(T, bool)>::new());
    for item in items {
        let position = *positions.entry(key(&item)).or_insert(marked.len());
        match marked.get_mut(position) {
            Some((_, is_duplicate)) => *is_duplicate = true,
            None => marked.push((item, false)),
        }
    }
    marked
}
