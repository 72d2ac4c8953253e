//! Cold reads: records that only the remote store has.
//!
//! A read takes what is cached and never waits. If that is nothing, its caller starts a [download](Cold::download) and serves
//! other partitions meanwhile. Readers share downloads, which run on threads of their own and outlive their requests.

mod cache;
mod cursors;
mod limits;
mod lookups;
mod pool;
mod roots;
mod source;

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Head, ObjectId, ReadBatches, ReadError, ReadLimit, Reader, Visibility};
use caudal_broker_tiered::{Chunk, Error, Group, Header, Objects, Read, Store};

use self::cache::{Cache, Cached, Miss};
use self::cursors::Cursors;
use self::limits::{CACHE_BYTES_MIN, COPIED_BYTES_MAX, HEADERS_SHARE, LOOKUPS_SHARE, STEPS_PER_READ_MAX};
pub use self::lookups::{Found, Lookup};
use self::pool::Pool;
use self::roots::Roots;
pub use self::source::ColdStats;
use self::source::Source;
use crate::clock::Clock;
use crate::remote::store::RemoteStore;

/// The cold reads of a broker. It has no threads and no memory until it is used.
pub struct Cold {
    source: Arc<Source>,
    pool: Arc<Pool>,
    clock: Clock,
    /// With the number before the group, on which the stand-in for an unreadable header depends.
    headers: Arc<Cache<(ObjectId, u64), Arc<Header>>>,
    /// With the number of the first block.
    chunks: Arc<Cache<(ObjectId, usize), Arc<Chunk>>>,
    /// By head and log start.
    lookups: Arc<Cache<(ObjectId, Offset, Lookup), Found>>,
    cursors: Cursors,
    roots: Roots,
}

/// The objects of a partition at one moment.
#[derive(Clone, Copy)]
struct History {
    partition: PartitionId,
    head: Head,
    log_start: Offset,
    local_start: Offset,
}

impl History {
    fn of(reader: &Reader) -> Option<History> {
        // In this order, so that the head covers the local start.
        let (local_start, head) = (reader.local_start(), reader.head()?);
        Some(History {
            partition: reader.partition(),
            head,
            log_start: reader.log_start().max(head.log_start),
            local_start,
        })
    }

    fn covers(&self, offset: Offset) -> bool {
        (self.log_start..self.head.link.end).contains(&offset)
    }
}

/// What to do if something is not cached.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnMiss {
    Report,
    Download,
}

impl Cold {
    pub(crate) fn new(store: Option<Arc<RemoteStore>>, clock: Clock) -> Arc<Cold> {
        let bytes = store.as_ref().map_or(0, |store| store.cache_bytes as usize).max(CACHE_BYTES_MIN);
        let (headers, lookups) = (bytes / HEADERS_SHARE, bytes / LOOKUPS_SHARE);
        Arc::new(Cold {
            source: Arc::new(Source::new(store)),
            pool: Arc::default(),
            clock,
            headers: Cache::new(headers),
            chunks: Cache::new(bytes - headers - lookups),
            lookups: Cache::new(lookups),
            cursors: Cursors::new(bytes),
            roots: Roots::default(),
        })
    }

    pub fn stats(&self) -> ColdStats {
        self.source.stats(self.headers.bytes() + self.chunks.bytes() + self.lookups.bytes())
    }

    /// As [`Reader::read_visible`], from the cache. [`ReadError::Remote`] has the offset to download first.
    pub(crate) fn read(
        &self,
        reader: &Reader,
        (from, end): (Offset, Offset),
        limit: ReadLimit,
        visibility: Visibility,
    ) -> Result<ReadBatches, ReadError> {
        let history = History::of(reader).filter(|history| history.covers(from));
        let read = history.map(|history| {
            let read = Read::new((from, end.min(history.head.link.end)), limit, visibility);
            self.read_cached(reader, &history, read.with_decisions(reader.decisions()))
        });
        match (read, History::of(reader)) {
            (Some(Ok(read)), _) => Ok(read),
            // Retention may have deleted the object during the read.
            (_, Some(History { log_start, .. })) if from < log_start => {
                Err(ReadError::BelowStart { log_start, first_index: Default::default() })
            }
            (Some(Err(error)), _) => {
                if let ReadError::Bucket(refusal) = &error
                    && let Refusal::ObjectDamaged { last, .. } = **refusal
                {
                    reader.note_unreadable_object(last);
                }
                Err(error)
            }
            (None, _) => Err(std::io::Error::other("neither a segment nor an object has this offset").into()),
        }
    }

    fn read_cached(
        &self,
        reader: &Reader,
        history: &History,
        mut read: Read,
    ) -> Result<ReadBatches, ReadError> {
        let (from, objects) = (read.out.next_offset, Objects::new(&*self.source, history.partition));
        for _ in 0..STEPS_PER_READ_MAX {
            let offset = read.out.next_offset;
            if read.is_done() || (from < history.local_start && history.local_start <= offset) {
                break;
            }
            let done = self.chunk_at(history, offset, OnMiss::Report).and_then(|(header, chunk)| {
                objects.read_chunk(&mut read, &header, &chunk).map_err(|error| {
                    if let Error::Lost(range) = error {
                        reader.note_uploaded_loss(range, &header.lost);
                    }
                    Miss::Failed(self.source.report(&error, self.now_ms()))
                })
            });
            match done {
                Ok(()) => {}
                Err(_) if !read.out.batches.is_empty() => break,
                Err(Miss::Failed(refusal)) => return Err(ReadError::Bucket(Box::new(refusal))),
                Err(Miss::Absent | Miss::Running(_)) => return Err(ReadError::Remote { offset }),
            }
        }
        let mut out = read.out;
        if out.bytes <= COPIED_BYTES_MAX {
            out.batches.iter_mut().for_each(|batch| *batch = Bytes::copy_from_slice(batch));
        }
        if out.next_offset > from {
            self.read_ahead(history, from, out.next_offset);
        }
        Ok(out)
    }

