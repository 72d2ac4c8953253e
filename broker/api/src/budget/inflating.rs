//! Inflates batches for clients outside the shards' threads, and never on all threads of the reader pool at once.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::disk::readers::Readers;
use caudal_proto::batch;

use super::permits::Permits;
use crate::limits::INFLATE_BYTES_MAX;

/// Inflates; cheap to clone.
#[derive(Clone)]
pub(crate) struct Inflating {
    readers: Readers,
    permits: Arc<Permits>,
}

impl Inflating {
    /// Runs `at_once` jobs at a time on the threads of `readers`. One client may have half of them.
    pub(crate) fn new(readers: Readers, at_once: usize) -> Inflating {
        Inflating { readers, permits: Arc::new(Permits::new((at_once / 2).max(1), at_once)) }
    }

    /// Runs work for a client that may inflate a batch.
    ///
    /// # Errors
    /// The work panicked.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        client: IpAddr,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        let permit = self.permits.take(client).await;
        let work = move || {
            // The work holds the permit: a client that gives up waiting cannot start more of it.
            let _permit = permit;
            work()
        };
        self.readers.run(work).await.map_err(|error| Refusal::Internal { why: error.to_string() })
    }

    /// Refuses a batch whose records readers could not inflate. The size of the compressed frames usually proves that at no
    /// cost. Only decompression bombs and large gzip batches must be inflated.
    ///
    /// # Errors
    /// The codec cannot read the records, or they inflate to more than [`INFLATE_BYTES_MAX`].
    pub(crate) async fn check(&self, client: IpAddr, batch: &Bytes) -> Result<(), Refusal> {
        if batch::inflates_within(batch, INFLATE_BYTES_MAX)? {
            return Ok(());
        }
        let bytes = batch.clone();
        Ok(Box::pin(self.run(client, move || batch::check_inflated(&bytes, INFLATE_BYTES_MAX))).await??)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use caudal_broker_config::sizing::Sizing;
    use caudal_broker_runtime::clock::Clock;
    use tokio::sync::Semaphore;
    use tokio::task::JoinSet;
    use tokio::time::timeout;

    use super::*;

    /// It only ends a test that hangs.
    const PATIENCE: Duration = Duration::from_secs(60);

    /// Each client submits more jobs than may run. Checks that `expected` of them run at once, and that a read still passes.
    async fn assert_running(sizing: Sizing, clients: u8, expected: u32) {
        let readers = Readers::with_threads(Clock::start(), sizing.reader_threads()).unwrap();
        let inflating = Inflating::new(readers.clone(), sizing.decompressions());
        let started = Arc::new(Semaphore::new(0));
        let gate = Arc::new(tokio::sync::RwLock::new(()));
        let closed = gate.write().await;
        let mut jobs = JoinSet::new();
        for client in (0..clients).cycle().take(200) {
            let inflating = inflating.clone();
            let started = Arc::clone(&started);
            let gate = Arc::clone(&gate);
            let work = move || {
                started.add_permits(1);
                drop(gate.blocking_read());
            };
            jobs.spawn(async move { inflating.run(IpAddr::from([10, 0, 0, client]), work).await });
        }
        timeout(PATIENCE, started.acquire_many(expected)).await.unwrap().unwrap().forget();
        timeout(PATIENCE, readers.run(|| ())).await.unwrap().unwrap();
        assert_eq!(inflating.permits.available(), sizing.decompressions() - expected as usize);
        drop(closed);
        assert!(jobs.join_all().await.iter().all(Result::is_ok));
    }

    #[tokio::test]
    async fn decompressions_scale_with_the_shards_within_the_memory() {
        assert_running(Sizing::ample(32), 1, 16).await;
        assert_running(Sizing::ample(32), 4, 32).await;
        assert_running(Sizing::new(2 << 30, 32, 32), 4, 4).await;
    }
}
