//! One log, its model, and the disk under both. With a journal, two more logs share its rounds.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker::ids::{Index, Offset, PartitionId, ReplicaId, Term, TopicId};
use caudal_broker::log::journal::{self, JournalConfig};
use caudal_broker::log::{
    Disk, Entry, Fs, Job, Log, LogConfig, LogStart, MetaChange, MetaField, MetaLog, OpenError, PartitionMeta,
    ReadError, Recovered, Removals, RoomFor, Round, RoundDone, SegmentFacts, Voters,
};
use caudal_broker::trusted_time::Now;
use caudal_harness::lying_fs::{Crash, Fault, LyingFs, Op, ROOT};
use caudal_harness::seeded::Seeded;

use super::entries::{Maker, by_time, stored};
use super::neighbor::Neighbor;

pub(crate) const PARTITION: PartitionId = PartitionId { topic: TopicId::CONTROL, partition: 9 };

pub(crate) const FIRST: Index = Index(11);

#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    Append { count: usize, bytes: usize },
    SmallSyncs { count: u32 },
    Plan,
    Finish,
    Overwrite { back: u64, count: usize },
    Commit,
    Read { at: u16, bytes: usize },
    ReadEntries { at: u16 },
    ByTime { at: u16 },
    MoveStart { at: u16 },
    Roll,
    Indexing,
    RunIndexJob,
    CloseFiles,
    Configure { size: u64 },
    Reserve { bytes: u64 },
    Crash { power: bool },
    Close,
    CutAfter { after: u64, power: bool },
    Fail { after: u64, write: bool },
    FullDisk { room: u64 },
    NoRoom { after: u64 },
    FailCall { after: u64, fault: Fault, power: bool },
    FailWriteback,
    Busy { neighbors: usize },
    RecreateNeighbor,
    Reopen,
    MaintainJournal { after_ms: u64 },
    Checkpoint,
}

/// What is open while the process lives.
pub(super) struct Process {
    pub(super) disk: Disk,
    removals: Removals,
    pub(super) log: Log,
    in_flight: Option<Round>,
    /// They run at any later time, also after rounds that were planned later.
    index_jobs: Vec<Job>,
}

pub(crate) struct World {
    fs: LyingFs,
    random: Seeded,
    maker: Maker,
    process: Option<Process>,
    config: LogConfig,
    term: u64,
    now_ms: i64,
    /// The history that the last append made, from [`FIRST`] on.
    pub(super) entries: Vec<Entry>,
    /// Histories whose rest may still be on the disk, since the last start.
    pub(super) histories: Vec<Vec<Entry>>,
    /// Entries up to here were reported as synced.
    pub(super) synced: Index,
    /// Entries up to here are committed: never cut, and shown to readers.
    committed: Index,
    /// Where readers begin, and the lowest that a start may find.
    pub(super) log_start: Offset,
    pub(super) log_start_before: Offset,
    /// Batches that a reader still holds, and what they were.
    held: Vec<(Bytes, Bytes)>,
    pub(super) power_on_cut: bool,
    journal: Option<JournalConfig>,
    pub(super) neighbors: Vec<Neighbor>,
    /// How many neighbors write in each round.
    busy: usize,
    /// The syncs that the journal replaced in the processes that have ended.
    pub(super) journaled: u64,
}

impl World {
    /// A new, empty log.
    pub(crate) fn new(seed: u64) -> World {
        World::build(seed, seed, None)
    }

    /// The seed decides only what the disk loses, so the same steps make the same calls.
    pub(crate) fn with_journal(seed: u64, file_bytes: u64) -> World {
        World::build(seed, 1, Some(JournalConfig { file_bytes, seed }))
    }

    fn build(seed: u64, workload_seed: u64, journal: Option<JournalConfig>) -> World {
        let mut world = World {
            fs: LyingFs::new(seed),
            random: Seeded::stream(workload_seed, "world"),
            maker: Maker::new(workload_seed),
            process: None,
            config: LogConfig {
                segment_bytes: if journal.is_some() { 200_000 } else { 4096 + 3000 },
                segment_ms: 1000,
            },
            term: 6,
            now_ms: 0,
            entries: Vec::new(),
            histories: Vec::new(),
            synced: FIRST.prev(),
            committed: FIRST.prev(),
            log_start: Offset(0),
            log_start_before: Offset(0),
            held: Vec::new(),
            power_on_cut: true,
            journal,
            neighbors: journal.iter().flat_map(|_| [1, 2]).map(Neighbor::new).collect(),
            busy: 2,
            journaled: 0,
        };
        world.fs.set_failed_unreadable(seed.is_multiple_of(2));
        world.start();
        world
    }

