//! Import mode: nothing but the importer moves the end or the start of the log.

use std::path::Path;

use caudal_broker::ids::{Offset, TopicId};
use caudal_broker::limits::RETENTION_TICKS;
use caudal_broker::log::{Fs, paths};
use caudal_broker::node::Import;
use caudal_broker::refusal::Refusal;
use caudal_broker::state::{self, NewTopic, Request, TopicAlteration};
use caudal_harness::lying_fs::ROOT;
use caudal_proto::batch::{self, Builder, Codec};

use super::*;
use crate::compaction::model::read;
use crate::network::Letter;

const NAME: &str = "copy";

fn copy() -> PartitionId {
    PartitionId { topic: TopicId::from_slice(&[9; 16]).expect("an id"), partition: 0 }
}

/// An import of one record at each of these offsets.
fn records(expected_end: i64, offsets: &[i64], value_bytes: usize) -> Import {
    let batch = |offset: &i64| {
        let mut builder = Builder::new();
        builder.push(1, None, Some(&vec![b'v'; value_bytes]), [("end", Some(&b"!"[..]))]).expect("a record");
        let mut bytes = builder.finish(Codec::None, None).expect("a batch").to_vec();
        batch::stamp(&mut bytes, *offset, 0);
        let bytes = Bytes::from(bytes);
        (batch::check_imported(&bytes).expect("a valid batch"), bytes)
    };
    Import {
        expected_end: Offset(expected_end),
        batches: offsets.iter().map(batch).collect(),
        ..Import::default()
    }
}

impl World {
    /// Three brokers, and a topic in import mode with records at offsets 10 and 20.
    fn importing(replicas: i32, settings: &[(&str, &str)]) -> World {
        let mut world = three(false);
        let settings = settings.iter().chain(&[("import.source", "elsewhere")]);
        let configs = settings.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let (id, name) = (copy().topic, NAME.to_owned());
        let topic =
            NewTopic { id, name, partitions: Some(1), replicas: Some(replicas), chosen: vec![], configs };
        // The first request only brings the level into use.
        for _ in 0..2 {
            let topics = vec![topic.clone()];
            world.ask_control(
                Waiting::Other,
                Request::CreateTopics { topics, if_not_exists: true, validate_only: false },
            );
            world.pulses(30);
        }
        assert_eq!(world.import(records(0, &[10, 20], 10)), Ok((0, 21)));
        world
    }

    fn begin_import(&mut self, import: Import) {
        let at = self.leader(copy()).expect("a leader");
        let ticket = self.ticket(at, Waiting::Scene);
        self.input(at, copy(), ShardInput::Machine(Input::Call(ticket, Call::Import(copy(), import))));
    }

    /// The log start and the end in the response.
    fn import(&mut self, import: Import) -> Result<(i64, i64), Refusal> {
        self.answers.clear();
        self.begin_import(import);
        self.pulses(10);
        match self.answers.pop() {
            Some(Reply::Imported(bounds)) => bounds.map(|(start, end)| (start.0, end.0)),
            reply => panic!("{reply:?}"),
        }
    }

    fn finish_import(&mut self) {
        let unset = vec!["import.source".to_owned()];
        let topics = vec![TopicAlteration { name: NAME.into(), set: [].into(), unset }];
        self.ask_control(Waiting::Other, Request::AlterTopics { topics, validate_only: false });
        self.pulses(20);
    }

    /// The offsets of the leader's records.
    fn imported(&self) -> Vec<i64> {
        let at = self.leader(copy()).expect("a leader");
        let view = &self.hosts[at].broker.as_ref().expect("a broker").views[&copy()];
        let (start, end) =
            view.published.as_ref().map(|it| (it.log_start.0, it.high_watermark.0)).expect("a view");
        read(&view.reader, start, end, 1 << 20).expect("records").iter().map(|record| record.offset).collect()
    }

    /// The offset that a producer gets.
    fn produce_to_copy(&mut self) -> Result<i64, Refusal> {
        self.answers.clear();
        self.hand_over(self.leader(copy()).expect("a leader"), copy(), Acks::All);
        self.pulses(3);
        match self.answers.pop() {
            Some(Reply::Produced(receipt)) => receipt.map(|receipt| receipt.base_offset.0),
            reply => panic!("{reply:?}"),
        }
    }
}

#[test]
fn an_import_after_a_lost_one_and_a_repeated_one_change_nothing() {
    let mut world = World::importing(3, &[]);
    let after_lost = Import { advance_to: Offset(50), trim_to: Offset(15), ..records(31, &[40], 10) };
    assert_eq!(world.import(after_lost), Ok((0, 21)));
    assert_eq!(world.import(records(0, &[10, 20, 30], 10)), Ok((0, 21)));
    assert!(matches!(world.import(records(21, &[30, 30], 10)), Err(Refusal::InvalidArgument { .. })));
    assert_eq!(world.imported(), [10, 20]);
}

#[test]
fn a_throttled_batch_does_not_become_a_gap() {
    let mut world = World::importing(1, &[]);
    // The partition's budget has room for four of them.
    let mut import = Import { advance_to: Offset(99), ..records(21, &[30, 31, 32, 33, 34], 15 << 20) };
    import.batches.extend(records(35, &[35], 10).batches);
    assert_eq!(world.import(import), Ok((0, 34)));
}

