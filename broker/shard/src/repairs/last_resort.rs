//! Searches the discarded logs of all replicas for entries that no current log has.
//!
//! They come last, because they may hold another history. A replica whose discarded logs are being searched counts as silent, so
//! nothing is given up before it has responded.

use std::io;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, PartitionId, ReplicaId, Term};
use caudal_broker_base::mark;
use caudal_broker_log::{DiscardedLoan, DiscardedLogs};
use caudal_broker_node::{LogEvent, Now};
use caudal_proto::peer::{self, Lack, RepairResponse};

use super::Waits;
use super::fetching::Fetch;
use super::lending::entry_to_peer;
use super::verdict::Responses;
use crate::Shard;
use crate::discards::Available;
use crate::limits::{PEER_MESSAGE_BYTES_MAX, REPAIR_ANSWER_TICKS};
use crate::reading::Work;

/// The state of the search for the first entry of a fetch.
#[derive(Default)]
pub(super) struct LastResort {
    /// The responses about the current logs of the replicas that are being searched.
    suspended: Responses,
    own: OwnLogs,
}

#[derive(Default, PartialEq, Eq)]
enum OwnLogs {
    #[default]
    NotSearched,
    Searching,
    Searched,
}

impl Fetch {
    /// Handles a response about discarded logs that has no usable entry.
    pub(super) fn note_discarded_lack(&mut self, from: ReplicaId, response: &RepairResponse) {
        // They may have a later entry, which must not be given up together with this one.
        if response.lack() == Lack::Damaged {
            self.run.1 = Index(response.damaged_to).clamp(self.run.0, self.run.1);
        }
        if let Some(earlier) = self.last_resort.suspended.remove(&from) {
            self.responses.insert(from, RepairResponse { has_discarded: false, ..earlier });
        }
    }
}

impl Shard {
    /// Called when every replica has been asked about its current log. Returns whether the fetch waits for discarded logs.
    pub(super) fn search_discarded(&mut self, now: Now, partition: PartitionId) -> bool {
        let Some(open) = self.logs.get(&partition) else { return false };
        let Some((_, Waits::Entries(fetch))) = &mut self.repairs.state(partition).running else {
            return false;
        };
        let wanted = peer::Entries { discarded: true, ..fetch.wanted(&open.log, fetch.run.1) };

        match (&fetch.last_resort.own, self.discards.available(partition)) {
            (OwnLogs::Searching, _) | (OwnLogs::NotSearched, Available::Unknown) => return true,
            (OwnLogs::NotSearched, Available::Logs(logs)) => {
                fetch.last_resort.own = OwnLogs::Searching;
                let to = ReplicaId(open.meta.replica_id);
                self.work_on(partition, Work::LendDiscarded { to, wanted, logs });
                return true;
            }
            (OwnLogs::NotSearched, Available::None) | (OwnLogs::Searched, _) => {}
        }

        let next = fetch.responses.iter().find(|(_, response)| response.has_discarded);
        let Some(to) = next.map(|(replica, _)| *replica) else { return false };
        fetch.last_resort.suspended.extend(fetch.responses.remove_entry(&to));
        fetch.asked.push(to);
        fetch.due = self.ticks + REPAIR_ANSWER_TICKS;
        let message = Box::new(peer::Message { wanted: Some(wanted), ..peer::Message::default() });
        self.log_event(now, partition, LogEvent::RepairMessage { to, message });
        true
    }

    /// Handles the result for this replica's own discarded logs. Without one, the next pass searches them again.
    pub(super) fn own_discarded_searched(
        &mut self,
        now: Now,
        partition: PartitionId,
        (own, wanted): (ReplicaId, peer::Entries),
        message: Option<Box<peer::Message>>,
    ) {
        let Some((_, Waits::Entries(fetch))) = &mut self.repairs.state(partition).running else { return };
        if fetch.request != wanted.request {
            return;
        }
        let Some(message) = message else {
            fetch.last_resort.own = OwnLogs::NotSearched;
            return;
        };

        fetch.last_resort.own = OwnLogs::Searched;
        fetch.asked.push(own);
        self.fetched(now, partition, peer::Message { from: own.0, ..*message });
    }
}

/// The response to a request for entries of discarded logs.
pub(crate) fn lend_discarded(
    logs: &Arc<DiscardedLogs>,
    wanted: peer::Entries,
) -> io::Result<Box<peer::Message>> {
    let mut message = peer::Message::default();
    let mut response =
        RepairResponse { request: wanted.request, discarded: true, ..RepairResponse::default() };
    let range = (Index(wanted.first), Index(wanted.last));
    match logs.lend(range, Term(wanted.later_term), PEER_MESSAGE_BYTES_MAX as usize)? {
        DiscardedLoan::Entries { prev, entries, shared_to } => {
            mark!("discarded: entries are lent");
            message.prev = Some(prev);
            message.lent = entries.iter().map(entry_to_peer).collect();
            response.shared_to = shared_to.0;
        }
        DiscardedLoan::LacksTo(index) => {
            message.lacks = wanted.first;
            response.set_lack(Lack::Damaged);
            response.damaged_to = index.0;
        }
    }
    message.repair = Some(Box::new(response));
    Ok(Box::new(message))
}
