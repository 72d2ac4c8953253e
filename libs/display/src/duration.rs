//! Durations for people.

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
