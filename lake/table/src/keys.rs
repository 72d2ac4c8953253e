//! Finds the current row of a key in an upsert table.
//!
//! Each data file has its own index, built from its key column. Files never change, so an index is never out of date, whatever
//! other writers and engines do to the table.

use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::DataType;
use bytes::Bytes;
use caudal_lake_decode::{KEY_SCHEMA_HEADER, Key, KeyReader, Mode, Registry, SourceColumn};
use serde::{Deserialize, Serialize};
use siphasher::sip128::SipHasher13;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use uuid::Uuid;

use crate::conform::field_id;
use crate::deletes::Deletes;
use crate::error::Error;
use crate::limits::CACHED_KEYS_MAX;
use crate::manifests::LiveFile;
use crate::reader::{FileReader, Selection};
use crate::table::Table;

/// 96 bits of a hash with a secret key. Among 10 million keys, the probability of any collision is below 10⁻¹⁵.
pub(crate) type KeyHash = [u32; 3];

/// The keys of a file with their positions and encodings, sorted.
type Index = Vec<(KeyHash, u32, u32)>;

/// A row in one of the files that were searched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Location {
    pub(crate) file: u32,
    pub(crate) row: u32,
}

/// A row that is not deleted.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoredRow {
    pub(crate) key: KeyHash,
    pub(crate) location: Location,
    /// The partition of the topic.
    pub(crate) source: Option<i32>,
    /// Unknown in a Debezium table, which stores decoded keys.
    pub(crate) encoding: Option<u32>,
}

/// What the first keys of a table have decided about the identity of later ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRules {
    /// The first record type that keys had. Keys without a type name belong to it.
    pub(crate) first_type: Option<String>,
    /// Keys are binary integers, even those that a registered schema happens to decode.
    pub(crate) are_longs: bool,
}

impl KeyRules {
    /// The identity of a key that must not be decoded.
    pub(crate) fn as_long(&self, key: &Key, bytes: &[u8]) -> Option<Bytes> {
        if self.are_longs { key.identity_as_long(bytes) } else { None }
    }
}

/// The indexes of data files.
pub(crate) struct KeyCache {
    mode: Mode,
    registry: Option<Registry>,
    hasher: SipHasher13,
    rules: KeyRules,
    budget: Arc<Semaphore>,
    indexes: HashMap<String, (Index, OwnedSemaphorePermit)>,
    has_warned: bool,
}

impl KeyCache {
    pub(crate) fn new(budget: Arc<Semaphore>, mode: Mode, registry: Option<Registry>) -> KeyCache {
        let hasher = SipHasher13::new_with_key(Uuid::new_v4().as_bytes());
        KeyCache {
            mode,
            registry,
            hasher,
            rules: KeyRules::default(),
            budget,
            indexes: HashMap::new(),
            has_warned: false,
        }
    }

    pub(crate) fn set_rules(&mut self, rules: KeyRules) {
        if self.rules != rules {
            self.rules = rules;
            self.indexes.clear();
        }
    }

    pub(crate) fn hash(&self, key: &Key, bytes: &[u8]) -> KeyHash {
        let mut hash = self.hasher.hash(&key.identity);
        if let Some(identity) = self.rules.as_long(key, bytes) {
            hash = self.hasher.hash(&identity);
        } else if let Some((name, first)) =
            key.encoding.format.name.as_ref().zip(self.rules.first_type.as_ref())
            && name != first
        {
            hash = self.hasher.hash(&[&hash.as_bytes()[..], name.as_bytes()].concat());
        }
        [hash.h1 as u32, (hash.h1 >> 32) as u32, hash.h2 as u32]
    }

    pub(crate) fn retain(&mut self, urls: &HashSet<&str>) {
        self.indexes.retain(|url, _| urls.contains(url.as_str()));
    }

