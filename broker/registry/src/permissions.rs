//! The subjects `T-key` and `T-value` have the ACLs of topic `T`. Any user reads other subjects, and any producer creates them.

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};

use crate::view::View;

/// The time of a request, and the permissions of its client.
pub trait Caller {
    fn time_ms(&self) -> i64;

    /// Leaves no trace in the audit log.
    fn may(&self, right: Right<'_>) -> bool;

    fn require(&self, right: Right<'_>) -> Result<(), Refusal>;

    /// Requires the permission to write some topic.
    fn require_producer(&self) -> Result<(), Refusal>;
}

fn topic_of(subject: &str) -> Option<&str> {
    subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key")).filter(|topic| !topic.is_empty())
}

/// What a change of a subject requires.
pub(crate) fn to_change(operation: Operation, subject: &str) -> Right<'_> {
    topic_of(subject).map_or(Right::cluster(Operation::Alter), |topic| Right::topic(operation, topic))
}

impl View<'_> {
    pub(crate) fn may_read(&self, subject: &str) -> bool {
        topic_of(subject).is_none_or(|topic| self.caller.may(Right::topic(Operation::Describe, topic)))
    }

    pub(crate) fn require_read(&self, subject: &str) -> Result<(), Refusal> {
        topic_of(subject)
            .map_or(Ok(()), |topic| self.caller.require(Right::topic(Operation::Describe, topic)))
    }

    /// Requires the permission to register a subject's first version.
    pub(crate) fn require_create(&self, subject: &str) -> Result<(), Refusal> {
        let right = to_change(Operation::Write, subject);
        match topic_of(subject) {
            Some(_) => self.caller.require(right),
            None if self.caller.may(right) => Ok(()),
            None => self.caller.require_producer(),
        }
    }

    pub(crate) fn require_admin(&self) -> Result<(), Refusal> {
        self.caller.require(Right::cluster(Operation::Alter))
    }
}
