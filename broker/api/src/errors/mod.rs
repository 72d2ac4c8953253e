//! Why a request was rejected, and what its client should do about it.

pub(crate) mod reasons;

pub use caudal_broker_base::refusal::{AccessRefusal, GroupRefusal, Refusal, RegistryRefusal};
use caudal_proto::v1::PartitionError;
use tonic::Status;

use self::reasons::error_of;
pub use self::reasons::{Advice, DOMAIN, RETRY_AFTER_MS, classify, metadata, partition_error, reason};

/// Characters of a client's text that a message repeats.
const NAME_CHARS_SHOWN: usize = 300;

/// Why a request that another broker may have to decide was not carried out.
#[derive(Debug, Clone)]
pub enum Failed {
    /// This broker refuses it, or got no answer.
    Here(Refusal),
    /// The other broker refuses it.
    There(Box<Status>),
    /// The leader of a partition that the request depends on rejects it, or does not respond. The text names the partition.
    Partition(Box<PartitionError>, String),
}

impl From<Refusal> for Failed {
    fn from(refusal: Refusal) -> Failed {
        Failed::Here(refusal)
    }
}

impl Failed {
    /// The same as the refusal of one item of a request.
    pub fn error(&self) -> PartitionError {
        match self {
            Failed::Here(refusal) => partition_error(refusal),
            Failed::There(status) => error_of(status),
            Failed::Partition(error, _) => (**error).clone(),
        }
    }
}

/// A request field that is missing or not valid.
pub fn invalid(field: &str, why: impl Into<String>) -> Refusal {
    Refusal::InvalidArgument { field: field.to_owned(), why: why.into() }
}

/// A name for a message: a very long one is cut.
pub fn shown(name: &str) -> String {
    name.chars().take(NAME_CHARS_SHOWN).collect()
}

/// Refuses a request with more than `max` items.
pub fn check_count(field: &str, count: usize, max: usize) -> Result<(), Refusal> {
    match count <= max {
        true => Ok(()),
        false => Err(invalid(field, format!("{count} exceeds the limit of {max} per request"))),
    }
}

/// The control partition's answer does not fit the request.
pub(crate) fn mismatched_reply() -> Refusal {
    Refusal::Internal { why: "the control partition's response does not match the request".to_owned() }
}
