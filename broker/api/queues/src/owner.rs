//! The owner of a queue: the caller with whose permissions the broker writes dead letters, and pushes or forwards records.

use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_base::rights::{Operation, Right, UserId};
use caudal_broker_queues::Definition;
use caudal_broker_queues::settings::keys;
use caudal_proto::delay::FORWARD_TO;
use caudal_proto::v1;

use crate::access::Needs;
use crate::access::caller::Identity;
use crate::errors::Failed;
use crate::{Boxed, RequestContext};

/// The annotation with the URL of a push subscription.
pub const PUSH_ENDPOINT: &str = "pubsub.push.endpoint";

/// The annotation in which a standby keeps the owner that a failover or a restore will set.
pub(super) const PARKED_OWNER: &str = "caudal.migrate.owner";

/// In backups up to release 0.8.0, it marks a queue whose owner could not act. Creating a queue consumes it.
const BLOCKED: &str = "caudal.owner.blocked";

const ANONYMOUS: &str = "(anonymous)";
const OPERATOR: &str = "(operator)";
const NOBODY: &str = "(nobody)";

/// No user has this id, so it is taken for a deleted one.
const NOBODY_ID: UserId = UserId(u64::MAX);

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

impl RequestContext {
    /// A handle with the permissions of a queue's owner.
    ///
    /// # Errors
    /// The queue or its owner does not exist, or this is not a handle of the broker itself.
    pub fn as_queue_owner<'a>(&'a self, name: &'a str) -> Boxed<'a, Result<RequestContext, Failed>> {
        Box::pin(async move {
            self.check_broker()?;
            Ok(self.as_owner(&self.definition(name).await?)?)
        })
    }

    /// A missing owner is rejected even if the cluster checks no permissions: the queue may come from a secured one.
    pub(crate) fn as_owner(&self, definition: &Definition) -> Result<RequestContext, Refusal> {
        if self.owner_name(&definition.owner) == NOBODY {
            return Err(AccessRefusal::NotAuthenticated { why: "the queue's owner does not exist" }.into());
        }
        self.as_stored_caller(&definition.owner)
    }

    pub(super) fn owner_name(&self, stored: &str) -> String {
        match self.security.forwarded(stored, std::iter::empty()).map(|caller| caller.identity) {
            None | Some(Identity::Anonymous) => ANONYMOUS.to_owned(),
            Some(Identity::Broker | Identity::Operator) => OPERATOR.to_owned(),
            Some(Identity::User(login)) => {
                let catalog = self.views.catalog();
                catalog.access().user(login.user).map_or(NOBODY, |user| &*user.name).to_owned()
            }
        }
    }

    /// The stored form of the owner that a request names; an empty name means the caller.
    pub(super) fn new_owner(&self, name: &str) -> Result<String, Refusal> {
        self.check_may_name(name)?;
        let mut owner = self.caller.clone();
        owner.identity = match name {
            "" => owner.identity,
            ANONYMOUS => Identity::Anonymous,
            OPERATOR => Identity::Operator,
            NOBODY => self.delegated(NOBODY_ID),
            user => self.delegated(self.views.catalog().access().named(user)?.id),
        };
        Ok(owner.header())
    }

    /// A caller who may not name another owner must not have a failover or a restore do it.
    pub(super) fn check_parked_owner(&self, annotation: Option<&String>) -> Result<(), Refusal> {
        annotation.map_or(Ok(()), |name| self.check_may_name(name))
    }

    fn check_may_name(&self, name: &str) -> Result<(), Refusal> {
        if ["", NOBODY, &self.owner_name(&self.caller.header())].contains(&name) {
            return Ok(());
        }
        // With this permission, the caller could also grant itself those of the other user.
        self.needing(Needs::Access(Operation::Alter)).on_cluster().map(drop)
    }

    /// Why the owner cannot do what the queue needs it for. It names no topic, which the caller might not be allowed to see.
    pub(super) fn owner_problem(&self, name: &str, definition: &Definition) -> Option<String> {
        let (pushes, target) =
            (definition.annotations.contains_key(PUSH_ENDPOINT), &definition.rules.dead_letter_topic);
        if !pushes && target.is_empty() {
            return None;
        }
        let forwards = definition.forward_to().is_some();
        let reads = |owner: &RequestContext| {
            definition.topics.iter().all(|topic| owner.may(Right::topic(Operation::Read, &topic.name)))
                && (!(pushes || forwards) || owner.may(Right::group(Operation::Read, name)))
        };
        let user = self.owner_name(&definition.owner);
        let (why, stops_pushes) = match self.for_queues().as_owner(definition) {
            Err(_) => ("was deleted, or does not exist in this cluster".to_owned(), pushes),
            Ok(owner) if !reads(&owner) => (format!("{user:?} may not read it or one of its topics"), pushes),
            Ok(owner) if !target.is_empty() && !owner.may(Right::topic(Operation::Write, target)) => {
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
