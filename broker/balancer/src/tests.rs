//! The reconciler against a catalog, with ideal Raft groups. The simulator (`tests/sim/self_healing`) has real ones.

mod balancing;
mod repair;
mod slow_targets;

use std::collections::BTreeMap;

use caudal_broker_base::ids::{PartitionId, ReplicaId, TopicId};
use caudal_broker_state::{
    BalancerChange, BalancerCommand, BalancerMode, LEVEL, NewMember, Reply, TopicSpec,
};
use uuid::Uuid;

use super::*;

const TOPIC: TopicId = TopicId(Uuid::from_u128(77));
const MIB: u64 = 1 << 20;

#[derive(Default)]
struct World {
    catalog: Catalog,
    reconciler: Reconciler,
    groups: Groups,
    now_ms: u64,
    down: BTreeSet<NodeId>,
    /// The size of each partition, and what else is on each disk of 100 GiB.
    bytes: u64,
    other_bytes: BTreeMap<i32, u64>,
    is_copying: bool,
    /// If set, the size of each new replica, which is behind.
    copied_bytes: Option<u64>,
    finished: usize,
}

/// The voters of each partition, and those that are behind.
#[derive(Default)]
struct Groups(BTreeMap<PartitionId, (Vec<u64>, Vec<u64>)>);

impl Cluster for Groups {
    fn leader(&self, id: PartitionId) -> Option<Leader<'_>> {
        self.0.get(&id).map(|(voters, behind)| Leader { voters, behind })
    }

    fn lost_replica(&self, _: PartitionId) -> Option<ReplicaId> {
        None
    }

    fn votes_in_control(&self, _: NodeId) -> bool {
        false
    }

    fn replica_limit(&self) -> u64 {
        u64::MAX
    }
}

impl World {
    /// Brokers in these racks, with a topic whose partitions are on the first three.
    fn new(racks: &[&str], partitions: i32) -> World {
        let mut world = World { bytes: MIB, ..World::default() };
        (1..).zip(racks).for_each(|(host, rack)| world.join(host, rack));
        world.apply(Command::UseLevel(LEVEL));
        let nodes = |at: i32| (at..at + 3).map(|node| NodeId(node % 3 + 1)).collect();
        let partitions = (0..partitions).map(nodes).collect();
        let topic = TopicSpec {
            id: TOPIC,
            name: "t".into(),
            partitions,
            pinned: false,
            has_default_replicas: false,
            rejects_collision: false,
            values: Default::default(),
        };
        world.apply(Command::CreateTopics { topics: vec![topic], if_not_exists: false });
        world
    }

    fn in_mode(mode: BalancerMode, racks: &[&str], partitions: i32) -> World {
        let mut world = World::new(racks, partitions);
        world.configure(BalancerChange {
            mode: Some(mode),
            dead_after_ms: Some(100_000),
            ..Default::default()
        });
        world
    }

    fn configure(&mut self, change: BalancerChange) {
        self.apply(Command::Balancer(BalancerCommand::Configure(change)));
    }

    fn join(&mut self, host: i32, rack: &str) {
        self.apply(Command::RegisterNode(NewMember {
            uuid: Uuid::from_u128(self.catalog.next_node().0 as u128),
            address: format!("host{host}:7171"),
            peer_address: format!("host{host}:7172"),
            rack: Some(rack.to_owned()).filter(|rack| !rack.is_empty()),
            name: None,
            level: LEVEL,
        }));
    }

    fn remove(&mut self, node: i32) {
        self.apply(Command::RemoveNode { node: NodeId(node) });
    }

    fn set_down(&mut self, nodes: &[i32]) {
        self.down = nodes.iter().copied().map(NodeId).collect();
    }

    fn apply(&mut self, command: Command) {
        let reply = self.catalog.apply(command.clone()).0;
        assert!(!matches!(reply, Reply::Done(Err(_))), "{command:?}: {reply:?}");
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.observe();
            for _ in 0..4 {
                self.now_ms += 250;
                for command in self.reconciler.step(&self.catalog, &self.groups, self.now_ms) {
                    self.apply(command);
                }
            }
            let is_ready = |id: &PartitionId| {
                !self.is_copying
                    && self
                        .catalog
                        .placement_of(*id)
                        .unwrap()
                        .wanted()
                        .iter()
                        .all(|it| !self.down.contains(&it.0))
            };
            for partition in self.catalog.moving().filter(is_ready).collect::<Vec<_>>() {
                let replicas =
                    self.catalog.placement_of(partition).unwrap().wanted().iter().map(|it| it.1).collect();
                self.apply(Command::FinishMove { partition, replicas });
                self.finished += 1;
            }
        }
    }

    fn observe(&mut self) {
        self.reconciler.note_brokers(&self.catalog, &self.down, self.now_ms);
        for (id, placement) in self.catalog.placements_from(None) {
            let behind = placement.all().filter(|it| {
                self.down.contains(&it.0) || (self.copied_bytes.is_some() && !placement.replicas.contains(it))
            });
            let behind = behind.map(|it| it.1.0).collect();
            self.groups.0.insert(id, (placement.replicas.iter().map(|it| it.1.0).collect(), behind));
        }
        for node in self.catalog.members().map(|it| it.id).filter(|_| self.now_ms.is_multiple_of(5000)) {
            let here = self
                .catalog
                .placements_from(None)
                .filter(|(_, it)| it.replicas.iter().any(|it| it.0 == node));
            let mut replicas: Vec<_> = here.map(|(id, _)| (id, self.bytes)).collect();
            let used = replicas.len() as u64 * self.bytes + self.other_bytes.get(&node.0).unwrap_or(&0);
            for (id, placement) in self.catalog.placements_from(None) {
                if placement.wanted().iter().any(|it| it.0 == node && !placement.replicas.contains(it)) {
                    replicas.extend(self.copied_bytes.map(|bytes| (id, bytes)));
                }
            }
            self.reconciler.note_usage(
                node,
                Usage { disk: Some(Disk { capacity: 100 << 30, used }), replicas },
                self.now_ms,
            );
        }
    }

    /// How many targets include each member.
    fn counts(&self) -> Vec<usize> {
        let count = |node| {
            self.catalog
                .placements_from(None)
                .filter(|(_, it)| it.wanted().iter().any(|it| it.0 == node))
                .count()
        };
        self.catalog.members().map(|member| count(member.id)).collect()
    }

    fn causes(&self) -> Vec<Cause> {
        self.reconciler.status().unwrap().waits.iter().map(|wait| wait.cause).collect()
    }
}
