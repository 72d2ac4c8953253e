//! What the user can specify instead of leaving it to detection.

use std::ops::RangeInclusive;
use std::str::FromStr;

use encoding_rs::Encoding;

use crate::date::DateFormat;

/// How to read an input. Only the first three fields apply to JSON.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The column or top-level field that becomes the key.
    pub key_column: Option<String>,
    /// The column or top-level field that becomes the record's id.
    pub id_field: Option<String>,
    /// The encoding of an input without a byte order mark.
    pub encoding: Option<Charset>,
    /// What separates fields.
    pub delimiter: Option<Delimiter>,
    /// How fields are quoted.
    pub quotes: Quotes,
    /// The line of the header, from 1.
    pub header_line: Option<u64>,
    /// The column names of an input without a header.
    pub names: Vec<String>,
    /// Types that are not inferred.
    pub columns: Vec<Declaration>,
    /// How to read numbers such as `1,234`.
    pub decimal: Option<Mark>,
    /// Values that are null in every column.
    pub nulls: Vec<String>,
    /// Rows that begin on these lines are omitted.
    pub skip_lines: Vec<LineRange>,
    /// What to do with rows that look like totals or a footer.
    pub totals: Option<Totals>,
    /// Whether rows may differ in the number of empty fields at their end.
    pub ragged: bool,
    /// The columns that are omitted from the records.
    pub skip_columns: Vec<String>,
    /// The columns that have another name in the records.
    pub renames: Vec<Rename>,
    /// The fields of the records' schema that hold a date or a time, by name.
    pub time_fields: Vec<(String, TimeField)>,
    /// The type of the key, if its schema is a date or a time.
    pub key_time: Option<TimeField>,
}

/// A field of a schema that holds a date or a time. The numbers of its column must be plausible counts of its unit.
#[derive(Debug, Clone, Copy)]
pub struct TimeField {
    /// What it holds.
    pub kind: TimeKind,
    /// The unit that a number counts, or `None` if the field accepts no number.
    pub unit_nanos: Option<i64>,
}

/// What a [`TimeField`] holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeKind {
    /// A day.
    Date,
    /// A time of day.
    Time,
    /// An instant.
    Timestamp,
    /// A day and a time, without an offset.
    LocalTimestamp,
}

/// `NAME=NEW`.
#[derive(Debug, Clone)]
pub struct Rename {
    pub(crate) from: String,
    pub(crate) to: String,
}

impl FromStr for Rename {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.rsplit_once('=').map(|(from, to)| (from, to.trim())) {
            Some((from, to)) if !from.is_empty() && !to.is_empty() => {
                Ok(Rename { from: from.to_owned(), to: to.to_owned() })
            }
            _ => Err("use NAME=NEW, such as 'Order ID=order_id'"),
        }
    }
}

/// A character encoding.
#[derive(Debug, Clone, Copy)]
pub struct Charset(pub(crate) &'static Encoding);

impl FromStr for Charset {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let encoding = Encoding::for_label_no_replacement(text.as_bytes());
        encoding.map(Charset).ok_or("use an encoding such as utf-8, utf-16le, windows-1252 or shift_jis")
    }
}

/// An ASCII character between fields.
#[derive(Debug, Clone, Copy)]
pub struct Delimiter(pub(crate) u8);

impl FromStr for Delimiter {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.as_bytes() {
            b"tab" | br"\t" => Ok(Delimiter(b'\t')),
            [byte] if !b"\"\r\n".contains(byte) => Ok(Delimiter(*byte)),
            _ => Err("use tab, or one ASCII character such as ';'"),
        }
    }
}

/// How a quote is written inside a quoted field.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Quotes {
    /// `""`, as in RFC 4180.
    #[default]
    Double,
    /// `\"`.
    Backslash,
    /// Fields are never quoted.
    None,
}

impl FromStr for Quotes {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "double" => Ok(Quotes::Double),
            "backslash" => Ok(Quotes::Backslash),
            "none" => Ok(Quotes::None),
            _ => Err("use double, backslash or none"),
        }
    }
}

/// A decimal mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// `1,234.5`.
    Point,
    /// `1.234,5`.
    Comma,
}

impl FromStr for Mark {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "point" | "." => Ok(Mark::Point),
            "comma" | "," => Ok(Mark::Comma),
            _ => Err("use point or comma"),
        }
    }
}

/// What to do with a row that looks like a total or a footer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Totals {
    /// Omit it.
    Skip,
    /// It is data.
    Keep,
}

impl FromStr for Totals {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "skip" => Ok(Totals::Skip),
            "keep" => Ok(Totals::Keep),
            _ => Err("use skip or keep"),
        }
    }
}

/// `7`, `7-9` or `7-`.
#[derive(Debug, Clone)]
pub struct LineRange(pub(crate) RangeInclusive<u64>);

impl FromStr for LineRange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        match (first.parse(), if last.is_empty() { Ok(u64::MAX) } else { last.parse() }) {
            (Ok(first @ 1..), Ok(last)) if first <= last => Ok(LineRange(first..=last)),
            _ => Err("use line numbers such as 7, 7-9 or 7-"),
        }
    }
}

/// `NAME=TYPE`. The name `*` stands for all columns without a declaration of their own.
#[derive(Debug, Clone)]
pub struct Declaration {
    pub(crate) name: String,
    pub(crate) declared: Declared,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Declared {
    Text,
    Number,
    Date(DateFormat),
}

impl FromStr for Declaration {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const USAGE: &str = "use NAME=text, NAME=number or NAME=date:FORMAT, such as Day=date:%d.%m.%Y, Day=date:excel or Time=date:epoch-seconds";
        let (name, kind) = text.rsplit_once('=').ok_or(USAGE)?;
        let declared = match kind {
            "text" | "string" => Declared::Text,
            "number" => Declared::Number,
            _ => Declared::Date(DateFormat::new(kind.strip_prefix("date:").ok_or(USAGE)?)?),
        };
        Ok(Declaration { name: name.to_owned(), declared })
    }
}
