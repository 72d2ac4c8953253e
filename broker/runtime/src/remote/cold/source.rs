//! The remote store as cold reads use it: counted, logged, and checked before an object is called missing.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::OffsetRange;
use caudal_broker_tiered::{Error, Store};
use caudal_store::Location;

use super::limits::LOG_INTERVAL_MS;
use crate::remote::store::RemoteStore;

/// The totals of a broker's cold reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ColdStats {
    pub requests: u64,
    /// Downloaded bytes.
    pub bytes: u64,
    /// Failed downloads, and reads that met a missing or damaged object.
    pub errors: u64,
    pub cached_bytes: u64,
}

#[derive(Default)]
pub(super) struct Source {
    store: Option<Arc<RemoteStore>>,
    requests: AtomicU64,
    bytes: AtomicU64,
    errors: AtomicU64,
    silent_until_ms: AtomicU64,
}

impl Source {
    pub(super) fn new(store: Option<Arc<RemoteStore>>) -> Source {
        Source { store, ..Source::default() }
    }

    pub(super) fn stats(&self, cached_bytes: usize) -> ColdStats {
        let [requests, bytes, errors] =
            [&self.requests, &self.bytes, &self.errors].map(|count| count.load(Relaxed));
        ColdStats { requests, bytes, errors, cached_bytes: cached_bytes as u64 }
    }

    /// Logs a failure, since Kafka's clients receive only a code, and returns what readers get.
    pub(super) fn report(&self, error: &Error, now_ms: u64) -> Refusal {
        self.errors.fetch_add(1, Relaxed);
        let next = |until_ms| (until_ms <= now_ms).then_some(now_ms + LOG_INTERVAL_MS);
        if self.silent_until_ms.fetch_update(Relaxed, Relaxed, next).is_ok() {
            tracing::warn!("cannot read tiered records: {error}");
        }
        match *error {
            Error::Lost(OffsetRange { first, last }) => Refusal::DataDamaged { first, last },
            Error::Object { offsets: Some(OffsetRange { first, last }), .. } => {
                Refusal::ObjectDamaged { first, last, why: error.to_string() }
            }
            _ => Refusal::RemoteUnavailable { why: error.to_string() },
        }
    }

    fn store(&self) -> io::Result<&RemoteStore> {
        self.store.as_deref().ok_or_else(|| io::Error::other("this broker has no remote store"))
    }

    fn for_request(&self) -> io::Result<Location> {
        self.requests.fetch_add(1, Relaxed);
        self.store()?.location().map_err(io::Error::other)
    }
}

impl Store for Source {
    fn put(&self, _: &str, _: Bytes) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let bytes = Store::get(&self.for_request()?, name, range)?;
        self.bytes.fetch_add(bytes.len() as u64, Relaxed);
        Ok(bytes)
    }

    fn list(&self, directory: &str, after: &str) -> io::Result<Vec<String>> {
        Store::list(&self.for_request()?, directory, after)
    }

    fn delete(&self, _: &str, _: &[String]) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn url(&self, name: &str) -> String {
        let root = self.store().map(|store| store.url()).unwrap_or_default();
        format!("{}/{name}", root.trim_end_matches('/'))
    }

    fn check_identity(&self) -> io::Result<()> {
        self.store()?.probe().map_err(io::Error::other)
    }
}
