//! Parts of logs whose batches are indexed, and a cache of them: a scan and many small leases then read a batch only once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_api::budget::Share;
use caudal_broker_api::limits::INFLATE_BYTES_MAX;
use caudal_broker_api::records::skip_accepted_loss;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_queues::Partition;
use caudal_proto::batch::{Codec, Header, Indexed, IndexedRecord};
use caudal_proto::v1::{self, Reason};
use parking_lot::Mutex;

use super::limits::{CACHE_BYTES_MAX, CACHE_MS, CHUNK_BYTES, INDEX_AT_ONCE_BYTES, READ_BYTES, READ_WAIT};
use super::positions::topic_of;
use crate::QueueContext;

/// Everything that a ready leader had at the offsets from the one that was read up to `to`. Only that proves a record's absence.
#[derive(Debug, Default)]
pub(crate) struct Chunk {
    pub to: i64,
    /// The log starts at `to`, or its topic is deleted.
    pub removed: bool,
    batches: Vec<Batch>,
    bytes: usize,
}

#[derive(Debug)]
pub(super) struct Batch {
    pub first: i64,
    pub last: i64,
    /// `None` if the records are malformed.
    pub records: Option<Indexed>,
}

impl Chunk {
    /// The batches that end at or after an offset.
    pub(super) fn batches(&self, from: i64) -> &[Batch] {
        &self.batches[self.batches.partition_point(|batch| batch.last < from)..]
    }

    /// The records from an offset on. A malformed batch counts as one, `None`, which is rejected when it is leased.
    pub(super) fn records(&self, from: i64) -> impl Iterator<Item = (i64, Option<IndexedRecord<'_>>)> {
        self.batches(from).iter().flat_map(move |batch| {
            let readable = batch.records.iter().flat_map(move |records| records.records(from));
            let malformed = batch.records.is_none().then_some((batch.last, None));
            readable.map(|record| (record.offset, Some(record))).chain(malformed)
        })
    }

    /// Takes batches until they fill `bytes_max` when decompressed.
    pub(super) fn index(batches: &[Bytes], bytes_max: usize) -> Chunk {
        let mut chunk = Chunk { bytes: size_of::<Chunk>(), ..Chunk::default() };
        for (bytes, header) in batches.iter().map_while(|bytes| Some((bytes, Header::parse(bytes).ok()?))) {
            if header.count > 0 && !header.is_control() {
                let records = Indexed::new(bytes, INFLATE_BYTES_MAX).ok();
                chunk.bytes += records.as_ref().map_or(bytes_max, Indexed::bytes);
                chunk.batches.push(Batch { first: header.base_offset, last: header.last_offset(), records });
            }
            chunk.to = header.last_offset() + 1;
            if chunk.bytes >= bytes_max {
                break;
            }
        }
        chunk
    }
}

/// Whether the chunk was read with uncommitted records, its partition and its first offset.
pub(super) type Key = (bool, Partition, i64);

#[derive(Default)]
pub(crate) struct Cache(Mutex<Cached>);

#[derive(Default)]
struct Cached {
    chunks: BTreeMap<Key, Arc<Chunk>>,
    /// With the times of their reads, the oldest first.
    order: VecDeque<(u64, Key)>,
    bytes: usize,
}

impl Cache {
    fn get(&self, key: Key) -> Option<Arc<Chunk>> {
        let cached = self.0.lock();
        let (_, chunk) = cached.chunks.range((key.0, key.1, i64::MIN)..=key).next_back()?;
        (key.2 < chunk.to).then(|| Arc::clone(chunk))
    }

    fn insert(&self, key: Key, chunk: Arc<Chunk>, now_ms: u64) {
        let mut cached = self.0.lock();
        cached.bytes += chunk.bytes;
        match cached.chunks.insert(key, chunk) {
            Some(replaced) => cached.bytes -= replaced.bytes,
            None => cached.order.push_back((now_ms, key)),
        }
    }

