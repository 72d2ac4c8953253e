//! The thread that notices a hung disk and demotes the broker. It uses no files on a disk, whereas the main thread can block on them: it
//! stores the scrub's position, and may close deleted segments.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use super::Broker;
use crate::runtime::health::{demotion, watchdog};
use crate::runtime::host::block_device::BlockDevice;
use crate::runtime::host::executor;
use crate::runtime::lifecycle::Phase;

/// The thread works while the broker serves clients, and exits when the broker begins to shut down.
pub(super) fn start(broker: &Broker) -> io::Result<JoinHandle<()>> {
    let runtime = executor::build()?;
    let life = Arc::clone(&broker.life);
    let views = Arc::clone(&broker.views);
    let transport = Arc::clone(&broker.transport);
    let mailboxes = Arc::clone(&broker.mailboxes);
    let meters = Arc::clone(&broker.meters);
    let device = BlockDevice::of(&broker.config.data_dir);
    let may_withdraw = broker.config.demotion;
    std::thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
        let _needed = life.needs("the watchdog thread");
        runtime.block_on(async {
            life.reached(Phase::Serving).await;
            tokio::select! {
                biased;
                () = life.reached(Phase::Stopping) => {}
                () = demotion::watch(&views, &transport, &mailboxes, may_withdraw) => {}
                () = watchdog::watch(&meters, &views.problems, device) => {}
            }
        });
        // A probe's DNS lookup must not delay the shutdown.
        runtime.shutdown_background();
    })
}
