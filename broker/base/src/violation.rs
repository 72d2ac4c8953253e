//! Why a record fails schema validation.

use std::fmt;

/// An invalid key or value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The index of the record in its batch.
    pub record: u32,
    /// `key` or `value`.
    pub part: &'static str,
    /// A path such as `items[2].price`; empty for the part as a whole.
    pub field: String,
    /// What is wrong, and with which schema.
    pub problem: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.field.as_str() {
            "" => write!(f, "invalid {}: {}", self.part, self.problem),
            field => write!(f, "invalid {}: field `{field}`: {}", self.part, self.problem),
        }
    }
}
