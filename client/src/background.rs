//! A thread for work that must continue while the application keeps its own runtime busy: members of groups must send
//! heartbeats, however long the application needs for a record.

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use crate::error::{Error, ErrorKind};

/// A runtime with its own thread. The thread ends when this is dropped.
pub(crate) struct Background {
    handle: Handle,
    _until_dropped: oneshot::Sender<()>,
}

impl Background {
    /// Starts the thread.
    ///
    /// # Errors
    /// The system cannot start another thread.
    pub(crate) fn start() -> Result<Background, Error> {
        let no_thread = |source: std::io::Error| {
            Error::new(ErrorKind::Internal, "cannot start the thread for consumer groups and queues")
                .caused_by(source)
        };
        let runtime = Builder::new_current_thread().enable_all().build().map_err(no_thread)?;
        let handle = runtime.handle().clone();
        let (until_dropped, dropped) = oneshot::channel::<()>();
        let run = move || {
            // Nothing is ever sent. The wait ends when the sender is dropped.
            let _ = runtime.block_on(dropped);
        };
        std::thread::Builder::new().name("caudal-groups".to_owned()).spawn(run).map_err(no_thread)?;
        Ok(Background { handle, _until_dropped: until_dropped })
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }
}
