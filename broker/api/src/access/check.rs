//! Checks rights. Only this file can make an [`Allowed`], and every call that changes something on a shard takes one.

use std::sync::Arc;

use caudal_broker_base::ids::TopicId;
use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_base::rights::{Operation, ResourceType, Right};
use caudal_broker_runtime::net::tls::Mode;
use caudal_broker_state::{AUDIT_TOPIC, Access, User, transactional_id};

use super::Security;
use super::caller::{Caller, Identity};
use super::needs::Needs;
use crate::RequestContext;
use crate::access::headers::ForwardHeaders;
use crate::errors::shown;

/// Shows that a right was checked.
#[derive(Debug, Clone, Copy)]
pub struct Allowed(());

const NO_USER: AccessRefusal = AccessRefusal::NotAuthenticated {
    why: "this broker requires a password, a token, or a certificate that is mapped to a user; ask an \
          administrator for credentials",
};

/// What the rules say, whatever the mode.
enum Verdict {
    Allowed,
    Anonymous,
    Denied,
    Ended(AccessRefusal),
}

impl Security {
    /// What every request needs before it is decoded: TLS, and a login that has not ended.
    ///
    /// # Errors
    /// It lacks one of them.
    pub(crate) fn admit(&self, caller: &Caller) -> Result<(), Refusal> {
        if self.mode == Mode::Open || caller.needs == Needs::Nothing {
            return Ok(());
        }
        let verdict = self.verdict(caller, |_, _| true);
        self.enforce(caller, Right::cluster(Operation::Describe), verdict).map(drop)
    }

    /// As [`Security::admit`], and the right on the cluster, if the call needs one.
    ///
    /// # Errors
    /// The whole call is refused.
    pub(crate) fn admit_call(&self, caller: &Caller) -> Result<(), Refusal> {
        match caller.needs {
            Needs::Cluster(operation) | Needs::Access(operation) => {
                self.check(caller, Right::cluster(operation)).map(drop)
            }
            _ => self.admit(caller),
        }
    }

    /// Checks a right; a refusal goes into the audit trail.
    ///
    /// # Errors
    /// The caller does not have it.
    pub(crate) fn check(&self, caller: &Caller, right: Right<'_>) -> Result<Allowed, Refusal> {
        if self.mode == Mode::Open {
            return Ok(Allowed(()));
        }
        self.enforce(caller, right, self.verdict_on(caller, right))
    }

    /// Whether a check would pass. It leaves no trace: for what lists show.
    pub(crate) fn may(&self, caller: &Caller, right: Right<'_>) -> bool {
        !self.is_enforced(caller, right) || matches!(self.verdict_on(caller, right), Verdict::Allowed)
    }

    /// Records a refusal. A broker that is starting may not have the newest users and rules yet: its client should try again.
    pub(super) fn refused(&self, caller: &Caller, refusal: AccessRefusal) -> Refusal {
        if !caller.is_anonymous() && !self.views.topics_are_known() {
            return Refusal::LeaderNotReady;
        }
        self.audit_refusal(caller, &refusal);
        refusal.into()
    }

    /// With outdated users and ACLs, neither an approval nor a denial can be trusted. The holder of the cluster key needs neither.
    pub(crate) fn check_metadata(&self) -> Result<(), Refusal> {
        if self.views.demotion.is_stale() { Err(Refusal::StaleMetadata) } else { Ok(()) }
    }

    fn verdict_on(&self, caller: &Caller, right: Right<'_>) -> Verdict {
        self.verdict(caller, |access, user| access.decide(user, Some(caller.host()), right).allows())
    }

    fn verdict(&self, caller: &Caller, allows: impl FnOnce(&Access, &User) -> bool) -> Verdict {
        let login = match &caller.identity {
            Identity::Broker | Identity::Operator => return Verdict::Allowed,
            Identity::Anonymous => return Verdict::Anonymous,
            Identity::User(login) => login,
        };
        let catalog = self.views.catalog();
        match self.user(catalog.access(), login) {
            Ok(user) if allows(catalog.access(), user) => Verdict::Allowed,
            Ok(_) => Verdict::Denied,
            Err(ended) => Verdict::Ended(ended),
        }
    }

    fn is_enforced(&self, caller: &Caller, right: Right<'_>) -> bool {
        match self.mode {
            Mode::Open => false,
            Mode::Optional => {
                matches!(caller.needs, Needs::Access(_))
                    || (right.resource, right.name) == (ResourceType::Topic, AUDIT_TOPIC)
            }
            Mode::Required => true,
        }
    }

    fn enforce(&self, caller: &Caller, right: Right<'_>, verdict: Verdict) -> Result<Allowed, Refusal> {
        if matches!(caller.identity, Identity::User(_)) {
            self.check_metadata()?;
        }
        let refusal = match verdict {
            Verdict::Allowed => return Ok(Allowed(())),
            Verdict::Ended(ended) => ended,
            Verdict::Anonymous | Verdict::Denied if !self.is_enforced(caller, right) => {
                self.tolerate(caller, right);
                return Ok(Allowed(()));
            }
            Verdict::Anonymous if caller.can_log_in() => NO_USER,
            Verdict::Anonymous => AccessRefusal::TlsRequired,
            Verdict::Denied => AccessRefusal::NotAllowed {
                user: self.name(&caller.identity),
                operation: right.operation,
                resource: right.resource,
                name: shown(right.name),
            },
        };
        Err(self.refused(caller, refusal))
    }
}

