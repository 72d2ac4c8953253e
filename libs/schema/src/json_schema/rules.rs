//! The compiled form of a schema, which is the same for all drafts.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use super::document::{Kind, Value};
use super::excerpt;
use super::limits::Budget;
use super::number::Number;
use super::pattern::Pattern;

/// The index of a subschema in its graph.
pub(super) type Id = usize;
/// The schema `true`.
pub(super) const ANYTHING: Id = 0;
/// The schema `false`.
pub(super) const NOTHING: Id = 1;

#[derive(Debug)]
pub(super) struct Graph {
    /// A value conforms to a subschema if it satisfies all of its rules.
    pub(super) nodes: Vec<Box<[Rule]>>,
    pub(super) has_unevaluated: bool,
    /// An estimate of the heap memory in use.
    pub(super) bytes: usize,
}

#[derive(Debug)]
pub(super) struct Rule {
    pub(super) check: Check,
    pub(super) schemas: Box<[Id]>,
}

#[derive(Debug, PartialEq)]
pub(super) enum Check {
    /// In draft 4, 1.0 is not an integer.
    Type {
        types: Types,
        draft4: bool,
    },
    /// Sorted canonical texts.
    Enum(Box<[Box<str>]>),
    /// Values lie on this `side` of the limit.
    Bound {
        limit: Box<Number>,
        side: Ordering,
        exclusive: bool,
    },
    MultipleOf(Box<Number>),
    MinLength(Kind, usize),
    MaxLength(Kind, usize),
    Pattern(Arc<Pattern>),
    Unique,
    /// One schema per position; the last applies to all remaining items.
    Items,
    Contains {
        min: usize,
        max: usize,
    },
    /// One schema per sorted name, one per pattern, and one for additional properties.
    Properties {
        names: Box<[Box<str>]>,
        patterns: Box<[Arc<Pattern>]>,
    },
    /// Sorted names, and whether each has a default.
    Required(Box<[(Box<str>, bool)]>),
    PropertyNames,
    /// The schema applies to objects that have this property.
    Dependent(Box<str>),
    /// Also `$ref`.
    AllOf,
    AnyOf,
    OneOf,
    Not,
    /// The schemas of `if`, `then` and `else`.
    Conditional,
    /// Comes after all other rules.
    Unevaluated(Kind),
}

impl Check {
    /// Values of other types pass the check.
    pub(super) fn applies_to(&self) -> Types {
        Types::of_kind(match self {
            Self::Bound { .. } | Self::MultipleOf(_) => Kind::Number,
            Self::MinLength(kind, _) | Self::MaxLength(kind, _) | Self::Unevaluated(kind) => *kind,
            Self::Pattern(_) => Kind::String,
            Self::Unique | Self::Items | Self::Contains { .. } => Kind::Array,
            Self::Properties { .. } | Self::Required(_) | Self::PropertyNames | Self::Dependent(_) => {
                Kind::Object
            }
            _ => return Types::ALL,
        })
    }

    /// Whether the subschemas apply to the value itself rather than to its parts.
    pub(super) fn is_in_place(&self) -> bool {
        matches!(
            self,
            Self::Dependent(_) | Self::AllOf | Self::AnyOf | Self::OneOf | Self::Not | Self::Conditional
        )
    }
}

impl Rule {
    /// The schema of additional items or properties.
    pub(super) fn rest(&self) -> Id {
        self.schemas.last().copied().unwrap_or(ANYTHING)
    }

    pub(super) fn item(&self, position: usize) -> Id {
        self.schemas.get(position).copied().unwrap_or(self.rest())
    }

    pub(super) fn names(&self) -> &[Box<str>] {
        if let Check::Properties { names, .. } = &self.check { names } else { &[] }
    }

    pub(super) fn named(&self, name: &str) -> Option<Id> {
        self.names().binary_search_by(|known| (**known).cmp(name)).ok().map(|index| self.schemas[index])
    }

    pub(super) fn patterns(&self) -> impl Iterator<Item = (&Arc<Pattern>, Id)> {
        let patterns: &[_] =
            if let Check::Properties { patterns, .. } = &self.check { patterns } else { &[] };
        patterns.iter().zip(self.schemas[self.names().len()..].iter().copied())
    }

    /// The schemas that apply to a property.
    pub(super) fn property(&self, name: &str, budget: &mut Budget) -> impl Iterator<Item = Id> + use<> {
        budget.spend(2 + name.len() / 16);
        let matching: Vec<_> =
            self.patterns().filter(|(pattern, _)| pattern.matches(name, budget)).map(|(_, id)| id).collect();
        self.named(name).or(matching.is_empty().then_some(self.rest())).into_iter().chain(matching)
    }
}

