//! What members of classic groups read. They tell it to each other only: for their coordinator it is opaque bytes.

use std::collections::BTreeSet;

use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_state::{CONSUMER, GroupDescription, GroupKind, GroupReply, GroupRequest};
use caudal_kafka::messages::consumer_protocol::{self, Subscription};
use caudal_proto::name::GroupName;

use crate::RequestContext;
use crate::errors::mismatched_reply;

/// How many members a refusal names.
const MEMBERS_NAMED: usize = 3;

/// The topics that the members of a group read, if the coordinator itself does not know them.
#[derive(Debug)]
pub struct Read {
    group: GroupName,
    /// `None` if it may be any topic: what a member sends cannot be parsed.
    topics: Option<BTreeSet<String>>,
    members: String,
}

impl Read {
    fn of(group: GroupName, told: GroupDescription) -> Read {
        let members = told.members.iter().take(MEMBERS_NAMED).map(|member| &*member.member);
        let members = members.collect::<Vec<_>>().join(", ");
        if told.summary.kind != GroupKind::Classic {
            return Read { group, topics: Some(BTreeSet::new()), members };
        }
        let mut topics = Some(BTreeSet::new());
        for member in told.members {
            let read = consumer_protocol::read::<Subscription>(member.metadata).ok();
            let read = read.filter(|_| *told.summary.protocol_type == *CONSUMER);
            topics = topics.zip(read).map(|(mut topics, read)| {
                topics.extend(read.topics.iter().map(ToString::to_string));
                topics
            });
        }
        Read { group, topics, members }
    }

    /// Errors: a member of the group may read the topic.
    pub fn check(&self, topic: &str) -> Result<(), Refusal> {
        if self.topics.as_ref().is_some_and(|topics| !topics.contains(topic)) {
            return Ok(());
        }
        let (group, members) = (self.group.to_string(), self.members.clone());
        Err(GroupRefusal::NotEmpty { group, members }.into())
    }
}

impl RequestContext {
    /// The topics that the members of a classic group read. For other groups the coordinator itself knows them.
    ///
    /// # Errors
    /// The group is not known, or another broker coordinates it.
    pub async fn topics_read_by(&self, group: &GroupName) -> Result<Read, Refusal> {
        let _turn = self.describing.take(self.caller.address).await;
        match self.coordinate(group, GroupRequest::Describe(group.clone())).await? {
            GroupReply::Group(told) => Ok(Read::of(group.clone(), *told)),
            _ => Err(mismatched_reply()),
        }
    }
}
