//! Asks the other replicas to verify their logs, before this broker deletes its own copies of their records.

use std::collections::BTreeMap;

use caudal_broker_base::ids::ReplicaId;
use caudal_broker_log::PartitionMeta;
use caudal_broker_node::LogEvent;
use caudal_proto::peer::{self, Lack, Verification};

use super::verdict::{Responses, is_intact_majority};

/// Every log begins after this entry, so a request for it returns the log's start, in release 0.7.0 too.
const BEFORE_EVERY_LOG: u64 = 1;

pub(crate) struct PeerCheck {
    /// Identifies the requests.
    request: u64,
    /// The latest response of each other replica.
    responses: Responses,
    /// How far each has verified its log since a majority has been intact.
    verified: BTreeMap<ReplicaId, Verification>,
}

impl PeerCheck {
    pub(crate) fn new(request: u64) -> PeerCheck {
        PeerCheck { request, responses: Responses::new(), verified: BTreeMap::new() }
    }

    pub(super) fn responses(&self) -> &Responses {
        &self.responses
    }

    /// Called once a second. Returns whether a majority has verified its logs, and the next requests. Without `may_verify`, they
    /// only ask where the logs begin.
    pub(crate) fn advance(
        &mut self,
        meta: &PartitionMeta,
        peers: &[ReplicaId],
        may_verify: bool,
    ) -> (bool, Vec<LogEvent>) {
        self.responses.retain(|replica, _| peers.contains(replica));

        // Reading whole logs is useless without an intact majority, and the result must be recent when there is one again.
        let verifies = may_verify && is_intact_majority(meta, &self.responses, |_| true);
        if !verifies {
            self.verified.clear();
        }
        let has_verified = |replica| self.verified.get(&replica).is_some_and(|it| it.is_complete);
        let is_verified = is_intact_majority(meta, &self.responses, has_verified);

        let wanted = peer::Entries {
            first: BEFORE_EVERY_LOG,
            last: BEFORE_EVERY_LOG,
            request: self.request,
            ..peer::Entries::default()
        };
        let mut requests = Vec::new();
        for &to in peers {
            let progress = self.verified.get(&to).copied().unwrap_or_default();
            let verification = verifies.then(|| Box::new(progress));
            let message = peer::Message { wanted: Some(wanted), verification, ..peer::Message::default() };
            requests.push(LogEvent::RepairMessage { to, message: Box::new(message) });
        }
        (is_verified, requests)
    }

    /// Handles a response. Returns whether the message was one.
    pub(crate) fn note(&mut self, message: &peer::Message) -> bool {
        let Some(response) = message.repair.as_ref().filter(|it| it.request == self.request) else {
            return false;
        };
        let from = ReplicaId(message.from);
        if !response.intact || response.lack() != Lack::Deleted {
            self.verified.remove(&from);
        } else if let Some(progress) = &message.verification {
            self.verified.insert(from, **progress);
        }
        self.responses.insert(from, peer::RepairResponse::clone(response));
        true
    }
}
