//! The errors of share requests, as Kafka's codes with a message.

use bytestring::ByteString;
use caudal_broker_api::errors::{Failed, Refusal};
use caudal_kafka::ErrorCode;
use caudal_proto::v1::Reason;

use crate::codes;

/// The code and the message of a response. The default means success.
#[derive(Debug, Clone, Default)]
pub(crate) struct ShareError {
    pub(crate) code: ErrorCode,
    pub(crate) message: Option<ByteString>,
}

impl ShareError {
    pub(super) fn new(code: ErrorCode, message: impl Into<ByteString>) -> ShareError {
        ShareError { code, message: Some(message.into()) }
    }

    pub(super) fn invalid(message: impl Into<ByteString>) -> ShareError {
        ShareError::new(ErrorCode::INVALID_REQUEST, message)
    }

    pub(super) fn of_partition(refusal: &Refusal) -> ShareError {
        ShareError::new(codes::partition(refusal), refusal.to_string())
    }

    pub(super) fn is_temporary(&self) -> bool {
        self.code == ErrorCode::COORDINATOR_NOT_AVAILABLE
    }

    /// Clients accept the codes of coordinators only from coordinators; other requests need another retriable code.
    pub(super) fn if_temporary(self, code: ErrorCode) -> ShareError {
        if self.is_temporary() { ShareError { code, ..self } } else { self }
    }
}

impl From<Failed> for ShareError {
    fn from(failed: Failed) -> ShareError {
        let error = failed.error();
        let code = match error.reason() {
            Reason::NotAllowed if error.metadata.get("resource").is_some_and(|kind| kind == "group") => {
                ErrorCode::GROUP_AUTHORIZATION_FAILED
            }
            Reason::UnknownQueue | Reason::InconsistentGroup => ErrorCode::GROUP_ID_NOT_FOUND,
            Reason::OldBroker => ErrorCode::UNSUPPORTED_VERSION,
            Reason::UnknownTopic => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            _ if error.retriable => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            reason => codes::of_group(reason),
        };
        ShareError::new(code, error.message)
    }
}

impl From<Refusal> for ShareError {
    fn from(refusal: Refusal) -> ShareError {
        Failed::from(refusal).into()
    }
}

/// Splits a result into the fields of a response.
pub(super) fn split<T: Default>(result: Result<T, ShareError>) -> (T, ErrorCode, Option<ByteString>) {
    match result {
        Ok(value) => (value, ErrorCode::NONE, None),
        Err(error) => (T::default(), error.code, error.message),
    }
}
