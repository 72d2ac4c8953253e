//! What a redrive needs from a cluster. The SDK and the broker each implement it with their own calls.

use bytes::Bytes;

use super::Retry;
use super::limits::RETRIED_MAX;
use crate::batch;

/// The result of [`Cluster::fetch`].
#[derive(Debug, Clone, Default)]
pub struct Fetched {
    /// Committed batches with records, in order. The first may begin before the requested offset.
    pub batches: Vec<Bytes>,
    /// The offset of the next fetch.
    pub next_offset: i64,
    /// The log start offset.
    pub log_start: i64,
}

/// Why a redrive stops, other than a failed call.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// A batch of the dead letter topic cannot be decoded.
    #[error(transparent)]
    Damaged(batch::Error),
    /// A leader does not have an offset below the end of its partition yet.
    #[error("the leader returned no records: try again")]
    NoRecords,
    /// The record that was to be retried is absent, or belongs to another queue.
    #[error("queue {0:?} has no dead letter there")]
    NoLetter(String),
    /// The progress has no space for another letter.
    #[error(
        "{} dead letters have been retried or discarded out of order, which is the limit: retry the oldest ones, redrive all, or \
         trim the dead letter topic",
        RETRIED_MAX
    )]
    TooManyRetried,
}

/// The calls of a redrive, on behalf of one user and for one queue.
pub trait Cluster: Sync {
    /// Why a call has failed.
    type Error: Send;

    /// Reads about `max_bytes` of the dead letter topic or a source topic. An offset outside the log is not an error.
    fn fetch(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        max_bytes: u32,
    ) -> impl Future<Output = Result<Fetched, Self::Error>> + Send;

    /// Produces the records in order, after adding the topic for redrives to the queue if they need it. Returns
    /// how many of the first ones were acknowledged, and why the next one was not.
    /// It may stop without an error if it [is out of time](Cluster::is_out_of_time), but not before the first record.
    fn produce(&self, retries: &[Retry]) -> impl Future<Output = (usize, Result<(), Self::Error>)> + Send;

    /// Checks that this value of the progress annotation could be stored.
    fn check_progress(&self, text: String) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Sets the progress annotation if it has the `expected` value. Returns its value afterwards.
    fn replace_progress(
        &self,
        expected: String,
        text: String,
    ) -> impl Future<Output = Result<String, Self::Error>> + Send;

    /// In ms since the epoch.
    fn now_ms(&self) -> i64;

    /// Whether the redrive should store its progress and return.
    fn is_out_of_time(&self) -> bool;

    /// The error for a problem.
    fn error(problem: Problem) -> Self::Error;

    /// The same error, with `context` before its message.
    fn with_context(error: Self::Error, context: String) -> Self::Error;
}
