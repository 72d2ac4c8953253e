//! Joins with the same instance id that arrive before the first of them is applied.

use caudal_broker_base::ids::Offset;
use caudal_broker_log::Kind;
use caudal_broker_state::{Beat, ClassicRequest, Command, Joining, NewMember};
use caudal_proto::name::GroupName;
use uuid::Uuid;

use super::*;

/// Sends each set of requests at once, and applies rounds until it is answered. Returns the tickets that are fenced; the first
/// request has ticket 0.
fn fenced(sets: Vec<Vec<GroupRequest>>) -> Vec<Ticket> {
    let mut coordinator = Coordinator {
        leads: Leads::Yes(Term(1)),
        ..Coordinator::new(PartitionId::CONTROL, Replicated::default())
    };
    let (uuid, address) = (Uuid::from_u128(1), String::new());
    let member =
        NewMember { uuid, address: address.clone(), peer_address: address, rack: None, level: 1, name: None };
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
    let rejected =
        coordinator.answers.into_iter().filter_map(|(ticket, answer)| Some((ticket, answer.err()?)));
    let fenced = rejected.map(|(ticket, refusal)| {
        assert!(matches!(refusal, Refusal::Group(GroupRefusal::FencedInstance { .. })), "{refusal}");
        ticket
    });
    fenced.collect()
}

#[test]
fn a_member_cannot_evict_a_successor_whose_join_is_unapplied() {
    let join = |member: &str| {
        let joining = Joining {
            group: GroupName::new("g").unwrap(),
            member: member.into(),
            instance: Some("i".into()),
            client: "c".into(),
            host: "h".into(),
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 10_000,
            protocol_type: "consumer".into(),
            protocols: vec![("range".into(), Bytes::new())],
        };
        GroupRequest::Classic(ClassicRequest::Join { joining, reads: None })
    };
    let again = join("old").with_instance(Some("i".into()));
    assert_eq!(fenced(vec![vec![join("old")], vec![join("new"), again]]), [2]);
}

#[test]
fn of_simultaneous_consumers_with_one_instance_id_the_first_joins() {
    let join = |member: &str| {
        let beat = Beat {
            group: GroupName::new("g").unwrap(),
            member: member.into(),
            epoch: 0,
            instance: Some("i".into()),
            rack: None,
            client: "c".into(),
            host: "h".into(),
            subscription: None,
            assignor: None,
            owned: None,
            session_timeout_ms: None,
            rebalance_timeout_ms: None,
            polled_ms_ago: None,
        };
        GroupRequest::KafkaBeat { beat, unchanged: None }
    };
    assert_eq!(fenced(vec![vec![join("a"), join("b"), join("c")]]), [1, 2]);

    // Both wait until the leave is applied, and are planned again.
    let group = GroupName::new("g").unwrap();
    let leave = GroupRequest::Leave { group, member: "a".into(), returns: true };
    assert_eq!(fenced(vec![vec![join("a")], vec![leave, join("b"), join("c")]]), [3]);
}
