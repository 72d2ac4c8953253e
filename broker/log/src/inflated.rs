//! A cache of decompressed batches, for readers that want a few records of a batch at a time.
//!
//! It never replaces a read of the log. A caller presents a batch that it has just read, and gets a cached result only if that was
//! computed from the same bytes. So nothing has to be invalidated, and a caller sees no record that it could not decompress itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use caudal_proto::batch::{self, Codec, Error, HEADER_BYTES, Header, INFLATE_BYTES_MAX, Indexed, Records};
use parking_lot::Mutex;

/// Larger batches are not cached, because their indexes would exceed the memory that a decompression may use.
const ENTRY_BYTES_MAX: usize = 16 << 20;

/// The memory of an entry in the cache's maps.
const ENTRY_OVERHEAD_BYTES: usize = 512;

/// How much of the stored batches [`InflatedBatches::quick_page`] verifies or compares.
const QUICK_STORED_BYTES_MAX: usize = 2 << 20;

/// The work for one record of a page, apart from its contents, as a number of bytes.
const RECORD_OVERHEAD_BYTES: usize = 64;

/// The header of a batch. Different batches can have the same one, because a checksum can be forged.
type Key = [u8; HEADER_BYTES];

/// Compressed batches with their decompressed and indexed records. The least recently used are evicted first.
#[derive(Debug)]
pub struct InflatedBatches {
    bytes_max: usize,
    entries: Mutex<Entries>,
}

#[derive(Debug, Default)]
struct Entries {
    /// Each with the number of its last use.
    batches: BTreeMap<Key, (Arc<Indexed>, u64)>,
    by_use: BTreeMap<u64, Key>,
    uses: u64,
    uses_at_last_expiry: u64,
    bytes: usize,
}

impl InflatedBatches {
    /// With a limit of 0, it caches nothing.
    pub fn new(bytes_max: usize) -> InflatedBatches {
        InflatedBatches { bytes_max, entries: Mutex::default() }
    }

    /// The memory that it uses now.
    pub fn bytes(&self) -> usize {
        self.entries.lock().bytes
    }

    /// Removes the batches that have not been used since the previous call.
    pub fn expire(&self) {
        let mut entries = self.entries.lock();
        entries.evict_while(|entries, last_use| last_use <= entries.uses_at_last_expiry);
        entries.uses_at_last_expiry = entries.uses;
    }

    /// All records of a batch whose checksum the caller has verified. They are cached if the batch is compressed.
    ///
    /// # Errors
    /// As [`Indexed::new`].
    pub fn indexed(&self, batch: &Bytes, inflate_max: usize) -> Result<Arc<Indexed>, Error> {
        if let Some(cached) = self.get(batch) {
            return Ok(cached);
        }

        let indexed = Indexed::new(batch, inflate_max)?;
        let is_cached = is_compressed(batch) && memory(&indexed) <= self.bytes_max;
        let Some(key) = batch.first_chunk().filter(|_| is_cached) else { return Ok(Arc::new(indexed)) };

        let indexed = Arc::new(indexed.detached());
        let mut entries = self.entries.lock();
        entries.insert(*key, Arc::clone(&indexed));
        entries.evict_while(|entries, _| entries.bytes > self.bytes_max);
        Ok(indexed)
    }

    /// The records from an offset on, for as many of the batches as it takes to reach `count` records. Each batch is decompressed
    /// when the iterator reaches it. The errors are those of [`batch::records`].
    pub fn page<'a>(
        &'a self,
        batches: &'a [Bytes],
        from: i64,
        mut count: usize,
    ) -> impl Iterator<Item = Result<Records, Error>> + 'a {
        batches.iter().map_while(move |batch| {
            let records = (count > 0).then(|| self.records(batch, from, count))?;
            count = count.saturating_sub(records.as_ref().map_or(count, Records::remaining));
            Some(records)
        })
    }

    /// As [`InflatedBatches::page`], for a thread that must not be delayed. `None` if a batch would have to be decompressed or is
    /// unreadable, or if the `count` records exceed about `bytes_max`.
    pub fn quick_page(
        &self,
        batches: &[Bytes],
        from: i64,
        mut count: usize,
        mut bytes_max: usize,
    ) -> Option<Vec<Records>> {
        let mut page = Vec::new();
        let mut stored_bytes_max = QUICK_STORED_BYTES_MAX;
        for batch in batches {
            if count == 0 {
                break;
            }

            stored_bytes_max = stored_bytes_max.checked_sub(batch.len())?;
            let records = match is_compressed(batch) {
                true => self.get(batch)?.read_from(from),
                false => batch::records(batch, 0).ok()?.starting_at(from),
            };

            let taken = count.min(records.remaining());
            bytes_max = bytes_max.checked_sub(taken * RECORD_OVERHEAD_BYTES)?;
            bytes_max = bytes_max.checked_sub(records.peek(taken).len())?;
            count -= taken;
            page.push(records);
        }
        Some(page)
    }

    fn records(&self, batch: &Bytes, from: i64, count: usize) -> Result<Records, Error> {
        if let Some(cached) = self.get(batch) {
            return Ok(cached.read_from(from));
        }

        // A reader that takes a whole batch does not come back for it.
        let header = Header::parse(batch)?;
        let is_partial = from > header.base_offset || count < header.count.unsigned_abs() as usize;
        if is_partial && is_compressed(batch) {
            header.matches(batch)?;
            // If the batch is too large or malformed, its records are read one by one, as far as they are valid.
            if let Ok(indexed) = self.indexed(batch, self.bytes_max.min(ENTRY_BYTES_MAX)) {
                return Ok(indexed.read_from(from));
            }
        }
        Ok(batch::records(batch, INFLATE_BYTES_MAX)?.starting_at(from))
    }

    fn get(&self, batch: &Bytes) -> Option<Arc<Indexed>> {
        let key = batch.first_chunk().filter(|_| is_compressed(batch))?;
        let cached = self.entries.lock().touch(key)?;
        (cached.batch() == batch).then_some(cached)
    }
}

impl Entries {
    fn touch(&mut self, key: &Key) -> Option<Arc<Indexed>> {
        let (indexed, last_use) = self.batches.get_mut(key)?;
        self.by_use.remove(last_use);
        self.uses += 1;
        *last_use = self.uses;
        self.by_use.insert(self.uses, *key);
        Some(Arc::clone(indexed))
    }

    fn insert(&mut self, key: Key, indexed: Arc<Indexed>) {
        self.remove(&key);
        self.uses += 1;
        self.bytes += memory(&indexed);
        self.batches.insert(key, (indexed, self.uses));
        self.by_use.insert(self.uses, key);
    }

    fn remove(&mut self, key: &Key) {
        if let Some((indexed, last_use)) = self.batches.remove(key) {
            self.by_use.remove(&last_use);
            self.bytes -= memory(&indexed);
        }
    }

    /// `is_due` gets the last use of the least recently used batch.
    fn evict_while(&mut self, is_due: impl Fn(&Entries, u64) -> bool) {
        while let Some((&last_use, &key)) = self.by_use.first_key_value()
            && is_due(self, last_use)
        {
            self.remove(&key);
        }
    }
}

fn is_compressed(batch: &[u8]) -> bool {
    Header::parse(batch).is_ok_and(|header| header.codec() != Ok(Codec::None))
}

fn memory(indexed: &Indexed) -> usize {
    ENTRY_OVERHEAD_BYTES + indexed.batch().len() + indexed.bytes()
}
