//! How often, and after which pauses, a request to a catalog is repeated.

use std::time::Duration;

use super::CatalogError;
use crate::limits::{CATALOG_BUSY_PATIENCE, CATALOG_PAUSE, CATALOG_PAUSE_MAX, CREATE_ATTEMPTS};

/// The failures of one request.
#[derive(Default)]
pub(crate) struct Backoff {
    failures: u32,
    waited: Duration,
}

impl Backoff {
    /// Counts a failure. Returns the pause before the next attempt, unless it was the last one.
    pub(crate) fn after(&mut self, error: &CatalogError) -> Option<Duration> {
        self.failures += 1;
        let is_patient = error.is_busy() && self.waited < CATALOG_BUSY_PATIENCE;
        if self.failures >= CREATE_ATTEMPTS as u32 && !is_patient {
            return None;
        }
        if self.failures == CREATE_ATTEMPTS as u32 {
            tracing::warn!("the catalog is busy ({error}); retrying");
        }
        let pause = CATALOG_PAUSE_MAX.min(CATALOG_PAUSE * self.failures.pow(2));
        self.waited += pause;
        Some(pause)
    }
}

#[test]
fn only_a_busy_catalog_is_awaited_for_long_and_not_forever() {
    for (status, seconds) in [(429_u16, 30..33), (503, 30..33), (500, 0..1)] {
        let error = CatalogError::Rejected { status: status.try_into().unwrap(), message: String::new() };
        let mut backoff = Backoff::default();
        let total: Duration = std::iter::from_fn(|| backoff.after(&error)).take(100).sum();
        assert!(seconds.contains(&total.as_secs()), "{status}: {total:?}");
    }
}
