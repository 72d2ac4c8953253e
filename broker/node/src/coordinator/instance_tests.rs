//! Joins with the same instance id, or with different protocols, that arrive before the first of them is applied.

use caudal_broker_base::ids::Offset;
use caudal_broker_log::Kind;
use caudal_broker_state::{
    Beat, ClassicRequest, Command, ConsumerMetadata, GroupKind, Joining, NewMember, Subscription,
};
use caudal_proto::name::GroupName;
use uuid::Uuid;

use super::*;

/// Sends each set of requests at once, and applies rounds until it is answered. The first request has ticket 0.
fn run(sets: Vec<Vec<GroupRequest>>) -> Coordinator {
    let mut coordinator = Coordinator {
        leads: Leads::Yes(Term(1)),
        ..Coordinator::new(PartitionId::CONTROL, Replicated::default())
    };
    let (uuid, address) = (Uuid::from_u128(1), String::new());
    let member = NewMember {
        uuid,
        address: address.clone(),
        peer_address: address,
        rack: None,
        level: caudal_broker_state::LEVEL,
        name: None,
    };
    let mut catalog = Catalog::default();
    catalog.apply(Command::Found { members: vec![member] });
    let context = GroupsContext { topics: &catalog, now_ms: 0 };
    let (mut ticket, mut index) = (0, 0);
    for set in sets {
        // Each request gets a round of its own while there is room for one.
        let (mut requests, mut entries) = (set.into_iter(), Vec::new());
        while requests.len() > 0 || !coordinator.rounds.is_empty() {
            match requests.next() {
                Some(request) => {
                    coordinator.ask(ticket, request, &context, 0);
                    ticket += 1;
                }
                None => coordinator.apply(&entries.remove(0), &context, 0).unwrap(),
            }
            if let Some((payload, round)) = coordinator.next_round(0) {
                index += 1;
                let entry = Entry {
                    index: Index(index),
                    term: Term(1),
                    kind: Kind::Command,
                    base_offset: Offset(0),
                    count: 0,
                    max_timestamp: -1,
                    append_time: 0,
                    payload,
                };
                coordinator.round_proposed(&entry, round);
                entries.push(entry);
            }
        }
    }
    coordinator
}

/// The tickets that are fenced.
fn fenced(sets: Vec<Vec<GroupRequest>>) -> Vec<Ticket> {
    let rejected = run(sets).answers.into_iter().filter_map(|(ticket, answer)| Some((ticket, answer.err()?)));
    let fenced = rejected.map(|(ticket, refusal)| {
        assert!(matches!(refusal, Refusal::Group(GroupRefusal::FencedInstance { .. })), "{refusal}");
        ticket
    });
    fenced.collect()
}

fn classic_join(group: &str, member: &str) -> Joining {
    Joining {
        group: GroupName::new(group).unwrap(),
        member: member.into(),
        instance: None,
        client: "c".into(),
        host: "h".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![("range".into(), Bytes::new())],
    }
}

fn consumer_join(group: &str, member: &str) -> Beat {
    Beat {
        group: GroupName::new(group).unwrap(),
        member: member.into(),
        epoch: 0,
        instance: None,
        rack: None,
        client: "c".into(),
        host: "h".into(),
        subscription: None,
        assignor: None,
        owned: None,
        session_timeout_ms: None,
        rebalance_timeout_ms: None,
        polled_ms_ago: None,
    }
}

#[test]
fn a_member_cannot_evict_a_successor_whose_join_is_unapplied() {
    let join = |member: &str| {
        let joining = Joining { instance: Some("i".into()), ..classic_join("g", member) };
        GroupRequest::Classic(ClassicRequest::Join { joining, reads: None })
    };
    let again = join("old").with_instance(Some("i".into()));
    assert_eq!(fenced(vec![vec![join("old")], vec![join("new"), again]]), [2]);
}

#[test]
fn of_simultaneous_consumers_with_one_instance_id_the_first_joins() {
    let join = |member: &str| {
        let beat = Beat { instance: Some("i".into()), ..consumer_join("g", member) };
        GroupRequest::KafkaBeat { beat, unchanged: None }
    };
    assert_eq!(fenced(vec![vec![join("a"), join("b"), join("c")]]), [1, 2]);

    // Both wait until the leave is applied, and are planned again.
    let group = GroupName::new("g").unwrap();
    let leave = GroupRequest::Leave { group, member: "a".into(), returns: true };
    assert_eq!(fenced(vec![vec![join("a")], vec![leave, join("b"), join("c")]]), [3]);
}

#[test]
fn simultaneous_joins_with_both_protocols_are_assigned_by_the_coordinator() {
    let group = GroupName::new("g").unwrap();
    let classic = |group: &str, member: &str| {
        let subscription = Subscription::default();
        let reads = ConsumerMetadata { subscription, rack: None, owned: Vec::new(), generation: -1 };
        GroupRequest::Classic(ClassicRequest::Join {
            joining: classic_join(group, member),
            reads: Some(reads),
        })
    };
    for was_classic in [true, false] {
        let mut sets = Vec::new();
        // Two other groups fill the entries in progress, so the requests after them are gathered together.
        let mut simultaneous = vec![classic("f", "a"), classic("h", "a")];
        if was_classic {
            // A member may replace itself with the other protocol, as any member may join an empty group.
            sets.push(vec![classic("g", "consumer")]);
        }
        simultaneous.push(GroupRequest::Beat(consumer_join("g", "consumer")));
        simultaneous.push(classic("g", "classic"));
        sets.push(simultaneous);
        sets.push(vec![GroupRequest::Describe(group.clone())]);

        let coordinator = run(sets);
        assert!(
            coordinator.answers.iter().all(|(_, response)| response.is_ok()),
            "{:?}",
            coordinator.answers
        );
        let Some((_, Ok(GroupReply::Group(described)))) = coordinator.answers.last() else {
            panic!("the group is not described")
        };
        assert_eq!(described.summary.kind, GroupKind::Consumer, "was classic: {was_classic}");
        assert_eq!(described.members.len(), 2);
    }
}
