//! How a broker reacts to signals: the first one stops it in order, a second one ends the process at once.

use std::thread;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

use super::log_lines::LogLines;
use crate::failure::{Code, Failure};
use crate::signals::EndSignals;
use crate::threads;

/// SIGXFSZ: a file has reached the system's limit for file sizes. The write also returns an error that says so. If the signal
/// were not handled, it would end the process without a message.
const FILE_TOO_LARGE: i32 = 25;

/// Handles signals from now on, even while logs are being recovered. The future completes at the first one.
pub(super) fn listen(log: LogLines) -> Result<impl Future<Output = ()> + use<>, Failure> {
    let runtime = threads::runtime()?;
    let (mut signals, too_large) = {
        let _inside = runtime.enter();
        let too_large = signal(SignalKind::from_raw(FILE_TOO_LARGE));
        (
            EndSignals::listen()?,
            too_large.map_err(|error| Failure::io("cannot install a signal handler", error))?,
        )
    };
    let (stop, stopped) = oneshot::channel();
    let hear = move || {
        let _too_large = too_large;
        runtime.block_on(async {
            signals.next().await;
            tracing::info!(
                "received a signal: shutting down gracefully; a second signal stops the broker immediately"
            );
            let _ = stop.send(());
            signals.next().await;
            tracing::warn!("received a second signal: stopping immediately");
            log.flush();
            std::process::exit(Code::Interrupted as i32);
        });
    };
    thread::Builder::new()
        .name("signals".to_owned())
        .spawn(hear)
        .map_err(|error| Failure::io("cannot start a thread", error))?;
    Ok(async move {
        // The sender exists as long as the process.
        drop(stopped.await);
    })
}
