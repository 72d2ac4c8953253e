//! One replicated partition, whose entries can be damaged one by one.

use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker::ids::{Index, Offset, ReplicaId};
use caudal_broker::log::{FRAME_HEADER_BYTES, FrameHeader, Pace};

use super::*;
use crate::rot::AtOnce;

pub(super) const PARTITION: u32 = 0;

pub(super) struct Scene {
    pub(super) world: World,
    pub(super) partition: PartitionId,
    /// The first leader, and then two of its followers.
    pub(super) hosts: [usize; 3],
    replicas: [ReplicaId; 3],
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Part {
    Header,
    Payload,
}

pub(super) fn offsets(segments: &[Vec<Receipt>]) -> Vec<i64> {
    segments.iter().flatten().map(|receipt| receipt.base_offset.0).collect()
}

impl Scene {
    pub(super) fn new() -> Scene {
        Scene::with_world(three(false))
    }

    pub(super) fn with_world(world: World) -> Scene {
        let partition = partition_id(PARTITION);
        let leader = world.leader(partition).expect("a leader");
        let hosts = [0, 1, 2].map(|n| (leader + n) % world.hosts.len());
        let replicas = hosts.map(|at| world.probe(at, partition).expect("a replica").replica);
        Scene { world, partition, hosts, replicas }
    }

    /// Writes batches of one record each.
    pub(super) fn write(&mut self, count: usize) -> Vec<Receipt> {
        let mut receipts = Vec::new();
        for _ in 0..count {
            assert!(self.world.is_acknowledged(self.partition));
            let Some(Reply::Produced(Ok(receipt))) = self.world.answers.pop() else { unreachable!() };
            receipts.push(receipt);
        }
        receipts
    }

    /// Writes batches, and waits until the durable marks cover them.
    pub(super) fn write_old(&mut self, count: usize) -> Vec<Receipt> {
        let receipts = self.write(count);
        self.world.pulses(30);
        receipts
    }

    pub(super) fn trim(&mut self, before: Offset) {
        let partition = self.partition;
        let leader = self.world.leader(partition).expect("a leader");
        let ticket = self.world.ticket(leader, Waiting::Scene);
        let trim = Call::Trim { partition, before, validate_only: false };
        self.world.input(leader, partition, ShardInput::Machine(Input::Call(ticket, trim)));
        self.world.pulses(30);
    }

    /// Kills a broker so that neither its journal nor an index file hides later damage from its start.
    pub(super) fn kill(&mut self, at: usize) {
        self.world.hosts[at].broker.as_mut().expect("a broker").settle().expect("a disk that works");
        self.world.crash_as(at, Crash::ProcessDies);
        for segment in self.segments(at) {
            drop(self.world.hosts[at].fs.remove_file(&segment.with_extension("idx")));
        }
    }

    /// Shuts a broker down gracefully.
    pub(super) fn stop(&mut self, at: usize) {
        self.world.tell(at, &|| ShardInput::Machine(Input::Stop));
        self.world.pulses(30);
        self.world.hosts[at].broker.as_mut().expect("a broker").close().expect("a disk that works");
        self.world.crash_as(at, Crash::PowerDies);
    }

    fn segments(&self, at: usize) -> Vec<PathBuf> {
        let home = paths::partition_home(Path::new("/data"), self.partition);
        crate::rot::segments(&*self.world.hosts[at].fs, &home).expect("a log")
    }

    /// Fills segments, and two thirds of another. Returns the receipts of each; that of sequence number 1 comes first.
    pub(super) fn fill_segments(&mut self, count: usize) -> Vec<Vec<Receipt>> {
        let mut writer = Writer::new(99, PARTITION, false, Acks::All);
        let mut segments = vec![Vec::new(); count + 1];
        while segments[count].len() < 12 {
            let batch = writer.make(vec![0], self.world.now.wall_ms, 60_000).batch;
            let receipt = self.world.answer_to(self.partition, &batch).expect("a receipt");
            let reader = self.world.reader_at(self.hosts[0], self.partition).expect("a log");
            segments[reader.newest_segment() as usize - 1].push(receipt);
        }
        self.world.pulses(30);
        segments
    }

    fn segment_path(&self, at: usize, sequence: u64) -> PathBuf {
        let segments = self.segments(at);
        paths::segment_path(segments[0].parent().expect("a directory"), sequence)
    }

    pub(super) fn delete_segment(&self, at: usize, sequence: u64) {
        self.world.hosts[at].fs.remove_file(&self.segment_path(at, sequence)).expect("a segment");
    }

    /// Flips a bit in the first batch of a segment that `fill_segments` has written.
    pub(super) fn flip_bit(&self, at: usize, sequence: u64) {
        self.world.hosts[at].fs.flip(&self.segment_path(at, sequence), 30_000, 1).expect("a segment");
    }

    /// Cuts the newest batches off a segment that `fill_segments` has written.
    pub(super) fn shorten_segment(&self, at: usize, sequence: u64, length: u64) {
        let file = self.world.hosts[at].fs.open(&self.segment_path(at, sequence), OpenMode::ReadWrite);
        file.and_then(|file| file.set_len(length)).expect("a segment");
    }

