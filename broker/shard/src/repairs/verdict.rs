//! Decides what follows if no responding replica can send a damaged entry.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Index, ReplicaId};
use caudal_broker_log::{PartitionMeta, Voters};
use caudal_broker_node::RepairPeers;
use caudal_broker_node::consensus::voters_from_peer;
use caudal_proto::peer::{Lack, RepairResponse};

pub(super) type Responses = BTreeMap<ReplicaId, RepairResponse>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The others are an intact majority, so they have everything that is committed.
    Replace,
    Wait(Wait),
}

/// Why a repair waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    /// A majority never had the entry, so it is not committed. This replica is replaced once those replicas are intact.
    Uncommitted,
    /// A broker is down, or the catalog has not caught up.
    BrokerDown,
    /// This replica has not said whether it has the entry.
    Silent(ReplicaId),
    /// This replica has deleted the entry, but its log start cannot be adopted.
    Deleted(ReplicaId),
    /// Every replica lacks the entry. Only a recovery can give it up.
    Missing,
    /// The repair cannot begin: this leader cannot commit the rest of the segment before a follower has the entry.
    Stalled,
}

/// The first row of the table that applies to the entry at `index`.
pub(super) fn verdict(
    meta: &PartitionMeta,
    peers: &RepairPeers,
    responses: &Responses,
    index: Index,
) -> Verdict {
    let voters = newest_voters(meta, responses);
    let never_had =
        |_, response: &RepairResponse| response.lack() == Lack::NotReached && response.certain_end;
    let table = [
        is_intact_majority(meta, responses, |_| true).then_some(Verdict::Replace),
        is_majority(&voters, responses, never_had).then_some(Verdict::Wait(Wait::Uncommitted)),
        (!peers.is_complete()).then_some(Verdict::Wait(Wait::BrokerDown)),
        peers.up.iter().find_map(|replica| doubt(*replica, responses, index)).map(Verdict::Wait),
    ];
    table.into_iter().flatten().next().unwrap_or(Verdict::Wait(Wait::Missing))
}

/// `None` if a replica has confirmed that it lacks an entry.
fn doubt(replica: ReplicaId, responses: &Responses, index: Index) -> Option<Wait> {
    let Some(response) = responses.get(&replica) else { return Some(Wait::Silent(replica)) };
    match response.lack() {
        Lack::Damaged if response.damaged_to >= index.0 => None,
        Lack::NotReached => None,
        Lack::Deleted => Some(Wait::Deleted(replica)),
        Lack::Damaged | Lack::Unspecified => Some(Wait::Silent(replica)),
    }
}

/// Whether the other replicas that are intact and that count are a majority of the voters.
pub(super) fn is_intact_majority(
    meta: &PartitionMeta,
    responses: &Responses,
    counts: impl Fn(ReplicaId) -> bool,
) -> bool {
    is_majority(&newest_voters(meta, responses), responses, |replica, response| {
        response.intact && counts(replica)
    })
}

fn newest_voters(meta: &PartitionMeta, responses: &Responses) -> Voters {
    let newer =
        responses.values().filter(|it| it.voters_index > meta.applied).max_by_key(|it| it.voters_index);
    newer
        .and_then(|it| it.voters.clone())
        .map(voters_from_peer)
        .or_else(|| meta.voters.clone())
        .unwrap_or_default()
}

/// A joint configuration needs a majority of both halves.
fn is_majority(
    voters: &Voters,
    responses: &Responses,
    counts: impl Fn(ReplicaId, &RepairResponse) -> bool,
) -> bool {
    let has_majority = |half: &[u64]| {
        let replicas = half.iter().map(|id| ReplicaId(*id));
        let counted = replicas.filter(|id| responses.get(id).is_some_and(|response| counts(*id, response)));
        2 * counted.count() > half.len()
    };
    has_majority(&voters.voters)
        && (voters.voters_outgoing.is_empty() || has_majority(&voters.voters_outgoing))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(lack: Lack) -> RepairResponse {
        let intact = lack != Lack::Damaged;
        let known = RepairResponse { intact, certain_end: true, voters_index: 10, ..Default::default() };
        RepairResponse { lack: lack.into(), damaged_to: 35, ..known }
    }

    /// The verdict of replica 1 on entry 31, if replicas 2 and 3 respond like this.
    fn judge(responses: &[RepairResponse], is_complete: bool) -> Verdict {
        let voters = Voters { voters: vec![1, 2, 3], ..Voters::default() };
        let meta = PartitionMeta { replica_id: 1, applied: 10, voters: Some(voters), ..Default::default() };
        let peers = RepairPeers {
            up: vec![ReplicaId(2), ReplicaId(3)],
            is_any_down: !is_complete,
            is_current: true,
            ..RepairPeers::default()
        };
        let responses = peers.up.iter().copied().zip(responses.iter().cloned()).collect();
        verdict(&meta, &peers, &responses, Index(31))
    }

    #[test]
    fn only_entries_that_every_replica_lacks_are_missing() {
        let all = [response(Lack::Damaged), response(Lack::NotReached)];
        assert_eq!(judge(&all, true), Verdict::Wait(Wait::Missing));
        assert_eq!(judge(&all, false), Verdict::Wait(Wait::BrokerDown), "there may be another replica");
        assert_eq!(judge(&all[..1], true), Verdict::Wait(Wait::Silent(ReplicaId(3))));
        for (lack, wait) in
            [(Lack::Deleted, Wait::Deleted(ReplicaId(3))), (Lack::Unspecified, Wait::Silent(ReplicaId(3)))]
        {
            assert_eq!(judge(&[response(Lack::Damaged), response(lack)], true), Verdict::Wait(wait));
        }
    }

    #[test]
    fn only_an_intact_majority_replaces_a_replica() {
        let behind = response(Lack::NotReached);
        assert_eq!(judge(&[behind.clone(), response(Lack::Unspecified)], true), Verdict::Replace);
        let damaged_elsewhere = RepairResponse { intact: false, ..behind.clone() };
        assert_eq!(judge(&[behind, damaged_elsewhere], true), Verdict::Wait(Wait::Uncommitted));
    }
}
