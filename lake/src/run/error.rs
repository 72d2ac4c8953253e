//! Why a table has stopped.

use caudal_client::ErrorKind;
use caudal_lake_decode::DeadLetter;

use crate::failure::PARTLY_DONE;

/// Why a table has stopped.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Broker(#[from] caudal_client::Error),
    #[error(transparent)]
    Table(#[from] caudal_lake_table::Error),
    #[error(
        "{0}; pass --accept-gap to record this in the table and continue, or delete the table to load the topic again"
    )]
    Gap(Gap),
    #[error(
        "the table is at offset {offset} of partition {partition}, but the partition ends at offset {end}, so the topic has \
         lost records; delete the table to load the topic again"
    )]
    Ahead { partition: i32, offset: i64, end: i64 },
    #[error(
        "the table has already moved on from the topic with id {id}; check that all copies of caudal-lake connect to the \
         same cluster"
    )]
    FormerTopic { id: String },
    #[error(
        "{reason}; write all rows to a new topic (in Debezium, with a new connector, slot and topic.prefix) and load that, \
         or pass --accept-gap to keep both kinds of keys as separate rows"
    )]
    KeyColumns { reason: String },
    #[error("the topic was replaced while it was being read; start again")]
    Replaced,
    #[error("a schema was registered for the topic's keys while it was being read; start again")]
    NewKeySubject,
    #[error(
        "the topic is still being restored or copied, and is behind the table; finish the restore or the failover"
    )]
    Importing,
    #[error(
        "cannot decode {0}; this is not a stray record, so the table has stopped before it: correct the setup, or pass \
         --accept-errors to store such records in the error table"
    )]
    Setup(BadRecord),
    #[error("{0}; no record was skipped, so run the command again when the registry is usable")]
    Registry(String),
    #[error(
        "--max-errors {limit} is exceeded by {record}; the table has stopped before it: correct the cause, or raise the limit"
    )]
    TooManyErrors { limit: u64, record: BadRecord },
    #[error("records loaded: {loaded}; still in the error table: {count}, beginning with {first}")]
    ErrorsRemain { loaded: u64, count: u64, first: BadRecord },
    #[error(
        "this run has stopped at an open transaction in the partitions {partitions:?}, so later records are not loaded: see \
         `caudal transaction list`, or raise --wait"
    )]
    OpenTransaction { partitions: Vec<i32> },
    #[error("other writers keep changing the table; stop `caudal-lake run`, and try again")]
    Overtaken,
    #[error("the destination has no such table; check the name and --to")]
    NoTable,
}

/// A record that cannot be loaded.
#[derive(Debug, thiserror::Error)]
#[error("offset {offset} of partition {partition} ({reason})")]
pub(crate) struct BadRecord {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) reason: String,
}

impl From<&DeadLetter> for BadRecord {
    fn from(DeadLetter { record, reason, .. }: &DeadLetter) -> BadRecord {
        BadRecord { partition: record.partition, offset: record.offset, reason: reason.clone() }
    }
}

/// A reason why the table cannot be an exact copy of the topic. The text is also what `--accept-gap` records.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Gap {
    #[error(
        "offsets {first} to {last} of partition {partition} were deleted by retention or trimming before they reached the table"
    )]
    Deleted { partition: i32, first: i64, last: i64 },
    #[error("offsets {first} to {last} of partition {partition} cannot be read ({reason})")]
    Unreadable { partition: i32, first: i64, last: i64, reason: String },
    #[error(
        "the source table was truncated at offset {offset} of partition {partition}, but its rows are still in this table"
    )]
    Truncated { partition: i32, offset: i64 },
    #[error("the topic was deleted and created again (its id was {old}, and is now {new})")]
    Recreated { old: String, new: String },
    #[error(
        "the table is ahead of the restored topic, or differs from it: it reflects records that the topic no longer has, in \
         {partitions}"
    )]
    Restored { partitions: String },
    #[error("the topic has grown from {old} to {new} partitions, so a key may now have a row in two of them")]
    Repartitioned { old: usize, new: usize },
    #[error(
        "partition {partition} was compacted beyond the table's offset {offset}, and more than delete.retention.ms after the \
         last commit, so the table may keep rows whose tombstones are gone"
    )]
    Tombstones { partition: i32, offset: i64 },
}

impl Error {
    /// Whether starting again may help.
    pub(super) fn is_retriable(&self) -> bool {
        match self {
            Error::Broker(error) => error.is_retriable() || error.kind() == ErrorKind::Fenced,
            Error::Table(error) => error.is_retriable(),
            Error::Importing => true,
            _ => false,
        }
    }

    /// Whether this is a change of the topic that only a new start can examine or accept.
    pub(super) fn needs_new_start(&self, accept_gap: bool) -> bool {
        matches!(self, Error::Replaced | Error::NewKeySubject)
            || (accept_gap && matches!(self, Error::Gap(Gap::Repartitioned { .. })))
    }

    /// The exit code, with the same meaning as for `caudal`.
    pub(crate) fn exit_code(&self) -> u8 {
        use caudal_lake_table::Error::{Bucket, Destination, TableName};
        match self {
            Error::Broker(error) if matches!(error.kind(), ErrorKind::Unreachable | ErrorKind::TimedOut) => 3,
            Error::Table(Bucket { .. } | Destination { .. } | TableName { .. }) => 2,
            Error::ErrorsRemain { .. } | Error::OpenTransaction { .. } => PARTLY_DONE,
            _ => 1,
        }
    }
}
