//! The schemas that stay compiled. The least recently used one is evicted first.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::refusal::RegistryRefusal;
use caudal_broker_state::RegistrySettings;
use caudal_schema::Schema;
use parking_lot::Mutex;

use crate::limits::ENTRY_BYTES;

pub(crate) type Parsed = Result<Arc<Schema>, RegistryRefusal>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Use {
    /// For records, which will need it again.
    Repeated,
    /// For a comparison with old versions, which must not evict the schemas of records.
    Once,
}

pub(crate) struct Cache {
    bytes_max: usize,
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    /// Each schema with its key in `by_use`.
    by_id: BTreeMap<i32, (Parsed, i64)>,
    by_use: BTreeMap<i64, i32>,
    bytes: usize,
}

impl Default for Cache {
    fn default() -> Cache {
        Cache::new(RegistrySettings::default().cache_bytes)
    }
}

impl Cache {
    pub(crate) fn new(bytes_max: usize) -> Cache {
        Cache { bytes_max, entries: Mutex::default() }
    }

    pub(crate) fn emptied(&self) -> Arc<Cache> {
        Arc::new(Cache::new(self.bytes_max))
    }

    pub(crate) fn get(&self, id: i32, usage: Use) -> Option<Parsed> {
        let Entries { by_id, by_use, .. } = &mut *self.entries.lock();
        let (parsed, used) = by_id.get_mut(&id)?;
        if usage == Use::Repeated {
            by_use.remove(used);
            *used = next_key(by_use, usage);
            by_use.insert(*used, id);
        }
        Some(parsed.clone())
    }

    /// Returns the evicted schemas, so that they are freed without the lock.
    pub(crate) fn insert(&self, id: i32, parsed: Parsed, usage: Use) -> Vec<Parsed> {
        let (bytes, mut evicted) = (weight(&parsed), Vec::new());
        let entries = &mut *self.entries.lock();
        if !entries.by_id.contains_key(&id) {
            let used = next_key(&entries.by_use, usage);
            entries.by_id.insert(id, (parsed, used));
            entries.by_use.insert(used, id);
            entries.bytes += bytes;
        }
        while entries.bytes > self.bytes_max
            && entries.by_use.len() > 1
            && let Some((_, oldest)) = entries.by_use.pop_first()
        {
            let (parsed, _) = entries.by_id.remove(&oldest).expect("invariant: both maps have the same ids");
            entries.bytes -= weight(&parsed);
            evicted.push(parsed);
        }
        evicted
    }
}

fn next_key(by_use: &BTreeMap<i64, i32>, usage: Use) -> i64 {
    match usage {
        Use::Repeated => by_use.last_key_value().map_or(0, |(key, _)| key + 1),
        Use::Once => by_use.first_key_value().map_or(0, |(key, _)| key - 1),
    }
}

fn weight(parsed: &Parsed) -> usize {
    ENTRY_BYTES + parsed.as_ref().map_or(0, |schema| schema.memory())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_comparison_nor_a_new_schema_evicts_one_that_is_in_use() {
        let cache = Cache::new(2 * ENTRY_BYTES);
        let insert = |id, usage| drop(cache.insert(id, Err(crate::parse::invalid("")), usage));
        let cached = || (1..=4).filter(|id| cache.get(*id, Use::Once).is_some()).collect::<Vec<_>>();
        [1, 2].into_iter().for_each(|id| insert(id, Use::Repeated));
        insert(3, Use::Once);
        assert_eq!(cached(), [1, 2]);
        cache.get(1, Use::Repeated);
        insert(4, Use::Repeated);
        assert_eq!(cached(), [1, 4]);
    }
}
