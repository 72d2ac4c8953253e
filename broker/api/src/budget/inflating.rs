//! Inflates batches for clients outside the shards' threads, and never on all threads of the reader pool at once.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::readers::Readers;
use caudal_proto::batch;

use super::permits::Permits;
use crate::limits::{INFLATE_BYTES_MAX, INFLATING_AT_ONCE};

/// Inflates; cheap to clone.
#[derive(Clone)]
pub(crate) struct Inflating {
    readers: Readers,
    permits: Arc<Permits>,
}

impl Inflating {
    /// On the threads of `readers`.
    pub(crate) fn new(readers: Readers) -> Inflating {
        Inflating { readers, permits: Arc::new(Permits::new(1, INFLATING_AT_ONCE)) }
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
