//! Threads for the registry. On the reader pool, a slow comparison would delay the records of other teams.

use tokio::sync::oneshot;

use crate::budget::permits::Permits;
use crate::errors::Refusal;
use crate::limits::REGISTRY_THREADS;
use crate::{Boxed, RequestContext};

/// Each kind has its own threads, so that a read by id never waits behind a check.
#[derive(Debug, Clone, Copy)]
pub enum Work {
    Read,
    /// Compiles a client's schema, and may compare it with every version of a subject.
    Check,
    /// The same for the writer whose turn it is. All other writers wait for it, so it must not queue behind its user's checks.
    CheckInTurn,
    /// Compiles all stored schemas.
    Health,
}

/// For each kind of work. A caller, which is a user or else an address, holds one permit of each.
pub(super) struct Threads([Permits<String>; 4]);

impl Default for Threads {
    fn default() -> Threads {
        Threads(std::array::from_fn(|_| Permits::new(1, REGISTRY_THREADS)))
    }
}

impl RequestContext {
    /// The argument of `run` says whether nobody waits for its result any more.
    ///
    /// # Errors
    /// The work panicked.
    pub async fn on_registry_thread<T: Send + 'static>(
        &self,
        work: Work,
        run: impl FnOnce(&dyn Fn() -> bool) -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        let (sender, result) = oneshot::channel();
        self.start(
            work,
            Box::new(move || {
                let output = run(&|| sender.is_closed());
                drop(sender.send(output));
            }),
        )
        .await;
        result
            .await
            .map_err(|_| Refusal::Internal { why: "the schema registry did not finish a request".to_owned() })
    }

    fn start(&self, work: Work, run: Box<dyn FnOnce() + Send>) -> Boxed<'_, ()> {
        Box::pin(async move {
            let caller = self.caller_name().unwrap_or_else(|| self.caller.address.to_string());
            let permit = self.areas.schemas.threads.0[work as usize].take(caller).await;
            tokio::task::spawn_blocking(move || {
                run();
                drop(permit);
            });
        })
    }
}