    pub(crate) fn shared_fs(&self) -> Arc<dyn Fs> {
        Arc::new(self.fs.clone())
    }

    /// Starts the process, again and again until nothing kills it.
    pub(super) fn start(&mut self) {
        for _ in 0..100 {
            match self.try_start() {
                Ok(()) => return,
                Err(error) => self.die(&error),
            }
        }
        panic!("the log never opens");
    }

    /// With small files, because reading them is most of the cost of a start.
    pub(super) fn open_meta(&self) -> Result<MetaLog, String> {
        MetaLog::open_with(self.shared_fs(), Path::new(ROOT), 64 * 1024).map_err(|error| error.to_string())
    }

    /// What a start does before it opens logs.
    pub(super) fn replay(&self) -> Result<Disk, String> {
        let replayed =
            journal::replay(&self.shared_fs(), Path::new(ROOT)).map_err(|error| error.to_string())?;
        let mut meta = self.open_meta()?;
        replayed.finish(&mut meta).map_err(|error| error.to_string())?;
        Ok(Disk::new(self.shared_fs(), ROOT.into(), meta))
    }

    fn try_start(&mut self) -> Result<(), String> {
        let (mut disk, fs) = (self.replay()?, self.shared_fs());
        disk.sweep().map_err(|error| error.to_string())?;
        let mut recovered = match self.open(&disk) {
            Ok(recovered) => recovered,
            Err(None) => {
                self.create(&mut disk)?;
                self.open(&disk).map_err(|error| error.unwrap_or_else(|| "was not made".to_owned()))?
            }
            Err(Some(error)) => return Err(error),
        };
        for neighbor in &mut self.neighbors {
            neighbor.start(&fs, &mut disk).map_err(|error| error.to_string())?;
        }
        if let Some(config) = self.journal {
            disk.enable_journal(config).map_err(|error| error.to_string())?;
        }
        // As in a broker, the log does not know whether the disk has a journal.
        recovered.log.use_journal(true);
        self.check_recovered(&recovered);
        // Less than a segment: they are cut down in steps.
        let removals = disk.removals(2000);
        self.process =
            Some(Process { disk, removals, log: recovered.log, in_flight: None, index_jobs: Vec::new() });
        self.check_entries();
        Ok(())
    }

    /// Runs recovery without a replay, as a shard does after a panic.
    fn reopen(&mut self) -> Result<(), String> {
        self.finish_round()?;
        self.held.clear();
        self.process().log.sync_journaled().map_err(|error| error.to_string())?;
        let disk = &self.process.as_ref().expect("the process lives").disk;
        let mut recovered = self.open(disk).map_err(Option::unwrap_or_default)?;
        recovered.log.use_journal(true);
        recovered.log.note_reopened();
        self.check_recovered(&recovered);
        self.process().log = recovered.log;
        Ok(())
    }

    fn meta(disk: &Disk) -> Option<PartitionMeta> {
        disk.meta().partitions().get(&PARTITION).cloned()
    }

    /// Opens the log; an error without text says that it is to be made.
    pub(crate) fn open(&self, disk: &Disk) -> Result<Recovered, Option<String>> {
        let Some(meta) = World::meta(disk) else { return Err(None) };
        match Log::open(self.shared_fs(), Path::new(ROOT), PARTITION, &meta, self.config) {
            Err(OpenError::NotMade { .. }) => Err(None),
            other => other.map_err(|error| Some(error.to_string())),
        }
    }

    fn create(&self, disk: &mut Disk) -> Result<(), String> {
        assert_eq!(self.synced, FIRST.prev(), "a log with entries is not made anew");
        let start = LogStart::genesis(PARTITION, FIRST, Term(5));
        let (replica, voters) = (ReplicaId(1), Voters { voters: vec![1], ..Voters::default() });
        let created = MetaField::Created { replica, start, voters, term: Term(5) };
        let meta = if World::meta(disk).is_some() {
            Vec::new()
        } else {
            vec![MetaChange { partition: PARTITION, what: created }]
        };
        let jobs = vec![Job::Create { partition: PARTITION, start, producers: Vec::new() }];
        disk.run(vec![Round { meta, jobs, ..Round::default() }]).map(drop).map_err(|error| error.to_string())
    }

    /// The last entry: index, next offset, append time.
    pub(crate) fn last(&self) -> (Index, Offset, i64) {
        self.entries
            .last()
            .map_or((FIRST.prev(), Offset(0), 0), |last| (last.index, last.next_offset(), last.append_time))
    }

