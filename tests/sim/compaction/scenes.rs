//! Scenes with one compacted partition, on a network and disks that work unless the scene says otherwise.

mod damage;
mod durability;
mod ids;
mod key_index;
mod last_copies;
mod reading;
mod recovery;
mod replicas;
mod settings;
mod tombstones;
mod unconfirmed;

use bytes::Bytes;
use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::log::{OffsetRange, ReadError, Reader};
use caudal_broker::node::{Acks, Batch, Call, Input, Probe, Reply};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::Request;
use caudal_harness::lying_fs::Crash;
use caudal_proto::batch::{self, Builder, Codec};

use super::cluster::{Cluster, EAGER};
use crate::hosts::node;
use crate::network::Letter;
use crate::replies::Waiting;
use crate::world::{World, partition_id};

/// With this seed the topic has at most three replicas, and no other peculiarity.
const SEED: u64 = 7;

/// The size of a value that fills most of a block.
const LARGE: usize = 60_000;

fn partition() -> PartitionId {
    partition_id(0)
}

/// A cluster that cleans eagerly, except as `settings` say.
fn cluster(brokers: usize, settings: &[(&str, &str)]) -> Cluster {
    Cluster::new(World::new(SEED, brokers), &[&EAGER[..], settings].concat())
}

impl Cluster {
    #[track_caller]
    fn until(&mut self, what: &str, holds: impl Fn(&Cluster) -> bool) {
        for _ in 0..600 {
            if holds(self) {
                return;
            }
            self.pulses(1);
        }
        panic!("this never happens: {what}; {:?}", self.world.wrong);
    }

    fn leader_of(&self, partition: PartitionId) -> Option<usize> {
        let is_ready = |at: &usize| self.world.probe(*at, partition).is_some_and(|probe| probe.ready);
        self.replicas(partition).into_iter().find(is_ready)
    }

    fn leader(&mut self) -> usize {
        self.until("a leader is elected", |cluster| cluster.leader_of(partition()).is_some());
        self.leader_of(partition()).expect("a leader")
    }

    /// The leader and two followers.
    fn roles(&mut self) -> [usize; 3] {
        let (leader, mut followers) = (self.leader(), self.replicas(partition()));
        followers.retain(|at| *at != leader);
        [leader, followers[0], followers[1]]
    }

    fn call(&mut self, at: usize, partition: PartitionId, call: Call) -> Reply {
        self.world.answers.clear();
        let ticket = self.world.ticket(at, Waiting::Scene);
        self.world.input(at, partition, ShardInput::Machine(Input::Call(ticket, call)));
        self.until("the broker responds", |cluster| !cluster.world.answers.is_empty());
        self.world.answers.remove(0)
    }

    /// Returns the first offset.
    fn produce(&mut self, bytes: Bytes) -> i64 {
        let (leader, batch) = (self.leader(), Batch::new(batch::check(&bytes).expect("a batch"), bytes));
        match self.call(leader, partition(), Call::Produce { partition: partition(), batch, acks: Acks::All })
        {
            Reply::Produced(Ok(receipt)) => receipt.base_offset.0,
            reply => panic!("{reply:?}"),
        }
    }

    /// A batch with a value of the given size, or a tombstone, for each key.
    fn batch(&self, keys: &[&str], value_bytes: Option<usize>) -> Bytes {
        let (mut builder, value) = (Builder::new(), value_bytes.map(|bytes| vec![b'v'; bytes]));
        for key in keys {
            let (key, headers) = (Some(key.as_bytes()), [("end", Some(&b"!"[..]))]);
            builder.push(self.world.now.wall_ms, key, value.as_deref(), headers).expect("a record");
        }
        builder.finish(Codec::None, None).expect("a batch")
    }

    fn put(&mut self, key: &str) -> i64 {
        self.produce(self.batch(&[key], Some(10)))
    }

    fn delete(&mut self, key: &str) -> i64 {
        self.produce(self.batch(&[key], None))
    }

    /// Writes large values with different keys.
    fn put_large(&mut self, count: usize) {
        for key in 0..count {
            self.produce(self.batch(&[&key.to_string()], Some(LARGE)));
        }
    }

    fn reader(&self, at: usize) -> Reader {
        self.world.reader_at(at, partition()).expect("a log")
    }

    fn probe(&self, at: usize) -> Probe {
        self.world.probe(at, partition()).expect("a replica")
    }

    fn offsets(&self, at: usize) -> Result<Vec<i64>, ReadError> {
        Ok(self.read_all(at, partition())?.iter().map(|record| record.offset).collect())
    }

    fn has(&self, at: usize, offsets: &[i64]) -> bool {
        self.offsets(at).is_ok_and(|found| found == offsets)
    }

    fn is_damaged(&self, at: usize) -> bool {
        matches!(self.offsets(at), Err(ReadError::Damaged { .. }))
    }

    /// Waits until the leader has cleaned all records, and the others have had time to follow.
    fn await_cleaning(&mut self) {
        let (leader, end) = (self.leader(), Offset(self.models[&partition()].end));
        self.until("the leader cleans", |cluster| cluster.reader(leader).clean_status().clean_end >= end);
        self.pulses(30);
    }

    /// Two cleanings, so that the first segment is removed even if a replica lags.
    fn clean_twice(&mut self) {
        for _ in 0..2 {
            self.put("filler");
            self.pulses(1);
            self.await_cleaning();
        }
    }

    fn has_task(&self, at: usize) -> bool {
        self.world.hosts[at].broker.as_ref().is_some_and(|broker| !broker.clean_tasks.is_empty())
    }

    /// The process exits, and the other brokers notice it.
    fn stop(&mut self, at: usize) {
        self.world.crash_as(at, Crash::ProcessDies);
        for other in 0..self.world.hosts.len() {
            self.world.tell(other, &|| ShardInput::Machine(Input::PeerDown(node(at))));
        }
    }

    fn block_fetches(&mut self, blocks: bool) {
        let is_fetch =
            |letter: &Letter| matches!(letter, Letter::Message(message) if message.clean_range.is_some());
        self.world.network.drops = Box::new(move |letter| blocks && is_fetch(letter));
    }

    /// A follower is down while its entries are cleaned and removed. It returns, gets a snapshot, and cannot fetch the rest.
    fn make_incomplete(&mut self, follower: usize) {
        self.stop(follower);
        self.put("old");
        self.clean_twice();
        self.block_fetches(true);
        self.world.start(follower);
        self.until("it gets a snapshot", |cluster| cluster.is_damaged(follower));
        self.pulses(20);
    }

    fn move_to(&mut self, hosts: &[usize]) {
        let to = hosts.iter().map(|host| node(*host)).collect();
        let request =
            Request::MovePartition { topic: "t".into(), partition: 0, to, rate: None, validate_only: false };
        self.world.ask_control(Waiting::Other, request);
    }

    fn skip_lost(&mut self, validate_only: bool) -> Result<Vec<OffsetRange>, String> {
        let leader = self.leader();
        match self.call(leader, partition(), Call::SkipLost { partition: partition(), validate_only }) {
            Reply::Skipped(result) => result.map_err(|refusal| refusal.to_string()),
            reply => panic!("{reply:?}"),
        }
    }

    /// Restarts all brokers. Every replica must then arrive at the newest record of each key.
    #[track_caller]
    fn finish(mut self) {
        self.heal();
        assert!(self.world.wrong.is_empty(), "{:#?}", self.world.wrong);
    }
}
