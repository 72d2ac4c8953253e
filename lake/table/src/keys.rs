//! Finds the current row of a key in an upsert table.
//!
//! Each data file has its own index, built from its key column. Files never change, so an index is never out of date, whatever
//! other writers and engines do to the table.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_schema::DataType;
use caudal_lake_decode::field;
use siphasher::sip128::SipHasher13;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use uuid::Uuid;

use crate::deletes::Deletes;
use crate::error::Error;
use crate::limits::CACHED_KEYS_MAX;
use crate::manifests::LiveFile;
use crate::reader::{FileReader, Selection};
use crate::store::Store;

/// 96 bits of a hash with a secret key. Among 10 million keys, the probability of any collision is below 10⁻¹⁵.
pub(crate) type KeyHash = [u32; 3];

/// The keys of a file with their positions, sorted.
type Index = Vec<(KeyHash, u32)>;

/// A row in one of the files that were searched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Location {
    pub(crate) file: u32,
    pub(crate) row: u32,
}

/// The indexes of data files.
pub(crate) struct KeyCache {
    hasher: SipHasher13,
    budget: Arc<Semaphore>,
    indexes: HashMap<String, (Index, OwnedSemaphorePermit)>,
    has_warned: bool,
}

impl KeyCache {
    pub(crate) fn new(budget: Arc<Semaphore>) -> KeyCache {
        let hasher = SipHasher13::new_with_key(Uuid::new_v4().as_bytes());
        KeyCache { hasher, budget, indexes: HashMap::new(), has_warned: false }
    }

    pub(crate) fn hash(&self, key: &[u8]) -> KeyHash {
        let hash = self.hasher.hash(key);
        [hash.h1 as u32, (hash.h1 >> 32) as u32, hash.h2 as u32]
    }

    pub(crate) fn retain(&mut self, urls: &HashSet<&str>) {
        self.indexes.retain(|url, _| urls.contains(url.as_str()));
    }

    /// The row of each key that is not deleted, if it has one.
    pub(crate) async fn locate(
        &mut self,
        store: &Store,
        files: &[LiveFile],
        deletes: &Deletes,
        keys: &[KeyHash],
    ) -> Result<Vec<Option<Location>>, Error> {
        let mut locations = vec![None; keys.len()];
        for (file, number) in files.iter().zip(0..) {
            let deleted = deletes.lists(&file.url);
            let is_live = |row: &u32| deleted.iter().all(|rows| rows.binary_search(row).is_err());
            let mut search = |index: &Index| {
                for (key, location) in
                    keys.iter().zip(&mut locations).filter(|(_, location)| location.is_none())
                {
                    let rows = index[index.partition_point(|(hash, _)| hash < key)..].iter();
                    let row = rows.take_while(|(hash, _)| hash == key).map(|(_, row)| *row).find(is_live);
                    *location = row.map(|row| Location { file: number, row });
                }
            };
            if let Some((index, _)) = self.indexes.get(&file.url) {
                search(index);
            } else {
                let index = self.read(store, file).await?;
                search(&index);
                self.keep(file, index);
            }
        }
        Ok(locations)
    }

    /// Caches an index if the budget allows it. Otherwise it is read again for each commit, which is only slower.
    fn keep(&mut self, file: &LiveFile, index: Index) {
        if let Ok(permit) = self.budget.clone().try_acquire_many_owned(index.len() as u32) {
            self.indexes.insert(file.url.clone(), (index, permit));
        } else if !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                "the upsert tables of this process have more than {CACHED_KEYS_MAX} rows, so each commit reads some keys \
                 from storage; run more copies of caudal-lake to share the partitions"
            );
        }
    }

    async fn read(&self, store: &Store, file: &LiveFile) -> Result<Index, Error> {
        let selection = Selection { columns: Some(&[field::KEY]), rows: None };
        let mut reader = FileReader::open(store, &file.url, file.bytes, selection).await?;
        let (mut index, mut first) = (Index::with_capacity(CACHED_KEYS_MAX.min(file.rows as usize)), 0);
        while let Some(batch) = reader.next().await? {
            let keys = batch
                .columns()
                .first()
                .ok_or_else(|| Error::damaged(&file.url, "the key column is missing"))?;
            let keys = arrow_cast::cast(keys, &DataType::Binary)?;
            let rows = keys.as_binary::<i32>().iter().zip(first..);
            index.extend(rows.filter_map(|(key, row)| Some((self.hash(key?), row))));
            first += batch.num_rows() as u32;
        }
        index.sort_unstable();
        Ok(index)
    }
}
