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
    /// Every replica lacks the entries up to this one.
    LostTo(Index),
    Wait(Wait),
}

/// Why a repair waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    /// There is no other replica.
    Alone,
    /// A majority never had the entries, so they are not committed. This replica is replaced once those replicas are intact.
    Uncommitted,
    /// A broker is down, or the catalog has not caught up.
    BrokerDown,
    /// This replica has not said whether it has the entries.
    Silent(ReplicaId),
    /// This replica has deleted the entries, but its log start cannot be adopted.
    Deleted(ReplicaId),
    /// Every replica lacks the entries, but they may include a change of the voters that this replica has not applied.
    NeededBy(ReplicaId),
}

/// The requested range includes both ends.
pub(super) fn verdict(
    meta: &PartitionMeta,
    peers: &RepairPeers,
    responses: &Responses,
    (first, mut last): (Index, Index),
) -> Verdict {
    let voters = newest_voters(meta, responses);
    let never_had =
        |_, response: &RepairResponse| response.lack() == Lack::NotReached && response.certain_end;
    let table = [
        is_intact_majority(meta, responses, |_| true).then_some(Verdict::Replace),
        meta.is_alone().then_some(Verdict::Wait(Wait::Alone)),
        is_majority(&voters, responses, never_had).then_some(Verdict::Wait(Wait::Uncommitted)),
        (!peers.is_complete()).then_some(Verdict::Wait(Wait::BrokerDown)),
        peers.up.iter().find_map(|replica| doubt(*replica, responses, first)).map(Verdict::Wait),
    ];
    if let Some(verdict) = table.into_iter().flatten().next() {
        return verdict;
    }

    let mut oldest_voters = (meta.applied, ReplicaId(meta.replica_id));
    for replica in &peers.up {
        let response = &responses[replica];
        if response.lack() == Lack::Damaged {
            last = last.min(Index(response.damaged_to));
        }
        // A replica without a log applies no change: it leaves, or begins with a snapshot.
        let knows_voters = response.voters.as_ref().is_some_and(|it| !it.voters.is_empty());
        if knows_voters || response.voters_index > 0 {
            oldest_voters = oldest_voters.min((response.voters_index, *replica));
        }
    }
    // Loss entries must not hide a change of the voters from a replica that has yet to apply it.
    let newest = with_newer_voters(meta, responses);
    let newest_voters = newest.map_or(meta.applied, |response| response.voters_index);
    if newest_voters >= first.0 && oldest_voters.0 < newest_voters.min(last.0) {
        return Verdict::Wait(Wait::NeededBy(oldest_voters.1));
    }
    Verdict::LostTo(last)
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

/// The response with the latest change of the voters, if this replica has not applied it.
fn with_newer_voters<'a>(meta: &PartitionMeta, responses: &'a Responses) -> Option<&'a RepairResponse> {
    responses.values().filter(|it| it.voters_index > meta.applied).max_by_key(|it| it.voters_index)
}

fn newest_voters(meta: &PartitionMeta, responses: &Responses) -> Voters {
    let newer = with_newer_voters(meta, responses).and_then(|it| it.voters.clone());
    newer.map(voters_from_peer).or_else(|| meta.voters.clone()).unwrap_or_default()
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

    /// The verdict of replica 1 on the entries 31 to 40, if replicas 2 and 3 respond like this.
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
        verdict(&meta, &peers, &responses, (Index(31), Index(40)))
    }

    #[test]
    fn only_entries_that_every_replica_lacks_are_lost() {
        let all = [response(Lack::Damaged), response(Lack::NotReached)];
        assert_eq!(judge(&all, true), Verdict::LostTo(Index(35)));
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

    #[test]
    fn a_change_of_the_voters_that_a_replica_needs_is_not_given_up() {
        let changed = RepairResponse { voters_index: 33, ..response(Lack::Damaged) };
        assert_eq!(
            judge(&[changed, response(Lack::NotReached)], true),
            Verdict::Wait(Wait::NeededBy(ReplicaId(1)))
        );
    }
}
