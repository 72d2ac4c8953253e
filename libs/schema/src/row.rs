//! The top-level fields of a schema, which the columns of a table fill.

use crate::time::Temporal;

/// The type of a field that holds a date, a time or a timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeType {
    /// Which of these it holds.
    pub kind: Temporal,
    /// The unit that a number counts, or `None` if the field accepts no number.
    pub unit_nanos: Option<i64>,
}

/// What [`Schema::row`](crate::Schema::row) returns.
#[derive(Debug, Default)]
pub struct Row {
    /// The name of each field, and its type if it holds a time. The JSON names of Protobuf follow the declared ones.
    pub fields: Vec<(String, Option<TimeType>)>,
    /// Whether every other name is known to be rejected.
    pub is_closed: bool,
}
