//! Kinesis's error types, and how the broker's errors map to them.

use caudal_broker_api::access::SignatureError;
use caudal_broker_api::errors::{Failed, Refusal, partition_error};
use caudal_broker_api::records::Violation;
use caudal_broker_transport::BodyError;
use caudal_proto::v1::{PartitionError, Reason};

use crate::wire::{Encoding, Writer};

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// Clients see these names, followed by `Exception`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    AccessDenied,
    IncompleteSignature,
    InternalFailure,
    InvalidArgument,
    InvalidSignature,
    LimitExceeded,
    ProvisionedThroughputExceeded,
    ResourceInUse,
    ResourceNotFound,
    Serialization,
    ServiceUnavailable,
    UnknownOperation,
    UnrecognizedClient,
    Validation,
}

/// Operations that declare the same error types in AWS's service model. SDKs have no class and no retry rule for other types,
/// except for those that are common to all operations, such as `Validation` and `AccessDenied`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Model {
    /// Declares `ProvisionedThroughputExceeded`.
    Data,
    /// Declares `LimitExceeded`.
    Lookup,
    /// Declares `LimitExceeded` and `ResourceInUse`.
    Control,
    /// The events of a subscription. Declares `ResourceInUse`.
    Events,
    /// Declares `ServiceUnavailable`, which Firehose uses for throttling too.
    FirehosePut,
    /// Does not even declare `InvalidArgument`.
    FirehoseLookup,
}

#[derive(Debug, Clone)]
pub(crate) struct Error {
    pub(crate) kind: Kind,
    pub(crate) message: String,
    /// The outcome in metrics.
    pub(crate) reason: Reason,
}

impl Kind {
    pub(crate) fn error(self, message: impl Into<String>) -> Error {
        let reason = match self {
            Kind::AccessDenied => Reason::NotAllowed,
            Kind::IncompleteSignature | Kind::InvalidSignature | Kind::UnrecognizedClient => {
                Reason::NotAuthenticated
            }
            Kind::InternalFailure => Reason::TimedOut,
            _ => Reason::InvalidArgument,
        };
        Error { kind: self, message: message.into(), reason }
    }

    pub(crate) fn name(self) -> String {
        format!("{self:?}Exception")
    }
}

impl Error {
    /// The error of the entry at `index` of a request.
    pub(crate) fn of_violation(index: usize, violation: &Violation) -> Error {
        let message = format!("record {index}: {violation}");
        Error { kind: Kind::InvalidArgument, message, reason: Reason::SchemaViolation }
    }

    pub(crate) fn is_violation(&self) -> bool {
        self.reason == Reason::SchemaViolation
    }

    /// Whether a leader knows of more partitions than this broker did. The request had no effect.
    pub(crate) fn is_growth(&self) -> bool {
        self.reason == Reason::InvalidPartitions
    }

    /// Whether the same request may succeed soon.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self.kind, Kind::InternalFailure | Kind::ProvisionedThroughputExceeded)
    }

    /// Replaces a type that the operation does not declare.
    pub(crate) fn within(self, model: Model) -> Error {
        let kind = match (self.kind, model) {
            (Kind::ResourceInUse, Model::Control | Model::Events)
            | (Kind::ProvisionedThroughputExceeded, Model::Data) => self.kind,
            (Kind::ProvisionedThroughputExceeded, Model::Control | Model::Lookup) => Kind::LimitExceeded,
            (Kind::InvalidArgument, Model::Control) if self.reason == Reason::InvalidPartitions => {
                Kind::LimitExceeded
            }
            (Kind::InvalidArgument, Model::FirehoseLookup) => Kind::Validation,
            (Kind::ResourceInUse, _) if self.reason == Reason::ImportMode => Kind::InvalidArgument,
            (_, Model::FirehosePut) if self.is_transient() => Kind::ServiceUnavailable,
            // Kinesis reports a stream that is not active as not found, but KCL would then consider its shards finished.
            (Kind::ResourceInUse | Kind::ProvisionedThroughputExceeded, _) => Kind::InternalFailure,
            (kind, _) => kind,
        };
        Error { kind, ..self }
    }

    pub(crate) fn encode(&self, encoding: Encoding) -> Vec<u8> {
        let mut out = Writer::new(encoding);
        out.text("__type", &self.kind.name()).text("message", &self.message);
        out.finish()
    }
}

/// For the result of one item of a request.
pub(crate) fn check(error: Option<PartitionError>) -> Result<()> {
    error.map_or(Ok(()), |error| Err(error.into()))
}

impl From<PartitionError> for Error {
    fn from(error: PartitionError) -> Error {
        let reason = error.reason();
        let kind = match reason {
            Reason::UnknownTopic | Reason::UnknownTopicId => Kind::ResourceNotFound,
            Reason::TopicExists | Reason::ImportMode => Kind::ResourceInUse,
            Reason::NotAllowed | Reason::TlsRequired => Kind::AccessDenied,
            Reason::NotAuthenticated => Kind::UnrecognizedClient,
            Reason::Throttled => Kind::ProvisionedThroughputExceeded,
            Reason::InvalidTopicName => Kind::Validation,
            Reason::InvalidArgument
            | Reason::InternalTopic
            | Reason::InvalidPartitions
            | Reason::InvalidReplicas
            | Reason::InvalidConfigValue
            | Reason::KeyRequired
            | Reason::MisplacedKey
            | Reason::SchemaViolation
            | Reason::MessageTooLarge
            | Reason::OffsetOutOfRange => Kind::InvalidArgument,
            _ => Kind::InternalFailure,
        };
        Error { kind, message: error.message, reason }
    }
}

impl From<BodyError> for Error {
    fn from(error: BodyError) -> Error {
        match error {
            BodyError::TooLarge { .. } => Kind::Validation.error(error.to_string()),
            BodyError::Incomplete(_) => Kind::Serialization.error(error.to_string()),
            BodyError::Rejected(refusal) => refusal.into(),
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        partition_error(&refusal).into()
    }
}

impl From<Failed> for Error {
    fn from(failed: Failed) -> Error {
        failed.error().into()
    }
}

impl From<SignatureError> for Error {
    fn from(error: SignatureError) -> Error {
        let kind = match error {
            SignatureError::Refused(refusal) => return refusal.into(),
            SignatureError::Malformed(_) => Kind::IncompleteSignature,
            SignatureError::UnknownKey => Kind::UnrecognizedClient,
            SignatureError::Skewed { .. } | SignatureError::Mismatch => Kind::InvalidSignature,
        };
        kind.error(error.to_string())
    }
}
