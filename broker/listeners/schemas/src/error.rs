//! Errors with Confluent's codes.

use caudal_broker_api::errors::{Failed, Refusal, RegistryRefusal};
use caudal_broker_transport::BodyError;
use caudal_proto::v1::Reason;
use hyper::StatusCode;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug)]
pub(crate) struct Error {
    /// An HTTP status, optionally followed by two digits.
    pub(crate) code: u32,
    pub(crate) message: String,
    /// For the metrics.
    pub(crate) reason: Reason,
}

impl Error {
    pub(crate) fn new(code: u32, message: impl Into<String>) -> Error {
        Error { code, message: message.into(), reason: Reason::InvalidArgument }
    }

    pub(crate) fn status(&self) -> StatusCode {
        let status = if self.code < 1000 { self.code } else { self.code / 100 };
        StatusCode::from_u16(status as u16).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

impl From<Failed> for Error {
    fn from(failed: Failed) -> Error {
        let error = failed.error();
        let general = match error.reason() {
            Reason::NotAuthenticated | Reason::TlsRequired => 40101,
            Reason::NotAllowed => 40301,
            Reason::InvalidArgument => 400,
            Reason::OldBroker => 42205,
            Reason::Throttled => 429,
            _ if error.retriable => 50301,
            _ => 50001,
        };
        let code = error.metadata.get("error_code").and_then(|code| code.parse().ok()).unwrap_or(general);
        Error { code, reason: error.reason(), message: error.message }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        Failed::Here(refusal).into()
    }
}

impl From<RegistryRefusal> for Error {
    fn from(refusal: RegistryRefusal) -> Error {
        Refusal::from(refusal).into()
    }
}

impl From<BodyError> for Error {
    fn from(error: BodyError) -> Error {
        match error {
            BodyError::TooLarge { .. } => Error::new(413, error.to_string()),
            BodyError::Incomplete(_) => Error::new(400, error.to_string()),
            BodyError::Rejected(refusal) => refusal.into(),
        }
    }
}
