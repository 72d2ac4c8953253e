//! The offsets up to which a batch job must read to get every record that is written so far.

use std::time::Duration;

use super::Admin;
use crate::clock;
use crate::consumer::Isolation;
use crate::error::Error;
use crate::topic::{EachPartition, ListedOffset};

/// The pause between two lookups while a transaction is open.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The result of [`Admin::wait_for_committed_ends`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct CommittedEnds {
    /// The last stable offset of each partition.
    pub ends: EachPartition<ListedOffset>,
    /// The partitions in which a transaction is still open, and hides records that existed when the call began.
    pub held: Vec<i32>,
}

impl Admin {
    /// Waits up to `wait` for the transactions that are open now, and returns the ends for a consumer of committed records.
    /// Transactions that begin later do not delay it, so it also returns for a topic that always has an open one.
    ///
    /// # Errors
    /// See [`Admin::list_offsets`].
    pub async fn wait_for_committed_ends(
        &self,
        topic: &str,
        partitions: &[i32],
        wait: Duration,
    ) -> Result<CommittedEnds, Error> {
        let written = self.list_end_offsets(topic, partitions, Isolation::Uncommitted).await?;
        if written.iter().any(|(_, end)| end.is_err()) {
            return Ok(CommittedEnds { ends: written, held: Vec::new() });
        }

        let began = clock::now();
        loop {
            let ends = self.list_end_offsets(topic, partitions, Isolation::Committed).await?;
            let mut held = Vec::new();
            for ((partition, written), (_, stable)) in written.iter().zip(&ends) {
                if let (Ok(written), Ok(stable)) = (written, stable)
                    && written.offset > stable.offset
                {
                    held.push(*partition);
                }
            }

            if held.is_empty() || clock::now() - began >= wait {
                return Ok(CommittedEnds { ends, held });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
