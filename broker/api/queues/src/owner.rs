//! The owner of a queue: the caller with whose permissions the broker writes dead letters, and pushes or forwards records.

use caudal_broker_api::Boxed;
use caudal_broker_api::access::Needs;
use caudal_broker_api::errors::Failed;
use caudal_broker_api::extension::NOBODY;
use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::Definition;
use caudal_broker_queues::settings::keys;
use caudal_proto::delay::FORWARD_TO;
use caudal_proto::v1;

use crate::QueueContext;

/// The annotation with the URL of a push subscription.
pub const PUSH_ENDPOINT: &str = "pubsub.push.endpoint";

/// The annotation in which a standby keeps the owner that a failover or a restore will set.
pub(super) const PARKED_OWNER: &str = "caudal.migrate.owner";

/// In backups up to release 0.8.0, it marks a queue whose owner could not act. Creating a queue consumes it.
const BLOCKED: &str = "caudal.owner.blocked";

/// Whether a request says where records go, which makes its caller the owner.
pub(super) fn sets_destination(request: &v1::AlterQueueRequest) -> bool {
    let destinations = [
        request.set.get(keys::DEAD_LETTER_TOPIC),
        request.set.get(FORWARD_TO),
        request.annotations.get(PUSH_ENDPOINT),
    ];
    destinations.into_iter().flatten().any(|destination| !destination.is_empty())
}

/// The copy of a blocked queue gets no owner, unless the request names one.
pub(super) fn keep_blocked(mut request: v1::CreateQueueRequest) -> v1::CreateQueueRequest {
    if request.annotations.remove(BLOCKED).is_some() && request.owner.is_empty() {
        NOBODY.clone_into(&mut request.owner);
    }
    request
}

/// The other parts of the URL often contain a secret.
pub(super) fn push_host(definition: &Definition) -> Option<String> {
    let url: tonic::transport::Uri = definition.annotations.get(PUSH_ENDPOINT)?.parse().ok()?;
    let host = url.host()?;
    Some(url.port_u16().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")))
}

impl QueueContext {
    /// A handle with the permissions of a queue's owner.
    ///
    /// # Errors
    /// The queue or its owner does not exist, or this is not a handle of the broker itself.
    pub fn as_queue_owner<'a>(&'a self, name: &'a str) -> Boxed<'a, Result<QueueContext, Failed>> {
        Box::pin(async move {
            self.api.check_broker()?;
            Ok(self.as_owner(&self.definition(name).await?)?)
        })
    }

    /// A missing owner is rejected even if the cluster checks no permissions: the queue may come from a secured one.
    pub(crate) fn as_owner(&self, definition: &Definition) -> Result<QueueContext, Refusal> {
        if self.owner_name(&definition.owner) == NOBODY {
            return Err(AccessRefusal::NotAuthenticated { why: "the queue's owner does not exist" }.into());
        }
        Ok(self.with(self.api.as_stored_caller(&definition.owner)?))
    }

    pub(super) fn owner_name(&self, stored: &str) -> String {
        self.api.name_of_stored_caller(stored)
    }

    /// The stored form of the owner that a request names; an empty name means the caller.
    pub(super) fn new_owner(&self, name: &str) -> Result<String, Refusal> {
        self.check_may_name(name)?;
        self.api.stored_caller_named(name)
    }

    /// A caller who may not name another owner must not have a failover or a restore do it.
    pub(super) fn check_parked_owner(&self, annotation: Option<&String>) -> Result<(), Refusal> {
        annotation.map_or(Ok(()), |name| self.check_may_name(name))
    }

    fn check_may_name(&self, name: &str) -> Result<(), Refusal> {
        if ["", NOBODY, &self.owner_name(&self.api.stored_caller())].contains(&name) {
            return Ok(());
        }
        // With this permission, the caller could also grant itself those of the other user.
        self.api.needing(Needs::Access(Operation::Alter)).on_cluster().map(drop)
    }

    /// Why the owner cannot do what the queue needs it for. It names no topic, which the caller might not be allowed to see.
    pub(super) fn owner_problem(&self, name: &str, definition: &Definition) -> Option<String> {
        let (pushes, target) =
            (definition.annotations.contains_key(PUSH_ENDPOINT), &definition.rules.dead_letter_topic);
        if !pushes && target.is_empty() {
            return None;
        }
        let forwards = definition.forward_to().is_some();
        let reads = |owner: &QueueContext| {
            owner.may_read_all(name, definition)
                && (!(pushes || forwards) || owner.api.may(Right::group(Operation::Read, name)))
        };
        let user = self.owner_name(&definition.owner);
        let (why, stops_pushes) = match self.for_queues().as_owner(definition) {
            Err(_) => ("was deleted, or does not exist in this cluster".to_owned(), pushes),
            Ok(owner) if !reads(&owner) => (format!("{user:?} may not read it or one of its topics"), pushes),
            Ok(owner) if !target.is_empty() && !owner.api.may(Right::topic(Operation::Write, target)) => {
                (format!("{user:?} may not write to the dead letter topic"), false)
            }
            Ok(owner) if !owner.may_forward(name, definition) => (
                format!("{user:?} needs write on the target, and write and delete on the waiting topic"),
                false,
            ),
            Ok(_) => return None,
        };
        let stopped = if forwards {
            "forward records"
        } else if stops_pushes {
            "push records"
        } else {
            "write dead letters"
        };
        Some(format!(
            "The queue cannot {stopped}, because its owner {why}. If the destination is still right, set an owner that has \
             the permissions with `caudal queue alter --owner`."
        ))
    }
}
