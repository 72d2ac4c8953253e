//! The error code in a failed response. The rest of the body is never shown, because it may repeat a key or a token.

use std::fmt;

use http::StatusCode;
use serde_json::Value;

use crate::limits::ERROR_CODE_BYTES_MAX;

/// Where a JSON body has its code: in OAuth, in the APIs of Google and Azure, and in AWS's endpoints for credentials.
const JSON_POINTERS: [&str; 5] = ["/error", "/error/status", "/error/code", "/code", "/Code"];

/// The codes that are retried whatever their status. All but the last, which is OAuth's, are those of botocore's standard mode.
const TRANSIENT: [&str; 18] = [
    "BandwidthLimitExceeded",
    "EC2ThrottledException",
    "IDPCommunicationError",
    "LimitExceededException",
    "PriorRequestNotComplete",
    "ProvisionedThroughputExceededException",
    "RequestLimitExceeded",
    "RequestThrottled",
    "RequestThrottledException",
    "RequestTimeout",
    "RequestTimeoutException",
    "SlowDown",
    "ThrottledException",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
    "TransactionInProgressException",
    "temporarily_unavailable",
];

/// What a message may say about a response, such as `401 invalid_client AADSTS7000215`.
pub(crate) struct ErrorCode {
    status: StatusCode,
    /// The name of the status, if the body has no code.
    pub(crate) name: String,
    /// Microsoft Entra gives many causes the same name, and tells them apart by this number.
    entra_number: Option<u32>,
}

impl ErrorCode {
    pub(crate) fn read(status: StatusCode, body: &[u8]) -> ErrorCode {
        let body = String::from_utf8_lossy(body);
        let name = in_xml(&body).or_else(|| in_json(&body));
        let name = name.unwrap_or_else(|| status.canonical_reason().unwrap_or_default().to_owned());
        ErrorCode { status, name, entra_number: entra_number(&body) }
    }

    /// Whether the same request may succeed later.
    pub(crate) fn is_transient(&self) -> bool {
        // S3 passes on the errors of KMS with this prefix.
        let name = self.name.strip_prefix("KMS.").unwrap_or(&self.name);
        matches!(self.status.as_u16(), 408 | 429 | 500 | 502..=504 | 509) || TRANSIENT.contains(&name)
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.status.as_u16(), self.name)?;
        match self.entra_number {
            Some(number) => write!(f, " AADSTS{number}"),
            None => Ok(()),
        }
    }
}

fn in_xml(body: &str) -> Option<String> {
    let (_, rest) = body.split_once("<Code>")?;
    let (code, _) = rest.split_once("</Code>")?;
    is_code(code).then(|| code.to_owned())
}

fn in_json(body: &str) -> Option<String> {
    let document: Value = serde_json::from_str(body).ok()?;
    let mut candidates = JSON_POINTERS.iter().filter_map(|pointer| document.pointer(pointer)?.as_str());
    candidates.find(|code| is_code(code)).map(str::to_owned)
}

fn entra_number(body: &str) -> Option<u32> {
    let (_, rest) = body.split_once("AADSTS")?;
    rest.split(|character: char| !character.is_ascii_digit()).next()?.parse().ok()
}

/// Some servers put a sentence where the code belongs, and that may quote the request.
fn is_code(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_');
    (1..=ERROR_CODE_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_allowed)
}
