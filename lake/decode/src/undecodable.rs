//! The reasons why a record becomes a dead letter.

use caudal_client::Record;
use caudal_schema::{Invalid, Problem, SchemaId};

use crate::parsed::DeadLetter;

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
    #[error(transparent)]
    Limit(Problem),
    #[error("the value does not match its schema: {0}")]
    Mismatch(Invalid),
    #[error("the topic's schema.subject is {0:?}, which the registry does not have; register its schema")]
    UnknownSubject(String),
    #[error("the value has no schema id, and schemas {0} and {1} read it differently")]
    Ambiguous(i32, i32),
    #[error("the record is not JSON, but appears to refer to {0} of a schema registry; pass --registry URL")]
    NoRegistry(SchemaId),
    #[error("the registry has no {0}; check that it is the registry of the producers")]
    UnknownSchema(SchemaId),
    #[error("{id} cannot be used: {problem}")]
    InvalidSchema { id: SchemaId, problem: String },
    #[error(
        "the record has no key, so it identifies no row; if the topic has no keys, use --mode append with a new table: \
         choose another --to, or first delete this table and its error table"
    )]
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

/// What has caused a dead letter. Records with the same cause, other than `Record`, need the same change of the setup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// Probably the record itself.
    Record,
    /// It looks like a line of a CSV file.
    Csv,
    /// It appears to refer to the schema with this id, but there is no registry or no such schema.
    MissingSchema(u128),
    /// Its schema, or the subject of its topic, cannot be used.
    UnusableSchema,
}

impl From<Invalid> for Undecodable {
    fn from(invalid: Invalid) -> Undecodable {
        match invalid.problem() {
            &Problem::NotJson { expected, position } => Undecodable::Json { expected, position },
            Problem::Malformed { .. } | Problem::Mismatch(_) => Undecodable::Mismatch(invalid),
            limit => Undecodable::Limit(limit.clone()),
        }
    }
}

impl Undecodable {
    pub(crate) fn into_dead_letter(self, record: &Record) -> DeadLetter {
        let mut reason = self.to_string();
        let cause = match self {
            Undecodable::NoRegistry(id) | Undecodable::UnknownSchema(id) => Cause::MissingSchema(match id {
                SchemaId::Number(number) => number.cast_unsigned().into(),
                SchemaId::Guid(guid) => u128::from_be_bytes(guid),
            }),
            Undecodable::InvalidSchema { .. } | Undecodable::UnknownSubject(_) => Cause::UnusableSchema,
            Undecodable::Json { .. } | Undecodable::Utf8 { .. } | Undecodable::Utf16 => {
                let delimiters = csv_delimiters(record.value.as_deref().unwrap_or_default());
                if delimiters > 0 {
                    reason +=
                        "; if it is a line of a CSV file, produce the file with `caudal produce --input csv`";
                }
                // A sentence often has one comma.
                if delimiters > 1 { Cause::Csv } else { Cause::Record }
            }
            _ => Cause::Record,
        };
        DeadLetter { record: record.clone(), reason, cause }
    }
}

/// The number of delimiters, or 0 if the value is binary or begins like a JSON or XML document.
fn csv_delimiters(value: &[u8]) -> usize {
    // Without byte order marks, and without the zeros of UTF-16.
    let ascii = || value.iter().copied().filter(|byte| (1..128).contains(byte));
    let is_binary = ascii().any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace());
    if is_binary || matches!(ascii().find(u8::is_ascii_graphic), Some(b'{' | b'[' | b'<')) {
        return 0;
    }
    ascii().filter(|byte| matches!(byte, b',' | b';' | b'\t')).count()
}

#[test]
fn only_delimited_text_looks_like_csv() {
    let values: [&[u8]; 6] =
        [b"\xef\xbb\xbfa,b,c", b"caf\xe9;1", b"\xff\xfea\0\t\0b\0", b" {\"a\":1,", b"\x08,\x10,", b"text"];
    assert_eq!(values.map(csv_delimiters), [2, 1, 1, 0, 0, 0]);
}
