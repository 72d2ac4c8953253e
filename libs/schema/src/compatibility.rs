//! Compatibility levels, and the reasons why a change violates one.

use std::fmt;

use crate::Schema;
use crate::error::shortened;
use crate::limits::MESSAGE_CHARS_MAX;

/// The rule of [`Schema::position_conflicts`], which Confluent's registry lacks.
pub(crate) const POSITION_CHANGED: &str = "POSITION_CHANGED";

/// Which changes a subject allows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Compatibility {
    /// Any change.
    None,
    /// The new schema can read the records of the latest version.
    #[default]
    Backward,
    /// The new schema can read the records of every version.
    BackwardTransitive,
    /// The latest version can read the records of the new schema.
    Forward,
    /// Every version can read the records of the new schema.
    ForwardTransitive,
    /// Both directions, with the latest version.
    Full,
    /// Both directions, with every version.
    FullTransitive,
}

impl Compatibility {
    /// Every level.
    pub const ALL: [Compatibility; 7] = [
        Self::None,
        Self::Backward,
        Self::BackwardTransitive,
        Self::Forward,
        Self::ForwardTransitive,
        Self::Full,
        Self::FullTransitive,
    ];

    /// The name in the registry's API.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "NONE",
            Self::Backward => "BACKWARD",
            Self::BackwardTransitive => "BACKWARD_TRANSITIVE",
            Self::Forward => "FORWARD",
            Self::ForwardTransitive => "FORWARD_TRANSITIVE",
            Self::Full => "FULL",
            Self::FullTransitive => "FULL_TRANSITIVE",
        }
    }

    /// The inverse of [`Compatibility::name`], ignoring case.
    pub fn from_name(name: &str) -> Option<Compatibility> {
        Self::ALL.into_iter().find(|level| level.name().eq_ignore_ascii_case(name))
    }

    /// Whether a new schema is checked against every version, rather than only the latest.
    pub fn is_transitive(self) -> bool {
        matches!(self, Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive)
    }

    /// Why `new` cannot follow `old` at this level. Empty if it can.
    pub fn check(self, new: &Schema, old: &Schema) -> Vec<Incompatibility> {
        let (mut found, new, old) = (Vec::new(), (new, "the new schema"), (old, "the old schema"));
        let directions = match self {
            Self::None => &[][..],
            Self::Backward | Self::BackwardTransitive => &[(new, old)],
            Self::Forward | Self::ForwardTransitive => &[(old, new)],
            Self::Full | Self::FullTransitive => &[(new, old), (old, new)],
        };
        for ((reader, reader_name), (writer, writer_name)) in directions {
            for mut one in reader.incompatibilities(writer) {
                one.problem =
                    one.problem.replace("the reader", reader_name).replace("the writer", writer_name);
                found.push(one);
            }
        }
        found
    }
}

/// One reason why a schema cannot read the records of another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incompatibility {
    /// The rule, as Confluent's registry names it, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub rule: &'static str,
    /// The field, such as `items[].price`. Empty for the schema as a whole.
    pub path: String,
    /// Calls the schemas "the reader" and "the writer", which [`Compatibility::check`] replaces with the new and the old one.
    pub problem: String,
}

impl Incompatibility {
    pub(crate) fn new(rule: &'static str, path: &str, problem: impl fmt::Display) -> Incompatibility {
        let problem = shortened(&problem.to_string(), MESSAGE_CHARS_MAX);
        Incompatibility { rule, path: shortened(path, MESSAGE_CHARS_MAX), problem }
    }

    pub(crate) fn too_complex() -> Incompatibility {
        let problem =
            "the schemas are too complex to compare; simplify them, or set the compatibility level to NONE";
        Incompatibility::new("TOO_COMPLEX", "", problem)
    }
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path.as_str() {
            "" => f.write_str(&self.problem),
            path => write!(f, "field `{path}`: {}", self.problem),
        }
    }
}
