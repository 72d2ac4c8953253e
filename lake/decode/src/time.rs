//! Dates, times and timestamps: from text, from counts since the epoch, and back to text.

use std::fmt;
use std::ops::RangeInclusive;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Timelike};
use iceberg::spec::PrimitiveType;

/// Units of time, in nanoseconds.
pub(crate) const NANOSECOND: i64 = 1;
pub(crate) const MICROSECOND: i64 = 1_000;
pub(crate) const MILLISECOND: i64 = 1_000_000;
pub(crate) const SECOND: i64 = 1_000_000_000;
pub(crate) const DAY: i64 = 86_400 * SECOND;

pub(crate) const DAY_MICROS: i64 = DAY / MICROSECOND;

/// The years 1 to 9999, in microseconds since the epoch. Some readers fail on other years.
pub(crate) const READABLE_MICROS: RangeInclusive<i64> = -62_135_596_800_000_000..=253_402_300_799_999_999;

/// Iceberg's temporal types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TimeKind {
    Date,
    Time,
    Timestamp,
    Timestamptz,
}

impl TimeKind {
    pub(crate) fn column_type(self) -> PrimitiveType {
        match self {
            TimeKind::Date => PrimitiveType::Date,
            TimeKind::Time => PrimitiveType::Time,
            TimeKind::Timestamp => PrimitiveType::Timestamp,
            TimeKind::Timestamptz => PrimitiveType::Timestamptz,
        }
    }
}

/// A value within the range of its type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Temporal {
    pub(crate) kind: TimeKind,
    /// Since the epoch or, for a time, since midnight.
    pub(crate) micros: i64,
    /// The remainder, which a column cannot hold.
    pub(crate) nanos: u16,
}

impl Temporal {
    /// `None` if the value is out of range.
    pub(crate) fn from_nanos(kind: TimeKind, nanos: i128) -> Option<Temporal> {
        let micros = i64::try_from(nanos.div_euclid(1_000)).ok()?;
        let range = if kind == TimeKind::Time { 0..=DAY_MICROS - 1 } else { READABLE_MICROS };
        range.contains(&micros).then_some(Temporal { kind, micros, nanos: nanos.rem_euclid(1_000) as u16 })
    }

    /// The latest or the earliest date or timestamp.
    pub(crate) fn bound(kind: TimeKind, is_latest: bool) -> Temporal {
        Temporal {
            kind,
            micros: if is_latest { *READABLE_MICROS.end() } else { *READABLE_MICROS.start() },
            nanos: 0,
        }
    }

    /// Parses an instant as exports write it: the time, its seconds and the offset are optional. The default is UTC.
    pub(crate) fn parse_instant(text: &str) -> Option<Temporal> {
        let (date, rest) = text.split_at_checked("2026-03-01".len())?;
        let rest = if rest.is_empty() { "00:00" } else { rest.strip_prefix([' ', 'T'])? };
        let (time, offset) = rest.split_at(rest.find([' ', '+', '-', 'Z']).unwrap_or(rest.len()));
        let seconds = if time.len() == "10:00".len() { ":00" } else { "" };
        let (hours, minutes) = match offset.trim_start() {
            "" | "Z" | "UTC" => ("+00", ""),
            offset => offset.split_at_checked("-05".len())?,
        };
        let minutes = if minutes.is_empty() { "00" } else { minutes.strip_prefix(':').unwrap_or(minutes) };
        Temporal::parse(TimeKind::Timestamptz, &format!("{date}T{time}{seconds}{hours}:{minutes}"))
    }

    /// Parses RFC 3339, or its date, its time, or both without an offset.
    pub(crate) fn parse(kind: TimeKind, text: &str) -> Option<Temporal> {
        let time = match kind {
            TimeKind::Timestamptz => DateTime::parse_from_rfc3339(text).ok()?.naive_utc(),
            TimeKind::Timestamp => text.replacen(' ', "T", 1).parse::<NaiveDateTime>().ok()?,
            TimeKind::Date => text.parse::<NaiveDate>().ok()?.into(),
            TimeKind::Time => DateTime::UNIX_EPOCH.date_naive().and_time(text.parse::<NaiveTime>().ok()?),
        };
        // The parser ignores digits after the ninth, and a leap second has no number of its own.
        let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
        let has_more_digits =
            fraction.bytes().take_while(u8::is_ascii_digit).skip(9).any(|digit| digit != b'0');
        if has_more_digits || i64::from(time.nanosecond()) >= SECOND {
            return None;
        }
        let seconds = i128::from(time.and_utc().timestamp());
        Temporal::from_nanos(kind, seconds * i128::from(SECOND) + i128::from(time.nanosecond()))
    }
}

impl fmt::Display for Temporal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = DateTime::from_timestamp_micros(self.micros).ok_or(fmt::Error)?
            + chrono::Duration::nanoseconds(self.nanos.into());
        let format = match self.kind {
            TimeKind::Date => "%F",
            TimeKind::Time => "%T%.f",
            TimeKind::Timestamp => "%FT%T%.f",
            TimeKind::Timestamptz => "%FT%T%.fZ",
        };
        time.format(format).fmt(f)
    }
}