    /// Leaves a broker this many bytes of free space.
    pub(super) fn fill_disk(&self, at: usize, free: u64) {
        let fs = &self.world.hosts[at].fs;
        fs.set_quota(Some(fs.used() + free));
    }

    /// The replica that a host had at first.
    pub(super) fn replica(&self, at: usize) -> ReplicaId {
        self.replicas[self.hosts.iter().position(|host| *host == at).expect("a host")]
    }

    /// Whether a host runs another replica than at first.
    pub(super) fn is_replaced(&self, at: usize) -> bool {
        let first = self.replica(at);
        let records = MetaLog::peek(&*self.world.hosts[at].fs, Path::new("/data")).expect("a meta log");
        records[&self.partition].replica_id != first.0 || records[&self.partition].removed
    }

    /// The offsets of those batches that a host can read.
    pub(super) fn readable(&self, at: usize, receipts: &[Receipt]) -> Vec<i64> {
        receipts.iter().filter(|receipt| self.has(at, receipt)).map(|receipt| receipt.base_offset.0).collect()
    }

    /// Changes more bytes of an entry than a start can correct.
    pub(super) fn damage(&self, at: usize, index: Index, part: Part) {
        let (segment, position, header) = self.find(at, index);
        let from = match part {
            Part::Header => position,
            Part::Payload => position + header.frame_bytes() - 4,
        };
        for position in from..from + 4 {
            self.world.hosts[at].fs.flip(&segment, position, 0xff).expect("a segment");
        }
    }

    /// Changes one byte of an entry's header, which only a start corrects.
    pub(super) fn damage_one_byte(&self, at: usize, index: Index) {
        let (segment, position, _) = self.find(at, index);
        self.world.hosts[at].fs.flip(&segment, position + 20, 1).expect("a segment");
    }

    /// Leaves the remains of an interrupted write after the last entry.
    pub(super) fn tear(&self, at: usize, last: Index) {
        let (segment, position, header) = self.find(at, last);
        self.world.hosts[at].fs.flip(&segment, position + header.frame_bytes(), 0x43).expect("a segment");
    }

    /// Zeroes a segment from the sector in which an entry ends. Returns whether the entry keeps its header.
    pub(super) fn zero_from_last_sector_of(&self, at: usize, index: Index) -> bool {
        let (segment, position, header) = self.find(at, index);
        let sector = (position + header.frame_bytes()) / 512 * 512;
        self.world.hosts[at].fs.zero(&segment, sector..sector + 2048).expect("a segment");
        sector >= position + FRAME_HEADER_BYTES as u64
    }

    fn find(&self, at: usize, index: Index) -> (PathBuf, u64, FrameHeader) {
        for segment in self.segments(at) {
            let file = self.world.hosts[at].fs.open(&segment, OpenMode::Read).expect("a segment");
            let mut bytes = vec![0; 16 * 1024];
            file.read_at(&mut bytes, 0).expect("a disk that works");
            for (position, window) in bytes.windows(FRAME_HEADER_BYTES).enumerate() {
                if let Some(header) = FrameHeader::parse(window).ok().filter(|header| header.index == index) {
                    return (segment, position as u64, header);
                }
            }
        }
        panic!("host {at} has no entry {index}");
    }

    pub(super) fn scrub(&self, at: usize) {
        let reader = self.world.reader_at(at, self.partition).expect("a log");
        let pace: Arc<dyn Pace> = Arc::new(AtOnce);
        let mut after = 0;
        while let Some(done) = reader.scrub(after, &pace).expect("a disk that works") {
            after = done.sequence;
        }
    }

    pub(super) fn health(&self, at: usize) -> String {
        let broker = self.world.hosts[at].broker.as_ref().expect("a broker");
        broker.damage.get(&self.partition).cloned().flatten().unwrap_or_default()
    }

    /// Whether a host can read the batch that was acknowledged.
    pub(super) fn has(&self, at: usize, receipt: &Receipt) -> bool {
        let reader = self.world.reader_at(at, self.partition).expect("a log");
        let entries = reader.entries(receipt.index, receipt.index.next(), 1).unwrap_or_default();
        entries.first().is_some_and(|entry| entry.term == receipt.term && entry.count == 1)
    }

    /// Checks that the partition accepts writes, and that its running replicas are the first ones, and have these batches.
    pub(super) fn assert_repaired(&mut self, receipts: &[Receipt]) {
        for (at, replica) in self.hosts.into_iter().zip(self.replicas) {
            if self.world.hosts[at].broker.is_none() {
                continue;
            }
            assert_eq!(self.health(at), "", "host {at}");
            assert_eq!(self.world.probe(at, self.partition).map(|probe| probe.replica), Some(replica));
            for receipt in receipts {
                assert!(self.has(at, receipt), "host {at} lacks offset {}", receipt.base_offset);
            }
        }
        self.write(1);
        assert!(self.world.wrong.is_empty(), "{:?}", self.world.wrong);
    }
}