/// Completes "expected ...".
impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = |kind: &Kind| match kind {
            Kind::Array => "an item count",
            Kind::Object => "a property count",
            _ => "a length",
        };
        let keyword = match self {
            Self::Type { types, .. } => return write!(f, "{types}"),
            Self::Enum(values) => {
                let shown: Vec<_> = values.iter().take(40).map(|value| excerpt(value)).collect();
                return write!(
                    f,
                    "{}{}",
                    if shown.len() == 1 { "" } else { "one of " },
                    excerpt(&shown.join(", "))
                );
            }
            Self::Bound { limit, side, exclusive } => {
                let relation = match (side.is_gt(), exclusive) {
                    (true, true) => "more than",
                    (true, false) => "at least",
                    (false, true) => "less than",
                    (false, false) => "at most",
                };
                return write!(f, "{relation} {}", excerpt(&limit.to_string()));
            }
            Self::MultipleOf(divisor) => return write!(f, "a multiple of {divisor}"),
            Self::MinLength(kind, count) => return write!(f, "{} of at least {count}", size(kind)),
            Self::MaxLength(kind, count) => return write!(f, "{} of at most {count}", size(kind)),
            Self::Pattern(pattern) => {
                return write!(f, "a match for the pattern {}", excerpt(&pattern.source));
            }
            Self::Unique => return f.write_str("unique items"),
            Self::AnyOf => return f.write_str("a match for an alternative of anyOf"),
            Self::OneOf => return f.write_str("a match for exactly one alternative of oneOf"),
            Self::Items => "items",
            Self::Contains { .. } => "contains",
            Self::Properties { .. } => "properties",
            Self::Required(_) => "required",
            Self::PropertyNames => "propertyNames",
            Self::Dependent(_) => "dependencies",
            Self::AllOf => "allOf",
            Self::Not => "not",
            Self::Conditional => "if",
            Self::Unevaluated(Kind::Array) => "unevaluatedItems",
            Self::Unevaluated(_) => "unevaluatedProperties",
        };
        write!(f, "a value that satisfies the keyword \"{keyword}\"")
    }
}

/// A set of JSON types. Integers and other numbers have separate bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Types(u8);

impl Types {
    pub(super) const NONE: Self = Self(0);
    pub(super) const ALL: Self = Self(127);
    pub(super) const INTEGER: Self = Self(4);
    pub(super) const FRACTION: Self = Self(8);
    const NAMES: [(&str, Self); 7] = [
        ("object", Self::of_kind(Kind::Object)),
        ("array", Self::of_kind(Kind::Array)),
        ("string", Self::of_kind(Kind::String)),
        ("integer", Self::INTEGER),
        ("number", Self::of_kind(Kind::Number)),
        ("boolean", Self::of_kind(Kind::Boolean)),
        ("null", Self::of_kind(Kind::Null)),
    ];

    pub(super) const fn of_kind(kind: Kind) -> Self {
        Self(match kind {
            Kind::Null => 1,
            Kind::Boolean => 2,
            Kind::Number => Self::INTEGER.0 | Self::FRACTION.0,
            Kind::String => 16,
            Kind::Array => 32,
            Kind::Object => 64,
        })
    }

    pub(super) fn of(value: Value<'_>, draft4: bool) -> Self {
        match value.kind() {
            Kind::Number if !value.text().contains(['.', 'e', 'E']) => Self::INTEGER,
            Kind::Number if !draft4 && Number::new(value.text()).is_integer() => Self::INTEGER,
            Kind::Number => Self::FRACTION,
            kind => Self::of_kind(kind),
        }
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| *known == name).map(|(_, types)| *types)
    }

    pub(super) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(super) fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(super) fn includes(self, other: Self) -> bool {
        self.intersection(other) == other
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        self.intersection(other) != Self::NONE
    }

    pub(super) fn each(self) -> impl Iterator<Item = Self> {
        (0..7).map(|bit| Self(1 << bit)).filter(move |one| self.includes(*one))
    }
}

impl fmt::Display for Types {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::ALL {
            return f.write_str("any type");
        }
        let hidden = if self.includes(Self::FRACTION) { "integer" } else { "number" };
        let names = Self::NAMES.iter().filter(|(name, types)| self.overlaps(*types) && *name != hidden);
        f.write_str(&names.map(|(name, _)| *name).collect::<Vec<_>>().join(" or "))
    }
}
