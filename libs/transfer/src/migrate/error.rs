//! Why a migration, or the copy of one partition, cannot continue.

use caudal_client::ErrorKind;
use caudal_transfer_kafka::{self as kafka, Partition};

use super::Problem;
use crate::import;

const RECOPY: &str = "to copy the topic again, delete it in Caudal";

/// An error of a migration.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum Error {
    #[error(transparent)]
    Properties(#[from] kafka::PropertiesError),
    #[error("source: {0}")]
    Source(#[from] kafka::Error),
    #[error("source: {0}")]
    CaudalSource(caudal_client::Error),
    #[error(
        "--source-brokers or --source-profile names cluster {found}, but --from names cluster {expected}"
    )]
    OtherSource { expected: String, found: String },
    #[error("target: {0}")]
    Target(#[from] caudal_client::Error),
    #[error(transparent)]
    Import(import::Error),
    #[error(
        "the source and the target are the same cluster: --from names the source, and --brokers the target"
    )]
    SameCluster,
    #[error("no topic of the source is selected: check --topic, --exclude and the source user's permissions")]
    NoTopics,
    #[error("no selected topic is being migrated: check --brokers, --topic and --exclude")]
    NoCopies,
    #[error("topic {topic} {problem}")]
    Topic { topic: String, problem: String },
    #[error(
        "{partition} ends at offset {source_end} on the source, but at {target_end} in Caudal: the source was \
         truncated or recreated, or a failover was interrupted; {RECOPY}"
    )]
    Truncated { partition: Partition, source_end: i64, target_end: i64 },
    #[error(
        "{partition} differs from its copy at offset {offset}: the source was truncated or recreated; {RECOPY}"
    )]
    Diverged { partition: Partition, offset: i64 },
    #[error(
        "{partition} was compacted after offset {offset} while the copy lagged for longer than delete.retention.ms, \
         so deleted keys could reappear; raise that setting on the source and delete the topic in Caudal, or pass \
         --allow-stale-keys"
    )]
    ExpiredTombstones { partition: Partition, offset: i64 },
    #[error("the source returns no records for {partition} at offset {offset}, although its log ends later")]
    Stalled { partition: Partition, offset: i64 },
    #[error(
        "{0}; the topics stay in import mode, so run finish again when the source's clients have stopped"
    )]
    InUse(#[from] Activity),
    #[error("another process created or changed a copy at the same time")]
    CopyChanged,
    #[error("group {group}: {cause}")]
    Group { group: String, cause: Box<Error> },
    #[error("{partition} has offsets {copy:?} in Caudal, but {original:?} on the source; {RECOPY}")]
    OffsetsDiffer { partition: Partition, original: std::ops::Range<i64>, copy: std::ops::Range<i64> },
    #[error(
        "group {group} is not at the source's offset {offset} of {topic}/{partition}, because it has committed in \
         Caudal: stop its consumers there, and remove the offsets with `caudal group delete-offsets`"
    )]
    GroupDiffers { group: String, topic: String, partition: i32, offset: i64 },
    #[error(
        "group {group} already has members in Caudal, which ignore the copied offsets of topic {topic}: stop them until \
         the topic is writable"
    )]
    GroupInUse { group: String, topic: String },
    #[error("{}; they were not copied", .0.message)]
    HeldBack(Problem),
    #[error("queue {queue:?} {problem}")]
    Queue { queue: String, problem: String },
    #[error(
        "the topics are writable, but copied queues may not be active yet: {cause}; run `caudal migrate finish --force` for the same topics"
    )]
    Activation { cause: Box<Error> },
    #[error(transparent)]
    Registry(#[from] kafka::RegistryError),
    #[error("cannot copy schemas to the target: {0}")]
    Schemas(caudal_client::Error),
    #[error(
        "the target's schema registry is a copy, and may lack the latest schemas: pass --from-registry or --schemas"
    )]
    RegistryOmitted,
    #[error(
        "{evidence}, which are not copied, so records could be decoded with wrong ones: pass --schemas or --from-registry, or \
         --no-schemas if the clients keep their registry"
    )]
    SchemasLeft { evidence: String },
    #[error(
        "share group or queue {queue:?} is not copied, so its unfinished records would never be delivered: pass --queues if \
         the source is Caudal, or --no-queues once it has finished them"
    )]
    QueuesLeft { queue: String },
    #[error(
        "the topics are writable, but the registry may still reject new schemas: {cause}; run `caudal migrate finish --force` for the same topics"
    )]
    RegistryRelease { cause: Box<Error> },
    #[error(
        "the source has no authorizer, so it has no ACLs to copy: grant permissions with `caudal access allow`"
    )]
    NoAuthorizer,
    #[error(
        "nothing was copied, because {count} of the source's denials cannot be converted, and clients could gain permissions \
         without them: on the source, replace them with denials of single users and addresses, or remove them"
    )]
    LostDenials { count: usize },
    #[error(
        "nothing was copied, because the target would have {count} users, and the limit is {limit}: delete unused users in \
         Caudal, or remove the ACLs of unused principals on the source"
    )]
    TooManyUsers { count: usize, limit: usize },
    #[error(
        "nothing was copied, because the target would have {count} ACLs, and the limit is {limit}: remove unused ACLs, or \
         replace those of many names with one for their prefix"
    )]
    TooManyAcls { count: usize, limit: usize },
    #[error("cannot copy {subject}: {cause}")]
    Access { subject: String, cause: caudal_client::Error },
    #[error(
        "copied ACLs could lock out user {user:?}: with --users, connect to the target as an administrator or with the cluster key"
    )]
    NotAdministrator { user: String },
    #[error("cannot copy the Kinesis shards, tags and consumers of topic {topic}: {cause}")]
    Kinesis { topic: String, cause: caudal_client::Error },
    #[error("cannot save the status of topic {topic} for a failover: {cause}")]
    Status { topic: String, cause: caudal_client::Error },
}

