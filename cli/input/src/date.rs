//! Converts the fields of a column that is declared as `date:FORMAT` to ISO 8601.

mod notation;
mod pattern;

use std::fmt;

use jiff::SignedDuration;
use jiff::civil::{DateTime, Time};

pub use self::notation::with_directives;
use self::pattern::Pattern;
use crate::TimeKind;

pub(crate) const SECOND_NANOS: i64 = 1_000_000_000;
pub(crate) const DAY_NANOS: i64 = 86_400 * SECOND_NANOS;

/// The units of the formats `epoch-…`: their name in the format, their name in messages, and their length.
pub(crate) const UNITS: [(&str, &str, i64); 5] = [
    ("days", "days", DAY_NANOS),
    ("seconds", "seconds", SECOND_NANOS),
    ("millis", "milliseconds", 1_000_000),
    ("micros", "microseconds", 1_000),
    ("nanos", "nanoseconds", 1),
];

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// The serial number that spreadsheets give to 1970-01-01.
const EPOCH_SERIAL: i64 = 25_569;

/// 1900-03-01. Spreadsheets disagree on earlier days, because Excel has a 1900-02-29.
const SERIAL_MIN: f64 = 61.0;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DateFormat {
    /// For `strptime`.
    Pattern(Pattern),
    /// A spreadsheet's days. With `has_time`, whole days are also written with a time, as the rest of their column is.
    Serial { has_time: bool },
    /// A count of one of the [`UNITS`], which is written in the form that a field of this kind accepts.
    Epoch { unit: usize, kind: TimeKind },
}

impl DateFormat {
    /// The error says how to correct the format.
    pub(crate) fn new(name: &str) -> Result<DateFormat, String> {
        if name == "excel" {
            return Ok(DateFormat::Serial { has_time: false });
        }
        if let Some(unit) = UNITS.iter().position(|(unit, ..)| name.strip_prefix("epoch-") == Some(*unit)) {
            return Ok(DateFormat::Epoch { unit, kind: TimeKind::Timestamp });
        }
        if name.contains('%') {
            return Pattern::new(name).map(DateFormat::Pattern);
        }

        Err(match with_directives(name) {
            Some(format) => {
                format!("the format is not in the notation of strptime, which writes it as {format}")
            }
            None => format!(
                "unknown date format: use a strptime format such as %d.%m.%Y, or one of excel, epoch-{}",
                UNITS.map(|(unit, ..)| unit).join(", epoch-")
            ),
        })
    }

    /// The same format, for a column that fills a field of this kind.
    pub(crate) fn for_field(self, kind: TimeKind) -> DateFormat {
        match self {
            DateFormat::Epoch { unit, .. } => DateFormat::Epoch { unit, kind },
            other => other,
        }
    }

    /// A date, a time of day, a local time or an instant. `None` if the text does not have this format.
    pub(crate) fn convert(&self, text: &str) -> Option<String> {
        match self {
            DateFormat::Pattern(pattern) => pattern.convert(text),
            DateFormat::Serial { has_time } => from_serial(text, *has_time),
            DateFormat::Epoch { unit, kind } => from_count(text, UNITS[*unit].2, *kind),
        }
    }
}

impl fmt::Display for DateFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DateFormat::Pattern(pattern) => f.write_str(&pattern.text),
            DateFormat::Serial { .. } => f.write_str("excel"),
            DateFormat::Epoch { unit, .. } => write!(f, "epoch-{}", UNITS[*unit].0),
        }
    }
}

pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn from_serial(text: &str, has_time: bool) -> Option<String> {
    let days: f64 = text.replace(',', ".").parse().ok()?;
    // Exports have as few as five decimals, which is just enough for seconds.
    let seconds = (days * 86_400.0).round() as i128;

    if (0.0..1.0).contains(&days) {
        return format_nanos(seconds * i128::from(SECOND_NANOS), TimeKind::Time);
    }
    if !(SERIAL_MIN..f64::from(i32::MAX)).contains(&days) {
        return None;
    }

    let nanos = (seconds - i128::from(EPOCH_SERIAL) * 86_400) * i128::from(SECOND_NANOS);
    format_nanos(nanos, if has_time { TimeKind::LocalTimestamp } else { TimeKind::Date })
}

fn from_count(text: &str, unit_nanos: i64, kind: TimeKind) -> Option<String> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once(['.', ',']).unwrap_or((unsigned, "0"));
    let could_be_thousands = whole.len() <= 3 && fraction.len() == 3;
    if !is_digits(whole) || !is_digits(fraction) || could_be_thousands {
        return None;
    }

    let scale = 10i128.checked_pow(fraction.len().try_into().ok()?)?;
    let scaled = format!("{whole}{fraction}").parse::<i128>().ok()?.checked_mul(unit_nanos.into())?;
    if scaled % scale != 0 {
        return None;
    }

    let nanos = if text.starts_with('-') { -scaled / scale } else { scaled / scale };
    format_nanos(nanos, if unit_nanos == DAY_NANOS { TimeKind::Date } else { kind })
}

/// Writes the nanoseconds since 1970, or since midnight. A date keeps a time other than midnight, so that nothing is rounded.
/// `None` outside the years 1 to 9999, or outside the day.
pub(crate) fn format_nanos(nanos: i128, kind: TimeKind) -> Option<String> {
    let second = i128::from(SECOND_NANOS);
    let since = SignedDuration::new((nanos / second).try_into().ok()?, (nanos % second) as i32);
    let moment = EPOCH.checked_add(since).ok().filter(|moment| moment.year() > 0)?;
    match kind {
        TimeKind::Time => (moment.date() == EPOCH.date()).then(|| moment.time().to_string()),
        TimeKind::Date if moment.time() == Time::midnight() => Some(moment.date().to_string()),
        TimeKind::Date | TimeKind::LocalTimestamp => Some(moment.to_string()),
        TimeKind::Timestamp => Some(format!("{moment}Z")),
    }
}
