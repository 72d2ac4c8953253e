//! The value of `--deliver-at`.

use caudal_proto::delay;

use crate::clock;
use crate::values::parse_duration;

#[derive(Debug, Clone, Copy)]
pub(super) enum Due {
    /// Milliseconds since the epoch.
    At(i64),
    /// Milliseconds after each record is read, because a pipe may stay open for longer than the delay.
    After(i64),
}

impl Due {
    pub(super) fn parse(text: &str) -> Result<Due, String> {
        let Some(duration) = text.strip_prefix('+') else {
            let time = delay::parse_time(text.as_bytes());
            return time.map(Due::At).map_err(|error| format!("{error}; for a delay, write +15m or +3d"));
        };
        let duration = parse_duration(duration).map_err(|error| error.to_string())?;
        let due = Due::After(i64::try_from(duration.as_millis()).unwrap_or(i64::MAX));
        delay::format_time(due.time_ms()).map_err(|error| error.to_string())?;
        Ok(due)
    }

    /// The delivery time of a record that is read now.
    pub(super) fn time_ms(self) -> i64 {
        match self {
            Due::At(ms) => ms,
            Due::After(ms) => clock::wall_ms().saturating_add(ms),
        }
    }
}
