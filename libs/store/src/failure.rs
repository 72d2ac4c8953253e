//! Why a request to a bucket failed.
//!
//! The messages of `object_store` contain URLs and response bodies, and both can contain keys, tokens and signatures. These
//! messages contain only a host, a status and an error code.

use std::error::Error;
use std::io::{self, ErrorKind};

use caudal_http::root_cause;
use http::StatusCode;
use object_store::client::{HttpError, HttpErrorKind};

use crate::error_code::ErrorCode;

#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum Failure {
    #[error("{host} is unavailable ({cause}): check the endpoint and the network")]
    Unavailable { host: String, cause: String },
    #[error("{host} is unavailable (its response was cut short: {cause}): check the network and any proxy")]
    Truncated { host: String, cause: String },
    #[error("{host} received a corrupted upload ({response}): check the network and any proxy")]
    Corrupted { host: String, response: String },
    #[error(
        "cannot get credentials for the bucket from {host} ({response}): check that endpoint, and the role or identity"
    )]
    Credentials { host: String, response: String },
    #[error(
        "the TLS handshake with {host} failed ({cause}): check the endpoint, or set SSL_CERT_FILE to its CA certificate"
    )]
    Tls { host: String, cause: rustls::Error },
    #[error(
        "the connection to {host} would not be encrypted: use an https:// endpoint, or set {prefix}ALLOW_HTTP=true"
    )]
    Unencrypted { host: String, prefix: &'static str },
    #[error("{host} denied access ({response}): check the credentials and their permissions for the bucket")]
    Denied { host: String, response: String, may_renew: bool },
    #[error("the bucket does not exist at {host}: check its name, or create it")]
    NoBucket { host: String },
    #[error("the object does not exist")]
    NoObject { host: String },
    #[error("the object already exists or is protected ({response})")]
    Conflict { response: String },
    #[error(
        "{host} cannot use the encryption key ({response}): check the state and the policy of the KMS key"
    )]
    EncryptionKey { host: String, response: String },
    #[error(
        "{host} does not implement the request ({response}): check that the store supports the configured options, such \
         as encryption and checksums"
    )]
    NotImplemented { host: String, response: String },
    #[error(
        "{host} does not support conditional writes ({response} for If-None-Match): use a store that does"
    )]
    NoConditionalWrites { host: String, response: String },
    #[error(
        "{host} rejected the request ({response}): check the bucket's region, endpoint, quota and credentials"
    )]
    Rejected { host: String, response: String },
}

impl Failure {
    pub(crate) fn of_response(host: String, status: StatusCode, body: &[u8]) -> Failure {
        let code = ErrorCode::read(status, body);
        let response = code.to_string();
        match (status.as_u16(), code.name.as_str()) {
            _ if code.is_transient() => Failure::Unavailable { host, cause: response },
            (
                400,
                "BadDigest" | "Md5Mismatch" | "XAmzContentChecksumMismatch" | "XAmzContentSHA256Mismatch",
            ) => Failure::Corrupted { host, response },
            (404, "NoSuchBucket" | "ContainerNotFound") => Failure::NoBucket { host },
            (404, _) => Failure::NoObject { host },
            (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken") => {
                Failure::Denied { host, response, may_renew: status == StatusCode::BAD_REQUEST }
            }
            // Another write to the object is in progress, and may still fail.
            (409, "ConditionalRequestConflict" | "OperationAborted") => {
                Failure::Unavailable { host, cause: response }
            }
            (304 | 409 | 412, _) => Failure::Conflict { response },
            (400, name) if name.starts_with("KMS.") => Failure::EncryptionKey { host, response },
            (501, _) | (_, "NotImplemented") => Failure::NotImplemented { host, response },
            _ => Failure::Rejected { host, response },
        }
    }

    /// The response of a service that issues credentials says nothing about the bucket or its objects.
    pub(crate) fn of_credentials(host: String, status: StatusCode, body: &[u8]) -> Failure {
        let code = ErrorCode::read(status, body);
        match code.is_transient() {
            true => Failure::Unavailable { host, cause: code.to_string() }.during_authentication(),
            false => Failure::Credentials { host, response: code.to_string() },
        }
    }

