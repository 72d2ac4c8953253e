//! Ends the leases that an earlier forwarder of the queue has left, so that their records need not wait for the expiry.

use caudal_broker_queues::{Action, Exchange, Outcome, Request, Settlement, Span, Status};

use crate::QueueContext;
use crate::forward::RECEIVER;
use crate::limits::FORWARD_TAKEOVER_MS;

/// Called before this forwarder leases anything, so every lease is a predecessor's. If it fails, the leases expire.
///
/// The predecessor may still run, after a planned change of the coordinator. The records are released with a delay, during which
/// the queue accepts its late acknowledgements, so that they are not copied twice.
pub(super) async fn release_leases(context: &QueueContext, queue: &str) {
    let Ok(Status { counts, partitions, .. }) = context.status(queue, false).await else { return };
    if counts.leased == 0 {
        return;
    }

    let mut settlements = Vec::new();
    for progress in partitions.iter().filter(|it| it.position.offset < it.next) {
        settlements.push(Settlement {
            // Whichever lease the receiver has.
            lease: 0,
            partition: progress.position.partition,
            span: Span { first: progress.position.offset, last: progress.next - 1 },
            outcome: Outcome::Release.into(),
            duration_ms: Some(FORWARD_TAKEOVER_MS),
            ..Settlement::default()
        });
    }

    // Not passed to another broker: if this one is no longer the coordinator, the leases may be a successor's.
    let exchange = Exchange { receiver: RECEIVER.to_owned(), settlements, lease: None };
    if let Err(refusal) = context.coordinate_here(Request::new(queue, Action::Exchange(exchange))).await {
        tracing::debug!(queue = ?queue, "cannot release the previous forwarder's leases: {refusal}");
    }
}
