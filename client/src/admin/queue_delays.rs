//! Queues with delays, and the jobs that wait in them. The broker sets up their parts.

use bytes::Bytes;
use caudal_proto::{methods, v1 as wire};

use super::queue_state::QueueForwarding;
use super::{Admin, QueueBuilder};
use crate::error::Error;

/// The result of [`Admin::waiting_jobs`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WaitingJobs {
    /// Sorted by due time. Each job appears once.
    pub jobs: Vec<WaitingJob>,
    /// The limit has left out jobs that are due later.
    pub has_more: bool,
    /// Why some of the waiting records were not read, so that jobs with any due time can be missing.
    pub partial_reason: Option<String>,
}

/// A record that waits for its delivery time.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WaitingJob {
    /// That time, in ms since the epoch.
    pub due_ms: i64,
    /// `TOPIC:PARTITION:OFFSET` of the record that the producer wrote.
    pub source: String,
    /// The first 256 bytes of its key.
    pub key_preview: Option<Bytes>,
    /// The first 256 bytes of its value.
    pub value_preview: Option<Bytes>,
}

impl Admin {
    /// The state of the timer of a queue with [delays](QueueBuilder::delays). `None` for another queue.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn describe_queue_delays(&self, name: &str) -> Result<Option<QueueForwarding>, Error> {
        Ok(self.describe_queue(name).await?.delays)
    }

    /// Up to `limit` of the delayed jobs that are due first in a queue that has delays or forwards. The limit is at most 1,000;
    /// 0 means 100.
    ///
    /// # Errors
    /// `NotFound`; `Denied` without `read` on the inputs and the waiting topic.
    pub async fn waiting_jobs(&self, name: &str, limit: u32) -> Result<WaitingJobs, Error> {
        let request = wire::ListWaitingJobsRequest { queue: name.to_owned(), limit };
        let response = self.client().call(methods::LIST_WAITING_JOBS, request).await?;
        let job = |wire::WaitingJob { due_ms, source, key_preview, value_preview }| WaitingJob {
            due_ms,
            source,
            key_preview,
            value_preview,
        };
        Ok(WaitingJobs {
            jobs: response.jobs.into_iter().map(job).collect(),
            has_more: response.has_more,
            partial_reason: Some(response.partial_reason).filter(|reason| !reason.is_empty()),
        })
    }
}

impl QueueBuilder {
    /// Makes the queue hold back each record until its delivery time, if it has one; see
    /// [`Producer::deliver_at`](crate::Producer::deliver_at).
    ///
    /// [`QueueBuilder::create`] then also creates the topics that are missing, including the dead letter topic `QUEUE.dead`.
    /// By default, the queue makes 15 attempts in about six hours.
    pub fn delays(mut self, delays: bool) -> Self {
        self.request.delays = delays;
        self
    }
}
