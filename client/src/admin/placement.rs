//! Where partitions are, why they move, and their pins.

use caudal_proto::{methods, v1 as wire};

use super::cluster::non_empty;
use super::named_enum::named_enum;
use crate::admin::Admin;
use crate::error::Error;

/// A partition, and the state of its replicas according to the last report of its leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionState {
    /// Its topic's name.
    pub topic: String,
    /// The partition number.
    pub partition: i32,
    /// Its leader, if there is one.
    pub leader_node: Option<i32>,
    /// The leader's epoch.
    pub leader_epoch: i32,
    /// Its replicas. The first one is the preferred leader.
    pub replicas: Vec<ReplicaState>,
    /// The first offset that readers may not see.
    pub high_watermark: i64,
    /// The size of the replica on the broker that responded; 0 if it has none.
    pub bytes: u64,
    /// The brokers to which its replicas are moving; empty if it does not move.
    pub moving_to: Vec<i32>,
    /// Why it moves.
    pub move_reason: Option<MoveReason>,
    /// The rate limit of its move, if a client has set one.
    pub move_bytes_per_second: Option<u64>,
    /// What automatic balancing leaves alone.
    pub pin: Option<Pin>,
    /// Why it accepts no writes on the broker that responded; empty if it does.
    pub closed: String,
}

impl PartitionState {
    /// Whether it moves only for automatic balancing. It then stays fully replicated, and `replicas` omits the additional ones.
    pub fn is_balancing(&self) -> bool {
        matches!(self.move_reason, Some(MoveReason::Disk | MoveReason::Rack | MoveReason::Balance))
    }
}

/// A replica of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaState {
    /// The broker that has it.
    pub node_id: i32,
    /// Its id, which is never used again.
    pub replica_id: u64,
    /// Whether it votes.
    pub voter: bool,
    /// Whether it has everything that was committed a moment ago.
    pub in_step: bool,
}

named_enum! {
    /// Why a partition moves.
    MoveReason {
        /// A client has requested the move.
        Manual = "manual",
        /// A new broker takes over the replicas of the one that it replaces.
        Takeover = "takeover",
        /// A lost replica is recreated.
        Repair = "repair",
        /// A broker is being removed.
        Removal = "removal",
        /// A disk is too full.
        Disk = "disk",
        /// The replicas are spread across racks.
        Rack = "rack",
        /// The brokers' loads differ.
        Balance = "balance",
    }
}

named_enum! {
    /// The part of a partition that automatic balancing leaves alone.
    Pin {
        /// Its preferred leader.
        Leader = "leader",
        /// All its replicas.
        Replicas = "replicas",
    }
}

/// The partitions to list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PartitionScope<'a> {
    /// Those of all topics, including internal ones.
    All,
    /// Those of all topics except internal ones.
    UserTopics,
    /// The same, from the broker at this address. Each broker knows only the sizes of its own replicas.
    UserTopicsAt(&'a str),
    /// Those of one topic.
    Topic(&'a str),
}

/// The partitions to pin or unpin. Those that are created later are not affected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PinScope<'a> {
    /// Those of all topics.
    All,
    /// Those of one topic.
    Topic(&'a str),
    /// One partition of a topic.
    Partition(&'a str, i32),
}

impl Admin {
    /// Where partitions are, with their moves and pins.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn partition_states(&self, scope: PartitionScope<'_>) -> Result<Vec<PartitionState>, Error> {
        let mut request = wire::ListPartitionsRequest::default();
        let mut address = None;
        match scope {
            PartitionScope::All => request.internal = true,
            PartitionScope::UserTopics => {}
            PartitionScope::UserTopicsAt(broker) => address = Some(broker),
            PartitionScope::Topic(topic) => topic.clone_into(&mut request.topic),
        }
        let response = self.call_broker(address, methods::LIST_PARTITIONS, request).await?;
        Ok(response.partitions.into_iter().map(state).collect())
    }

    /// Excludes partitions from automatic balancing; they are still repaired.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn pin_partitions(&self, scope: PinScope<'_>) -> Result<(), Error> {
        let request = wire::PinPartitionsRequest { pinned: true, ..request(scope) };
        self.client().call(methods::PIN_PARTITIONS, request).await.map(drop)
    }

    /// Lets automatic balancing move these partitions again.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn unpin_partitions(&self, scope: PinScope<'_>) -> Result<(), Error> {
        self.client().call(methods::PIN_PARTITIONS, request(scope)).await.map(drop)
    }
}

fn request(scope: PinScope<'_>) -> wire::PinPartitionsRequest {
    let (topic, partition) = match scope {
        PinScope::All => (None, None),
        PinScope::Topic(topic) => (Some(topic.to_owned()), None),
        PinScope::Partition(topic, partition) => (Some(topic.to_owned()), Some(partition)),
    };
    wire::PinPartitionsRequest { topic, partition, ..Default::default() }
}

fn state(state: wire::PartitionState) -> PartitionState {
    let replicas = state.replicas.into_iter().map(|replica| ReplicaState {
        node_id: replica.node_id,
        replica_id: replica.replica_id,
        voter: replica.voter,
        in_step: replica.in_step,
    });
    PartitionState {
        topic: state.topic,
        partition: state.partition,
        leader_node: state.leader_node,
        leader_epoch: state.leader_epoch,
        replicas: replicas.collect(),
        high_watermark: state.high_watermark,
        bytes: state.bytes.unwrap_or_default(),
        // A broker sets one of the two, depending on the reason.
        moving_to: [state.moving_to, state.balancing_to].concat(),
        move_reason: non_empty(state.move_reason).as_deref().map(MoveReason::from_name),
        move_bytes_per_second: state.move_bytes_per_second,
        pin: non_empty(state.pin).as_deref().map(Pin::from_name),
        closed: state.closed,
    }
}