#[test]
fn no_end_is_reported_before_it_is_committed() {
    let mut world = World::importing(3, &[]);
    world.network.drops = Box::new(|letter| matches!(letter, Letter::Message(it) if !it.entries.is_empty()));
    world.answers.clear();
    world.begin_import(records(21, &[30], 10));
    world.begin_import(records(21, &[30], 10));
    world.pulses(3);
    assert_eq!(world.answers, []);
    world.network.drops = Box::new(|_| false);
    world.pulses(30);
    assert_eq!(world.answers, vec![Reply::Imported(Ok((Offset(0), Offset(31)))); 2]);
}

#[test]
fn a_broker_that_missed_the_end_of_an_import_accepts_no_more() {
    let mut world = World::importing(1, &[]);
    let at = world.leader(copy()).expect("a leader");
    world.crash_as(at, Crash::ProcessDies);
    world.pulses(60);
    world.finish_import();
    let others = || (0..3).filter(|other| *other != at);
    others().for_each(|other| world.crash_as(other, Crash::ProcessDies));
    world.start(at);
    world.pulses(30);
    assert_eq!(world.import(records(21, &[30], 10)), Err(Refusal::LeaderNotReady));
    assert_eq!(world.produce_to_copy(), Err(Refusal::LeaderNotReady), "a producer may retry");
    others().for_each(|other| world.start(other));
    world.pulses(100);
    assert!(matches!(world.import(records(21, &[30], 10)), Err(Refusal::NotImporting { .. })));
    assert_eq!(world.produce_to_copy(), Ok(21));
}

#[test]
fn retention_begins_when_the_import_is_finished() {
    let mut world = World::importing(3, &[("retention.ms", "1000")]);
    world.pulses(3 * RETENTION_TICKS as usize);
    assert_eq!(world.imported(), [10, 20]);
    world.finish_import();
    world.pulses(3 * RETENTION_TICKS as usize);
    assert_eq!(world.imported(), [0; 0]);
}

#[test]
fn a_power_failure_skips_no_offsets_of_a_memory_topic() {
    let mut world = World::importing(3, &[("durability", "memory")]);
    (0..3).for_each(|at| world.crash_as(at, Crash::PowerDies));
    (0..3).for_each(|at| world.start(at));
    world.pulses(100);
    assert_eq!(world.import(records(21, &[21], 10)), Ok((0, 22)));
    world.finish_import();
    assert_eq!(world.produce_to_copy(), Ok(22));
}

#[test]
fn records_that_a_recovery_gives_up_are_imported_again() {
    let mut world = World::importing(3, &[]);
    let survivor = (world.leader(copy()).expect("a leader") + 1) % 3;
    world.crash_as(survivor, Crash::ProcessDies);
    world.pulses(60);
    assert_eq!(world.import(records(21, &[30], 10)), Ok((0, 31)));
    for at in (0..3).filter(|at| *at != survivor) {
        world.crash_as(at, Crash::ProcessDies);
        world.hosts[at].fs.remove_dir_all(&paths::partition_home(Path::new(ROOT), copy())).expect("a log");
    }
    (0..3).for_each(|at| world.start(at));
    world.pulses(150);
    let controller = world.leader(PartitionId::CONTROL).expect("a controller");
    let (ticket, topic) = (world.ticket(controller, Waiting::Scene), NAME.to_owned());
    let recover =
        Input::Call(ticket, Call::Recover { topic, partition: 0, validate_only: false, conflict: None });
    world.input(controller, PartitionId::CONTROL, ShardInput::Machine(recover));
    world.pulses(150);
    match world.answers.pop() {
        Some(Reply::Control(Ok(state::Reply::Recovered(Ok(plan))))) => assert_eq!(plan.resume_at, Offset(21)),
        reply => panic!("{reply:?}"),
    }
    assert_eq!(world.import(records(31, &[40], 10)), Ok((0, 21)));
    assert_eq!(world.import(records(21, &[30, 40], 10)), Ok((0, 41)));
    assert_eq!(world.imported(), [10, 20, 30, 40]);
}

#[test]
fn a_missing_segment_is_repaired_if_the_next_one_begins_after_a_gap() {
    let mut world = World::importing(3, &[("segment.bytes", "1048576"), ("max.message.bytes", "65536")]);
    // These fill the first segment.
    for offset in (30..250).step_by(10) {
        assert!(world.import(records(offset - 9, &[offset], 60_000)).is_ok());
    }
    let at = (world.leader(copy()).expect("a leader") + 1) % 3;
    let before = world.probe(at, copy()).expect("a replica");
    assert!(world.write_back(at));
    world.crash_as(at, Crash::ProcessDies);
    let fs = &*world.hosts[at].fs;
    let segments = crate::rot::segments(fs, &paths::partition_home(Path::new(ROOT), copy())).expect("a log");
    fs.remove_file(&segments[0]).expect("a segment");

    world.start(at);
    world.pulses(60);
    let after = world.probe(at, copy()).expect("the replica is back in Raft");
    assert_eq!((after.replica, after.last), (before.replica, before.last), "it is repaired, not replaced");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}