    /// The connection failed within the body of a response.
    pub(crate) fn of_body(host: &str, error: &(dyn Error + 'static)) -> Failure {
        Failure::Truncated { host: host.to_owned(), cause: root_cause(error).to_string() }
    }

    pub(crate) fn of_connection(host: &str, error: &(dyn Error + 'static)) -> Failure {
        let (host, cause) = (host.to_owned(), root_cause(error));
        match cause.downcast_ref::<rustls::Error>() {
            Some(cause) => Failure::Tls { host, cause: cause.clone() },
            None => Failure::Unavailable { host, cause: cause.to_string() },
        }
    }

    /// Says why an unavailable host was contacted, because the user may never have named it.
    pub(crate) fn during_authentication(self) -> Failure {
        match self {
            Failure::Unavailable { host, cause } => {
                Failure::Unavailable { host, cause: format!("cannot get credentials from it: {cause}") }
            }
            other => other,
        }
    }

    /// The same failure, of a write with `If-None-Match`.
    pub(crate) fn during_conditional_write(self) -> Failure {
        match self {
            Failure::NotImplemented { host, response } => Failure::NoConditionalWrites { host, response },
            other => other,
        }
    }

    pub(crate) fn timeout(host: &str) -> Failure {
        Failure::Unavailable { host: host.to_owned(), cause: "timed out".to_owned() }
    }
}

/// Whether a bucket was unreachable, overloaded or too slow, so that a longer timeout may help.
pub fn is_outage(error: &io::Error) -> bool {
    matches!(root_cause(error).downcast_ref(), Some(Failure::Unavailable { .. }))
}

/// Whether a bucket has denied access, for another reason than temporary credentials that may be renewed.
pub fn is_denied(error: &io::Error) -> bool {
    matches!(root_cause(error).downcast_ref(), Some(Failure::Denied { may_renew: false, .. }))
}

/// The same error as a lack of conditional writes, if that may be its cause. Stores report it with many codes.
pub(crate) fn blame_condition(error: &io::Error) -> Option<io::Error> {
    match root_cause(error).downcast_ref::<Failure>()?.clone() {
        Failure::Rejected { host, response } => Some(Failure::NoConditionalWrites { host, response }.into()),
        failure @ Failure::NoConditionalWrites { .. } => Some(failure.into()),
        _ => None,
    }
}

impl From<Failure> for HttpError {
    /// `object_store` retries the kind `Request` for every method. All requests of this crate may be repeated.
    fn from(failure: Failure) -> HttpError {
        let is_retriable = matches!(
            failure,
            Failure::Unavailable { .. } | Failure::Truncated { .. } | Failure::Corrupted { .. }
        );
        HttpError::new(if is_retriable { HttpErrorKind::Request } else { HttpErrorKind::Unknown }, failure)
    }
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> io::Error {
        let kind = match failure {
            Failure::Unavailable { .. } | Failure::Truncated { .. } | Failure::Corrupted { .. } => {
                ErrorKind::NotConnected
            }
            Failure::Denied { .. } | Failure::Credentials { .. } => ErrorKind::PermissionDenied,
            Failure::NoObject { .. } => ErrorKind::NotFound,
            Failure::Conflict { .. } => ErrorKind::AlreadyExists,
            Failure::NoConditionalWrites { .. } => ErrorKind::Unsupported,
            _ => ErrorKind::Other,
        };
        io::Error::new(kind, failure)
    }
}

/// The error of a request for an object, without secrets.
pub fn of_object(error: object_store::Error) -> io::Error {
    let cause = root_cause(&error);
    match (cause.downcast_ref::<Failure>(), &error) {
        (Some(failure), _) => failure.clone().into(),
        (None, object_store::Error::NotFound { .. }) => ErrorKind::NotFound.into(),
        (None, object_store::Error::AlreadyExists { .. }) => ErrorKind::AlreadyExists.into(),
        (None, _) => io::Error::other(cause.to_string()),
    }
}

/// The error of a listing. A missing bucket must not be taken for an empty one.
pub fn of_listing(error: object_store::Error) -> io::Error {
    match root_cause(&error).downcast_ref() {
        Some(Failure::NoObject { host }) => Failure::NoBucket { host: host.clone() }.into(),
        _ => of_object(error),
    }
}
