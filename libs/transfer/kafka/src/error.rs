//! Why a request to the source failed.

use caudal_kafka::{Api, ErrorCode};
use caudal_proto::batch;

use crate::routes::Partition;

/// Why a request failed, entirely or for one partition, topic or group.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages explain the cases and their fields")]
pub enum Error {
    #[error("`{address}` is not the address of a Kafka broker: write HOST:PORT, such as kafka1:9092")]
    Address { address: String },
    #[error("cannot connect to {address}: {cause}{hint}")]
    Connect { address: String, cause: String, hint: &'static str },
    #[error("the {api:?} request to {address} failed: {cause}{hint}")]
    Disconnected { address: String, api: Api, cause: String, hint: &'static str },
    #[error("TLS with {address} failed: {cause}")]
    Tls { address: String, cause: String },
    #[error("{address} requires TLS: set security.protocol to SSL or SASL_SSL in a properties file")]
    TlsRequired { address: String },
    #[error("{address} does not speak Kafka's protocol: use the port that Kafka clients connect to")]
    NotKafka { address: String },
    #[error("{address} did not authenticate the user `{user}`: {cause}")]
    Authentication { address: String, user: String, cause: String },
    #[error("{address} supports no usable version of {api:?}: the source must be Kafka 2.1 or later")]
    Unsupported { address: String, api: Api },
    #[error("{address} sent an invalid response: {cause}")]
    Malformed { address: String, cause: String },
    #[error(
        "{address} sent a response of {bytes} bytes, and the limit is {max}: a record batch may be too large"
    )]
    TooLarge { address: String, bytes: usize, max: usize },
    #[error("the source responded with {code} for {subject}{}", permission(*code))]
    Broker { subject: String, code: ErrorCode },
    #[error("the source's response omits {subject}")]
    Omitted { subject: String },
    #[error("{address} now belongs to the cluster {found}, not to {expected}: the source was replaced")]
    OtherCluster { address: String, expected: String, found: String },
    #[error("{partition} has no leader in the source")]
    NoLeader { partition: Partition },
    #[error("{partition} does not exist in the source, or the user may not describe it")]
    UnknownPartition { partition: Partition },
    #[error("the topic {} was deleted and created again in the source", partition.topic)]
    Recreated { partition: Partition },
    #[error("offset {offset} of {partition} is out of range in the source")]
    OffsetOutOfRange { partition: Partition, offset: i64 },
    #[error(
        "offset {offset} of {partition} is stored in message format v{magic}, and only v2 can be copied: \
         let retention or kafka-delete-records.sh remove the older records"
    )]
    OldFormat { partition: Partition, offset: i64, magic: i8 },
    #[error("the batch at offset {offset} of {partition} is corrupt in the source: {cause}")]
    Corrupt { partition: Partition, offset: i64, cause: batch::Error },
}

/// The errors that end by themselves, after an election or a restart.
const RETRIABLE: &[ErrorCode] = &[
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode::LEADER_NOT_AVAILABLE,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::REQUEST_TIMED_OUT,
    ErrorCode::REPLICA_NOT_AVAILABLE,
    ErrorCode::NETWORK_EXCEPTION,
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::NOT_COORDINATOR,
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::FENCED_LEADER_EPOCH,
    ErrorCode::UNKNOWN_LEADER_EPOCH,
    ErrorCode::OFFSET_NOT_AVAILABLE,
    ErrorCode::THROTTLING_QUOTA_EXCEEDED,
    ErrorCode::UNKNOWN_TOPIC_ID,
];

/// Advice for an authorization error; empty for other codes.
fn permission(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => ": grant the user Read and DescribeConfigs on the topic",
        ErrorCode::GROUP_AUTHORIZATION_FAILED => ": grant the user Describe on the group",
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => ": grant the user Describe on the cluster",
        _ => "",
    }
}

impl Error {
    /// Whether the same request may succeed later.
    pub fn is_retriable(&self) -> bool {
        match self {
            Error::Connect { .. }
            | Error::Disconnected { .. }
            | Error::Omitted { .. }
            | Error::NoLeader { .. }
            | Error::UnknownPartition { .. } => true,
            Error::Broker { code, .. } => RETRIABLE.contains(code),
            _ => false,
        }
    }

    /// Whether the cause is a certificate, a password or a missing permission.
    pub fn is_denied(&self) -> bool {
        match self {
            Error::Tls { .. } | Error::TlsRequired { .. } | Error::Authentication { .. } => true,
            Error::Broker { code, .. } => !permission(*code).is_empty(),
            _ => false,
        }
    }
}

/// Turns an error code into an error about `subject`.
pub(crate) fn check(code: ErrorCode, subject: impl std::fmt::Display) -> Result<(), Error> {
    if code == ErrorCode::NONE { Ok(()) } else { Err(Error::Broker { subject: subject.to_string(), code }) }
}
