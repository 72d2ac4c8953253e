//! The value of `--deliver-at`, and the delays in the headers of the input.

use caudal_proto::delay;

use crate::clock;
use crate::format::Input;

/// A timestamp that is older than this was not set for this write.
const OLD_TIMESTAMP_MS: i64 = 10_000;

#[derive(Debug, Clone, Copy)]
pub(super) enum Due {
    /// Milliseconds since the epoch.
    At(i64),
    /// Milliseconds after each record is read, because a pipe may stay open for longer than the delay.
    After(i64),
}

impl Due {
    pub(super) fn parse(text: &str) -> Result<Due, String> {
        let due_ms = delay::due_time(text.as_bytes(), clock::wall_ms()).map_err(|error| error.to_string())?;
        Ok(delay::parse_delay(text.as_bytes()).map_or(Due::At(due_ms), Due::After))
    }

    /// The delivery time of a record that is read now.
    pub(super) fn time_ms(self) -> i64 {
        match self {
            Due::At(ms) => ms,
            Due::After(ms) => clock::wall_ms().saturating_add(ms),
        }
    }
}

/// The warning for a republished record with a delay in its header. That delay counts from the record's timestamp, so that a copy
/// of a topic keeps its due times, but the user may expect it to count from now.
pub(super) fn shortened_delay(input: &Input) -> Option<String> {
    let timestamp_ms = input.timestamp?;
    let (name, value) = delay::deliver_at(|name| input.headers.iter().rfind(|(key, _)| key == name))?;
    let value = value.as_deref()?;
    let delay_ms = delay::parse_delay(value)?;

    let age_ms = clock::wall_ms().saturating_sub(timestamp_ms);
    (delay_ms > 0 && age_ms > OLD_TIMESTAMP_MS).then(|| {
        let text = String::from_utf8_lossy(value);
        let due = if age_ms >= delay_ms { "at once" } else { "sooner" };
        format!(
            "warning: input line {}: {name}={text} counts from the record's old timestamp, so the record is due {due}; to \
             count from now, omit the timestamp, or pass --deliver-at {text}",
            input.line
        )
    })
}
