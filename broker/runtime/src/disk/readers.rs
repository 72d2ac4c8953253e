//! The reader pool: blocking reads outside the shards' threads.
//!
//! A shard's thread reads only the recent end of a log by itself, and only from memory. Everything else is read here, and every
//! batch is verified each time. A [replay thread](crate::host::background) reads everything by itself. These threads wait neither for
//! the remote store (see [`Cold`]) nor for the [`DiskBudget`], which loads uncached batches before they are read.

mod pool;

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::Offset;
use caudal_broker_log::{ReadBatches, ReadError, ReadLimit, Reader, Visibility};
use caudal_broker_shard::LogRead;
use tokio::sync::oneshot;

use self::pool::Pool;
use crate::clock::Clock;
use crate::host::background::{ReplayThreads, is_replay_thread};
use crate::limits;
use crate::pacing::disk_budget::{Class, DiskBudget};
use crate::remote::cold::{Cold, ColdStats};
use crate::remote::store::RemoteStore;

/// The pool; cheap to clone. Its threads end when the last clone is dropped.
#[derive(Clone)]
pub struct Readers {
    pool: Arc<Pool>,
    clock: Clock,
    cold: Arc<Cold>,
    disk_budget: Arc<DiskBudget>,
    replay_threads: Arc<ReplayThreads>,
}

/// The read panicked: the broker's log has the reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the read was not executed")]
pub struct NotRead;

