//! The reasons why a record becomes a dead letter.

use crate::limits::{RECORD_DEPTH_MAX, RECORD_VALUES_MAX};
use crate::registry::SchemaId;

/// Why a record cannot be decoded. The message is stored in the error table.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Undecodable {
    #[error("the value is empty")]
    Empty,
    #[error("the value is encoded in UTF-16, but JSON must be UTF-8")]
    Utf16,
    #[error("the value is not JSON: invalid UTF-8 at byte {position}")]
    Utf8 { position: usize },
    #[error("the value is not JSON: expected {expected} at byte {position}")]
    Json { expected: &'static str, position: usize },
    #[error("the value is nested more than {RECORD_DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("the value has more than {RECORD_VALUES_MAX} elements")]
    TooManyValues,
    #[error("the value does not match its schema: {problem} at byte {position} of the payload")]
    Mismatch { problem: &'static str, position: usize },
    #[error("the value expands to more than {limit} bytes")]
    Expansion { limit: usize },
    #[error("the record is not JSON, but appears to refer to {0} of a schema registry; pass --registry URL")]
    NoRegistry(SchemaId),
    #[error("the registry has no {0}")]
    UnknownSchema(SchemaId),
    #[error("{id} cannot be used: {problem}")]
    InvalidSchema { id: SchemaId, problem: String },
    #[error("the record has no key, so it identifies no row; use --mode append for such records")]
    NoKey,
    #[error(
        "the value is not a Debezium change event: it has no field `op`; use --mode upsert for flattened events"
    )]
    NoOperation,
    #[error("the Debezium operation {0:?} does not change a row")]
    Operation(String),
    #[error("the Debezium change event has no row in `after`")]
    NoAfter,
}
