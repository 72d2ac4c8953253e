//! Appends the only batch of a request to a partition that this broker leads. Most small writes are such, and sorting their
//! items by topic and leader would cost more than the append.

use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::rights::Operation;
use caudal_proto::v1::PartitionError;
use tokio::time::timeout;

use crate::RequestContext;
use crate::access::Needs;
use crate::errors::{Refusal, partition_error};
use crate::records::{Acks, PartitionHandle};
use crate::remote::Repeat;

/// Returns the batch's offset. `None` means that nothing was written, and that the batch must be relayed.
pub(super) async fn append(
    context: &RequestContext,
    id: PartitionId,
    batch: Bytes,
    patience: Duration,
) -> Option<Result<i64, PartitionError>> {
    // A write that states a partition count must be registered while it runs.
    let is_led_here = context.views.leader(id).0.is_some_and(|leader| Some(leader) == context.views.node());
    if !is_led_here || context.forwarding.partitions.is_some() {
        return None;
    }

    let context = context.needing(Needs::Topic(Operation::Write)).limiting_quota_waits(patience);
    let partition = PartitionHandle(context.views.partition(id)?);
    let appending = async {
        context.security.admit(&context.caller)?;
        let outcomes = context.append([Ok((partition, batch))].into_iter(), Acks::All, None).await?;
        outcomes.into_iter().next().unwrap_or(Err(Refusal::UnknownOutcome))
    };

    let error = match timeout(patience, appending).await {
        Ok(Ok(receipt)) => return Some(Ok(receipt.base_offset.0)),
        Ok(Err(refusal)) => partition_error(&refusal),
        Err(_) => context.leader_error(id, &Refusal::UnknownOutcome.into()),
    };
    (!Repeat::Never.follows_item(error.reason())).then_some(Err(error))
}
