//! Warns in the log, once, about brokers that cannot be reached at the address that they report to clients. Otherwise an
//! application that waits for records would not learn the reason.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::clock;
use crate::error::{Error, ErrorKind};

/// How long an address may be silent before a warning. If a leader has failed, there is a new one by then.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// Attempts that are further apart count as separate silences.
const SILENCE_RESET: Duration = Duration::from_secs(30);

/// Addresses at which no broker has answered.
#[derive(Default)]
pub(crate) struct Unreached(Mutex<BTreeMap<String, Silence>>);

#[derive(Clone, Copy)]
struct Silence {
    since: Instant,
    /// When the last attempt was made.
    tried: Instant,
    told: bool,
}

impl Unreached {
    /// Opens a connection or stream to a broker's address. Logs a warning if that takes long, or has failed for a long time.
    pub(crate) async fn watch<T>(
        &self,
        node: Option<i32>,
        address: &str,
        open: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let late = self.begin(address, clock::now()) + SILENCE_MAX;
        let mut open = std::pin::pin!(open);
        let opened = match tokio::time::timeout_at(late.into(), &mut open).await {
            Ok(opened) => opened,
            Err(_) => {
                self.tell(node, address, "no response");
                open.await
            }
        };
        match &opened {
            Ok(_) => drop(self.lock().remove(address)),
            // It is reached, and the application gets the error.
            Err(error) if error.kind() == ErrorKind::Denied => drop(self.lock().remove(address)),
            Err(error) if late <= clock::now() => self.tell(node, address, error),
            Err(_) => {}
        }
        opened
    }

    /// An attempt starts. Returns since when the address has been silent.
    fn begin(&self, address: &str, now: Instant) -> Instant {
        let anew = Silence { since: now, tried: now, told: false };
        let mut silences = self.lock();
        let silence = silences.entry(address.to_owned()).or_insert(anew);
        if silence.tried + SILENCE_RESET < now {
            *silence = anew;
        }
        silence.tried = now;
        silence.since
    }

    fn tell(&self, node: Option<i32>, address: &str, why: impl Display) {
        let mut silences = self.lock();
        let Some(silence) = silences.get_mut(address).filter(|silence| !silence.told) else { return };
        silence.told = true;
        drop(silences);
        let node = node.map_or("a broker".to_owned(), |node| format!("node {node}"));
        tracing::warn!("{node} is unreachable at its advertised address {address} (grpc.advertise): {why}");
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Silence>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_lasts_over_attempts_and_ends_with_a_calm() {
        let (unreached, begin) = (Unreached::default(), clock::now());
        assert_eq!(unreached.begin("a", begin), begin);
        assert_eq!(unreached.begin("a", begin + SILENCE_RESET), begin);
        assert_eq!(unreached.begin("b", begin + SILENCE_RESET), begin + SILENCE_RESET);
        assert_eq!(unreached.begin("a", begin + SILENCE_RESET * 3), begin + SILENCE_RESET * 3);
    }
}
