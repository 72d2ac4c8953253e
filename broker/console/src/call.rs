//! A request as handlers see it.

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{Needs, Operation, ResourceType, Right};
use caudal_broker_api_queues::QueueContext;

use crate::Options;
use crate::scan::Turns;
use crate::url::Parameters;

pub(crate) struct Call {
    pub options: Arc<Options>,
    pub turns: Arc<Turns>,
    pub parameters: Parameters,
    /// The topic in the path; empty if the route has none.
    pub topic: String,
    /// Whether a form was submitted.
    pub is_post: bool,
    /// Bound to the user.
    pub context: RequestContext,
}

impl Call {
    /// The queues, as the caller may use them.
    pub(crate) fn queues(&self) -> QueueContext {
        QueueContext::new(&self.context)
    }

    /// The broker, for a call that requires this operation on its topics.
    pub(crate) fn topics(&self, operation: Operation) -> RequestContext {
        self.context.needing(Needs::Topic(operation))
    }

    /// The broker, for a call that requires this operation on its group and on the group's topics.
    pub(crate) fn groups(&self, operation: Operation) -> RequestContext {
        self.context.needing(Needs::Group(operation, operation))
    }

    /// Whether a page offers a change that requires this permission. The broker checks it again.
    pub(crate) fn offers(&self, right: Right<'_>) -> bool {
        !self.options.read_only && self.context.may(right)
    }

    /// [`Call::offers`] for a change whose topic or group the user has yet to name.
    pub(crate) fn offers_some(&self, resource: ResourceType, operation: Operation) -> bool {
        !self.options.read_only && self.context.may_some(resource, operation)
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.context.clock().now().wall_ms
    }
}
