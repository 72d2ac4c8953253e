//! Durations for people.

use crate::counted::counted;

/// A unit of time: its milliseconds, its symbol and its name.
type Unit = (u64, &'static str, &'static str);

/// The units above a millisecond, from the largest.
const UNITS: [Unit; 4] =
    [(86_400_000, "d", "day"), (3_600_000, "h", "hour"), (60_000, "m", "minute"), (1000, "s", "second")];

/// The duration in the largest unit whose milliseconds `fits` accepts.
fn in_unit(ms: u64, fits: impl Fn(u64) -> bool) -> Unit {
    let (size, symbol, name) =
        UNITS.into_iter().find(|unit| fits(unit.0)).unwrap_or((1, "ms", "millisecond"));
    (ms / size, symbol, name)
}

/// The count and the symbol of the largest unit that loses nothing, for a setting.
pub fn exact_duration(ms: u64) -> (u64, &'static str) {
    let (count, symbol, _) = in_unit(ms, |size| ms.is_multiple_of(size));
    (count, symbol)
}

/// The largest unit that loses nothing, for a sentence: `90 minutes`.
pub fn duration_in_words(ms: u64) -> String {
    let (count, _, name) = in_unit(ms, |size| ms >= size && ms.is_multiple_of(size));
    counted(count, name)
}

/// Rounds down to the largest unit that occurs at least twice, for a sentence: `8 days`.
pub fn rough_duration_in_words(ms: u64) -> String {
    let (count, _, name) = in_unit(ms, |size| ms >= 2 * size);
    counted(count, name)
}

/// Rounds to one unit: `0.8 s`, `40 s`, `3 min`, `2 h`, `5 days`.
pub fn rough_duration(ms: i64) -> String {
    let seconds = ms / 1000;
    match seconds {
        ..10 => format!("{}.{} s", seconds, ms % 1000 / 100),
        10..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", (seconds + 30) / 60),
        7200..172_800 => format!("{} h", (seconds + 1800) / 3600),
        _ => format!("{} days", (seconds + 43_200) / 86_400),
    }
}

/// Writes milliseconds for people, in one or two units.
pub fn show_duration(ms: i64) -> String {
    let seconds = ms / 1000;
    match seconds {
        _ if ms == 0 => "0s".to_owned(),
        ..=0 => format!("{ms}ms"),
        1..60 => format!("{seconds}.{}s", ms % 1000 / 100),
        60..3600 => format!("{}m{}s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{}h{}m", seconds / 3600, seconds / 60 % 60),
        86_400.. => format!("{}d{}h", seconds / 86_400, seconds / 3600 % 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_shown_in_two_units() {
        for (ms, text) in [
            (0, "0s"),
            (850, "850ms"),
            (2_549, "2.5s"),
            (59_999, "59.9s"),
            (200_000, "3m20s"),
            (7_500_000, "2h5m"),
            (273_600_000, "3d4h"),
        ] {
            assert_eq!(show_duration(ms), text);
        }
    }
}
