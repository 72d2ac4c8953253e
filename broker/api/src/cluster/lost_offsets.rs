//! `SkipLostOffsets`, on a partition's leader: gives up the compacted records that no replica has.

use std::time::Duration;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::OffsetRange;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_proto::{methods, v1};
use tokio::time::{sleep, timeout};

use super::losses::to_wire;
use super::lost_transactions;
use crate::RequestContext;
use crate::errors::{Failed, invalid};
use crate::limits::{SKIP_LOST_CHECK_MS, SKIP_LOST_WAIT_MS};
use crate::topics::locate;

impl RequestContext {
    /// Turns the lost offsets into an ordinary gap and waits until readers can pass it, or only returns them.
    ///
    /// # Errors
    /// The loss is not accepted, the partition has no leader, or a broker that may have the records is down.
    pub async fn skip_lost_offsets(
        &self,
        request: v1::SkipLostOffsetsRequest,
    ) -> Result<v1::SkipLostOffsetsResponse, Failed> {
        let (allowed, validate_only) = (self.on_cluster()?, request.validate_only);
        if !request.accept_loss && !validate_only {
            let why = "skipping offsets loses acknowledged records: you must accept the loss explicitly";
            return Err(invalid("accept_loss", why).into());
        }
        let (views, name) = (&self.views, &request.topic);
        let topic = locate::found(|| views.topic_by_name(name), || locate::unknown_topic(views, name))?;
        let id = locate::partition(&topic, Some(request.partition))?;
        if let Some(response) = self.forward(id, methods::SKIP_LOST_OFFSETS, &request).await? {
            return Ok(response);
        }
        let view = locate::view(views, id)?;
        let place = view.place();
        let lost = self.shards.with(allowed).skip_lost(id, true).await?;
        if lost.is_empty() {
            return Ok(v1::SkipLostOffsetsResponse::default());
        }
        let (shown, held_back) = lost_transactions::separate_intact(self, &view, id, lost).await?;
        if validate_only {
            return Ok(v1::SkipLostOffsetsResponse { skipped: to_wire(&shown) });
        }

        // The cleaner must know the decisions before it passes the gap, and the intact batches must not become part of it.
        lost_transactions::decide(self, &topic, id, &shown).await?;
        let released = async {
            loop {
                match self.shards.with(allowed).skip_lost(id, true).await {
                    Ok(lost) if !overlap(&lost, &held_back) => return Ok(()),
                    // The replicas may still have been asked for one of those batches.
                    Ok(_) | Err(Refusal::InvalidArgument { .. }) => {}
                    Err(refusal) => return Err(refusal),
                }
                sleep(Duration::from_millis(SKIP_LOST_CHECK_MS)).await;
            }
        };
        timeout(Duration::from_millis(SKIP_LOST_WAIT_MS), released)
            .await
            .unwrap_or(Err(Refusal::UnknownOutcome))?;

        let skipping = self.audited(|context| async move {
            let lost = context.shards.with(allowed).skip_lost(id, false).await?;
            let ranges = lost.iter().map(|range| format!("{} to {}", range.first, range.last));
            let change = (!lost.is_empty()).then(|| {
                let ranges = ranges.collect::<Vec<_>>().join(", ");
                format!("recovered {place}, accepting the loss of records at offsets {ranges}")
            });
            Ok((change, lost))
        });
        let lost = skipping.await?;
        if lost.is_empty() && view.reader().is_none_or(|reader| overlap(&shown, &reader.missing_offsets())) {
            // The leader is asking the replicas again, so nothing has been skipped.
            return Err(Refusal::LeaderNotReady.into());
        }

        let waiting = timeout(Duration::from_millis(SKIP_LOST_WAIT_MS), until_skipped(&view, &lost));
        waiting.await.unwrap_or(Err(Refusal::UnknownOutcome))?;
        Ok(v1::SkipLostOffsetsResponse { skipped: to_wire(&lost) })
    }
}

fn overlap(ranges: &[OffsetRange], others: &[OffsetRange]) -> bool {
    ranges
        .iter()
        .any(|range| others.iter().any(|other| other.first <= range.last && range.first <= other.last))
}

/// Waits until none of these ranges is lost on this replica.
async fn until_skipped(view: &PartitionView, ranges: &[OffsetRange]) -> Result<(), Refusal> {
    loop {
        let reader = view.reader().filter(|_| !view.is_gone()).ok_or(Refusal::UnknownOutcome)?;
        let (_, lost) = reader.damaged_and_lost();
        if !overlap(ranges, &lost) {
            return Ok(());
        }
        sleep(Duration::from_millis(SKIP_LOST_CHECK_MS)).await;
    }
}
