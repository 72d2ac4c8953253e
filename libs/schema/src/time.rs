//! Dates and times as ISO 8601 text, and as nanoseconds since 1970 or since midnight.

use jiff::SignedDuration;
use jiff::civil::{DateTime, Time};
use jiff::fmt::temporal::Pieces;

pub(crate) const SECOND: i128 = 1_000_000_000;
pub(crate) const DAY: i128 = 86_400 * SECOND;

/// `jiff::Timestamp` cannot hold 9999-12-31, which databases use for "never".
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// What a time value stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Temporal {
    /// A day.
    Date,
    /// A time of day.
    Time,
    /// An instant.
    Timestamp,
    /// A day and a time, without an offset.
    LocalTimestamp,
}

impl Temporal {
    /// `None` outside the years 1 to 9999, or outside the day.
    pub(crate) fn format(self, nanos: i128) -> Option<String> {
        let since = SignedDuration::new((nanos / SECOND).try_into().ok()?, (nanos % SECOND) as i32);
        let moment = EPOCH.checked_add(since).ok().filter(|moment| moment.year() > 0)?;
        match self {
            Temporal::Date => Some(moment.date().to_string()),
            Temporal::Time => (0..DAY).contains(&nanos).then(|| moment.time().to_string()),
            Temporal::Timestamp => Some(format!("{moment}Z")),
            Temporal::LocalTimestamp => Some(moment.to_string()),
        }
    }

    /// With `assume_utc`, a timestamp needs no offset.
    pub(crate) fn parse(self, text: &str, assume_utc: bool) -> Option<i128> {
        // ISO 8601's basic format would turn some counts into dates. There is no database for the names of time zones.
        if !text.contains(['-', ':']) || text.contains('[') {
            return None;
        }
        if self == Temporal::Time {
            let time = text.parse::<Time>().ok().filter(|_| !text.contains(['+', '-']))?;
            return Some(time.duration_since(Time::midnight()).as_nanos());
        }
        let pieces = Pieces::parse(text).ok()?;
        let offset = match (self == Temporal::Timestamp, pieces.to_numeric_offset()) {
            (true, Some(offset)) => offset.seconds(),
            (needs_offset, None) if assume_utc || !needs_offset => 0,
            _ => return None,
        };
        let moment = pieces.date().to_datetime(pieces.time().unwrap_or(Time::midnight()));
        Some(moment.duration_since(EPOCH).as_nanos() - i128::from(offset) * SECOND)
    }

    pub(crate) fn example(self) -> &'static str {
        match self {
            Temporal::Date => "a date such as 2025-01-31",
            Temporal::Time => "a time such as 09:30:00",
            Temporal::Timestamp => "a timestamp such as 2025-01-31T09:30:00Z",
            Temporal::LocalTimestamp => "a timestamp without an offset, such as 2025-01-31T09:30:00",
        }
    }
}
