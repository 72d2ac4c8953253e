//! Logs why a receiver gets no records although they are being produced.

use crate::admin::QueueFinding;

/// The causes at the last check, each with whether it has been logged.
#[derive(Default)]
pub(super) struct Stalls(Vec<(String, bool)>);

impl Stalls {
    /// Logs each cause once. Most transactions end soon, so one counts only if the last check has seen it too.
    pub(super) fn observe(&mut self, queue: &str, findings: Vec<QueueFinding>) {
        let before = std::mem::take(&mut self.0);
        for QueueFinding { kind, message, .. } in findings {
            let was_logged = before.iter().find(|(known, _)| *known == message).map(|(_, logged)| *logged);
            let is_due = match kind.as_str() {
                "topic_deleted" => true,
                "open_transaction" => was_logged.is_some(),
                _ => continue,
            };
            if is_due && was_logged != Some(true) {
                tracing::warn!("queue {queue:?}: {message}");
            }
            self.0.push((message, is_due));
        }
    }
}
