//! Finds the records that were written to rungs while the clock was ahead.
//!
//! A scan passes such a record while its stamp is in the future. But if it lies behind a held record, the scan may reach it only
//! after its stamp has passed. Its hold would then delay the later records, whose stamps are earlier. So the records before it
//! leave the rung at once. That extra move is harmless, because only the due time decides about delivery.

use caudal_broker_queues::Partition;
use caudal_proto::delay::{RUNGS, waiting_topic};
use caudal_proto::v1::list_offsets_item::At;
use tokio::time::sleep;

use crate::QueueContext;
use crate::limits::{FORWARD_CLOCK_CHECK_INTERVAL, FORWARD_CLOCK_MARGIN_MS, FORWARD_WAIT};

pub(super) async fn run(context: &QueueContext, queue: &str) {
    loop {
        check(context, queue).await;
        sleep(FORWARD_CLOCK_CHECK_INTERVAL).await;
    }
}

async fn check(context: &QueueContext, queue: &str) {
    let Some(topic) = context.api.topic_id(&waiting_topic(queue)) else { return };
    let future = At::TimestampMs(context.now().wall_ms + FORWARD_CLOCK_MARGIN_MS);
    let lookups: Vec<_> =
        (0..RUNGS).map(|number| (Partition { topic: topic.into(), number }, future)).collect();

    // A rung without a leader is left to the next check.
    for ((rung, _), found) in lookups.iter().zip(context.logs(&lookups, FORWARD_WAIT).await) {
        if found.error.is_none() && found.offset >= 0 {
            context.memory.ended_holds.end_before(queue, *rung, found.offset);
        }
    }
}
