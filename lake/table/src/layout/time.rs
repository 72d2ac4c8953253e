//! The column and the unit of time that a table is partitioned by.

use std::str::FromStr;

use arrow_array::cast::AsArray;
use arrow_array::temporal_conversions::date32_to_datetime;
use arrow_array::types::{Date32Type, TimestampMicrosecondType};
use arrow_array::{Array, ArrayRef};
use arrow_schema::Fields;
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

/// A partitioning by time. It is parsed from `UNIT(COLUMN)`, or from `COLUMN` for its day.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct PartitionBy {
    column: String,
    unit: Unit,
}

impl FromStr for PartitionBy {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<PartitionBy, &'static str> {
        let call = text.trim().strip_suffix(')').and_then(|call| call.split_once('('));
        let (name, column) = call.unwrap_or(("day", text));
        // Spark also writes `days(COLUMN)`.
        let name = name.trim().to_lowercase();
        let unit = Unit::ALL
            .into_iter()
            .find(|unit| unit.transform().to_string() == name.strip_suffix('s').unwrap_or(&name));
        match (unit, column.trim()) {
            (None, _) | (_, "") => {
                Err("expected COLUMN, hour(COLUMN), day(COLUMN), month(COLUMN) or year(COLUMN)")
            }
            (Some(unit), column) => Ok(PartitionBy { column: column.to_owned(), unit }),
        }
    }
}

impl TryFrom<String> for PartitionBy {
    type Error = &'static str;

    fn try_from(text: String) -> Result<PartitionBy, &'static str> {
        text.parse()
    }
}

impl PartitionBy {
    pub(crate) fn layout(&self, schema: &Schema, by_source: bool) -> Result<Layout, Error> {
        use PrimitiveType::{Date, Timestamp, Timestamptz};
        let invalid =
            |reason: &str| Error::PartitionColumn { column: self.column.clone(), reason: reason.to_owned() };
        let field = schema
            .field_by_name(&self.column)
            .ok_or_else(|| invalid("no record so far has a value for it"))?;
        match &*field.field_type {
            Type::Primitive(_) if schema.accessor_by_field_id(field.id).is_none() => {
                Err(invalid("it is within a list or a map"))
            }
            Type::Primitive(Date) if self.unit == Unit::Hour => Err(invalid("a date has no hours")),
            Type::Primitive(Date | Timestamp | Timestamptz) => {
                Ok(Layout::Time { by_source, column: field.id, unit: self.unit })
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
