//! Waits for conditions. The only limit is far above what a busy machine needs: it ends a test that hangs.

use std::time::Duration;

/// The longest wait for anything.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The pause between two checks.
const PAUSE: Duration = Duration::from_millis(100);

const CHECKS: u128 = PATIENCE.as_millis() / PAUSE.as_millis();

/// Yields once for each check of a condition, with pauses in between, for at least [`PATIENCE`].
#[expect(clippy::disallowed_methods, reason = "the pause between two checks decides nothing")]
pub fn polls() -> impl Iterator<Item = ()> {
    (0..CHECKS).map(|check| std::thread::sleep(if check == 0 { Duration::ZERO } else { PAUSE }))
}

/// Waits until `condition` holds, while other tasks run.
///
/// # Panics
/// It does not hold within [`PATIENCE`].
pub async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    for _ in 0..CHECKS {
        if condition() {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
    panic!("timed out waiting until {what}");
}

/// The result of `future`.
///
/// # Panics
/// It does not complete within [`PATIENCE`].
pub async fn done<T>(what: &str, future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(PATIENCE, future).await;
    result.unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}
