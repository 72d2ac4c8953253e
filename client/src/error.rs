//! Errors: what went wrong, and what to do about it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use caudal_proto::v1::{PartitionError, Reason};
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

/// The domain of Caudal's `google.rpc.ErrorInfo`.
const DOMAIN: &str = "caudal";

/// What to do about an error. There will be no new variants: match on it without a fallback.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ErrorKind {
    /// The request or the record is not valid: change it. Sending it again would fail again.
    Invalid,
    /// The request is well formed, but this broker cannot do it: do without it, or upgrade the broker.
    Unsupported,
    /// The topic, partition or group does not exist: check the name, or create it.
    NotFound,
    /// It exists already: use it, or choose another name.
    Exists,
    /// Not allowed: use other credentials.
    Denied,
    /// The offset is not in the log: seek. `log_start` and `high_watermark` are in the metadata.
    OutOfRange,
    /// Stored bytes do not validate, and are not returned. Seek to a place after `last_offset` to read what follows.
    Damaged,
    /// The broker does not know this producer or member any more, or another instance has replaced it: build a new one.
    Fenced,
    /// It is unknown whether the data was written: check before you send it again, or use an idempotent producer.
    UnknownOutcome,
    /// The broker cannot do it now: try again, but not before [`Error::retry_after`].
    Busy,
    /// No broker could be reached: check addresses and network, then try again.
    Unreachable,
    /// It was not done in time: try again, or allow more time.
    TimedOut,
    /// This producer or consumer was closed: build a new one.
    Closed,
    /// A bug in the client or in the broker: report it.
    Internal,
}

/// An error. It is cheap to clone, and all records of a batch share one.
#[derive(Clone)]
pub struct Error(Arc<Inner>);

#[derive(Debug, Clone)]
struct Inner {
    kind: ErrorKind,
    message: String,
    reason: Option<Reason>,
    metadata: BTreeMap<String, String>,
    retriable: bool,
    retry_after: Option<Duration>,
    source: Option<Arc<dyn std::error::Error + Send + Sync>>,
}

impl Error {
    /// An error of this kind.
    pub(crate) fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Error(Arc::new(Inner {
            kind,
            message: message.into(),
            reason: None,
            metadata: BTreeMap::new(),
            retriable: matches!(kind, ErrorKind::Busy | ErrorKind::Unreachable | ErrorKind::TimedOut),
            retry_after: None,
            source: None,
        }))
    }

    /// An error about a partition or a topic inside an answer.
    pub(crate) fn refused(error: PartitionError) -> Self {
        let reason = error.reason();
        Error(Arc::new(Inner {
            kind: kind_of(reason),
            message: error.message,
            reason: Some(reason),
            metadata: error.metadata.into_iter().collect(),
            retriable: error.retriable,
            retry_after: (error.retry_after_ms > 0)
                .then(|| Duration::from_millis(u64::from(error.retry_after_ms))),
            source: None,
        }))
    }

    /// The error of a failed call to `broker`.
    pub(crate) fn status(broker: &str, status: Status) -> Self {
        let retry_after = status.get_details_retry_info().and_then(|info| info.retry_delay);
        let info = status.get_details_error_info().filter(|info| info.domain == DOMAIN);
        let reason = info.as_ref().and_then(|info| Reason::from_str_name(&info.reason));
        let kind = reason.map_or_else(|| kind_of_code(status.code()), kind_of);
        let message = match (kind, reason) {
            (ErrorKind::Unreachable, None) => format!("{broker} is not responding: {}", first_cause(&status)),
            (ErrorKind::Unsupported, None) if status.message().is_empty() => {
                format!("{broker} does not support this request: upgrade that broker")
            }
            _ => status.message().to_owned(),
        };
        Error(Arc::new(Inner {
            kind,
            message,
            reason,
            metadata: info.map(|info| info.metadata.into_iter().collect()).unwrap_or_default(),
            retriable: matches!(kind, ErrorKind::Busy | ErrorKind::Unreachable | ErrorKind::TimedOut),
            retry_after,
            source: Some(Arc::new(status)),
        }))
    }

    /// Adds the error that caused this one.
    pub(crate) fn caused_by(self, source: impl std::error::Error + Send + Sync + 'static) -> Self {
        self.edit(|inner| inner.source = Some(Arc::new(source)))
    }

    /// Adds a value to the metadata.
    pub(crate) fn with(self, key: &str, value: impl fmt::Display) -> Self {
        self.edit(|inner| {
            inner.metadata.insert(key.to_owned(), value.to_string());
        })
    }

    /// The same error, with the name of the thing that it is about.
    pub(crate) fn about(self, thing: impl fmt::Display) -> Self {
        self.edit(|inner| inner.message = format!("{thing}: {}", inner.message))
    }

    /// The same error, followed by a question that may help to find the cause.
    pub(crate) fn followed_by(self, question: &str) -> Self {
        self.edit(|inner| inner.message = format!("{}; {question}", inner.message))
    }

    /// The same error with another kind, because the caller must react differently.
    pub(crate) fn of_kind(self, kind: ErrorKind) -> Self {
        self.edit(|inner| inner.kind = kind)
    }

    fn edit(self, change: impl FnOnce(&mut Inner)) -> Self {
        let mut inner = Arc::unwrap_or_clone(self.0);
        change(&mut inner);
        Error(Arc::new(inner))
    }

    /// What to do about it.
    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    /// The broker's reason, if it gave one; docs/reference/errors.md explains each.
    pub fn reason(&self) -> Option<Reason> {
        self.0.reason
    }

    /// What happened, to which thing, which limit applies, and what to do.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// The values behind the message, with the names that docs/reference/errors.md lists; also `topic`, `partition` and `offset` if the
    /// client knows them.
    pub fn metadata(&self) -> &BTreeMap<String, String> {
        &self.0.metadata
    }

    /// Whether the same call can succeed later, and does no harm. Never true for [`ErrorKind::UnknownOutcome`].
    pub fn is_retriable(&self) -> bool {
        self.0.retriable && self.0.kind != ErrorKind::UnknownOutcome
    }

    /// Whether a conditional write was rejected because its key has changed. The kind is [`ErrorKind::Invalid`].
    pub fn is_conflict(&self) -> bool {
        self.0.reason == Some(Reason::VersionConflict)
    }

    /// After a [conflict](Error::is_conflict), the key's version; `None` if the key has no record.
    pub fn current_version(&self) -> Option<&str> {
        self.0.metadata.get("version").map(String::as_str).filter(|it| self.is_conflict() && !it.is_empty())
    }

    /// How long to wait before another attempt, if the broker has said so.
    pub fn retry_after(&self) -> Option<Duration> {
        self.0.retry_after
    }
}

