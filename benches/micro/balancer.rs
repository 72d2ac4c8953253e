//! The reconciler alone, with 100 brokers and 100,000 partitions: its time until the first moves, and its slices.

#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "it times single calls, and prints the results"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use caudal_broker::ids::{NodeId, PartitionId, ReplicaId, TopicId};
use caudal_broker::node::balancer::limits::STABLE_MS;
use caudal_broker::node::balancer::{Cluster, Disk, Leader, Reconciler, Usage};
use caudal_broker::state::{Catalog, Command, LEVEL, NewMember, TopicSpec};
use uuid::Uuid;

/// The voters of each partition, all in sync.
struct Voters(BTreeMap<PartitionId, Vec<u64>>);

impl Cluster for Voters {
    fn leader(&self, id: PartitionId) -> Option<Leader<'_>> {
        self.0.get(&id).map(|voters| Leader { voters, behind: &[] })
    }

    fn lost_replica(&self, _: PartitionId) -> Option<ReplicaId> {
        None
    }

    fn votes_in_control(&self, _: NodeId) -> bool {
        true
    }

    fn replica_limit(&self) -> u64 {
        u64::MAX
    }
}

/// Three racks; the last ten brokers are empty.
fn catalog() -> Catalog {
    let member = |number: u128| NewMember {
        uuid: Uuid::from_u128(number),
        address: format!("host{number}:7171"),
        peer_address: format!("host{number}:7172"),
        rack: Some((number % 3).to_string()),
        name: None,
        level: LEVEL,
    };
    let nodes =
        |at: i32| [0, 1 + 3 * (at % 7), 2 + 3 * (at % 11)].map(|step| NodeId((at + step) % 90 + 1)).to_vec();
    let topic = |number: i32| TopicSpec {
        id: TopicId(Uuid::from_u128(1000 + number as u128)),
        name: format!("t{number}"),
        partitions: (number * 100..).take(100).map(nodes).collect(),
        pinned: false,
        has_default_replicas: false,
        rejects_collision: false,
        values: Default::default(),
    };
    let mut catalog = Catalog::default();
    catalog.apply(Command::Found { members: (1..=100).map(member).collect() });
    catalog.apply(Command::CreateTopics { topics: (0..1000).map(topic).collect(), if_not_exists: false });
    assert_eq!(catalog.placements_from(None).count(), 100_000);
    catalog
}

fn measure(name: &str, catalog: &Catalog) {
    let (mut reconciler, mut voters) = (Reconciler::default(), Voters(BTreeMap::new()));
    let mut sizes = BTreeMap::<NodeId, Vec<(PartitionId, u64)>>::new();
    for (at, (id, placement)) in (0u64..).zip(catalog.placements_from(None)) {
        voters.0.insert(id, placement.all().map(|(_, replica)| replica.0).collect());
        placement.all().for_each(|(node, _)| {
            sizes.entry(node).or_default().push((id, (at * 7919 % 1000).pow(2) * 1000))
        });
    }
    reconciler.note_brokers(catalog, &BTreeSet::new(), 0);
    for member in catalog.members() {
        let replicas = sizes.remove(&member.id).unwrap_or_default();
        let disk = Some(Disk { capacity: 4 << 40, used: replicas.iter().map(|(_, bytes)| bytes).sum() });
        reconciler.note_usage(member.id, Usage { disk, replicas }, 0);
    }
    let (mut slices, mut now_ms) = (Vec::new(), 0);
    while reconciler.status().is_none_or(|status| status.queued_moves == 0) {
        // The minute in which balancing waits is skipped.
        now_ms += if reconciler.status().is_some() && now_ms < STABLE_MS { STABLE_MS } else { 100 };
        let began = Instant::now();
        reconciler.step(catalog, &voters, now_ms);
        slices.push(began.elapsed());
        assert!(slices.len() < 100_000, "no move is planned");
    }
    slices.sort();
    let (total, count) = (slices.iter().sum::<Duration>(), slices.len());
    println!(
        "{name}: {total:.1?} in {count} slices; p99 {:.1?}, longest {:.1?}",
        slices[count * 99 / 100],
        slices[count - 1]
    );
}

fn main() {
    let mut catalog = catalog();
    measure("ten new brokers", &catalog);
    for node in 1..=10 {
        catalog.apply(Command::RemoveNode { node: NodeId(node) });
    }
    measure("ten removed brokers", &catalog);
}
