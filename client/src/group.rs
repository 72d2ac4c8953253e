//! The settings of a consumer in a group, its subscription, and the offsets that it commits.

use std::collections::BTreeSet;
use std::time::Duration;

use caudal_proto::name::GroupName;
use caudal_proto::v1 as wire;

use crate::config::{
    AUTO_COMMIT, REBALANCE_TIMEOUT, REBALANCE_TIMEOUT_RANGE, SESSION_TIMEOUT, SESSION_TIMEOUT_RANGE,
};
use crate::consumer::Start;
use crate::error::{Error, ErrorKind};
use crate::record::Record;

/// A group, and the settings of its members. A name is enough: `"billing".into()`.
///
/// ```
/// use std::time::Duration;
/// let group = caudal_client::GroupConfig::new("billing")
///     .instance_id("billing-3")
///     .auto_commit(Some(Duration::from_secs(10)));
/// assert_eq!(group.name, "billing");
/// ```
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct GroupConfig {
    /// The group's name, 1 to 249 bytes without control characters.
    pub name: String,
    /// Where to start in a partition for which the group has committed nothing. [`Start::End`] skips everything that was
    /// written before the consumer got the partition, even if the partition is new.
    pub begin: Start,
    /// How often the offsets of handled records are committed in the background. They are also committed before a partition is
    /// released, and at the end. With `None` nothing is committed except by [`Consumer::commit`](crate::Consumer::commit) and
    /// [`Consumer::commit_offsets`](crate::Consumer::commit_offsets).
    pub auto_commit: Option<Duration>,
    /// A name that this instance of the service keeps across restarts; each instance needs its own. If it returns within the
    /// session timeout, it has the same partitions as before, and no other member notices. Until then its partitions wait, even
    /// after [`Consumer::close`](crate::Consumer::close); [`Consumer::leave`](crate::Consumer::leave) gives them to other
    /// members immediately.
    pub instance_id: Option<String>,
    /// The rack of the consumer.
    pub rack: Option<String>,
    /// How the group assigns its partitions; `None` keeps the group's current strategy.
    pub assignor: Option<Assignor>,
    /// After this time without a heartbeat, a member is removed and others get its partitions; 1 s to 30 min.
    pub session_timeout: Duration,
    /// How long the application may take to release a partition, which includes finishing its current record. A member that
    /// takes longer is removed; 1 s to 1 h.
    pub rebalance_timeout: Duration,
    /// An application that requests no record for this long is considered stuck: other members get its partitions until it
    /// makes a request again. `None` waits indefinitely, and `caudal group explain` names members that make no requests.
    pub poll_timeout: Option<Duration>,
}

impl GroupConfig {
    /// A member of this group, with the defaults.
    pub fn new(name: impl Into<String>) -> Self {
        GroupConfig {
            name: name.into(),
            begin: Start::Start,
            auto_commit: Some(AUTO_COMMIT),
            instance_id: None,
            rack: None,
            assignor: None,
            session_timeout: SESSION_TIMEOUT,
            rebalance_timeout: REBALANCE_TIMEOUT,
            poll_timeout: None,
        }
    }

    /// Where to start in a partition for which the group has committed nothing.
    pub fn begin(self, begin: Start) -> Self {
        GroupConfig { begin, ..self }
    }

    /// How often the offsets of handled records are committed in the background; with `None`, only the application commits.
    pub fn auto_commit(self, auto_commit: Option<Duration>) -> Self {
        GroupConfig { auto_commit, ..self }
    }

    /// The name that this instance of the service keeps across restarts.
    pub fn instance_id(self, instance_id: impl Into<String>) -> Self {
        GroupConfig { instance_id: Some(instance_id.into()), ..self }
    }

    /// The rack of the consumer.
    pub fn rack(self, rack: impl Into<String>) -> Self {
        GroupConfig { rack: Some(rack.into()), ..self }
    }

    /// How the group assigns its partitions.
    pub fn assignor(self, assignor: Assignor) -> Self {
        GroupConfig { assignor: Some(assignor), ..self }
    }

    /// How long a member may go without a heartbeat before it is removed.
    pub fn session_timeout(self, session_timeout: Duration) -> Self {
        GroupConfig { session_timeout, ..self }
    }

    /// How long the application may take to release a partition.
    pub fn rebalance_timeout(self, rebalance_timeout: Duration) -> Self {
        GroupConfig { rebalance_timeout, ..self }
    }

    /// How long the application may make no request before other members get its partitions.
    pub fn poll_timeout(self, poll_timeout: Duration) -> Self {
        GroupConfig { poll_timeout: Some(poll_timeout), ..self }
    }