    /// Starts to download the records at an offset. The future ends when a read will get them or an error, which takes
    /// a few seconds at most. If it is dropped, the current request to the store continues.
    pub fn download(
        self: &Arc<Self>,
        reader: &Reader,
        offset: Offset,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (cold, history) =
            (Arc::clone(self), History::of(reader).filter(|history| history.covers(offset)));
        let done = until_done(move || {
            history.map_or(Ok(()), |history| cold.chunk_at(&history, offset, OnMiss::Download).map(drop))
        });
        async { drop(done.await) }
    }

    /// Uses only spare threads, so that it delays no read that a client waits for.
    fn read_ahead(&self, history: &History, from: Offset, mut next: Offset) {
        let mut on_miss = OnMiss::Download;
        for _ in 0..self.cursors.advance(history.partition, from, next, self.now_ms()) {
            if next >= history.local_start || !self.pool.has_spare_threads() {
                return;
            }
            next = match self.header_at(history, next, OnMiss::Download) {
                (_, Ok(header)) => {
                    drop(self.chunk(history, &header, next, on_miss));
                    let blocks = &header.blocks[header.chunk_at(next)];
                    blocks.last().map_or(header.own.end, |block| Offset(block.next))
                }
                // The headers of small objects are fetched together. How far ahead their records lie is not known yet.
                (group, Err(_)) => {
                    on_miss = OnMiss::Report;
                    group.link.end
                }
            };
        }
    }

    /// The header of the object that covers an offset, and the last group on the way there.
    fn header_at(
        &self,
        history: &History,
        offset: Offset,
        on_miss: OnMiss,
    ) -> (Group, Result<Arc<Header>, Miss>) {
        let mut group = Group::of(&self.roots.covering(history.partition, &history.head, offset));
        loop {
            let index = self.index(history, group, on_miss);
            match index.as_ref().ok().and_then(|index| group.parts(index).find(|part| part.link.end > offset))
            {
                Some(part) => group = part,
                None => return (group, index),
            }
        }
    }

    fn index(&self, history: &History, group: Group, on_miss: OnMiss) -> Result<Arc<Header>, Miss> {
        let key = (history.partition, (group.link.object, group.before.object.number));
        self.get(&self.headers, key, on_miss, move |objects| objects.index(&group))
    }

    fn chunk_at(
        &self,
        history: &History,
        offset: Offset,
        on_miss: OnMiss,
    ) -> Result<(Arc<Header>, Arc<Chunk>), Miss> {
        let header = self.header_at(history, offset, on_miss).1?;
        self.chunk(history, &header, offset, on_miss).map(|chunk| (header, chunk))
    }

    fn chunk(
        &self,
        history: &History,
        header: &Arc<Header>,
        offset: Offset,
        on_miss: OnMiss,
    ) -> Result<Arc<Chunk>, Miss> {
        let (blocks, header) = (header.chunk_at(offset), Arc::clone(header));
        if blocks.is_empty() {
            return Ok(Arc::default());
        }
        let key = (history.partition, (header.own.object, blocks.start));
        self.get(&self.chunks, key, on_miss, move |objects| objects.download(&header, blocks).map(Arc::new))
    }

    /// The cached result of `work`, which runs on the pool.
    fn get<K: Ord + Copy + Send + 'static, V: Cached>(
        &self,
        cache: &Arc<Cache<K, V>>,
        key: (PartitionId, K),
        on_miss: OnMiss,
        work: impl FnOnce(Objects<'_>) -> Result<V, Error> + Send + 'static,
    ) -> Result<V, Miss> {
        if on_miss == OnMiss::Download
            && let Some(slot) = cache.claim(key, self.clock)
        {
            let (source, clock) = (Arc::clone(&self.source), self.clock);
            self.pool.submit(
                key.0.topic,
                Box::new(move || {
                    let result = work(Objects::new(&*source, key.0));
                    slot.fill(result.map_err(|error| source.report(&error, clock.micros() / 1000)));
                }),
            );
        }
        match cache.get(key, self.now_ms()) {
            Err(Miss::Running(running)) if running.is_overdue() => {
                let why = format!("{} is slow or does not respond", self.source.url(""));
                Err(Miss::Failed(Refusal::RemoteUnavailable { why }))
            }
            result => result,
        }
    }

    fn now_ms(&self) -> u64 {
        self.clock.micros() / 1000
    }
}

/// Makes the first attempt at once, and another whenever the download that it needed has ended.
fn until_done<T: Send>(
    attempt: impl Fn() -> Result<T, Miss> + Send,
) -> impl Future<Output = Result<T, Refusal>> + Send {
    let mut result = attempt();
    async move {
        loop {
            match result {
                Ok(value) => return Ok(value),
                Err(Miss::Failed(refusal)) => return Err(refusal),
                Err(Miss::Running(running)) => running.wait().await,
                Err(Miss::Absent) => tokio::task::yield_now().await,
            }
            result = attempt();
        }
    }
}