    pub(crate) fn entry(&self, index: Index) -> Option<&Entry> {
        self.entries.get((index.0.checked_sub(FIRST.0)?) as usize)
    }

    /// The first offset that readers may not see.
    fn end(&self) -> Offset {
        self.entry(self.committed).map_or(Offset(0), Entry::next_offset)
    }

    fn died(&mut self, error: &str) {
        self.die(error);
        self.start();
    }

    /// Something failed: the process ends.
    fn die(&mut self, error: &str) {
        let planned = [
            "planned",
            "no storage space",
            "an earlier write or sync failed",
            "an earlier operation on the meta log failed",
            "is full",
        ];
        assert!(planned.iter().any(|text| error.contains(text)), "not planned: {error}");
        self.end_process(self.power_on_cut);
    }

    pub(super) fn end_process(&mut self, power: bool) {
        let stats = self.process.take().and_then(|process| process.disk.journal_stats());
        self.journaled += stats.unwrap_or_default().writes;
        self.held.clear();
        self.fs.set_quota(None);
        self.fs.crash(if power { Crash::PowerDies } else { Crash::ProcessDies });
    }

    /// Runs one step; a planned fault ends the process, and the next one is started.
    pub(crate) fn run(&mut self, step: &Step) {
        let done = match *step {
            Step::Append { count, bytes } => self.append(self.last().0.next(), count, bytes),
            Step::Overwrite { back, count } => {
                let from = self.last().0.0.saturating_sub(back).max(self.committed.0) + 1;
                self.term += 1;
                self.append(Index(from), count, 100)
            }
            Step::SmallSyncs { count } => (0..count).try_for_each(|_| self.small_sync()),
            Step::Plan => self.plan(),
            Step::Finish => self.finish_round(),
            Step::Commit => {
                self.committed = self.synced;
                Ok(())
            }
            Step::Read { at, bytes } => self.read(at, bytes),
            Step::ReadEntries { at } => self.read_entries(at),
            Step::ByTime { at } => self.by_time(at),
            Step::MoveStart { at } => self.move_start(at),
            Step::Crash { power } => {
                self.end_process(power);
                self.start();
                Ok(())
            }
            Step::Close => self.close(),
            Step::Indexing => self.indexing(),
            Step::RunIndexJob => {
                let jobs = std::mem::take(&mut self.process().index_jobs);
                self.run_alone(Round { jobs, ..Round::default() })
            }
            Step::Reopen => self.reopen(),
            Step::RecreateNeighbor => {
                let fs = self.shared_fs();
                let disk = &mut self.process.as_mut().expect("the process lives").disk;
                self.neighbors[0].recreate(&fs, disk).map_err(|error| error.to_string())
            }
            Step::MaintainJournal { after_ms } => {
                self.now_ms += after_ms as i64;
                let now_ms = self.now_ms as u64;
                self.process().disk.maintain_journal(now_ms).map(drop).map_err(|error| error.to_string())
            }
            Step::Checkpoint => {
                self.process().disk.checkpointer().step().map(drop).map_err(|error| error.to_string())
            }
            _ => {
                self.arrange(step);
                Ok(())
            }
        };
        if let Err(error) = done {
            self.died(&error);
        }
        self.look_back();
    }

    /// Steps that change circumstances only.
    fn arrange(&mut self, step: &Step) {
        match *step {
            Step::Roll => {
                self.now_ms += 5000;
                let now_ms = self.now_ms;
                self.process().log.roll_if_old(&Now::at(now_ms, now_ms.cast_unsigned()));
            }
            Step::Configure { size } => {
                self.config.segment_bytes = 4096 + 1000 * (size + 1);
                let config = self.config;
                self.process().log.set_config(config);
            }
            // A refusal is an answer.
            Step::Reserve { bytes } => drop(self.process().log.reserve(bytes, RoomFor::Records)),
            Step::CutAfter { after, power } => {
                self.power_on_cut = power;
                self.fs.cut_after(after);
            }
            Step::Fail { after, write } => {
                self.power_on_cut = self.random.chance(1, 2);
                self.fs.fail(if write { Op::Write } else { Op::Sync }, "", after, Fault::Io);
            }
            Step::FailCall { after, fault, power } => {
                self.power_on_cut = power;
                self.fs.fail_after(after, fault);
            }
            // The first sweep only notes that the files have been used.
            Step::CloseFiles => (0..2).for_each(|_| self.fs.file_cache().close_idle()),
            Step::FailWriteback => self.fs.fail_writeback(".log"),
            Step::Busy { neighbors } => self.busy = neighbors,
            // Room that was taken is none, as where a file system copies on write.
            Step::NoRoom { after } => self.fs.fail(Op::Write, "topics", after, Fault::NoSpace),
            Step::FullDisk { room } => self.fs.set_quota(Some(self.fs.used() + room)),
            _ => {}
        }
    }

