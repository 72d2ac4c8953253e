//! A column whose type the user declares: `--column NAME=TYPE`.

use std::str::FromStr;
use std::sync::Arc;

use iceberg::spec::PrimitiveType;

use crate::limits::{COLUMN_DEPTH_MAX, NAME_BYTES_MAX};
use crate::names::Name;
use crate::number::PRECISION_MAX;
use crate::shape::Shape;
use crate::time::{MICROSECOND, MILLISECOND, NANOSECOND, SECOND, TimeKind};

/// A declared column. It is parsed from `NAME=TYPE`, in which dots may separate the names of nested fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    name: String,
    pub(crate) path: Vec<Arc<Name>>,
    pub(crate) declared: Declared,
}

/// A declared type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Declared {
    /// In lower case and without spaces.
    pub(crate) text: String,
    pub(crate) shape: Shape,
}

impl Declared {
    pub(crate) fn parse(text: &str) -> Result<Declared, ColumnError> {
        if text.matches('<').count() >= COLUMN_DEPTH_MAX {
            return Err(ColumnError::TooLarge);
        }
        let text = text.replace(' ', "").to_lowercase();
        Ok(Declared { shape: parse_type(&text)?, text })
    }

    /// Whether the column, or each of its items, is JSON text.
    pub(crate) fn is_json(&self) -> bool {
        std::iter::successors(Some(&self.shape), |shape| shape.item()).any(|shape| *shape == Shape::Json)
    }
}

/// Why a declaration is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ColumnError {
    /// The name or the `=` is missing.
    #[error("expected NAME=TYPE, such as total='decimal(12,2)'")]
    Syntax,
    /// The type is not known.
    #[error(
        "unknown type {0:?}: use boolean, int, long, float, double, decimal(P,S), string, binary, json, date, time, \
         timestamp, timestamptz, epoch_s, epoch_ms, epoch_us, epoch_ns, list<TYPE> or map<string,TYPE>"
    )]
    UnknownType(String),
    /// The precision or the scale is out of range.
    #[error(
        "invalid type {0:?}: the precision must be from 1 to {PRECISION_MAX}, and the scale at most the precision"
    )]
    Decimal(String),
    /// The column exceeds a limit.
    #[error(
        "a column has at most {COLUMN_DEPTH_MAX} levels, and a field name at most {NAME_BYTES_MAX} bytes"
    )]
    TooLarge,
}

impl FromStr for Column {
    type Err = ColumnError;

    fn from_str(text: &str) -> Result<Column, ColumnError> {
        let (name, declared) = text.rsplit_once('=').ok_or(ColumnError::Syntax)?;
        let mut path = split_path(name.trim());
        // As in `Amt.`, these dots separate nothing.
        if path.iter().any(String::is_empty) {
            path = vec![path.join(".")];
        }
        if path[0].is_empty() {
            return Err(ColumnError::Syntax);
        }
        let depth = path.len() + declared.matches('<').count();
        if depth > COLUMN_DEPTH_MAX || path.iter().any(|part| part.len() > NAME_BYTES_MAX) {
            return Err(ColumnError::TooLarge);
        }
        let path = path.iter().map(|part| Name::plain(part)).collect();
        Ok(Column { name: name.trim().to_owned(), path, declared: Declared::parse(declared)? })
    }
}

impl Column {
    /// The name as it was declared.
    pub fn name(&self) -> &str {
        &self.name
    }
}

/// Splits at dots, except those that follow a backslash.
fn split_path(name: &str) -> Vec<String> {
    let mut path: Vec<String> = Vec::new();
    for part in name.split('.') {
        match path.last_mut().filter(|last| last.ends_with('\\')) {
            Some(last) => last.replace_range(last.len() - 1.., &format!(".{part}")),
            None => path.push(part.to_owned()),
        }
    }
    path
}

fn parse_type(text: &str) -> Result<Shape, ColumnError> {
    let between = |prefix, suffix| text.strip_prefix(prefix)?.strip_suffix(suffix);
    if let Some(element) = between("list<", '>') {
        return Ok(Shape::List(Arc::new(parse_type(element)?)));
    }
    if let Some(value) = between("map<string,", '>') {
        return Ok(Shape::Map(Arc::new(parse_type(value)?)));
    }
    if let Some((precision, scale)) = between("decimal(", ')').and_then(|both| both.split_once(',')) {
        return match (precision.parse(), scale.parse()) {
            (Ok(precision @ 1..=PRECISION_MAX), Ok(scale)) if scale <= precision => {
                Ok(Shape::Primitive(PrimitiveType::Decimal { precision, scale }))
            }
            _ => Err(ColumnError::Decimal(text.to_owned())),
        };
    }
    Ok(Shape::Primitive(match text {
        "boolean" => PrimitiveType::Boolean,
        "int" => PrimitiveType::Int,
        "long" => PrimitiveType::Long,
        "float" => PrimitiveType::Float,
        "double" => PrimitiveType::Double,
        "string" => PrimitiveType::String,
        "binary" => PrimitiveType::Binary,
        "date" => PrimitiveType::Date,
        "time" => PrimitiveType::Time,
        "timestamp" => PrimitiveType::Timestamp,
        "timestamptz" => PrimitiveType::Timestamptz,
        "json" => return Ok(Shape::Json),
        "epoch_s" => return Ok(Shape::Temporal(TimeKind::Timestamptz, SECOND)),
        "epoch_ms" => return Ok(Shape::Temporal(TimeKind::Timestamptz, MILLISECOND)),
        "epoch_us" => return Ok(Shape::Temporal(TimeKind::Timestamptz, MICROSECOND)),
        "epoch_ns" => return Ok(Shape::Temporal(TimeKind::Timestamptz, NANOSECOND)),
        _ => return Err(ColumnError::UnknownType(text.to_owned())),
    }))
}
