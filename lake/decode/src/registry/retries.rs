//! Paces the retries of a request to a registry, and reports a failure that lasts.

use std::time::Duration;

use tokio::sync::watch;

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// Failures are an outage after this time, which allows for a restart of the registry, or after this many denials in a row.
const OUTAGE_AFTER: Duration = Duration::from_secs(300);
const DENIALS_MAX: u32 = 3;

/// Receives the reason when a request keeps failing.
pub(crate) type Outage = watch::Sender<Option<String>>;

pub(super) struct Retries<'a> {
    outage: &'a Outage,
    pause: Duration,
    denials: u32,
    began: tokio::time::Instant,
}

impl Retries<'_> {
    pub(super) fn new(outage: &Outage) -> Retries<'_> {
        Retries { outage, pause: FIRST_PAUSE, denials: 0, began: tokio::time::Instant::now() }
    }

    /// Pauses after a failure. `failure` names the registry and the error.
    pub(super) async fn wait(&mut self, failure: String, is_denied: bool) {
        if self.pause == FIRST_PAUSE || self.pause == LONGEST_PAUSE {
            tracing::warn!("waiting for {failure}");
        }
        self.denials = if is_denied { self.denials + 1 } else { 0 };
        if is_outage(self.denials, self.began.elapsed()) {
            self.outage.send_replace(Some(format!("cannot use {failure}")));
        }
        tokio::time::sleep(self.pause).await;
        self.pause = LONGEST_PAUSE.min(2 * self.pause);
    }
}

fn is_outage(denials: u32, waited: Duration) -> bool {
    denials >= DENIALS_MAX || waited >= OUTAGE_AFTER
}

#[test]
fn only_repeated_denials_or_a_long_wait_are_an_outage() {
    let outages = [(2, 299), (3, 0), (0, 300)]
        .map(|(denials, seconds)| is_outage(denials, Duration::from_secs(seconds)));
    assert_eq!(outages, [false, true, true]);
}