    /// The process dies, the cache lives, and nothing starts again.
    pub(crate) fn stop(&mut self) {
        self.end_process(false);
    }

    pub(crate) fn disk_of_test(&self) -> &LyingFs {
        &self.fs
    }

    pub(crate) fn draw(&mut self, end: u64) -> u64 {
        self.random.below(end)
    }

    pub(crate) fn segments(&mut self) -> Vec<SegmentFacts> {
        self.process().log.segments()
    }

    pub(crate) fn history(&self) -> &[Entry] {
        &self.entries
    }

    pub(super) fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("the process lives")
    }

    fn append(&mut self, from: Index, count: usize, bytes: usize) -> Result<(), String> {
        let kept = (from.0 - FIRST.0) as usize;
        if kept < self.entries.len() {
            self.histories.push(self.entries.clone());
            self.entries.truncate(kept);
            self.synced = self.synced.min(from.prev());
        }
        for _ in 0..count {
            let entry = self.maker.next(self.last(), Term(self.term), bytes);
            self.entries.push(entry);
        }
        let new = self.entries[kept..].to_vec();
        let log = &mut self.process().log;
        log.append(&new).map_err(|error| error.to_string())?;
        self.note_synced();
        Ok(())
    }

    fn note_synced(&mut self) {
        let (synced, written) = {
            let log = &self.process().log;
            (log.synced(), log.written())
        };
        assert!(synced <= written && written <= self.last().0);
        assert!(synced >= self.synced, "what was synced and not cut stays synced");
        self.synced = synced;
    }

    /// One short entry, and its round at once. After many of these the log writes zeros ahead.
    fn small_sync(&mut self) -> Result<(), String> {
        self.append(self.last().0.next(), 1, 10)?;
        self.plan_after(1)?;
        self.finish_round()
    }

    /// What a shard does on a tick for a log that has too many unindexed bytes.
    fn indexing(&mut self) -> Result<(), String> {
        let process = self.process();
        if !process.log.is_indexing() {
            process.log.begin_indexing();
        }
        let mut round = Round::default();
        process.log.continue_indexing(&mut round);
        process.index_jobs.append(&mut round.jobs);
        if round.is_empty() {
            return Ok(());
        }
        // The change follows those of the round in flight.
        self.finish_round()?;
        self.run_alone(round)
    }

    /// Runs a round that is no part of the log's plan.
    fn run_alone(&mut self, round: Round) -> Result<(), String> {
        self.process().disk.run(vec![round]).map(drop).map_err(|error| error.to_string())
    }

    fn plan(&mut self) -> Result<(), String> {
        self.plan_after(400)
    }

    fn plan_after(&mut self, ms: i64) -> Result<(), String> {
        self.now_ms += ms;
        let now_ms = self.now_ms;
        let process = self.process();
        if process.in_flight.is_none() {
            let mut round = Round::default();
            process.log.plan(now_ms, &mut round);
            // A shard sends no empty round.
            process.in_flight = Some(round).filter(|round| !round.is_empty());
        }
        Ok(())
    }

    pub(super) fn finish_round(&mut self) -> Result<(), String> {
        let steps = self.random.below(4);
        let process = self.process.as_mut().expect("the process lives");
        for _ in 0..steps {
            process.removals.step().map_err(|error| error.to_string())?;
        }
        let Some(round) = process.in_flight.take() else { return Ok(()) };
        let starts = round.meta.iter().any(|change| matches!(change.what, MetaField::Start(_)));
        let mut rounds = vec![round];
        for neighbor in self.neighbors.iter_mut().take(self.busy) {
            rounds.push(neighbor.write(self.now_ms).map_err(|error| error.to_string())?);
        }
        let done: Vec<RoundDone> = process.disk.run(rounds).map_err(|error| error.to_string())?;
        for (neighbor, done) in self.neighbors.iter_mut().zip(&done[1..]) {
            neighbor.round_done(done).map_err(|error| error.to_string())?;
        }
        process.log.round_done(&done[0].jobs).map_err(|error| error.to_string())?;
        if starts {
            let durable = World::meta(&self.process().disk).expect("a record").log_start;
            self.log_start_before = Offset(durable);
        }
        self.note_synced();
        Ok(())
    }

    fn pick(at: u16, first: i64, end: i64) -> i64 {
        first + (end - first).max(0) * i64::from(at) / i64::from(u16::MAX)
    }

    fn read(&mut self, at: u16, bytes: usize) -> Result<(), String> {
        let (start, end) = (self.log_start, self.end());
        let from = Offset(World::pick(at, start.0, end.0));
        let reader = self.process().log.reader();
        let verify = !reader.is_recent(from) || at.is_multiple_of(2);
        let read = match reader.read(from, end, bytes, verify) {
            Err(ReadError::Io(error)) => return Err(error.to_string()),
            other => other.expect("nothing is damaged"),
        };
        let expected =
            self.entries.iter().filter(|e| e.count > 0 && e.next_offset() > from && e.next_offset() <= end);
        let expected: Vec<Bytes> = expected.map(|entry| stored(entry).payload).collect();
        assert!(!read.batches.is_empty() || expected.is_empty() || from >= end);
        assert_eq!(read.batches, expected[..read.batches.len()], "offsets {from} to {end}");
        if read.bytes < bytes {
            assert_eq!(read.batches.len(), expected.len(), "there was room for all");
            assert!(read.next_offset >= end);
        }
        self.held.extend(read.batches.into_iter().zip(expected));
        Ok(())
    }

    fn read_entries(&mut self, at: u16) -> Result<(), String> {
        let (first, written) = {
            let log = &self.process().log;
            (log.start().first_index, log.written())
        };
        let from = Index(World::pick(at, first.0 as i64, written.0 as i64 + 1) as u64);
        let read = match self.process().log.reader().entries(from, written.next(), usize::MAX) {
            Err(ReadError::Io(error)) => return Err(error.to_string()),
            other => other.expect("nothing is damaged"),
        };
        let (from, to) = ((from.0 - FIRST.0) as usize, (written.next().0 - FIRST.0) as usize);
        assert!(read.into_iter().eq(self.entries[from..to].iter().map(stored)));
        Ok(())
    }

    fn by_time(&mut self, at: u16) -> Result<(), String> {
        let (time, end) = (i64::from(at % 1100), self.end());
        let found = match self.process().log.reader().offset_for_time(time, end) {
            Err(ReadError::Io(error)) => return Err(error.to_string()),
            other => other.expect("nothing is damaged"),
        };
        assert_eq!(found, by_time(&self.entries, self.log_start, end, time));
        Ok(())
    }

    fn move_start(&mut self, at: u16) -> Result<(), String> {
        let to = Offset(World::pick(at, self.log_start.0, self.end().0));
        self.log_start = self.log_start.max(to);
        let committed = self.committed;
        self.process().log.set_log_start(to, committed);
        Ok(())
    }

    fn close(&mut self) -> Result<(), String> {
        self.settled()?;
        let process = self.process();
        let mut round = Round::default();
        process.log.close(&mut round);
        process.disk.run(vec![round]).map_err(|error| error.to_string())?;
        process.disk.settle().map_err(|error| error.to_string())?;
        self.end_process(true);
        self.start();
        Ok(())
    }

    fn settled(&mut self) -> Result<(), String> {
        for _ in 0..200 {
            self.finish_round()?;
            if !self.process().log.has_work() {
                return Ok(());
            }
            self.plan()?;
        }
        panic!("the log never comes to rest");
    }

    /// Rounds until everything is synced; the durable mark may be behind.
    pub(crate) fn rest(&mut self) {
        self.settled().expect("nothing fails");
    }

    /// Rounds until everything is synced, then the durable mark.
    pub(crate) fn settle(&mut self) {
        self.settled().expect("nothing fails");
        self.now_ms += 10_000;
        self.plan().and_then(|()| self.finish_round()).expect("nothing fails");
    }

    /// Everything that the log says it holds is there.
    fn check_entries(&mut self) {
        self.read(0, usize::MAX).expect("a healthy disk");
        self.held.clear();
    }

    /// What readers hold is what they got.
    fn look_back(&mut self) {
        for (held, was) in &self.held {
            assert_eq!(held, was, "a batch changed in its reader's hand");
        }
        if self.held.len() > 30 {
            self.held.drain(..15);
        }
        assert!(self.fs.violations().is_empty(), "{:#?}", self.fs.violations());
    }

    /// The last end, and the last look; the calls that changed the disk so far.
    pub(crate) fn finish(&mut self) -> u64 {
        let calls = self.fs.operations();
        for power in [false, true] {
            self.end_process(power);
            self.start();
        }
        self.look_back();
        calls
    }
}