    /// The rows of these keys. Both are sorted.
    pub(crate) async fn locate(
        &mut self,
        table: &Table,
        files: &[LiveFile],
        deletes: &Deletes,
        keys: &[KeyHash],
    ) -> Result<Vec<StoredRow>, Error> {
        let (mut found, has_encodings) = (Vec::new(), self.mode == Mode::Upsert);
        for (file, number) in files.iter().zip(0..) {
            let (deleted, source) = (deletes.lists(&file.url), file.partition.value());
            let mut search = |index: &Index| {
                let (mut index, mut keys) = (&index[..], keys);
                while let (Some(&(key, row, encoding)), Some(wanted)) = (index.first(), keys.first()) {
                    match key.cmp(wanted) {
                        Ordering::Less => index = skip(index, |(key, ..)| key < wanted),
                        Ordering::Greater => keys = skip(keys, |wanted| *wanted < key),
                        Ordering::Equal => {
                            index = &index[1..];
                            if deleted.iter().all(|rows| rows.binary_search(&row).is_err()) {
                                let location = Location { file: number, row };
                                found.push(StoredRow {
                                    key,
                                    location,
                                    source,
                                    encoding: has_encodings.then_some(encoding),
                                });
                            }
                        }
                    }
                }
            };
            if let Some((index, _)) = self.indexes.get(&file.url) {
                search(index);
            } else {
                let index = self.read(table, file).await?;
                search(&index);
                self.keep(file, index);
            }
        }
        found.sort();
        Ok(found)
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

    async fn read(&self, table: &Table, file: &LiveFile) -> Result<Index, Error> {
        let mut index = Index::with_capacity(CACHED_KEYS_MAX.min(file.rows as usize));
        self.scan(table, file, |row, key, bytes| index.push((self.hash(key, bytes), row, key.encoding.id)))
            .await?;
        index.sort_unstable();
        Ok(index)
    }

    /// Visits the keys of a file with their positions.
    pub(crate) async fn scan(
        &self,
        table: &Table,
        file: &LiveFile,
        mut visit: impl FnMut(u32, &Key, &[u8]),
    ) -> Result<(), Error> {
        let ids = [SourceColumn::Key, SourceColumn::Headers].map(|source| source.id(table.schema()));
        let columns = if self.registry.is_some() { &ids[..] } else { &ids[..1] };
        let selection = Selection { columns: Some(columns), rows: None };
        let mut reader = FileReader::open(&table.store, &file.url, file.bytes, selection).await?;
        let (mut decoder, mut first) = (KeyReader::new(self.mode, self.registry.clone()), 0);
        while let Some(batch) = reader.next().await? {
            let keys = column(&batch, ids[0])
                .ok_or_else(|| Error::damaged(&file.url, "the key column is missing"))?;
            let (keys, headers) = (arrow_cast::cast(keys, &DataType::Binary)?, column(&batch, ids[1]));
            for (row, key) in keys.as_binary::<i32>().iter().enumerate() {
                let Some(key) = key else { continue };
                let header = headers.and_then(|headers| schema_header(headers, row));
                visit(first + row as u32, &decoder.read_stored(key, header).await, key);
            }
            first += batch.num_rows() as u32;
        }
        Ok(())
    }
}

/// The top-level column with this field id.
pub(crate) fn column(batch: &RecordBatch, id: i32) -> Option<&ArrayRef> {
    batch
        .schema_ref()
        .fields()
        .iter()
        .position(|field| field_id(field) == Some(id))
        .map(|at| batch.column(at))
}

fn schema_header(headers: &ArrayRef, row: usize) -> Option<&[u8]> {
    let lists = headers.as_list_opt::<i32>()?;
    let [names, values] = lists.values().as_struct_opt()?.columns() else { return None };
    let (names, values) = (names.as_string_opt::<i32>()?, values.as_binary_opt::<i32>()?);
    let mut range = lists.value_offsets()[row] as usize..lists.value_offsets()[row + 1] as usize;
    range.rfind(|&at| names.value(at) == KEY_SCHEMA_HEADER).map(|at| values.value(at))
}

/// Skips the leading items that are less than some value, in a time that is logarithmic in their number.
fn skip<T>(sorted: &[T], is_less: impl Fn(&T) -> bool) -> &[T] {
    let mut end = 1;
    while sorted.get(end).is_some_and(&is_less) {
        end *= 2;
    }
    &sorted[sorted[..end.min(sorted.len())].partition_point(is_less)..]
}