impl Needs {
    /// The right for a resource that a call names. If the table has none for that kind, only the right to change all rules will
    /// do: a mistake there refuses users and lets nobody in.
    fn on(self, resource: ResourceType, name: &str) -> Right<'_> {
        match (self, resource) {
            (Needs::Topic(operation) | Needs::Group(_, operation), ResourceType::Topic)
            | (Needs::Group(operation, _), ResourceType::Group) => Right { operation, resource, name },
            (Needs::Cluster(operation) | Needs::Access(operation), _) => Right::cluster(operation),
            _ => Right::cluster(Operation::Alter),
        }
    }
}

/// Each `on_` method checks the right that the table gives this request, and fails if the caller lacks it.
impl RequestContext {
    pub fn on_topic(&self, name: &str) -> Result<Allowed, Refusal> {
        self.check(self.caller.needs.on(ResourceType::Topic, name))
    }

    pub fn on_group(&self, name: &str) -> Result<Allowed, Refusal> {
        self.check(self.caller.needs.on(ResourceType::Group, name))
    }

    pub fn on_cluster(&self) -> Result<Allowed, Refusal> {
        self.check(self.caller.needs.on(ResourceType::Cluster, ""))
    }

    pub(crate) fn on_producer(&self) -> Result<Allowed, Refusal> {
        let (security, caller) = (&self.security, &self.caller);
        // While nothing is enforced, the producer's first batch shows which rule it lacks.
        if security.mode != Mode::Required {
            return Ok(Allowed(()));
        }
        let verdict =
            security.verdict(caller, |access, user| access.writes_some_topic(user, Some(caller.host())));
        security.enforce(caller, Right::topic(Operation::Write, ""), verdict)
    }

    /// For a part of a request that needs another right than the table's.
    pub fn check(&self, right: Right<'_>) -> Result<Allowed, Refusal> {
        self.security.check(&self.caller, right)
    }

    pub fn may(&self, right: Right<'_>) -> bool {
        self.security.may(&self.caller, right)
    }

    /// Whether [`RequestContext::may`] holds for some name, which need not exist yet.
    pub fn may_some(&self, resource: ResourceType, operation: Operation) -> bool {
        let caller = &self.caller;
        let allows =
            |access: &Access, user: &User| access.allows_some(user, Some(caller.host()), resource, operation);
        !self.security.is_enforced(caller, Right { operation, resource, name: "" })
            || matches!(self.security.verdict(caller, allows), Verdict::Allowed)
    }

    /// Whether the answer may tell of a topic that the request did not name.
    pub fn shows_topic(&self, name: &str) -> bool {
        self.may(self.caller.needs.on(ResourceType::Topic, name))
    }

    /// As [`RequestContext::shows_topic`]. An id that this broker does not know tells nothing.
    pub(crate) fn shows_topic_id(&self, id: TopicId) -> bool {
        self.security.mode == Mode::Open
            || self.views.topic_by_id(id).is_none_or(|topic| self.shows_topic(&topic.name))
    }

    /// Whether a list shows a group. As in Kafka, the right to describe the cluster shows all.
    pub(crate) fn shows_group(&self, name: &str) -> bool {
        self.may(self.caller.needs.on(ResourceType::Group, name))
            || self.may(Right::cluster(Operation::Describe))
    }

    /// The context for a part of a request that is another call, with that call's right.
    pub fn needing(&self, needs: Needs) -> RequestContext {
        RequestContext { caller: Caller { needs, ..self.caller.clone() }, ..self.clone() }
    }

    /// The context for what the broker does by itself.
    pub(crate) fn as_broker(&self) -> RequestContext {
        let caller = Caller { identity: Identity::Broker, ..Caller::NOBODY };
        RequestContext { caller, forwarding: ForwardHeaders::default(), ..self.clone() }
    }

    pub(crate) fn on_transactional_id(
        &self,
        operation: Operation,
        id: &str,
    ) -> Result<(Allowed, Arc<str>), Refusal> {
        Ok((self.check(Right::transactional_id(operation, id))?, transactional_id(id)?))
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::rights::UserId;
    use caudal_broker_node::demotion::Assessment;

    use super::*;
    use crate::access::caller::ProvenBy;

    #[test]
    fn a_stale_broker_neither_allows_nor_denies_a_user_but_serves_the_operator() {
        let context = crate::server::detached().unwrap();
        let security = &context.security;
        let user = Caller { identity: security.identity(UserId(1), ProvenBy::ClusterKey), ..Caller::NOBODY };
        let operator = Caller { identity: Identity::Operator, ..Caller::NOBODY };
        let error =
            |caller, verdict| security.enforce(caller, Right::topic(Operation::Read, "t"), verdict).err();
        assert_eq!(error(&user, Verdict::Allowed), None);

        let mut assessment = Assessment::default();
        assessment.verdict.is_stale = true;
        context.views.demotion.publish(Arc::new(assessment));
        assert_eq!(error(&user, Verdict::Allowed), Some(Refusal::StaleMetadata));
        assert_eq!(error(&user, Verdict::Denied), Some(Refusal::StaleMetadata));
        assert_eq!(error(&operator, Verdict::Allowed), None);
    }
}
