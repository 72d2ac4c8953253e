//! How complete the copies are: what the status line, the metrics and a failover report.

use serde::{Deserialize, Serialize};

/// The state of all copies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// The topics that are being copied.
    pub topics: usize,
    /// Their partitions.
    pub partitions: usize,
    /// The partitions that are starting, retrying or stopped. Their lag may be out of date.
    pub waiting: usize,
    /// The records that this process has copied.
    pub records: u64,
    /// Their size as fetched.
    pub bytes: u64,
    /// The offsets that the source deleted before this process could copy them.
    pub skipped: u64,
    /// The offsets that are not copied yet, although no open transaction precedes them.
    pub readable_lag: i64,
    /// Each topic that is being copied.
    pub by_topic: Vec<TopicProgress>,
    /// When the latest copied group and queue positions were read, in milliseconds since the epoch.
    pub positions_ms: Option<i64>,
    /// Everything that is incomplete.
    pub problems: Vec<Problem>,
}

impl Progress {
    /// Whether a failover would lose only the last few seconds.
    pub fn is_current(&self) -> bool {
        self.readable_lag == 0 && self.waiting == 0 && self.positions_ms.is_some() && self.problems.is_empty()
    }
}

/// The state of one topic's copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicProgress {
    /// Its name.
    pub name: String,
    /// The offsets that are not copied yet, including those after an open transaction.
    pub lag: i64,
    /// When this process began to copy it, in milliseconds since the epoch.
    pub started_ms: i64,
    /// The copy has all records that the source had at this time.
    pub complete_ms: Option<i64>,
}

/// Something that the target lacks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Problem {
    /// What is affected.
    pub kind: ProblemKind,
    /// The topic whose copy is incomplete or missing.
    pub topic: Option<String>,
    /// A sentence that names the subject.
    pub message: String,
}

/// What a problem affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemKind {
    /// A topic or one of its partitions is not being copied.
    Stopped,
    /// A topic is being copied, but lags.
    Behind,
    /// Group and queue positions wait for records.
    Positions,
    /// They wait for records that follow an open transaction.
    Transaction,
    /// A group's offsets cannot be copied.
    Group,
    /// A queue cannot be copied.
    Queue,
    /// A user or an ACL cannot be copied.
    User,
    /// Schemas cannot be copied.
    Schema,
    /// A request to one of the clusters fails, and is being retried.
    #[serde(other)]
    Request,
}

impl Problem {
    pub(super) fn new(kind: ProblemKind, message: impl ToString) -> Problem {
        Problem { kind, topic: None, message: message.to_string() }
    }

    pub(super) fn stopped(topic: &str, message: impl ToString) -> Problem {
        Problem { topic: Some(topic.to_owned()), ..Problem::new(ProblemKind::Stopped, message) }
    }

    pub(super) fn behind(topic: &str, message: String) -> Problem {
        Problem { kind: ProblemKind::Behind, topic: Some(topic.to_owned()), message }
    }
}
