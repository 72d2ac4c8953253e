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

    /// See [`of_controller`]. Another broker may send the message of a partition.
    pub(crate) fn of_controller(self) -> Failed {
        match self {
            Failed::Here(refusal) => of_controller(refusal).into(),
            Failed::There(status) => {
                let mut general = [Refusal::LeaderNotReady, Refusal::UnknownOutcome].into_iter();
                let same = general.find(|refusal| refusal.to_string() == status.message());
                same.map_or(Failed::There(status), |refusal| of_controller(refusal).into())
            }
            other @ Failed::Partition(..) => other,
        }
    }
}

/// Words a rejection by the control partition for a client, which has named no partition and sent no batch. The reason stays.
pub(crate) fn of_controller(refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::LeaderNotReady => Refusal::NoController,
        Refusal::UnknownOutcome => Refusal::ControllerLost,
        other => other,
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
pub fn mismatched_reply() -> Refusal {
    Refusal::Internal { why: "the control partition's response does not match the request".to_owned() }
}

#[test]
fn an_error_of_the_controller_keeps_its_reason_and_names_no_partition_or_batch() {
    for general in [Refusal::LeaderNotReady, Refusal::UnknownOutcome] {
        let forwarded = Failed::There(Box::new(Status::unavailable(general.to_string())));
        for failed in [general.clone().into(), forwarded] {
            let error = failed.of_controller().error();
            assert!(error.message.contains("controller"), "{error:?}");
            assert_eq!(PartitionError { message: general.to_string(), ..error }, partition_error(&general));
        }
    }
    let specific = Failed::There(Box::new(Status::unavailable(Refusal::LevelRises.to_string())));
    assert_eq!(specific.of_controller().error().message, Refusal::LevelRises.to_string());
}
