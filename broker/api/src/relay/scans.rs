//! Scans any partitions, in the brokers that lead them.

use std::time::Duration;

use caudal_broker_base::rights::Operation;
use caudal_proto::{methods, v1};
use tokio::time::timeout;

use super::in_order;
use super::items::{Until, relay};
use crate::RequestContext;
use crate::access::Needs;
use crate::errors::Refusal;
use crate::limits::{SCAN_PAGE_BYTES, SCAN_WAIT_MS};
use crate::records::scan;

impl RequestContext {
    /// [`RequestContext::scan_partitions`] for any partitions. Each leader applies the limits of the request to its own items.
    pub(crate) async fn relay_scan(
        &self,
        request: v1::ScanRequest,
        patience: Duration,
    ) -> Result<Vec<v1::ScanResult>, Refusal> {
        if let Some(slot) = self.slot() {
            slot.builds(SCAN_PAGE_BYTES).await;
        }
        let results = in_order(call(self, request, (Until::Done, patience)).await);
        self.slot().inspect(|slot| slot.built(scan::results_memory(&results)));

        // The leaders know the user, but not the password or token that it logged in with.
        self.security.admit(&self.caller)?;
        Ok(results)
    }

    /// Waits until a forward scan of any item may advance, for at most [`SCAN_WAIT_MS`]. The next scan reports any errors.
    pub(crate) async fn relay_scan_wait(&self, items: Vec<v1::ScanItem>) {
        let wait = Duration::from_millis(SCAN_WAIT_MS);
        let request = v1::ScanRequest { items, mode: v1::ScanMode::Wait.into(), ..Default::default() };
        let waiting = async {
            let _permit = self.areas.relay.polling.take(self.caller.address).await;
            call(self, request, (Until::FirstResponds, wait)).await
        };
        let _ = timeout(wait, waiting).await;
    }
}

async fn call(
    context: &RequestContext,
    mut request: v1::ScanRequest,
    until: (Until, Duration),
) -> Vec<(usize, v1::ScanResult)> {
    // The caller counts the memory of all leaders' results together.
    let context = &RequestContext { slot: None, ..context.needing(Needs::Topic(Operation::Read)) };
    let items = std::mem::take(&mut request.items);
    let request = &request;
    let send = |leader, items| async move {
        let request = v1::ScanRequest { items, ..request.clone() };
        Ok(match leader {
            Some(leader) => context.call_broker(leader, methods::SCAN, request).await?.results,
            None => context.scan_partitions(request).await?.results,
        })
    };
    relay(context, items, until, send).await
}