    fn evict(&self, now_ms: u64, bytes_max: usize) {
        let Cached { chunks, order, bytes } = &mut *self.0.lock();
        while let Some((_, key)) = order.pop_front_if(|it| it.0 + CACHE_MS < now_ms || *bytes > bytes_max) {
            *bytes -= chunks.remove(&key).map_or(0, |chunk| chunk.bytes);
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Read {
    pub partition: Partition,
    pub from: i64,
    pub bytes: usize,
}

impl Read {
    pub(super) fn key(&self, uncommitted: bool) -> Key {
        (uncommitted, self.partition, self.from)
    }
}

/// `None` if there are no records yet, or the response was full. The error is a message for users.
pub(super) type Found = Result<Option<Arc<Chunk>>, String>;

impl QueueContext {
    /// Chunks may use the part of their share that the broker's decompressed batches leave, which is at least half.
    pub(crate) fn evict_chunks(&self) {
        let share = self.api.sizing().bytes(Share::QUEUE_CACHE);
        let bytes_max = share.saturating_sub(self.api.inflated_batches().bytes()).min(CACHE_BYTES_MAX);
        self.memory.chunks.evict(self.now().mono_ms, bytes_max);
    }

    /// The result of a read, if it needs no fetch.
    pub(super) fn known_chunk(&self, uncommitted: bool, read: &Read) -> Option<Arc<Chunk>> {
        self.removed(read).map(Arc::new).or_else(|| self.memory.chunks.get(read.key(uncommitted)))
    }

    /// Makes one attempt at each read, and caches the results. With `wait_ms`, it waits for the first records.
    pub(super) async fn fetch_chunks(
        &self,
        uncommitted: bool,
        reads: &[Read],
        wait_ms: u32,
    ) -> BTreeMap<Key, Found> {
        let item = |read: &Read| v1::FetchItem {
            topic: topic_of(read.partition),
            partition: Some(read.partition.number),
            offset: read.from,
            leader_epoch: None,
            max_bytes: read.bytes.clamp(1, CHUNK_BYTES) as u32,
        };
        let items = reads.iter().map(item).collect();
        let isolation = if uncommitted { v1::Isolation::Uncommitted } else { v1::Isolation::Committed };
        let results = self.api.fetch_once(items, isolation, READ_BYTES, (wait_ms, READ_WAIT));
        let (mut all, mut bytes) = (BTreeMap::new(), 0);
        for (at, result) in Box::pin(results).await {
            let (read, log_start) = (reads[at], result.log_start);
            let found = self.chunk(read.from, result).await.map(|chunk| chunk.map(Arc::new));
            if let Ok(Some(chunk)) = &found {
                // A batch arrives whole, so it also serves reads of its earlier records.
                let from =
                    chunk.batches.first().map_or(read.from, |it| it.first.max(log_start).min(read.from));
                let key = (uncommitted, read.partition, from);
                self.memory.chunks.insert(key, Arc::clone(chunk), self.now().mono_ms);
                bytes += chunk.bytes;
            }
            all.insert(read.key(uncommitted), found);
            if bytes > 4 * READ_BYTES {
                break;
            }
        }
        all
    }

    /// What this broker knows to be deleted without asking the leader.
    fn removed(&self, read: &Read) -> Option<Chunk> {
        let to = match self.api.is_deleted(read.partition.topic.into()) {
            true => i64::MAX,
            false => {
                self.api
                    .views()
                    .partition(read.partition.into())
                    .filter(|view| view.state().ready)?
                    .log_start()
                    .0
            }
        };
        (read.from < to).then(|| Chunk { to, removed: true, ..Chunk::default() })
    }

    async fn chunk(&self, from: i64, mut result: v1::FetchResult) -> Result<Option<Chunk>, String> {
        skip_accepted_loss(&mut result);
        let v1::FetchResult { batches, log_start, .. } = result;
        let is_plain = |batch: &Bytes| Header::parse(batch).is_ok_and(|it| it.codec() == Ok(Codec::None));
        let chunk = match (result.error, result.next_offset) {
            (Some(error), _) if error.reason() == Reason::OffsetOutOfRange && from < log_start => {
                Chunk { to: log_start, removed: true, ..Chunk::default() }
            }
            (Some(error), _) => return Err(error.message),
            (None, Some(to)) => Chunk { to, ..Chunk::default() },
            _ if batches.iter().map(Bytes::len).sum::<usize>() <= INDEX_AT_ONCE_BYTES
                && batches.iter().all(is_plain) =>
            {
                Chunk::index(&batches, READ_BYTES)
            }
            _ => {
                let indexed = self.api.offload(move || Chunk::index(&batches, READ_BYTES)).await;
                indexed.map_err(|refusal: Refusal| refusal.to_string())?
            }
        };
        Ok((from < chunk.to).then_some(chunk))
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_api::errors::partition_error;
    use caudal_broker_base::ids::Offset;

    use super::*;

    #[tokio::test]
    async fn a_leader_that_lacks_a_record_does_not_prove_it_gone() {
        let context = caudal_broker_api::server::detached().unwrap();
        crate::server::install(&context);
        let context = QueueContext::new(&context);
        let (log_start, high_watermark) = (Offset(5), Offset(8));
        let failed = |refusal| v1::FetchResult {
            log_start: 5,
            error: Some(partition_error(&refusal)),
            ..Default::default()
        };
        let outside =
            |offset| failed(Refusal::OffsetOutOfRange { offset: Offset(offset), log_start, high_watermark });
        assert!(context.chunk(9, outside(9)).await.is_err());
        assert!(context.chunk(2, failed(Refusal::LeaderNotReady)).await.is_err());
        assert!(
            context
                .chunk(6, failed(Refusal::DataDamaged { first: Offset(6), last: Offset(7) }))
                .await
                .is_err()
        );
        assert!(context.chunk(8, v1::FetchResult::default()).await.unwrap().is_none());
        let deleted = context.chunk(2, outside(2)).await.unwrap().unwrap();
        assert_eq!((deleted.to, deleted.removed), (5, true));
    }

    #[test]
    fn the_cache_is_bounded_and_keeps_uncommitted_records_apart() {
        let (cache, partition) = (Cache::default(), Partition::default());
        for from in [0, 10, 20] {
            let chunk = Chunk { to: from + 10, bytes: CACHE_BYTES_MAX / 2, ..Chunk::default() };
            cache.insert((true, partition, from), Arc::new(chunk), 0);
        }
        cache.evict(0, CACHE_BYTES_MAX);
        let ends = [9, 10, 29, 30].map(|offset| cache.get((true, partition, offset)).map(|chunk| chunk.to));
        assert_eq!(ends, [None, Some(20), Some(30), None]);
        assert!(cache.get((false, partition, 10)).is_none());
        cache.evict(CACHE_MS + 1, CACHE_BYTES_MAX);
        assert_eq!(cache.0.lock().bytes, 0);
    }
}
