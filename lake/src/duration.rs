//! Durations in options and in the configuration file.

use std::time::Duration;

use caudal_display::units;

/// Parses a duration as `caudal` does. No setting of `caudal-lake` can be shorter than a millisecond.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let duration = units::parse_duration(text)?;
    if duration < Duration::from_millis(1) {
        return Err(format!("{text:?} is too short: the minimum is 1ms"));
    }
    Ok(duration)
}

#[test]
fn a_duration_is_at_least_a_millisecond() {
    assert_eq!(parse_duration("1ms"), Ok(Duration::from_millis(1)));
    for text in ["0", "0s", "999us", "10"] {
        assert!(parse_duration(text).is_err(), "{text}");
    }
}