/// What to do about a reason.
#[expect(clippy::too_many_lines, reason = "one line for each reason")]
fn kind_of(reason: Reason) -> ErrorKind {
    match reason {
        Reason::InvalidArgument
        | Reason::InvalidTopicName
        | Reason::InvalidPartitions
        | Reason::InvalidReplicas
        | Reason::UnknownConfig
        | Reason::InvalidConfigValue
        | Reason::InternalTopic
        | Reason::MessageTooLarge
        | Reason::CorruptBatch
        | Reason::UnsupportedBatchFormat
        | Reason::InvalidRecordCount
        | Reason::InvalidTimestamp
        | Reason::BatchInflatesTooLarge
        | Reason::KeyRequired
        | Reason::MisplacedKey
        | Reason::VersionConflict
        | Reason::IdReused
        | Reason::SchemaViolation
        | Reason::InvalidTransactionalId
        | Reason::InvalidTransactionTimeout
        | Reason::InvalidTransactionState
        | Reason::TransactionFull
        | Reason::DeleteNotInPolicy
        | Reason::ImportMode
        | Reason::NotImporting
        | Reason::InvalidSchema
        | Reason::IncompatibleSchema
        | Reason::SchemaConflict
        | Reason::OffsetCommitted
        | Reason::MoveUnderWay
        | Reason::NoMove
        | Reason::CannotRemoveNode
        | Reason::MajorityIntact
        | Reason::ScanLimit
        | Reason::InvalidGroupId
        | Reason::NotAssigned
        | Reason::GroupNotEmpty
        | Reason::InvalidPattern
        | Reason::SubscriptionTooLarge
        | Reason::GroupFull
        | Reason::UnknownAssignor
        | Reason::InconsistentGroup => ErrorKind::Invalid,
        Reason::UnsupportedConfig
        | Reason::UnsupportedCodec
        | Reason::TransactionsUnsupported
        | Reason::SecurityDisabled
        | Reason::CannotCheck
        | Reason::OldBroker => ErrorKind::Unsupported,
        Reason::UnknownTopic
        | Reason::UnknownTopicId
        | Reason::UnknownPartition
        | Reason::UnknownNode
        | Reason::UnknownUser
        | Reason::UnknownTransactionalId
        | Reason::UnknownQueue
        | Reason::UnknownSubject
        | Reason::UnknownSchema
        | Reason::UnknownKey
        | Reason::UnknownGroup => ErrorKind::NotFound,
        Reason::TopicExists | Reason::UserExists | Reason::QueueExists => ErrorKind::Exists,
        Reason::TlsRequired | Reason::NotAuthenticated | Reason::NotAllowed => ErrorKind::Denied,
        Reason::ProducerUnknown
        | Reason::ProducerFenced
        | Reason::ProducerIdMismatch
        | Reason::OutOfOrderSequence
        | Reason::DuplicateSequence
        | Reason::UnknownMember
        | Reason::FencedMemberEpoch
        | Reason::FencedInstance => ErrorKind::Fenced,
        Reason::NotLeader
        | Reason::LeaderNotReady
        | Reason::FencedLeaderEpoch
        | Reason::UnknownLeaderEpoch
        | Reason::DiskFull
        | Reason::Throttled
        | Reason::PartitionClosed
        | Reason::RemoteUnavailable
        | Reason::ShuttingDown
        | Reason::NotCoordinator
        | Reason::TransactionInProgress
        | Reason::RebalanceUnderWay => ErrorKind::Busy,
        Reason::WrongCluster => ErrorKind::Unreachable,
        Reason::UnknownOutcome => ErrorKind::UnknownOutcome,
        Reason::TimedOut => ErrorKind::TimedOut,
        Reason::OffsetOutOfRange => ErrorKind::OutOfRange,
        Reason::DataDamaged => ErrorKind::Damaged,
        Reason::Internal | Reason::Unspecified => ErrorKind::Internal,
    }
}

