//! A log of another shard, which shares the journal. It is only appended to, deleted and created again.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use caudal_broker::ids::{Index, Offset, PartitionId, ReplicaId, Term, TopicId};
use caudal_broker::log::{
    Disk, Entry, Fatal, Fs, Job, JobDone, Log, LogConfig, LogStart, MetaChange, MetaField, OpenError,
    Recovered, Round, RoundDone, Voters,
};
use caudal_harness::lying_fs::ROOT;

use super::entries::{Maker, stored};

const CONFIG: LogConfig = LogConfig { segment_bytes: 32 * 1024, segment_ms: i64::MAX };

pub(super) struct Neighbor {
    pub(super) partition: PartitionId,
    pub(super) log: Option<Log>,
    maker: Maker,
    entries: Vec<Entry>,
    synced: Index,
}

impl Neighbor {
    pub(super) fn new(partition: i32) -> Neighbor {
        Neighbor {
            partition: PartitionId { topic: TopicId(uuid::Uuid::from_u128(0xca0d_a100)), partition },
            log: None,
            maker: Maker::new(partition as u64),
            entries: Vec::new(),
            synced: Index(0),
        }
    }

    /// Opens and checks the log, or creates it.
    pub(super) fn start(&mut self, fs: &Arc<dyn Fs>, disk: &mut Disk) -> Result<(), Box<dyn Error>> {
        let (partition, meta) = (self.partition, disk.meta().partitions().get(&self.partition));
        if meta.is_none_or(|meta| meta.removed) {
            let replica = ReplicaId(meta.map_or(1, |meta| meta.replica_id + 1));
            let start = LogStart::genesis(partition, Index(1), Term(0));
            (self.entries, self.synced) = (Vec::new(), Index(0));
            let jobs =
                vec![Job::RemoveLog { partition }, Job::Create { partition, start, producers: Vec::new() }];
            let done = disk.run(vec![Round { jobs, ..Round::default() }])?;
            if done[0].jobs.iter().any(|job| matches!(job, JobDone::NoSpace)) {
                return Err(io::Error::from(ErrorKind::StorageFull).into());
            }
            let voters = Voters { voters: vec![replica.0], ..Voters::default() };
            self.record(disk, MetaField::Created { replica, start, voters, term: Term(0) })?;
        }
        let mut recovered = self.open(fs, disk)?;
        assert!(!recovered.lost_end);
        self.check(&recovered);
        self.entries.truncate(recovered.last_index.0 as usize);
        self.synced = recovered.last_index;
        recovered.log.use_journal(true);
        self.log = Some(recovered.log);
        Ok(())
    }

    pub(super) fn open(&self, fs: &Arc<dyn Fs>, disk: &Disk) -> Result<Recovered, OpenError> {
        let meta = &disk.meta().partitions()[&self.partition];
        Log::open(Arc::clone(fs), Path::new(ROOT), self.partition, meta, CONFIG)
    }

    pub(super) fn check(&self, recovered: &Recovered) {
        let last = recovered.last_index;
        assert!(last >= self.synced, "entries up to {} were synced, {last} is the last", self.synced);
        let found =
            recovered.log.reader().entries(Index(1), last.next(), usize::MAX).expect("intact entries");
        assert!(found.into_iter().eq(self.entries[..last.0 as usize].iter().map(stored)));
    }

    /// The new log has the same file names and segment headers.
    pub(super) fn recreate(&mut self, fs: &Arc<dyn Fs>, disk: &mut Disk) -> Result<(), Box<dyn Error>> {
        self.log = None;
        self.record(disk, MetaField::Removed)?;
        self.start(fs, disk)
    }

    /// Appends a small entry, and plans its round.
    pub(super) fn write(&mut self, now_ms: i64) -> Result<Round, Fatal> {
        let last = self.entries.last().map(|last| (last.index, last.next_offset(), last.append_time));
        let entry = self.maker.next(last.unwrap_or((Index(0), Offset(0), 0)), Term(1), 10);
        self.entries.push(entry.clone());
        let (log, mut round) = (self.log.as_mut().expect("an open log"), Round::default());
        log.append(&[entry])?;
        log.plan(now_ms, &mut round);
        Ok(round)
    }

    pub(super) fn round_done(&mut self, done: &RoundDone) -> Result<(), Fatal> {
        let log = self.log.as_mut().expect("an open log");
        log.round_done(&done.jobs)?;
        self.synced = log.synced();
        Ok(())
    }

    fn record(&self, disk: &mut Disk, what: MetaField) -> Result<(), Fatal> {
        let meta = vec![MetaChange { partition: self.partition, what }];
        disk.run(vec![Round { meta, ..Round::default() }]).map(drop)
    }
}
