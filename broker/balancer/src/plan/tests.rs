//! Examples and seeded properties of the planner.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const MIB: u64 = 1 << 20;

fn brokers(racks: &[&str]) -> Vec<Broker> {
    (1..).zip(racks).map(|(id, rack)| Broker { id, rack: (*rack).to_owned(), ..Broker::default() }).collect()
}

/// Partitions of these sizes with three replicas, placed in turn on the first `nodes` brokers.
fn placed(nodes: i32, sizes: impl IntoIterator<Item = u64>) -> Vec<Partition> {
    let replicas = |at: i32| (at..at + 3).map(|node| node % nodes + 1).collect();
    (0..)
        .zip(sizes)
        .map(|(at, bytes)| Partition { replicas: replicas(at), bytes, ..Partition::default() })
        .collect()
}

fn plan(brokers: &[Broker], partitions: &[Partition]) -> Vec<Vec<i32>> {
    super::plan(brokers, partitions, Goal::Requested)
}

fn rebalanced(brokers: &[Broker], partitions: &[Partition]) -> Vec<Partition> {
    let planned = partitions.iter().zip(plan(brokers, partitions));
    planned.map(|(partition, replicas)| Partition { replicas, ..partition.clone() }).collect()
}

/// The weight on each broker that is not draining, counting the first `replicas` of each partition.
fn loads(brokers: &[Broker], partitions: &[Partition], replicas: usize) -> Vec<u64> {
    let load = |broker: &Broker| {
        let here =
            partitions.iter().filter(|it| it.replicas.iter().take(replicas).any(|node| *node == broker.id));
        here.map(Partition::weight).sum()
    };
    brokers.iter().filter(|broker| !broker.is_draining).map(load).collect()
}

fn gap(loads: &[u64]) -> u64 {
    loads.iter().max().unwrap_or(&0) - loads.iter().min().unwrap_or(&0)
}

fn tenth_of_mean(loads: &[u64]) -> u64 {
    loads.iter().sum::<u64>() / loads.len() as u64 / 10
}

fn copied(before: &[Partition], after: &[Partition]) -> u64 {
    let new = |(before, after): (&Partition, &Partition)| {
        after.replicas.iter().filter(|node| !before.replicas.contains(node)).count() as u64 * after.weight()
    };
    before.iter().zip(after).map(new).sum()
}

#[test]
fn a_fourth_broker_gets_its_share_and_nothing_else_is_copied() {
    let brokers = brokers(&[""; 4]);
    for size in [0, 100 * MIB] {
        let before = placed(3, [size; 8]);
        let (after, weight) = (rebalanced(&brokers, &before), size.max(MIB));
        assert_eq!(loads(&brokers, &after, 3), [6 * weight; 4]);
        assert_eq!(loads(&brokers, &after, 1), [2 * weight; 4]);
        assert_eq!(copied(&before, &after), 6 * weight);
    }
}

#[test]
fn a_new_broker_gets_a_share_of_every_topic() {
    let after = rebalanced(&brokers(&[""; 4]), &placed(3, [0; 96]));
    for topic in after.chunks(24) {
        let held = topic.iter().filter(|it| it.replicas.contains(&4)).count();
        let led = topic.iter().filter(|it| it.replicas[0] == 4).count();
        assert!((14..=22).contains(&held) && (2..=10).contains(&led), "{held} replicas and {led} leaders");
    }
}

#[test]
fn sizes_count_and_not_the_number_of_replicas() {
    let single = |bytes| Partition { replicas: vec![1], bytes, ..Partition::default() };
    let planned = plan(&brokers(&[""; 2]), &[10, 30, 10, 10].map(|size| single(size * MIB)));
    assert_eq!(planned, [[1], [2], [1], [1]]);
}

#[test]
fn a_new_broker_is_filled_only_from_its_rack_if_each_rack_has_one_replica() {
    let brokers = brokers(&["a", "b", "c", "a"]);
    let after = rebalanced(&brokers, &placed(3, [MIB; 8]));
    assert_eq!(loads(&brokers, &after, 3), [4, 8, 8, 4].map(|count| count * MIB));
}

#[test]
fn leaders_are_balanced_without_copying() {
    let brokers = brokers(&[""; 3]);
    let before = vec![Partition { replicas: vec![1, 2, 3], bytes: MIB, ..Partition::default() }; 9];
    let after = rebalanced(&brokers, &before);
    assert_eq!((loads(&brokers, &after, 1), copied(&before, &after)), (vec![3 * MIB; 3], 0));
}

