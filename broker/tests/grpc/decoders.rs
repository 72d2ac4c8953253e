//! The broker's own formats: whatever the bytes are, a decoder answers. Those of something real with a few changes come
//! furthest. What it takes it must write and read again as the same.
//!
//! Batches are in `proto/src/batch/tests/hostile.rs`, what peers say in `broker/runtime/src/net/peers/tests/hostile.rs`.

use std::fmt::Debug;

use bytes::Bytes;
use caudal_broker::config::Config;
use caudal_broker::ids::{Index, NodeId, Offset, PartitionId, Term, TopicId};
use caudal_broker::log::{FRAME_HEADER_BYTES, FrameHeader, ProducerFrame, SegmentHeader};
use caudal_broker::state::{
    Catalog, Command, GroupCommand, GroupRound, Groups, NewMember, NewOffset, Producers, TopicSpec,
};
use caudal_proto::name::GroupName;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index as Place;
use uuid::Uuid;

const TOPIC: TopicId = TopicId(Uuid::from_u128(7));

/// A change of encoded bytes.
#[derive(Debug, Clone)]
enum Change {
    Set(Place, u8),
    Insert(Place, Vec<u8>),
    Repeat(Place, Place),
    Cut(Place),
}

fn changes() -> impl Strategy<Value = Vec<Change>> {
    let byte = prop_oneof![any::<u8>(), Just(0), Just(0x7f), Just(0x80), Just(0xff)];
    let change = prop_oneof![
        4 => (any::<Place>(), byte).prop_map(|(at, byte)| Change::Set(at, byte)),
        2 => (any::<Place>(), vec(any::<u8>(), 1..12)).prop_map(|(at, bytes)| Change::Insert(at, bytes)),
        1 => (any::<Place>(), any::<Place>()).prop_map(|(from, to)| Change::Repeat(from, to)),
        1 => any::<Place>().prop_map(Change::Cut),
    ];
    vec(change, 0..4)
}

/// The bytes, of which there is always one, with these changes.
fn changed(bytes: &[u8], changes: &[Change]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for change in changes {
        let length = bytes.len();
        match change {
            Change::Set(at, byte) => bytes[at.index(length)] = *byte,
            Change::Insert(at, new) => {
                let behind = bytes.split_off(at.index(length));
                bytes.extend(new.iter().chain(&behind));
            }
            Change::Repeat(from, to) => {
                let (from, to) = (from.index(length), to.index(length));
                bytes.extend_from_within(from.min(to)..from.max(to));
            }
            Change::Cut(at) => bytes.truncate(at.index(length).max(1)),
        }
    }
    bytes
}

/// What is read is written and read again as the same.
fn holds<T: Debug + PartialEq, E: Debug>(
    bytes: &[u8],
    read: impl Fn(&[u8]) -> Result<T, E>,
    write: impl Fn(&T) -> Bytes,
) {
    if let Ok(first) = read(bytes) {
        let again = read(&write(&first));
        assert!(again.as_ref().is_ok_and(|again| *again == first), "{first:?} became {again:?}");
    }
}

fn commands() -> Vec<Command> {
    let member = |number: u128| NewMember {
        uuid: Uuid::from_u128(number),
        address: format!("a:{number}"),
        peer_address: format!("b:{number}"),
        rack: None,
        level: 1,
        name: None,
    };
    let partitions = vec![vec![NodeId(1), NodeId(2)], vec![NodeId(2)]];
    let topic = TopicSpec {
        id: TOPIC,
        name: "orders".to_owned(),
        partitions,
        values: Default::default(),
        pinned: false,
        has_default_replicas: false,
        rejects_collision: false,
    };
    vec![
        Command::Found { members: vec![member(1), member(2)] },
        Command::CreateTopics { topics: vec![topic], if_not_exists: false },
        Command::InitProducer,
    ]
}

fn round() -> GroupRound {
    let partition = PartitionId { topic: TOPIC, partition: 1 };
    let offset = NewOffset { partition, offset: Offset(5), leader_epoch: 1, metadata: "words".into() };
    let group = GroupName::new("readers").unwrap();
    let leave = GroupCommand::Leave { group: group.clone(), member: "m".into(), returns: true };
    GroupRound { time_ms: 1000, commands: vec![GroupCommand::Seek { group, offsets: vec![offset] }, leave] }
}

fn producers() -> Producers {
    let mut producers = Producers::default();
    for number in 1..4_u64 {
        producers.fold(ProducerFrame {
            open: None,
            marker: None,
            producer_id: number as i64 % 2,
            epoch: 0,
            first_sequence: number as i32,
            count: 1,
            base_offset: Offset(number as i64),
            index: Index(number),
            term: Term(1),
            append_time: 1000,
        });
    }
    producers
}

proptest! {
    #[test]
    fn commands_and_the_catalog(some in any::<Place>(), changes in changes()) {
        let (all, mut catalog) = (commands(), Catalog::default());
        let bytes = changed(&all[some.index(all.len())].encode(), &changes);
        holds(&bytes, Command::decode, Command::encode);
        for command in all {
            catalog.apply(command);
        }
        holds(&changed(&catalog.snapshot(), &changes), Catalog::restore, Catalog::snapshot);
    }

    #[test]
    fn rounds_and_groups(changes in changes()) {
        holds(&changed(&round().encode(), &changes), GroupRound::decode, GroupRound::encode);
        let mut groups = Groups::default();
        groups.apply(round());
        let bytes = changed(&groups.snapshot(), &changes);
        if let Ok(groups) = Groups::restore(&bytes) {
            prop_assert!(Groups::restore(&groups.snapshot()).is_ok());
        }
    }

    #[test]
    fn producers_that_are_remembered(changes in changes()) {
        let bytes = changed(&producers().snapshot(), &changes);
        if let Ok(producers) = Producers::restore(&bytes) {
            prop_assert!(Producers::restore(&producers.snapshot()).is_ok());
        }
    }

    #[test]
    fn headers_of_segments_and_frames(changes in changes(), rest in vec(any::<u8>(), 0..100)) {
        let partition = PartitionId { topic: TOPIC, partition: 1 };
        let header = SegmentHeader { partition, generation: 2, sequence: 3 };
        let block = changed(&header.to_block()[..64], &changes);
        if let Ok(read) = SegmentHeader::parse(&block) {
            prop_assert_eq!(read, header, "the checksum covers all of it");
        }
        // With a true checksum, so that the fields are looked at.
        let mut frame = rest;
        frame.resize(FRAME_HEADER_BYTES, 0);
        frame[..5].copy_from_slice(b"CDLF\x01");
        frame[5] %= 8;
        frame[6..12].copy_from_slice(&[0, 0, FRAME_HEADER_BYTES as u8, 0, 0, 0]);
        let sum = crc32fast::hash(&frame[..FRAME_HEADER_BYTES - 4]);
        frame[FRAME_HEADER_BYTES - 4..].copy_from_slice(&sum.to_le_bytes());
        if let Ok(read) = FrameHeader::parse(&frame) {
            prop_assert_eq!(FrameHeader::parse(&read.encode()), Ok(read));
        }
    }

    #[test]
    fn configurations(changes in changes(), sets in vec("[a-z.]{0,20}=?[ -~]{0,20}", 0..3)) {
        let text = changed(include_bytes!("../../../config/broker.toml"), &changes);
        let _ = Config::parse(std::str::from_utf8(&text).ok(), &sets);
    }
}
