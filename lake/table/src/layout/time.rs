//! The column and the unit of time that a table is partitioned by.

use std::str::FromStr;

use arrow_array::cast::AsArray;
use arrow_array::temporal_conversions::date32_to_datetime;
use arrow_array::types::{Date32Type, TimestampMicrosecondType};
use arrow_array::{Array, ArrayRef};
use arrow_schema::Fields;
use caudal_lake_decode::column_of_field;
use chrono::Datelike;
use iceberg::spec::{PrimitiveType, Schema, Transform, Type};
use serde::Deserialize;

use super::Layout;
use crate::conform::field_id;
use crate::error::Error;

const HOUR_MICROS: i64 = 3_600_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    Hour,
    Day,
    Month,
    Year,
}

impl Unit {
    pub(super) const ALL: [Unit; 4] = [Unit::Hour, Unit::Day, Unit::Month, Unit::Year];

    pub(super) fn transform(self) -> Transform {
        match self {
            Unit::Hour => Transform::Hour,
            Unit::Day => Transform::Day,
            Unit::Month => Transform::Month,
            Unit::Year => Transform::Year,
        }
    }

    pub(super) fn coarser(self) -> Option<Unit> {
        Unit::ALL.get(self as usize + 1).copied()
    }

    /// The period that contains an hour. Both count from the beginning of 1970.
    pub(super) fn period(self, hour: i32) -> i32 {
        let day = hour.div_euclid(24);
        let date = || date32_to_datetime(day).expect("invariant: the calendar covers 2^31 hours");
        match self {
            Unit::Hour => hour,
            Unit::Day => day,
            Unit::Month => (date().year() - 1970) * 12 + date().month0() as i32,
            Unit::Year => date().year() - 1970,
        }
    }
}

/// A partitioning. It is parsed from `UNIT(COLUMN)`, from `COLUMN` for its day, or from `none`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct PartitionBy {
    text: String,
    /// The reading as `UNIT(COLUMN)`. It applies unless a column has the whole text as its name, such as `Month (UTC)`.
    call: Option<(Unit, String)>,
}

impl FromStr for PartitionBy {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<PartitionBy, &'static str> {
        let text = text.trim();
        let parts = text.strip_suffix(')').and_then(|call| call.split_once('('));
        let call = parts.and_then(|(name, column)| {
            // Spark also writes `days(COLUMN)`.
            let name = name.trim().to_lowercase();
            let name = name.strip_suffix('s').unwrap_or(&name);
            let unit = Unit::ALL.into_iter().find(|unit| unit.transform().to_string() == name)?;
            Some((unit, column.trim().to_owned())).filter(|(_, column)| !column.is_empty())
        });
        let is_function = parts.is_some_and(|(name, _)| name.bytes().all(|byte| byte.is_ascii_lowercase()));
        if text.is_empty() || (is_function && call.is_none()) {
            return Err("expected COLUMN, hour(COLUMN), day(COLUMN), month(COLUMN), year(COLUMN) or none");
        }
        Ok(PartitionBy { text: text.to_owned(), call })
    }
}

impl TryFrom<String> for PartitionBy {
    type Error = &'static str;

    fn try_from(text: String) -> Result<PartitionBy, &'static str> {
        text.parse()
    }
}

impl PartitionBy {
    pub(crate) fn is_none(&self) -> bool {
        self.text.eq_ignore_ascii_case("none")
    }

    pub(crate) fn layout(&self, schema: &Schema, by_source: bool) -> Result<Layout, Error> {
        use PrimitiveType::{Date, Timestamp, Timestamptz};
        // A dot in the name of a field is `_` in that of its column.
        let find = |name: &str| {
            [name, &name.replace('.', "_")]
                .into_iter()
                .find_map(|name| schema.field_by_name_case_insensitive(name))
                .or_else(|| schema.field_by_id(column_of_field(schema, name)?))
        };
        let (unit, column) = match &self.call {
            Some((unit, column)) if find(&self.text).is_none() => (*unit, column),
            _ => (Unit::Day, &self.text),
        };
        let invalid =
            |reason: &str| Error::PartitionColumn { column: column.clone(), reason: reason.to_owned() };
        let field = match schema.field_by_name(column).or_else(|| find(column).filter(|_| !self.is_none())) {
            Some(field) => field,
            None if self.is_none() => {
                return Ok(if by_source { Layout::Source } else { Layout::Unpartitioned });
            }
            None => return Err(invalid("no record so far has a value for it")),
        };
        match &*field.field_type {
            Type::Primitive(_) if schema.accessor_by_field_id(field.id).is_none() => {
                Err(invalid("it is within a list or a map"))
            }
            Type::Primitive(Date) if unit == Unit::Hour => Err(invalid("a date has no hours")),
            Type::Primitive(Date | Timestamp | Timestamptz) => {
                Ok(Layout::Time { by_source, column: field.id, unit })
            }
            other => Err(invalid(&format!("its type is {other}, not a date or a timestamp"))),
        }
    }
}

/// For each row, the hours from 1970 to the value in a column, which may be within structs. `None` if there is no such column.
pub(super) fn hours(fields: &Fields, arrays: &[ArrayRef], column: i32) -> Option<Vec<Option<i32>>> {
    fields.iter().zip(arrays).find_map(|(field, array)| {
        if let Some(parent) = array.as_struct_opt() {
            let nested = hours(parent.fields(), parent.columns(), column)?.into_iter().enumerate();
            Some(nested.map(|(row, hour)| hour.filter(|_| parent.is_valid(row))).collect())
        } else if field_id(field) != Some(column) {
            None
        } else if let Some(dates) = array.as_primitive_opt::<Date32Type>() {
            Some(dates.iter().map(|day| Some(day?.saturating_mul(24))).collect())
        } else {
            let times = array.as_primitive_opt::<TimestampMicrosecondType>()?;
            Some(times.iter().map(|micros| Some(micros?.div_euclid(HOUR_MICROS) as i32)).collect())
        }
    })
}