/// The innermost cause. The layers above it only say that the transport has failed.
fn first_cause(status: &Status) -> String {
    let causes = std::iter::successors(std::error::Error::source(status), |error| error.source());
    causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string)
}

/// What to do about a status without a reason from a Caudal broker: it comes from a proxy, or from the transport.
fn kind_of_code(code: Code) -> ErrorKind {
    match code {
        Code::InvalidArgument | Code::FailedPrecondition => ErrorKind::Invalid,
        Code::NotFound => ErrorKind::NotFound,
        Code::AlreadyExists => ErrorKind::Exists,
        Code::PermissionDenied | Code::Unauthenticated => ErrorKind::Denied,
        Code::OutOfRange => ErrorKind::OutOfRange,
        Code::ResourceExhausted => ErrorKind::Busy,
        Code::Unimplemented => ErrorKind::Unsupported,
        Code::DeadlineExceeded => ErrorKind::TimedOut,
        // A proxy that resets a stream causes `Internal`.
        Code::Unavailable | Code::Cancelled | Code::Unknown | Code::Internal => ErrorKind::Unreachable,
        Code::DataLoss => ErrorKind::Damaged,
        Code::Aborted => ErrorKind::UnknownOutcome,
        Code::Ok => ErrorKind::Internal,
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

/// For people: an error that `main` returns is printed like this. `{:#?}` prints every field.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.alternate() {
            return self.0.fmt(f);
        }
        write!(f, "{} ({:?}", self.0.message, self.0.kind)?;
        if let Some(reason) = self.0.reason {
            write!(f, ", {}", reason.as_str_name())?;
        }
        f.write_str(")")
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.0.source.as_deref().map(|source| source as _)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_that_leaves_main_can_be_read() {
        let (reason, message) = (Reason::UnknownTopic.into(), "no topic is named \"t\"".to_owned());
        let error = Error::refused(PartitionError { reason, message, ..Default::default() });
        assert_eq!(format!("{error:?}"), "no topic is named \"t\" (NotFound, UNKNOWN_TOPIC)");
        assert!(format!("{error:#?}").contains("retriable: false"));
        let closed = Error::new(ErrorKind::Closed, "the producer is closed");
        assert_eq!(format!("{closed:?}"), "the producer is closed (Closed)");
    }

    #[test]
    fn a_call_that_an_older_broker_lacks_has_a_message() {
        let error = Error::status("b:7171", Status::unimplemented(""));
        assert_eq!(error.message(), "b:7171 does not support this request: upgrade that broker");
    }

    #[test]
    fn a_transport_that_fails_names_the_broker_and_the_cause() {
        let cause = std::io::Error::other("connection reset by peer");
        let error = Error::status("b:7171", Status::from_error(Box::new(cause)));
        assert_eq!(error.kind(), ErrorKind::Unreachable);
        assert_eq!(error.message(), "b:7171 is not responding: connection reset by peer");
    }
}
