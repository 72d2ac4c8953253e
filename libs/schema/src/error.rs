//! Why a schema or a payload is rejected.

use std::fmt;

use crate::Format;
use crate::limits::{
    DEPTH_MAX, JSON_VALUES_MAX, MESSAGE_CHARS_MAX, QUOTED_CHARS_MAX, REFERENCES_MAX, SCHEMA_BYTES_MAX,
    SOURCES_BYTES_MAX,
};

/// Why a schema cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    /// Its text is too long.
    #[error("the schema is larger than the limit of {SCHEMA_BYTES_MAX} bytes")]
    TooLarge,
    /// It uses too many other schemas.
    #[error("the schema refers to more than {REFERENCES_MAX} other schemas, directly or indirectly")]
    TooManyReferences,
    /// The schemas that it uses are too long.
    #[error("the schema and its references are larger than the limit of {SOURCES_BYTES_MAX} bytes")]
    ReferencesTooLarge,
    /// It breaks a rule or a limit of its format.
    #[error("invalid {format} schema: {problem}")]
    Invalid {
        /// The format as which it was parsed.
        format: Format,
        /// What is wrong, and where.
        problem: String,
    },
}

impl SchemaError {
    pub(crate) fn invalid(format: Format, problem: impl fmt::Display) -> SchemaError {
        SchemaError::Invalid { format, problem: shortened(&problem.to_string(), MESSAGE_CHARS_MAX) }
    }
}

/// What is wrong with a payload. Positions count bytes from its start.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum Problem {
    #[error("{problem} at byte {position} of the payload")]
    Malformed { problem: &'static str, position: usize },
    #[error("invalid JSON: expected {expected} at byte {position}")]
    NotJson { expected: &'static str, position: usize },
    /// A well-formed value that the schema does not allow.
    #[error("{0}")]
    Mismatch(String),
    #[error("the value is nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("the value has more than {JSON_VALUES_MAX} elements")]
    TooManyValues,
    #[error("the value expands to more than {limit} bytes")]
    Expansion { limit: usize },
}

/// Why a payload is rejected, and in which field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invalid(Box<(String, Problem)>);

impl Invalid {
    /// The field, such as `items[2].price`. Empty for the value as a whole.
    pub fn path(&self) -> &str {
        &self.0.0
    }

    /// What is wrong with that field.
    pub fn problem(&self) -> &Problem {
        &self.0.1
    }

    /// A [`Problem::Mismatch`] of bounded length.
    pub fn mismatch(problem: impl fmt::Display) -> Invalid {
        Problem::Mismatch(shortened(&problem.to_string(), MESSAGE_CHARS_MAX)).into()
    }

    pub(crate) fn missing_field() -> Invalid {
        Invalid::mismatch("the field is required, but missing")
    }

    pub(crate) fn unknown_field(record: &str, name: &str) -> Invalid {
        Invalid::mismatch(format_args!("{record} has no such field")).in_field(name)
    }

    pub(crate) fn repeated_field(name: &str) -> Invalid {
        Invalid::mismatch("the field occurs twice").in_field(name)
    }

    /// Prepends the name of a field or the key of a map to the path.
    #[cold]
    pub fn in_field(self, name: &str) -> Invalid {
        self.within(&shortened(name, QUOTED_CHARS_MAX))
    }

    /// Prepends a position in a list to the path.
    #[cold]
    pub fn in_item(self, index: usize) -> Invalid {
        self.within(&format!("[{index}]"))
    }

    fn within(mut self, step: &str) -> Invalid {
        let path = &mut self.0.0;
        if path.len() < MESSAGE_CHARS_MAX {
            *path = [step, if path.is_empty() || path.starts_with('[') { "" } else { "." }, path].concat();
        } else if !path.starts_with('…') {
            path.insert(0, '…');
        }
        self
    }
}

impl From<Problem> for Invalid {
    #[cold]
    fn from(problem: Problem) -> Invalid {
        Invalid(Box::new((String::new(), problem)))
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path() {
            "" => write!(f, "{}", self.problem()),
            path => write!(f, "field `{path}`: {}", self.problem()),
        }
    }
}

impl std::error::Error for Invalid {}

/// The start of a text that a user has supplied, without control characters.
pub(crate) fn shortened(text: &str, chars_max: usize) -> String {
    let mut chars = text.chars().map(|c| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c });
    let mut start: String = chars.by_ref().take(chars_max).collect();
    start.extend(chars.next().map(|_| '…'));
    start
}

/// The first few of the names that a value could have had.
pub(crate) fn alternatives(names: &mut dyn Iterator<Item = &str>) -> String {
    let first: Vec<_> = names.take(6).map(|name| shortened(name, QUOTED_CHARS_MAX)).collect();
    first.join(" or ") + if names.next().is_some() { " or …" } else { "" }
}