    /// Refuses values outside their ranges.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let name = &self.name;
        if let Err(why) = name.parse::<GroupName>() {
            return Err(invalid(format!("{name:?} is not a valid group name: {why}")));
        }
        let timeouts = [
            ("session_timeout", self.session_timeout, SESSION_TIMEOUT_RANGE),
            ("rebalance_timeout", self.rebalance_timeout, REBALANCE_TIMEOUT_RANGE),
        ];
        for (what, value, (least, most)) in timeouts {
            if value < least || value > most {
                return Err(invalid(format!("{what}={value:?} must be between {least:?} and {most:?}")));
            }
        }
        if self.auto_commit.is_some_and(|every| every.is_zero()) {
            return Err(invalid("auto_commit=0s would commit continuously: specify an interval, or None"));
        }
        if self.poll_timeout.is_some_and(|limit| limit.is_zero()) {
            return Err(invalid("poll_timeout=0s would expire at once: specify a duration, or None"));
        }
        Ok(())
    }
}

impl From<&str> for GroupConfig {
    fn from(name: &str) -> Self {
        GroupConfig::new(name)
    }
}

impl From<String> for GroupConfig {
    fn from(name: String) -> Self {
        GroupConfig::new(name)
    }
}

/// The strategy by which a group assigns partitions to its members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Assignor {
    /// Evenly, with as few changes as possible. This is the default of a group.
    Sticky,
    /// Like `Sticky`, but the partitions of each topic are also spread evenly.
    Uniform,
    /// Each member gets the same range of partitions of every topic, so that records with the same key stay together.
    Range,
}

impl Assignor {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Assignor::Sticky => "sticky",
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }
}

/// The topics that a member of a group reads: by name, by a pattern, or both. They need not exist yet: topics that are created
/// later are added automatically.
///
/// ```
/// use caudal_client::Subscription;
/// let by_name: Subscription = ["orders", "returns"].into();
/// let by_pattern = Subscription::matching("orders-[a-z]+");
/// assert_ne!(by_name, by_pattern);
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subscription {
    /// Topics by name.
    pub topics: BTreeSet<String>,
    /// All topics whose entire name matches this pattern, in RE2 syntax; empty for no pattern.
    pub pattern: String,
}

impl Subscription {
    /// All topics whose entire name matches a pattern, in RE2 syntax.
    pub fn matching(pattern: impl Into<String>) -> Self {
        Subscription { topics: BTreeSet::new(), pattern: pattern.into() }
    }

    /// Whether it contains neither a name nor a pattern.
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.pattern.is_empty()
    }

    pub(crate) fn wire(&self) -> wire::Subscription {
        wire::Subscription { topics: self.topics.iter().cloned().collect(), pattern: self.pattern.clone() }
    }
}

impl<T: Into<String>> FromIterator<T> for Subscription {
    fn from_iter<I: IntoIterator<Item = T>>(topics: I) -> Self {
        Subscription { topics: topics.into_iter().map(Into::into).collect(), pattern: String::new() }
    }
}

impl<T: Into<String>, const N: usize> From<[T; N]> for Subscription {
    fn from(topics: [T; N]) -> Self {
        topics.into_iter().collect()
    }
}

impl<T: Into<String>> From<Vec<T>> for Subscription {
    fn from(topics: Vec<T>) -> Self {
        topics.into_iter().collect()
    }
}

/// An offset to commit: where the group continues in a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewOffset {
    /// The topic's name.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The next record to handle: the offset of the last handled record + 1.
    pub offset: i64,
    /// The epoch of the leader that appended the last handled record, if it is known.
    pub leader_epoch: Option<i32>,
    /// Any text of the application, at most 4,096 bytes. It is returned together with the offset.
    pub metadata: String,
}

impl NewOffset {
    /// The group continues at `offset`.
    pub fn new(topic: impl Into<String>, partition: i32, offset: i64) -> Self {
        NewOffset { topic: topic.into(), partition, offset, leader_epoch: None, metadata: String::new() }
    }

    /// This record and all earlier ones in its partition are handled.
    pub fn after(record: &Record) -> Self {
        let offset = NewOffset::new(&*record.topic, record.partition, record.offset + 1);
        NewOffset { leader_epoch: Some(record.leader_epoch), ..offset }
    }

    /// Adds a text of the application.
    pub fn metadata(self, metadata: impl Into<String>) -> Self {
        NewOffset { metadata: metadata.into(), ..self }
    }
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Invalid, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_outside_their_range_are_refused_by_name() {
        let second = Duration::from_secs(1);
        let refused = |config: GroupConfig, says: &str| {
            let error = config.check().unwrap_err();
            assert!(error.kind() == ErrorKind::Invalid && error.message().contains(says), "{error}");
        };
        assert!(GroupConfig::new("billing").check().is_ok());
        refused(GroupConfig::new(""), "not a valid group name");
        refused(GroupConfig::new("a\nb"), "control");
        refused(GroupConfig::new("g").session_timeout(second / 2), "session_timeout");
        refused(GroupConfig::new("g").rebalance_timeout(second * 4000), "rebalance_timeout");
        refused(GroupConfig::new("g").auto_commit(Some(Duration::ZERO)), "auto_commit");
        refused(GroupConfig::new("g").poll_timeout(Duration::ZERO), "poll_timeout");
    }
}
