//! Points in time: RFC 3339, a date, a number since the epoch, or `-1h`.

use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use jiff::civil::{Date, DateTime};
use jiff::{Timestamp, tz::TimeZone};

use crate::units::parse_duration;

/// The present century, in seconds since the epoch.
const CENTURY: Range<i64> = 946_684_800..4_102_444_800;

/// A point in time as it was typed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Time {
    /// Milliseconds since the epoch.
    At(i64),
    /// This long before the command began.
    Ago(Duration),
}

impl Time {
    /// Milliseconds since the epoch, for a command that began at `now_ms`.
    pub fn resolve(self, now_ms: i64) -> i64 {
        match self {
            Time::At(ms) => ms,
            Time::Ago(duration) => {
                now_ms.saturating_sub(i64::try_from(duration.as_millis()).unwrap_or(i64::MAX))
            }
        }
    }
}

impl FromStr for Time {
    type Err = String;

    fn from_str(text: &str) -> Result<Time, String> {
        let fail = || match text.parse::<DateTime>() {
            Ok(time) => format!("{text:?} has no time zone: use {time}Z for UTC, or {time}+01:00"),
            Err(_) => format!(
                "{text:?} is not a valid time: use 2026-11-25T08:00:00Z, 2026-11-25, seconds or milliseconds since the epoch, or -1h"
            ),
        };
        if text == "now" {
            return Ok(Time::Ago(Duration::ZERO));
        }
        if let Some(ago) = text.strip_prefix('-') {
            return parse_duration(ago).map(Time::Ago).map_err(|_| fail());
        }
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            return text.parse().map(|number| Time::At(milliseconds(number))).map_err(|_| fail());
        }
        if let Ok(timestamp) = text.parse::<Timestamp>() {
            return Ok(Time::At(timestamp.as_millisecond()));
        }
        if text.len() != "2026-11-25".len() {
            return Err(fail());
        }
        let date = text.parse::<Date>().map_err(|_| fail())?;
        let midnight = date.to_zoned(TimeZone::UTC).map_err(|_| fail())?;
        Ok(Time::At(midnight.timestamp().as_millisecond()))
    }
}

/// Converts a number to milliseconds since the epoch. It may count seconds (`date +%s`), milliseconds, microseconds or
/// nanoseconds: within the present century these cannot be confused. Any other number counts milliseconds.
fn milliseconds(number: i64) -> i64 {
    match number {
        seconds if CENTURY.contains(&seconds) => seconds * 1000,
        micros if CENTURY.contains(&(micros / 1_000_000)) => micros / 1000,
        nanos if CENTURY.contains(&(nanos / 1_000_000_000)) => nanos / 1_000_000,
        millis => millis,
    }
}

/// Writes milliseconds since the epoch as RFC 3339 in UTC. A number outside the calendar is written as it is.
pub fn show_time(ms: i64) -> String {
    Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |timestamp| format!("{timestamp:.3}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_four_forms() {
        for (text, time) in [
            ("2026-11-25T08:00:00Z", Time::At(1_795_593_600_000)),
            ("2026-11-25T09:00:00.250+01:00", Time::At(1_795_593_600_250)),
            ("2026-11-25 08:00Z", Time::At(1_795_593_600_000)),
            ("2026-11-25", Time::At(1_795_564_800_000)),
            ("1795593600000", Time::At(1_795_593_600_000)),
            ("-1h", Time::Ago(Duration::from_secs(3600))),
        ] {
            assert_eq!(text.parse::<Time>().unwrap(), time, "{text}");
        }
    }

    #[test]
    fn seconds_of_our_century_are_not_taken_for_milliseconds() {
        for (text, ms) in [
            ("1795593600", 1_795_593_600_000),
            ("1795593600250", 1_795_593_600_250),
            ("1795593600250999", 1_795_593_600_250),
            ("1795593600250999999", 1_795_593_600_250),
            ("946684800", 946_684_800_000),
            ("4102444799", 4_102_444_799_000),
            ("4102444800", 4_102_444_800),
            ("946684799", 946_684_799),
            ("5000", 5000),
            ("0", 0),
        ] {
            assert_eq!(text.parse::<Time>().unwrap(), Time::At(ms), "{text}");
        }
    }

    #[test]
    fn what_is_no_time_is_refused() {
        assert_eq!("now".parse::<Time>().unwrap().resolve(7), 7);
        for text in ["", "soon", "-5", "-", "1h", "2026-13-01", "2026-11-25T08:00:00", "99999999999999999999"]
        {
            assert!(text.parse::<Time>().is_err(), "{text}");
        }
        let local = "2026-11-25 08:00".parse::<Time>().unwrap_err();
        assert!(local.contains("no time zone: use 2026-11-25T08:00:00Z"), "{local}");
    }

    #[test]
    fn ago_counts_from_the_commands_start() {
        assert_eq!(Time::Ago(Duration::from_millis(250)).resolve(1000), 750);
        assert_eq!(show_time(1_795_593_600_250), "2026-11-25T08:00:00.250Z");
    }
}
