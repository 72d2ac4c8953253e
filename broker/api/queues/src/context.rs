//! The handle through which a listener uses queues. Its calls are in the modules that they concern.

use std::any::Any;
use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::extension::Privileged;
use caudal_broker_api::groups::group_name;
use caudal_broker_api::listener::Now;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};

use crate::QueueMemory;

/// The queues of the cluster, as one caller may use them.
#[derive(Clone)]
pub struct QueueContext {
    pub(crate) api: Privileged,
    pub(crate) memory: Arc<QueueMemory>,
}

impl QueueContext {
    /// A handle for the same caller and request as `context`.
    pub fn new(context: &RequestContext) -> QueueContext {
        let api = Privileged::new(context.clone());
        let installed = Arc::clone(api.extensions().installed_queues());
        let installed: Arc<dyn Any + Send + Sync> = installed;
        let memory = installed.downcast().expect("invariant: only this crate installs queues");
        QueueContext { api, memory }
    }

    /// See [`RequestContext::caller_name`].
    pub fn caller_name(&self) -> Option<String> {
        self.api.caller_name()
    }

    /// The same queues for another caller.
    pub(crate) fn with(&self, api: Privileged) -> QueueContext {
        QueueContext { api, memory: Arc::clone(&self.memory) }
    }

    /// The handle with which the broker works for a caller whose permissions it has checked. It can outlive the request.
    pub(crate) fn for_queues(&self) -> QueueContext {
        self.with(self.api.as_broker().without_slot())
    }

    pub(crate) fn now(&self) -> Now {
        self.api.clock().now()
    }

    /// Checks a permission on a queue, and its name.
    pub(crate) fn on_queue(&self, operation: Operation, name: &str) -> Result<(), Refusal> {
        self.api.check(Right::group(operation, name))?;
        group_name(name).map(drop)
    }
}