#[test]
fn a_large_cluster_is_balanced_with_little_more_copying_than_the_new_brokers_need() {
    let brokers = brokers(&["a", "b", "c"].repeat(5));
    let before = placed(12, (0..20_000u64).map(|at| (at * 7919 % 1000).pow(2) * 1000));
    let after = rebalanced(&brokers, &before);
    let (replicas, leaders) = (loads(&brokers, &after, 3), loads(&brokers, &after, 1));
    assert!(gap(&replicas) <= tenth_of_mean(&replicas), "{replicas:?}");
    assert!(gap(&leaders) <= tenth_of_mean(&leaders), "{leaders:?}");
    assert!(copied(&before, &after) <= replicas[12..].iter().sum::<u64>() * 101 / 100);
}

/// Up to eight brokers, and partitions of very different sizes, with one, three or five replicas.
fn cluster() -> impl Strategy<Value = (Vec<Broker>, Vec<Partition>)> {
    let broker = (prop::sample::select(vec!["", "a", "b", "c"]), prop::bool::weighted(0.1));
    prop::collection::vec(broker, 1..=8).prop_flat_map(|drawn| {
        let broker = |(id, (rack, is_draining)): (i32, (&str, bool))| Broker {
            id,
            rack: rack.into(),
            is_draining,
            disk: None,
        };
        let brokers: Vec<Broker> = (1..).zip(drawn).map(broker).collect();
        let nodes = Just(brokers.iter().map(|broker| broker.id).collect::<Vec<_>>()).prop_shuffle();
        let partition = (nodes, 0..3usize, 0..1000u64, 0..28u32, prop::bool::weighted(0.1));
        let partition = partition.prop_map(|(mut replicas, pairs, size, shift, is_fixed)| {
            replicas.truncate(1 + 2 * pairs.min((replicas.len() - 1) / 2));
            Partition { replicas, bytes: size << shift, is_fixed, ..Partition::default() }
        });
        (Just(brokers), prop::collection::vec(partition, 0..60))
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_plan_keeps_replication_factors_racks_fixed_partitions_and_draining_brokers((brokers, before) in cluster()) {
        let racks = |partition: &Partition| {
            let here = brokers.iter().filter(|broker| partition.replicas.contains(&broker.id));
            here.map(|it| if it.rack.is_empty() { it.id.to_string() } else { it.rack.clone() }).collect::<BTreeSet<_>>().len()
        };
        for (old, new) in before.iter().zip(rebalanced(&brokers, &before)) {
            let distinct = brokers.iter().filter(|broker| new.replicas.contains(&broker.id)).count();
            prop_assert_eq!((distinct, new.replicas.len()), (old.replicas.len(), old.replicas.len()));
            prop_assert!(racks(&new) >= racks(old));
            prop_assert!(!old.is_fixed || new.replicas == old.replicas);
            for Broker { id, .. } in brokers.iter().filter(|broker| broker.is_draining) {
                prop_assert_eq!(new.replicas.contains(id), old.replicas.contains(id));
                prop_assert_eq!(new.replicas[0] == *id, old.replicas[0] == *id);
            }
        }
    }

    #[test]
    fn a_plan_never_widens_the_gap_and_leaves_nothing_for_a_second_one((brokers, before) in cluster()) {
        let after = rebalanced(&brokers, &before);
        prop_assert!(gap(&loads(&brokers, &after, 5)) <= gap(&loads(&brokers, &before, 5)));
        for (again, partition) in plan(&brokers, &after).iter().zip(&after) {
            prop_assert_eq!(again, &partition.replicas);
        }
    }

    #[test]
    fn without_constraints_only_a_large_partition_can_leave_a_gap((mut brokers, mut before) in cluster()) {
        brokers.iter_mut().for_each(|broker| (broker.rack, broker.is_draining) = (String::new(), false));
        before.iter_mut().for_each(|partition| partition.is_fixed = false);
        let loads = loads(&brokers, &rebalanced(&brokers, &before), 5);
        let largest = before.iter().map(Partition::weight).max().unwrap_or(0);
        prop_assert!(gap(&loads) <= tenth_of_mean(&loads).max(largest * 4 / 3), "{loads:?}");
    }
}
