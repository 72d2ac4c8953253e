//! Compares this broker's clock with those of the others all the time, so that operators learn of a wrong one.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::trusted_time::Apart;
use caudal_display::duration::rough_duration_in_words;

use crate::clock::Clock;
use crate::limits::{CLOCK_APART_MS, CLOCK_FOLLOWED_MS, CLOCK_TOLD_MS};
use crate::views::Views;
use crate::views::problems::ProblemKind;

/// Compares the clock with the newest dates on the disk, at a start.
pub fn begin(clock: Clock, dates_ms: &[i64]) {
    let newest_ms = dates_ms.iter().max().copied().unwrap_or_default();
    let ahead_ms = newest_ms.saturating_sub(clock.now().wall_ms);
    if ahead_ms > CLOCK_APART_MS.cast_signed() {
        tracing::warn!(
            "the timestamp of the newest local record is {} the broker's clock: either this clock is slow, or \
             an earlier one was fast",
            distance(ahead_ms, ["ahead of", "behind"])
        );
    }
    clock.last_ran(dates_ms);
}

/// Runs for ever.
pub async fn watch(clock: Clock, views: Arc<Views>) {
    loop {
        if let Some(by_ms) = clock.take_followed() {
            tracing::warn!(
                "the broker has accepted its changed clock: the time is {} than before. Skipped time does not \
                 count towards the age of data until the next start; if the clock is wrong, correct it \
                 before you restart",
                distance(by_ms, ["later", "earlier"])
            );
        }
        views.problems.note(ProblemKind::ClockApart, "", clock.apart().map(text));
        tokio::time::sleep(Duration::from_millis(CLOCK_TOLD_MS)).await;
    }
}

fn text(apart: Apart) -> String {
    let distance = distance(apart.ahead_ms, ["ahead of", "behind"]);
    if apart.confirmed {
        return format!(
            "the broker's clock is {distance} those of other brokers: it uses their time and hands leadership \
             over to them; correct the clock"
        );
    }
    format!(
        "the broker's clock was changed, and no other broker can confirm the new time: it is {distance} the \
         time that this broker uses. No data is deleted because of this; the broker accepts the new time if \
         it persists for {} minutes",
        CLOCK_FOLLOWED_MS / 60_000
    )
}

/// The difference between two times, as text.
fn distance(ms: i64, [later, earlier]: [&str; 2]) -> String {
    format!("{} {}", rough_duration_in_words(ms.unsigned_abs()), if ms < 0 { earlier } else { later })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn people_read_how_far_and_where() {
        let told = |ahead_ms, confirmed| text(Apart { ahead_ms, confirmed });
        assert!(
            told(8 * 86_400_000, true)
                .starts_with("the broker's clock is 8 days ahead of those of other brokers")
        );
        assert!(told(-7_200_000, true).contains("is 2 hours behind those"));
        assert!(told(-90_500, false).contains("it is 90 seconds behind the time"));
    }
}
