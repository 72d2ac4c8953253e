//! The subjects `T-key` and `T-value` have the ACLs of topic `T`. Other subjects have those of a topic too, unless
//! `registry.private_subjects` is false: then any user reads them, and any producer creates them.

use std::borrow::Cow;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_state::RegistrySettings;

use crate::cache::Use;
use crate::view::View;

/// The time of a request, the permissions of its client, and what its broker knows.
pub trait Caller {
    fn time_ms(&self) -> i64;

    /// Leaves no trace in the audit log.
    fn may(&self, right: Right<'_>) -> bool;

    fn require(&self, right: Right<'_>) -> Result<(), Refusal>;

    /// Requires the permission to write some topic.
    fn require_producer(&self) -> Result<(), Refusal>;

    fn settings(&self) -> RegistrySettings;

    /// Whether a topic reads this subject's schemas for binary values without an id.
    fn is_read_by_position(&self, subject: &str) -> bool;

    /// Whether a topic validates records against this subject.
    fn is_validated_against(&self, subject: &str) -> bool;
}

/// The topic of `T-key` and `T-value`.
fn topic_of(subject: &str) -> Option<&str> {
    subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key")).filter(|topic| !topic.is_empty())
}

/// The permission that an operation on a subject needs.
pub(crate) enum Needed<'s> {
    Admin,
    Topic(Operation, Cow<'s, str>),
}

impl Needed<'_> {
    pub(crate) fn right(&self) -> Right<'_> {
        match self {
            Needed::Admin => Right::cluster(Operation::Alter),
            Needed::Topic(operation, name) => Right::topic(*operation, name),
        }
    }
}

impl View<'_> {
    /// The permission for an operation on a subject; `None` if no topic's ACLs govern it.
    fn needed<'s>(&self, operation: Operation, subject: &'s str) -> Option<Needed<'s>> {
        if let Some(topic) = topic_of(subject) {
            return Some(Needed::Topic(operation, topic.into()));
        }
        if subject.is_empty() || !self.caller.settings().has_private_subjects {
            return None;
        }
        if self.caller.may(Needed::Admin.right()) {
            return Some(Needed::Admin);
        }

        // A Protobuf import is named after its path, and no ACL of a topic can contain a slash.
        let topic = subject.rsplit_once('-').map(|(topic, _)| topic).filter(|topic| !topic.is_empty());
        Some(Needed::Topic(operation, topic.unwrap_or(subject).replace('/', ".").into()))
    }

    /// What a change of a subject requires.
    pub(crate) fn to_change<'s>(&self, operation: Operation, subject: &'s str) -> Needed<'s> {
        self.needed(operation, subject).unwrap_or_else(|| {
            let is_admin = self.caller.may(Needed::Admin.right());
            let topic = if is_admin { None } else { self.topic_of_record(subject) };
            topic.map_or(Needed::Admin, |topic| Needed::Topic(operation, topic.into()))
        })
    }

    /// What a version after the first requires. One that accepts anything would turn a topic's validation off.
    pub(crate) fn to_add_version<'s>(&self, subject: &'s str) -> Needed<'s> {
        let is_validated = self.caller.is_validated_against(subject);
        self.to_change(if is_validated { Operation::AlterConfigs } else { Operation::Write }, subject)
    }

    /// Whether the caller may add a version to an existing subject. It leaves no trace in the audit log.
    pub fn may_add_version(&self, subject: &str) -> bool {
        self.caller.may(self.to_add_version(subject).right())
    }

    /// The topic of `T-NAME`, if the latest version declares the record `NAME`. The prefix alone would also give a producer of
    /// `orders` the subject `orders-contract`.
    fn topic_of_record<'s>(&self, subject: &'s str) -> Option<&'s str> {
        let (_, latest) = self.state.versions(subject, true).next_back()?;
        let schema = self.state.parsed_for(latest.id, Use::Once).ok()?;
        let topic =
            |name: &str| subject.strip_suffix(name)?.strip_suffix('-').filter(|topic| !topic.is_empty());
        schema.record_names().into_iter().find_map(topic)
    }

    pub fn may_read(&self, subject: &str) -> bool {
        self.needed(Operation::Describe, subject).is_none_or(|needed| self.caller.may(needed.right()))
    }

    pub fn require_read(&self, subject: &str) -> Result<(), Refusal> {
        self.needed(Operation::Describe, subject).map_or(Ok(()), |needed| self.caller.require(needed.right()))
    }

    /// Requires the permission to register a subject's first version.
    pub(crate) fn require_create(&self, subject: &str) -> Result<(), Refusal> {
        match self.needed(Operation::Write, subject) {
            Some(needed) => self.caller.require(needed.right()),
            None if self.caller.may(Right::cluster(Operation::Alter)) => Ok(()),
            None => self.caller.require_producer(),
        }
    }

    pub(crate) fn require_admin(&self) -> Result<(), Refusal> {
        self.caller.require(Right::cluster(Operation::Alter))
    }
}