/// A sign that clients still use the source.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum Activity {
    #[error("group {group} still has members on the source")]
    ActiveGroup { group: String },
    #[error("group {group} is still committing offsets on the source")]
    CommittingGroup { group: String },
    #[error("queue {queue:?} still has receivers on the source")]
    ActiveQueue { queue: String },
    #[error("{partition} has an open transaction at offset {offset} on the source")]
    OpenTransaction { partition: Partition, offset: i64 },
    #[error("{partition} is still receiving records on the source")]
    StillWritten { partition: Partition },
}

impl From<import::Error> for Error {
    fn from(error: import::Error) -> Error {
        match error {
            import::Error::Client(error) => Error::Target(error),
            // The plan has checked the topic before.
            import::Error::Occupied { .. } | import::Error::OtherSource { .. } => Error::CopyChanged,
            error => Error::Import(error),
        }
    }
}

impl Error {
    /// Whether the same step can succeed later without any change by the user.
    pub fn is_transient(&self) -> bool {
        match self {
            Error::Source(error) => error.is_retriable(),
            Error::Registry(error) => matches!(error, kafka::RegistryError::Unavailable { .. }),
            Error::Target(error)
            | Error::CaudalSource(error)
            | Error::Schemas(error)
            | Error::Access { cause: error, .. } => {
                matches!(
                    error.kind(),
                    ErrorKind::Busy
                        | ErrorKind::Unreachable
                        | ErrorKind::TimedOut
                        | ErrorKind::UnknownOutcome
                )
            }
            Error::Group { cause, .. } => cause.is_transient(),
            Error::Stalled { .. } | Error::CopyChanged | Error::Import(import::Error::Rewound { .. }) => true,
            _ => false,
        }
    }

    /// Whether an offset was deleted or truncated while it was being read.
    pub(super) fn is_out_of_range(&self) -> bool {
        matches!(self, Error::Source(kafka::Error::OffsetOutOfRange { .. }))
    }
}