impl Readers {
    /// Starts the smallest pool.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(clock: Clock) -> io::Result<Readers> {
        Readers::with_threads(clock, limits::READER_THREADS)
    }

    /// # Errors
    /// A thread cannot be started.
    pub fn with_threads(clock: Clock, threads: usize) -> io::Result<Readers> {
        Ok(Readers {
            pool: Arc::new(Pool::start(threads)?),
            clock,
            cold: Cold::new(None, clock),
            disk_budget: Arc::default(),
            replay_threads: Arc::default(),
        })
    }

    /// The same pool, with access to the broker's remote store and disk budget.
    pub fn with_cold(self, store: Arc<RemoteStore>, disk_budget: Arc<DiskBudget>) -> Readers {
        Readers { cold: Cold::new(Some(store), self.clock), disk_budget, ..self }
    }

    pub fn cold(&self) -> &Arc<Cold> {
        &self.cold
    }

    pub fn replay_threads(&self) -> &ReplayThreads {
        &self.replay_threads
    }

    pub fn cold_stats(&self) -> ColdStats {
        self.cold.stats()
    }

    /// How many reads wait for a thread.
    pub fn waiting(&self) -> usize {
        self.pool.waiting()
    }

    /// Whether uncached reads of consumers wait for their turn at the disk.
    pub fn is_disk_busy(&self) -> bool {
        self.disk_budget.has_backlog(Class::Replay)
    }

    /// Runs blocking work. Waits if too many others wait.
    ///
    /// # Errors
    /// [`NotRead`].
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, NotRead> {
        let (to, result) = oneshot::channel();
        let job = Box::new(move || {
            // The caller has given up: nothing is read.
            if !to.is_closed() {
                let _ = to.send(work());
            }
        });
        self.pool.submit(job).await;
        result.await.map_err(|_| NotRead)
    }

    /// Reads whole batches, from the one that contains `from`, all below `end`.
    ///
    /// # Errors
    /// [`NotRead`]; the inner result has the log's error. After [`ReadError::Remote`], [download](Cold::download) its offset, and
    /// read again.
    pub async fn read(
        &self,
        reader: &Arc<Reader>,
        range: (Offset, Offset),
        limit: ReadLimit,
        visibility: Visibility,
    ) -> Result<Result<ReadBatches, ReadError>, NotRead> {
        let read = self.read_and_prepare(reader, range, limit, visibility, |_| None::<()>).await?;
        Ok(read.map(|(read, _)| read))
    }

    /// The same. Batches that are read outside the shards are also passed to `prepare` there, while they are in the processor's
    /// cache.
    ///
    /// # Errors
    /// As [`Readers::read`].
    pub async fn read_and_prepare<P: Send + 'static>(
        &self,
        reader: &Arc<Reader>,
        (from, end): (Offset, Offset),
        limit: ReadLimit,
        visibility: Visibility,
        prepare: impl Fn(&[Bytes]) -> Option<P> + Clone + Send + 'static,
    ) -> Result<Result<(ReadBatches, Option<P>), ReadError>, NotRead> {
        let mut passed = ReadBatches::empty(from);
        let mut prepared = None;
        loop {
            let range @ (from, _) = (passed.next_offset, end);
            let local =
                if let Some(read) = reader.read_tail(range, limit, visibility, self.clock.now().wall_ms) {
                    read
                } else if (reader.log_start()..reader.local_start()).contains(&from) {
                    Err(ReadError::Remote { offset: from })
                } else {
                    // Boxed, or every fetch of a live consumer would carry the memory of this call.
                    let older =
                        Box::pin(self.read_older(reader, range, limit, visibility, prepare.clone())).await?;
                    older.map(|(read, result)| {
                        prepared = result;
                        read
                    })
                };
            let is_cold = matches!(local, Err(ReadError::Remote { .. }));
            let read = if is_cold { self.cold.read(reader, range, limit, visibility) } else { local };
            let mut read = match read {
                Ok(read) => read,
                Err(error) => return Ok(Err(error)),
            };
            read.has_omitted |= passed.has_omitted;
            read.omitted_bytes += passed.omitted_bytes;
            // Older Kafka clients pass a gap only together with the batch after it, which may be local.
            if !(is_cold
                && read.batches.is_empty()
                && (from.plus(1).max(reader.local_start())..end).contains(&read.next_offset))
            {
                return Ok(Ok((read, prepared)));
            }
            passed = read;
        }
    }

    /// Reads local batches outside the shards, once they are in the page cache.
    async fn read_older<P: Send + 'static>(
        &self,
        reader: &Arc<Reader>,
        (from, end): (Offset, Offset),
        limit: ReadLimit,
        visibility: Visibility,
        prepare: impl Fn(&[Bytes]) -> Option<P> + Clone + Send + 'static,
    ) -> Result<Result<(ReadBatches, Option<P>), ReadError>, NotRead> {
        let verified = move |reader: &Reader, until: Option<Offset>| {
            // The blocks after `until` may not be loaded yet. But a gap must come with the batch that follows it.
            if let Some(until) = until.filter(|until| *until < end) {
                let read = reader.read_visible((from, until), limit, true, visibility)?;
                if !read.batches.is_empty() {
                    return Ok(read);
                }
            }
            reader.read_visible((from, end), limit, true, visibility)
        };
        let read = move |reader: &Reader, until: Option<Offset>| {
            let read = verified(reader, until)?;
            let prepared = prepare(&read.batches);
            Ok((read, prepared))
        };

        // A cached read changes threads only once.
        let budget = Arc::clone(&self.disk_budget);
        let read_cached = read.clone();
        let attempt = move |reader: &Reader| {
            let uncached = reader.uncached(from, limit.bytes());
            let until = uncached.until;
            let class = if uncached.is_tail { Class::Tail } else { Class::Replay };
            match budget.load(class, uncached) {
                None => ControlFlow::Break(read_cached(reader, until)),
                Some(loading) => ControlFlow::Continue((loading, until)),
            }
        };
        match self.outside_shards(reader, attempt).await? {
            ControlFlow::Break(read) => Ok(read),
            ControlFlow::Continue((loading, until)) => {
                loading.done().await;
                self.outside_shards(reader, move |reader| read(reader, until)).await
            }
        }
    }

    async fn outside_shards<T: Send + 'static>(
        &self,
        reader: &Arc<Reader>,
        work: impl FnOnce(&Reader) -> T + Send + 'static,
    ) -> Result<T, NotRead> {
        if is_replay_thread() {
            // The thread's other connections get their turn between two partitions of a fetch.
            tokio::task::yield_now().await;
            return Ok(work(reader));
        }
        let reader = Arc::clone(reader);
        self.run(move || work(&reader)).await
    }

    /// Returns the read when the page cache has what it needs.
    pub(crate) async fn load_for_follower(&self, read: LogRead) -> Result<LogRead, NotRead> {
        // A voter that fell behind for good would leave its partition one failure from an outage.
        let class = if read.catch_up_can_wait() == Some(true) { Class::CatchUp } else { Class::Urgent };
        let budget = Arc::clone(&self.disk_budget);
        let (loading, read) = self.run(move || (budget.load(class, read.uncached()), read)).await?;
        if let Some(loading) = loading {
            loading.done().await;
        }
        Ok(read)
    }

    /// The first record at or after `from` and below `end`: its offset and append time.
    ///
    /// # Errors
    /// [`NotRead`]; the inner result has the log's error.
    pub async fn record_at(
        &self,
        reader: &Arc<Reader>,
        from: Offset,
        end: Offset,
    ) -> Result<Result<Option<(Offset, i64)>, ReadError>, NotRead> {
        if let Some(found) = self.cold.record_at(reader, from) {
            return Ok(Ok(Some(found).filter(|(offset, _)| *offset < end)));
        }
        let now_ms = self.clock.now().wall_ms;
        let found = if let Some(found) = reader.record_in_tail((from, end), now_ms) {
            found
        } else {
            let reader = Arc::clone(reader);
            self.run(move || reader.record_at(from, end)).await?
        };
        Ok(found.map(|found| found.map(|(offset, dates)| (offset, dates.since(now_ms)))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_costs_one_read_and_no_thread() {
        let readers = Readers::start(Clock::start()).unwrap();
        for _ in 0..2 * limits::READER_THREADS {
            assert_eq!(readers.run(|| panic!("on purpose")).await, Err::<(), _>(NotRead));
        }
        assert_eq!(readers.run(|| 7).await, Ok(7));
    }
}
