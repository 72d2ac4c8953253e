//! Encoding and decoding commands, and bytes that must be refused.

use caudal_broker_base::ids::{Offset, Term};
use prost::Message;
use uuid::Uuid;

use super::*;
use crate::level::fields::Fields;
use crate::topic_config::ConfigSource;

fn id(n: u128) -> TopicId {
    TopicId(Uuid::from_u128(n))
}

fn value(value: &str, source: ConfigSource) -> ConfigValue {
    ConfigValue { value: value.to_owned(), source }
}

fn one_of_each() -> Vec<Command> {
    let values: Values = [
        ("retention.ms".to_owned(), value("1", ConfigSource::Topic)),
        ("segment.ms".to_owned(), value("2", ConfigSource::Broker)),
        ("durability".to_owned(), value("synced", ConfigSource::Default)),
    ]
    .into();
    let partitions = vec![vec![NodeId(1), NodeId(2), NodeId(3)], vec![NodeId(2)]];
    let spec = TopicSpec {
        id: id(7),
        name: "a".into(),
        partitions: partitions.clone(),
        values,
        pinned: false,
        has_default_replicas: false,
        rejects_collision: false,
    };
    let alteration = Alteration {
        id: id(8),
        name: "b".into(),
        term_floor: Term(12),
        values: vec![
            ("retention.ms".into(), Some(value("5", ConfigSource::Topic))),
            ("flush.ms".into(), None),
        ],
    };
    vec![
        Command::CreateTopics { topics: vec![spec.clone(), spec], if_not_exists: true },
        Command::DeleteTopics { topics: vec![("a".into(), id(7)), ("b".into(), id(8))] },
        Command::AlterTopics { topics: vec![alteration] },
        Command::AddPartitions(Growth {
            id: id(9),
            name: "c".into(),
            partitions: partitions.clone(),
            from: None,
            pinned: false,
        }),
        Command::AddPartitions(Growth {
            id: id(9),
            name: "c".into(),
            partitions,
            from: Some(3),
            pinned: false,
        }),
        Command::InitProducer,
        Command::RegisterNode(member()),
        Command::Found { members: vec![member(), NewMember { rack: Some("r".into()), ..member() }] },
        Command::StartMove { partition: place(), to: vec![NodeId(2), NodeId(1)], rate: None },
        Command::StartMove { partition: place(), to: vec![NodeId(2)], rate: Some(5000) },
        Command::FinishMove { partition: place(), replicas: vec![ReplicaId(9)] },
        Command::CancelMove { partition: place() },
        Command::Drain { node: NodeId(3), on: true },
        Command::RemoveNode { node: NodeId(3) },
        Command::Forget { node: NodeId(3) },
        Command::Replace { partition: place(), replica: ReplicaId(9) },
        Command::Replace { partition: PartitionId::CONTROL, replica: ReplicaId(2) },
        Command::Recover(recovery(Some(ReplicaId(9)))),
        Command::Recover(recovery(None)),
        Command::RaiseSchemaIdFloor(100_001),
        Command::UseLevel(2),
        Command::Balancer(BalancerCommand::Reinstate(NodeId(3))),
        Command::Balancer(BalancerCommand::FinishMoves(vec![(place(), 0)])),
    ]
}

fn recovery(of: Option<ReplicaId>) -> RecoverySpec {
    RecoverySpec {
        partition: place(),
        before: vec![ReplicaId(8), ReplicaId(9)],
        to: vec![NodeId(2), NodeId(1)],
        lenders: Vec::new(),
        of,
        term: Term(7),
        term_floor: Term(7),
        resume_at: Offset(1000),
    }
}

fn member() -> NewMember {
    NewMember {
        uuid: Uuid::from_u128(3),
        address: "h:1".into(),
        peer_address: String::new(),
        rack: None,
        level: 1,
        name: None,
    }
}

fn place() -> PartitionId {
    PartitionId { topic: id(9), partition: 4 }
}

#[test]
fn every_command_comes_back_from_its_bytes() {
    for command in one_of_each() {
        assert_eq!(Command::decode(&command.encode()), Ok(command));
    }
}

/// The fields that 0.8.0 knows: see [`Fields`].
const FLOOR: &str = include_str!("floor_level.txt");

#[test]
fn a_command_has_nothing_that_the_previous_release_would_pass_over() {
    let known = Fields::new(FLOOR);
    for command in &one_of_each() {
        let unknown = known.unknown_in(&command.encode());
        // It is meant to ignore the term floors (ADR 96).
        let expected = match command {
            Command::AlterTopics { topics } if topics[0].term_floor > Term(0) => Some("4.1.9"),
            Command::Recover(_) => Some("16.5"),
            _ => None,
        };
        assert_eq!(unknown.as_deref(), expected, "of a later level: {command:?}");
    }
}

#[test]
fn a_recovery_with_lenders_has_level_5() {
    let command = Command::Recover(RecoverySpec { lenders: vec![NodeId(3)], ..recovery(Some(ReplicaId(9))) });
    assert_eq!(Command::decode_with_level(&command.encode()), Ok((command, 5)));
}

#[test]
fn a_newer_level_and_an_unknown_kind_are_errors() {
    let newer = [8, LEVEL as u8 + 1, 50, 0];
    assert_eq!(Command::decode(&newer), Err(CommandError::Level { found: LEVEL + 1 }));
    assert_eq!(Command::decode(&[8, 1]), Err(CommandError::UnknownKind));
    // Field 31, a message: a command of a later release that failed to raise the level.
    assert_eq!(Command::decode(&[8, 1, 250, 1, 0]), Err(CommandError::UnknownKind));
    assert_eq!(Command::decode(&[]), Err(CommandError::UnknownKind));
}

#[test]
fn bytes_that_are_no_command_are_errors() {
    assert!(matches!(Command::decode(&[255; 40]), Err(CommandError::Malformed(_))));
    for command in one_of_each() {
        let bytes = command.encode();
        for cut in 2..bytes.len() {
            let read = Command::decode(&bytes[..cut]);
            assert_ne!(read.as_ref(), Ok(&command));
        }
    }
}

#[test]
fn fields_that_cannot_be_are_errors() {
    #[derive(Message)]
    struct Topic {
        #[prost(bytes = "vec", tag = "1")]
        id: Vec<u8>,
    }
    #[derive(Message)]
    struct Topics {
        #[prost(message, repeated, tag = "1")]
        topics: Vec<Topic>,
    }
    #[derive(Message)]
    struct Create {
        #[prost(uint32, tag = "1")]
        level: u32,
        #[prost(message, optional, tag = "2")]
        create: Option<Topics>,
    }
    let create =
        |id: &[u8]| Create { level: 1, create: Some(Topics { topics: vec![Topic { id: id.into() }] }) };
    let read = |id: &[u8]| Command::decode(&create(id).encode_to_vec());
    assert_eq!(read(&[1, 2, 3]), Err(CommandError::Field { field: "topic id" }));
    assert_eq!(read(&[0; 16]), Err(CommandError::Field { field: "partitions" }));
}
