//! The balancer as operators see it: its status, its settings, and why it waits.

mod requests;
mod status;
pub mod waits;

use caudal_broker_base::ids::{NodeId, ReplicaId};
use caudal_broker_state::{BalancerMode, MoveReason, PartitionPlacement};
use caudal_proto::peer::PartitionStatus;

pub(super) use self::requests::audit_text;

pub fn mode_name(mode: BalancerMode) -> &'static str {
    match mode {
        BalancerMode::Manual => "manual",
        BalancerMode::Repair => "repair",
        BalancerMode::Full => "full",
    }
}

pub fn reason_name(reason: MoveReason) -> &'static str {
    match reason {
        MoveReason::Manual => "manual",
        MoveReason::Takeover => "takeover",
        MoveReason::Repair => "repair",
        MoveReason::Removal => "removal",
        MoveReason::Disk => "disk",
        MoveReason::Rack => "rack",
        MoveReason::Balance => "balance",
    }
}

/// The replicas by which a partition's health is judged. Automatic balancing adds replicas that are still being copied or no
/// longer vote; they are left out as long as the partition is fully replicated without them.
pub fn required_replicas(
    placement: &PartitionPlacement,
    status: Option<&PartitionStatus>,
) -> Vec<(NodeId, ReplicaId)> {
    let mut replicas: Vec<_> = placement.all().collect();
    if placement.reason.is_balancing() {
        let voters = status.and_then(|status| status.voters.as_ref());
        let importance = |(_, replica): &(NodeId, ReplicaId)| {
            (
                status.is_some_and(|it| it.leader == replica.0),
                voters.is_some_and(|it| it.voters.contains(&replica.0)),
            )
        };
        let mut ranked = replicas.clone();
        ranked.sort_by_key(|replica| std::cmp::Reverse(importance(replica)));
        ranked.truncate(placement.replicas.len());
        replicas.retain(|replica| ranked.contains(replica));
    }
    replicas
}

#[cfg(test)]
mod tests {
    use caudal_proto::peer::Voters;

    use super::*;

    #[test]
    fn only_the_surplus_replicas_of_a_balancing_move_are_left_out() {
        let on = |nodes: [u8; 3]| nodes.map(|it| (NodeId(it.into()), ReplicaId(it.into()))).to_vec();
        for (reason, leader, voters, expected) in [
            (MoveReason::Balance, 1, &[1, 2, 3][..], &[1, 2, 3][..]),
            (MoveReason::Balance, 4, &[1, 2, 3, 4], &[1, 2, 4]),
            (MoveReason::Disk, 2, &[2, 3, 4], &[2, 3, 4]),
            (MoveReason::Rack, 2, &[2, 3], &[1, 2, 3]),
            (MoveReason::Repair, 1, &[1, 2, 3], &[1, 2, 3, 4]),
        ] {
            let placement = PartitionPlacement {
                moving: Some(on([4, 2, 3])),
                reason,
                ..PartitionPlacement::new(on([1, 2, 3]))
            };
            let voters = Some(Voters { voters: voters.to_vec(), ..Voters::default() });
            let status = PartitionStatus { leader, voters, ..PartitionStatus::default() };
            let nodes: Vec<i32> =
                required_replicas(&placement, Some(&status)).iter().map(|(node, _)| node.0).collect();
            assert_eq!(nodes, expected, "{status:?}");
        }
    }
}
