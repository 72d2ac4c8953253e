//! A thread with a runtime of its own.

use std::io;
use std::thread::JoinHandle;

use caudal_broker_monitoring::Monitor;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

#[derive(Debug)]
pub(crate) struct RuntimeThread {
    runtime: Handle,
    stop: oneshot::Sender<()>,
    thread: JoinHandle<()>,
}

impl RuntimeThread {
    /// Runs `work`, and the tasks that are spawned on the runtime. A panic in `work` stops the broker.
    pub(crate) fn start(
        name: &str,
        monitor: &Monitor,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<RuntimeThread> {
        let runtime = caudal_broker_api::listener::executor::build()?;
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
        let needed = monitor.needs(&format!("the {name} thread"));
        let thread = std::thread::Builder::new().name(name.to_lowercase()).spawn(move || {
            runtime.block_on(async move {
                let _needed = needed;
                tokio::select! {
                    _ = stopped => {}
                    () = work => {}
                }
            });
            // A disk that does not respond must not delay the end of the process.
            runtime.shutdown_background();
        })?;
        Ok(RuntimeThread { runtime: handle, stop, thread })
    }

    pub(crate) fn runtime(&self) -> Handle {
        self.runtime.clone()
    }

    /// Cancels all tasks and ends the thread. Fails if it panicked.
    pub(crate) fn stop(self) -> std::thread::Result<()> {
        // The thread may have ended by itself.
        let _ = self.stop.send(());
        self.thread.join()
    }
}
