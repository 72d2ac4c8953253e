//! Looks up the keys of a map, without a search as long as each key follows the one before.

use std::collections::BTreeMap;
use std::collections::btree_map::Range;

pub(crate) struct Cursor<'a, K, V> {
    map: &'a BTreeMap<K, V>,
    following: Range<'a, K, V>,
}

impl<'a, K: Ord, V> Cursor<'a, K, V> {
    pub(crate) fn new(map: &'a BTreeMap<K, V>) -> Self {
        Cursor { map, following: Range::default() }
    }

    pub(crate) fn get(&mut self, key: &K) -> Option<&'a V> {
        if let Some(value) = self.next_if(key) {
            return Some(value);
        }
        self.following = self.map.range(key..);
        self.next_if(key)
    }

    fn next_if(&mut self, key: &K) -> Option<&'a V> {
        let (next, value) = self.following.next()?;
        (next == key).then_some(value)
    }
}
