//! The queues of a coordinator partition, which share their names with its consumer groups.

use caudal_broker_base::refusal::GroupRefusal;
use caudal_broker_queues::{Command, Queues, Request};
use caudal_proto::name::GroupName;

use super::{GroupReply, GroupRequest, Groups};
use crate::transactions::TransactionRequest;

impl Groups {
    pub fn queues(&self) -> &Queues {
        &self.queues
    }

    pub(super) fn apply_to_queue(&mut self, command: Command) -> Result<GroupReply, GroupRefusal> {
        self.check_not_group(&command.request.queue)?;
        Ok(GroupReply::Queue(Box::new(self.queues.apply(command)?)))
    }

    /// See [`Queues::query`].
    pub fn query_queue(&self, request: &Request) -> Result<GroupReply, GroupRefusal> {
        self.check_not_group(&request.queue)?;
        Ok(GroupReply::Queue(Box::new(self.queues.query(request)?)))
    }

    fn check_not_group(&self, name: &str) -> Result<(), GroupRefusal> {
        match !self.queues.contains(name) && GroupName::new(name).is_ok_and(|name| self.group(&name).is_ok())
        {
            true => Err(GroupRefusal::IsGroup { group: name.to_owned() }),
            false => Ok(()),
        }
    }

    /// Rejects a consumer group's request that names a queue. If both were created at the same moment, both work.
    pub fn check_not_queue(&self, request: &GroupRequest) -> Result<(), GroupRefusal> {
        let name = match request.inner() {
            GroupRequest::Commit(commit) => Some(&commit.group),
            GroupRequest::Transaction(TransactionRequest::CommitOffsets(offsets)) => {
                Some(&offsets.commit.group)
            }
            GroupRequest::Seek { group, .. }
            | GroupRequest::Import { group, .. }
            | GroupRequest::Delete { group, .. }
            | GroupRequest::Describe(group) => Some(group),
            other => other.speaker().map(|(group, _)| group),
        };
        match name.filter(|name| self.queues.contains(name.as_str()) && self.group(name).is_err()) {
            Some(name) => Err(GroupRefusal::IsQueue { group: name.to_string() }),
            None => Ok(()),
        }
    }
}
