//! The transactional ids without an unfinished transaction, in the order in which they expire.
//!
//! Ids that differ only in numbers form a *family*, such as `orders-3-1207` for each subtask and checkpoint of a Flink job. When
//! space runs out, the largest family gives way. This order is part of the effect of replicated commands.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct IdleIds {
    /// By the time of their last change.
    by_age: BTreeSet<(i64, Arc<str>)>,
    by_family: BTreeSet<(u32, i64, Arc<str>)>,
    sizes: BTreeMap<u32, usize>,
    /// The families with more than one id, by size.
    by_size: BTreeSet<(usize, u32)>,
    bytes: u64,
}

impl IdleIds {
    pub(super) fn insert(&mut self, id: &Arc<str>, changed_ms: i64, bytes: u64) {
        let family = family(id);
        self.by_age.insert((changed_ms, Arc::clone(id)));
        self.by_family.insert((family, changed_ms, Arc::clone(id)));
        self.resize(family, 1);
        self.bytes += bytes;
    }

    pub(super) fn remove(&mut self, id: &Arc<str>, changed_ms: i64, bytes: u64) {
        if self.by_age.remove(&(changed_ms, Arc::clone(id))) {
            let family = family(id);
            self.by_family.remove(&(family, changed_ms, Arc::clone(id)));
            self.resize(family, -1);
            self.bytes -= bytes;
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn oldest(&self) -> Option<(i64, Arc<str>)> {
        self.by_age.first().cloned()
    }

    /// The oldest id of the largest family. `None` if more ids have no family: they may be one application's random names.
    pub(super) fn oldest_of_largest_family(&self) -> Option<Arc<str>> {
        let singles = self.sizes.len() - self.by_size.len();
        let (_, family) = self.by_size.last().filter(|(size, _)| *size >= singles)?;
        let first = (*family, i64::MIN, Arc::<str>::from(""));
        self.by_family.range(first..).next().map(|(.., id)| Arc::clone(id))
    }

    fn resize(&mut self, family: u32, change: isize) {
        let before = self.sizes.remove(&family).unwrap_or(0);
        let size = before.saturating_add_signed(change);
        self.by_size.remove(&(before, family));
        self.sizes.extend((size > 0).then_some((family, size)));
        self.by_size.extend((size > 1).then_some((size, family)));
    }
}

/// A checksum of the words of an id, without its final digits, and without numbers and the parts of UUIDs.
fn family(id: &str) -> u32 {
    let is_number = |word: &str| {
        word.bytes().all(|byte| byte.is_ascii_digit() || (word.len() >= 4 && byte.is_ascii_hexdigit()))
    };
    let mut words = id
        .rsplit(|it: char| it.is_ascii_punctuation() || it == ' ')
        .map(|word| if is_number(word) { "" } else { word });
    let mut hasher = crc32fast::Hasher::new();
    hasher
        .update(words.next().unwrap_or_default().trim_end_matches(|it: char| it.is_ascii_digit()).as_bytes());
    for word in words {
        hasher.update(b"-");
        hasher.update(word.as_bytes());
    }
    hasher.finalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_and_uuids_do_not_distinguish_families_but_names_do() {
        let uuids = ("app-5f2b1c9e-abcd-4e1f-9a7b-0c1d2e3f4a5b", "app-00000000-1111-4fff-bbbb-a12345678901");
        for (one, other) in [("orders-0-9", "orders-31-1207"), ("tx1", "tx22"), uuids] {
            assert_eq!(family(one), family(other), "{one}");
        }
        for (one, other) in [("job1-0-9", "job2-0-9"), ("a-1", "b-1"), ("orders-1", "orders-1-1")] {
            assert_ne!(family(one), family(other), "{one}");
        }
    }

    #[test]
    fn a_small_family_does_not_give_way_to_random_names() {
        let mut idle = IdleIds::default();
        ["app-1", "app-2", "kqz", "wxy"].into_iter().for_each(|id| idle.insert(&id.into(), 0, 1));
        assert_eq!(idle.oldest_of_largest_family().as_deref(), Some("app-1"));
        idle.insert(&"prs".into(), 0, 1);
        assert_eq!(idle.oldest_of_largest_family(), None);
    }
}
