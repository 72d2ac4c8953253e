//! Waits for open transactions that would end a read before the last record, and reports those that stay open.

use std::pin::pin;
use std::time::{Duration, Instant};

use caudal_client::administration::topics::{EachPartition, ListedOffset};
use caudal_client::{Admin, Error, Isolation};

use super::Args;
use crate::clock;
use crate::context::Context;
use crate::failure::{Code, Failure};

/// A wait that takes longer than this is explained.
const SILENT_WAIT: Duration = Duration::from_secs(2);

/// The offsets at which a read to the end stops, and the partitions in which an open transaction hides later records.
type EndOffsets = (EachPartition<ListedOffset>, Vec<i32>);

/// The open transactions of one command. All its topics share one time limit.
pub(super) struct Held<'a> {
    context: &'a Context,
    pub(super) isolation: Isolation,
    began: Instant,
    wait: Duration,
    /// The partitions whose later records are omitted, as `topic:partition`.
    omitted: Vec<String>,
}

impl<'a> Held<'a> {
    pub(super) fn new(context: &'a Context, args: &Args) -> Held<'a> {
        let isolation = args.isolation.into();
        Held { context, isolation, began: clock::now(), wait: args.wait, omitted: Vec::new() }
    }

    /// The ends at this moment or, with `waits`, after the transactions that are open now.
    pub(super) async fn end_offsets(
        &self,
        admin: &Admin,
        topic: &str,
        partitions: &[i32],
        waits: bool,
    ) -> Result<EndOffsets, Error> {
        if self.isolation == Isolation::Uncommitted {
            return Ok((admin.list_end_offsets(topic, partitions, self.isolation).await?, Vec::new()));
        }

        let wait = if waits { self.wait.saturating_sub(clock::now() - self.began) } else { Duration::ZERO };
        let mut lookup = pin!(admin.wait_for_committed_ends(topic, partitions, wait));
        let found = tokio::select! {
            found = &mut lookup => found?,
            () = tokio::time::sleep(SILENT_WAIT), if wait > SILENT_WAIT => {
                self.context.note(&format!("waiting for open transactions in topic {topic}; --wait sets the limit"));
                lookup.await?
            }
        };
        Ok((found.ends, found.held))
    }

    /// Records that the read of these partitions ends early.
    pub(super) fn omit(&mut self, topic: &str, partitions: &[i32]) {
        self.omitted.extend(partitions.iter().map(|partition| format!("{topic}:{partition}")));
    }

    /// The result of a command that has read up to the ends.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        if self.omitted.is_empty() {
            return Ok(());
        }

        let message = format!(
            "reading stopped at an open transaction in {}, so later records are omitted: see `caudal transaction list`, or \
             raise --wait",
            self.omitted.join(", ")
        );
        Err(Failure::new(Code::Partly, message))
    }
}
