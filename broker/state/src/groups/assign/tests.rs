//! The properties of each assignor, for any members, topics and current assignments.

use proptest::prelude::*;
use uuid::Uuid;

use super::*;

/// Members with subscriptions and racks, topics with partitions, and the current assignment.
#[derive(Debug, Clone)]
struct Case {
    subscriptions: Vec<Vec<TopicId>>,
    members: Vec<(String, Option<usize>, Option<String>)>,
    topics: BTreeMap<TopicId, TopicShape>,
    /// The member of each partition.
    held: BTreeMap<PartitionId, usize>,
}

fn id(number: usize) -> TopicId {
    TopicId(Uuid::from_u128(number as u128))
}

impl Case {
    fn share(&self, assignor: Assignor) -> BTreeMap<PartitionId, usize> {
        let has = |at: usize| self.held.iter().filter(move |(_, owner)| **owner == at).map(|(part, _)| *part);
        let members = self.members.iter().enumerate().map(|(at, (name, wants, rack))| Candidate {
            name,
            rack: rack.as_deref(),
            wants: *wants,
            has: has(at).collect(),
        });
        share(&Sharing {
            assignor,
            topics: &self.topics,
            subscriptions: self.subscriptions.iter().map(Vec::as_slice).collect(),
            members: members.collect(),
        })
    }

    fn wants(&self, member: usize, topic: TopicId) -> bool {
        self.members[member].1.is_some_and(|wants| self.subscriptions[wants].contains(&topic))
    }

    fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.topics.iter().flat_map(|(topic, shape)| {
            (0..shape.partitions).map(|partition| PartitionId { topic: *topic, partition })
        })
    }

    fn counts(&self, owners: &BTreeMap<PartitionId, usize>) -> Vec<usize> {
        let count = |at| owners.values().filter(|owner| **owner == at).count();
        (0..self.members.len()).map(count).collect()
    }
}

/// `alike`: all members have the same subscription.
fn cases(alike: bool) -> impl Strategy<Value = Case> {
    let topics = prop::collection::vec(1..12usize, 1..5);
    let subscriptions = prop::collection::vec(any::<u8>(), 1..4);
    let members = prop::collection::vec((any::<u8>(), any::<u8>()), 1..9);
    let racks = 0..3usize;
    let held = prop::collection::vec(prop::option::of(0..9usize), 60);
    (topics, subscriptions, members, racks, held).prop_map(move |(topics, wanted, members, racks, held)| {
        let rack = |at: usize| (racks > 0).then(|| format!("r{}", at % racks).into());
        let shape = |partitions: usize| TopicShape {
            partitions: partitions as i32,
            racks: if racks > 0 { (0..partitions).map(rack).collect() } else { Vec::new() },
        };
        let all = || (0..topics.len()).map(id);
        let read = |mask: &u8| (0..topics.len()).filter(|at| alike || mask >> at & 1 == 1).map(id).collect();
        let mut case = Case {
            subscriptions: wanted.iter().map(read).collect(),
            members: Vec::new(),
            topics: all().zip(topics.iter().map(|partitions| shape(*partitions))).collect(),
            held: BTreeMap::new(),
        };
        for (at, (wants, rack)) in members.iter().enumerate() {
            let wants = (alike || wants % 5 > 0).then_some(*wants as usize % case.subscriptions.len());
            let rack = (racks > 0 && rack % 4 > 0).then(|| format!("r{}", *rack as usize % racks));
            case.members.push((format!("m{at}"), wants, rack));
        }
        let owned = case.partitions().zip(held).filter_map(|(partition, owner)| Some((partition, owner?)));
        case.held = owned.filter(|(_, owner)| *owner < case.members.len()).collect();
        case
    })
}

/// Every subscribed partition goes to a subscriber. The result is always the same, and does not change once carried out.
fn holds_for_all(case: &Case, assignor: Assignor) -> Result<BTreeMap<PartitionId, usize>, TestCaseError> {
    let owners = case.share(assignor);
    for partition in case.partitions() {
        let subscribers = (0..case.members.len()).filter(|at| case.wants(*at, partition.topic)).count();
        match owners.get(&partition) {
            Some(owner) => prop_assert!(case.wants(*owner, partition.topic)),
            None => prop_assert_eq!(subscribers, 0, "nobody has {}", partition),
        }
    }
    prop_assert_eq!(&case.share(assignor), &owners);
    let settled = Case { held: owners.clone(), ..case.clone() };
    prop_assert_eq!(&settled.share(assignor), &owners, "it goes on moving");
    Ok(owners)
}

fn spread(counts: &[usize]) -> usize {
    counts.iter().max().unwrap_or(&0) - counts.iter().min().unwrap_or(&0)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn sticky_moves_no_more_than_balance_needs(case in cases(true)) {
        let owners = holds_for_all(&case, Assignor::Sticky)?;
        prop_assert!(spread(&case.counts(&owners)) <= 1);
        // The minimum: all members keep what fits, and those with the most keep one more.
        let mut had = case.counts(&case.held);
        had.sort_unstable_by(|one, other| other.cmp(one));
        let (each, more) = (owners.len() / had.len(), owners.len() % had.len());
        let fits = |(at, had): (usize, &usize)| *had.min(&(each + usize::from(at < more)));
        let kept = case.held.iter().filter(|(partition, owner)| owners.get(partition) == Some(owner)).count();
        prop_assert_eq!(kept, had.iter().enumerate().map(fits).sum::<usize>());
    }

    #[test]
    fn sticky_leaves_nobody_two_more_than_another_who_could_take_one(case in cases(false)) {
        let owners = holds_for_all(&case, Assignor::Sticky)?;
        let counts = case.counts(&owners);
        for (partition, owner) in &owners {
            for other in (0..counts.len()).filter(|at| case.wants(*at, partition.topic)) {
                prop_assert!(counts[*owner] <= counts[other] + 1, "{} of {:?}", partition, counts);
            }
        }
    }

    #[test]
    fn uniform_spreads_each_topic_and_all_together(case in cases(true)) {
        let owners = holds_for_all(&case, Assignor::Uniform)?;
        prop_assert!(spread(&case.counts(&owners)) <= 1);
        for topic in case.topics.keys() {
            let of_topic = owners.iter().filter(|(partition, _)| partition.topic == *topic);
            let of_topic = of_topic.map(|(partition, owner)| (*partition, *owner)).collect();
            prop_assert!(spread(&case.counts(&of_topic)) <= 1);
        }
    }

    #[test]
    fn uniform_holds_for_any_subscriptions(case in cases(false)) {
        holds_for_all(&case, Assignor::Uniform)?;
    }

    #[test]
    fn range_gives_ranges_and_the_same_of_topics_that_are_alike(case in cases(false)) {
        let owners = holds_for_all(&case, Assignor::Range)?;
        let of = |topic| -> Vec<usize> {
            owners.iter().filter(|(partition, _)| partition.topic == topic).map(|(_, owner)| *owner).collect()
        };
        let subscribers = |topic| (0..case.members.len()).filter(|at| case.wants(*at, topic)).collect::<Vec<_>>();
        for (topic, shape) in &case.topics {
            prop_assert!(of(*topic).is_sorted());
            let alike = case.topics.iter().filter(|(other, known)| {
                known.partitions == shape.partitions && subscribers(**other) == subscribers(*topic)
            });
            for (other, _) in alike {
                prop_assert_eq!(of(*other), of(*topic));
            }
        }
    }
}
