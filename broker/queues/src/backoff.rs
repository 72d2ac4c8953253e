//! How long a record waits after a failed delivery.

use crate::Rules;
use crate::limits::CLOCK_STEP_MS;

impl Rules {
    /// With `grows_from_zero`, a minimum of 0 gives 0, 100, 200, 400 ms and so on.
    pub(crate) fn backoff_ms(&self, deliveries: u32, grows_from_zero: bool) -> u32 {
        let doubled = match (self.backoff_min_ms, deliveries) {
            (0, 2..) if grows_from_zero => CLOCK_STEP_MS << (deliveries - 2).min(31),
            (min_ms, _) => u64::from(min_ms) << deliveries.saturating_sub(1).min(31),
        };
        doubled.min(self.backoff_max_ms.into()) as u32
    }
}
