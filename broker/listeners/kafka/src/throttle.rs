//! Enforces quotas as Kafka does: a request is answered at once, with a throttle time, and the connection is muted for that long.
//!
//! Clients wait for that time, and do not count it against their timeouts. Those that ignore it wait all the same, because their
//! next request is not begun. A request is not held back for what other connections of the user have used: its client could not
//! know why, and would time out and send it again.

use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::Quota;
use caudal_kafka::Api;

use crate::limits::{FETCH_THROTTLE_MS_MAX, QUOTA_DEBT_MS_MAX};

/// The throttling of one connection.
#[derive(Default)]
pub(super) struct Throttle {
    /// Until when the connection is muted, and for which quota.
    muted: Option<(u64, Quota)>,
}

impl Throttle {
    /// Mutes the connection if its user is above a quota after this request. Returns the response's `throttle_time_ms`.
    pub(super) fn after(&mut self, context: &RequestContext, api: Api) -> i32 {
        let delay = |quota, max_ms: u64| Some((millis(context.quota_delay(quota)?).min(max_ms), quota));
        let for_bytes = match api {
            Api::Produce => delay(Quota::ProduceBytes, u64::MAX),
            Api::Fetch | Api::ShareFetch => delay(Quota::FetchBytes, FETCH_THROTTLE_MS_MAX),
            _ => None,
        };
        let longest =
            for_bytes.into_iter().chain(delay(Quota::Requests, u64::MAX)).max_by_key(|delay| delay.0);
        let Some((delay_ms, quota)) = longest else {
            self.muted = None;
            return 0;
        };
        self.muted = Some((context.clock().now().mono_ms.saturating_add(delay_ms), quota));
        i32::try_from(delay_ms).unwrap_or(i32::MAX)
    }

    /// How long the next request must wait. A quota that is raised ends the wait.
    pub(super) fn wait(&self, context: &RequestContext) -> Option<Duration> {
        let muted = self.muted.and_then(|(until_ms, quota)| {
            let left_ms =
                until_ms.checked_sub(context.clock().now().mono_ms).filter(|left_ms| *left_ms > 0)?;
            Some(context.quota_delay(quota)?.min(Duration::from_millis(left_ms)))
        });
        muted.or_else(|| excess(context, Quota::Requests))
    }
}

/// How long it takes until the user is no longer far above a quota. A client could get there by reconnecting when it is muted.
pub(super) fn excess(context: &RequestContext, quota: Quota) -> Option<Duration> {
    context.quota_delay(quota)?.checked_sub(Duration::from_millis(QUOTA_DEBT_MS_MAX))
}

/// Rounded up, so that a client that has waited is within its quota.
fn millis(delay: Duration) -> u64 {
    u64::try_from(delay.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
