//! Durations as users write them: `500ms`, `1h30m`.

use std::time::Duration;

/// Units, in milliseconds.
const UNITS: [(&str, u32); 6] =
    [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000), ("w", 604_800_000)];

/// A longer duration could overflow when it is added to a time.
const LONGEST: Duration = Duration::from_hours(100 * 365 * 24);

/// Parses one or more numbers with units. No setting of `caudal-lake` can be zero.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let sum = |mut rest: &str| {
        let mut total = Duration::ZERO;
        while !rest.is_empty() {
            let (number, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
            let (unit, millis) = UNITS.iter().find(|(unit, _)| after.starts_with(unit))?;
            total = total.checked_add(Duration::from_millis(number.parse().ok()?).checked_mul(*millis)?)?;
            rest = &after[unit.len()..];
        }
        Some(total).filter(|total| !total.is_zero() && *total <= LONGEST)
    };
    sum(text).ok_or_else(|| {
        format!("{text:?} is not a duration from 1ms to 100 years: write 500ms, 10s, 5m, 12h or 7d")
    })
}

#[test]
fn a_duration_is_positive_and_has_units() {
    for (text, millis) in [("1ms", 1), ("10s", 10_000), ("1m500ms", 60_500), ("1h30m", 5_400_000)] {
        assert_eq!(parse_duration(text), Ok(Duration::from_millis(millis)));
    }
    for text in ["", "10", "0s", "s", "-1s", "1.5s", "1 s", "1sec", "1µs", "9999w", "99999999999999999999d"]
    {
        assert!(parse_duration(text).is_err(), "{text}");
    }
}
