//! Import mode in seeded runs: competing importers copy a source with gaps, while brokers, disks and the network fail.

use bytes::Bytes;
use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::log::ReadError;
use caudal_broker::node::{Acks, Call, Import, Input, Published, Reply};
use caudal_broker::refusal::Refusal;
use caudal_broker::runtime::cleaner::KeyMapConfig;
use caudal_broker::runtime::shard::ShardInput;
use caudal_proto::batch::{self, Builder, Codec, Header, Producer, Unpacked};

use crate::compaction::model::{Model, check_searches, decode, read};
use crate::replies::{Slot, Waiting, is_passing};
use crate::rng::Rng;
use crate::world::{World, partition_id};
use crate::writer::Writer;
use crate::{Plan, seeds};

const THREE: Plan = Plan { brokers: 3, first_seed: 0, seeds: (8, 60), steps: 1200 };
const BATCHES: usize = 300;
const IMPORTERS: usize = 2;
const KEY_MAP: KeyMapConfig = KeyMapConfig { bytes: 1 << 14, secret: [7; 16] };

/// The position of `last_offset_delta` in a batch.
const LAST_OFFSET_DELTA: std::ops::Range<usize> = 23..27;

fn partition() -> PartitionId {
    partition_id(0)
}

/// A batch as Kafka's cleaner leaves it: offsets are missing between its records, and sometimes after them.
fn sparse_batch(rng: &mut Rng, base: i64, has_keys: bool) -> (Header, Bytes) {
    let (mut builder, span) = (Builder::new(), 1 + rng.below(8) as i64);
    for offset in base..base + span {
        let key = has_keys.then(|| rng.below(40).to_string());
        let value = vec![offset as u8 | 1; if rng.once_in(10) { 30_000 } else { 20 }];
        let value = Some(&value[..]).filter(|_| !rng.once_in(4));
        // The last byte of a batch must not be a zero, which a lost sector would imitate.
        let (timestamp, headers) = (rng.below(1_000_000) as i64, [("end", Some(&b"!"[..]))]);
        builder.push(timestamp, key.as_deref().map(str::as_bytes), value, headers).expect("a record");
    }
    let whole =
        builder.finish(Codec::None, Some(Producer { id: 7, epoch: 0, sequence: 0 })).expect("a batch");
    let kept = Unpacked::new(&whole, 0).and_then(|all| all.retain(|it| it.offset == 0 || rng.once_in(2)));
    let mut bytes = kept.expect("a batch")[0].to_vec();
    bytes[LAST_OFFSET_DELTA].copy_from_slice(&(span as i32 - 1).to_be_bytes());
    batch::stamp(&mut bytes, base, 99);
    let codec = if rng.once_in(3) { Codec::Lz4 } else { Codec::None };
    let bytes = batch::recompress(&batch::without_producer(bytes.into()), codec, 1 << 20).expect("a batch");
    (batch::check_imported(&bytes).expect("a valid batch"), bytes)
}

struct Run {
    world: World,
    rng: Rng,
    source: Vec<(Header, Bytes)>,
    source_end: i64,
    model: Model,
    /// Where each importer assumes the log to end. It sends more before it has a response.
    ends: [i64; IMPORTERS],
    /// The requests without a response, by importer; `None` for a producer.
    waiting: Vec<(Option<usize>, Slot)>,
    /// The highest end in any response.
    acknowledged: i64,
    /// Responses with another end than their importer assumed.
    corrections: u64,
}

impl Run {
    fn new(seed: u64) -> Run {
        let (mut world, mut rng) = (World::new(seed, THREE.brokers), Rng::new(seed, "import"));
        let compacts = seed % 2 == 1;
        world.memory = seed % 4 >= 2;
        world.settings = vec![
            ("import.source", "elsewhere"),
            ("cleanup.policy", if compacts { "compact,delete" } else { "delete" }),
            ("retention.ms", "1000"),
            ("segment.ms", "1000"),
            ("delete.retention.ms", "1000"),
            ("min.cleanable.dirty.ratio", "0"),
        ];
        world.found();
        let (mut source, mut model, mut end) = (Vec::new(), Model::default(), 1 << 33);
        for _ in 0..BATCHES {
            let gap = [0, 0, 1, 1000][rng.below(4) as usize];
            let (header, bytes) = sparse_batch(&mut rng, end + gap, compacts);
            model.records.extend(decode(&bytes).into_iter().map(|record| (record.offset, record)));
            end = header.last_offset() + 1;
            source.push((header, bytes));
        }
        let (ends, waiting, source_end) = ([0; IMPORTERS], Vec::new(), end + 5);
        Run { world, rng, source, source_end, model, ends, waiting, acknowledged: 0, corrections: 0 }
    }

    fn published(&self, at: usize) -> Option<Published> {
        self.world.hosts[at].broker.as_ref()?.views.get(&partition())?.published.clone()
    }

    /// The brokers that consider themselves the leader.
    fn leaders(&self) -> Vec<usize> {
        (0..THREE.brokers).filter(|at| self.published(*at).is_some_and(|view| view.ready)).collect()
    }

    fn send(&mut self, sender: Option<usize>, call: Call) {
        let leaders = self.leaders();
        let at = leaders.get(self.rng.below(leaders.len().max(1) as u64) as usize).copied().unwrap_or(0);
        let slot = Slot::default();
        let ticket = self.world.ticket(at, Waiting::Slot(Slot::clone(&slot)));
        self.world.input(at, partition(), ShardInput::Machine(Input::Call(ticket, call)));
        self.waiting.push((sender, slot));
    }

    /// Sends the next batches, and sometimes moves the end into the gap after them, or the start.
    fn import(&mut self, importer: usize, count: usize) {
        let expected_end = self.ends[importer];
        let rest =
            &self.source[self.source.partition_point(|(header, _)| header.base_offset < expected_end)..];
        let batches = rest[..count.min(rest.len())].to_vec();
        let gap_end = rest.get(count).map_or(self.source_end, |(header, _)| header.base_offset);
        let advance_to = if rest.len() <= count || self.rng.once_in(4) { gap_end } else { 0 };
        if self.rng.once_in(60) {
            self.model.start = self.model.start.max(expected_end - 20_000);
        }
        let end = batches.last().map_or(expected_end, |(header, _)| header.last_offset() + 1);
        self.ends[importer] = end.max(advance_to);
        let [expected_end, advance_to, trim_to] =
            [expected_end, advance_to, self.model.start.min(expected_end)].map(Offset);
        self.send(
            Some(importer),
            Call::Import(partition(), Import { expected_end, batches, advance_to, trim_to }),
        );
    }

    fn produce(&mut self) {
        let batch = Writer::new(0, 0, false, Acks::All).make(vec![1], self.world.now.wall_ms, 0).batch;
        self.send(None, Call::Produce { partition: partition(), batch, acks: Acks::All });
    }

    fn take_responses(&mut self) {
        (0..THREE.brokers).for_each(|at| self.world.take_replies(at));
        for (sender, slot) in self.waiting.extract_if(.., |(_, slot)| slot.borrow().is_some()) {
            match (sender, slot.take()) {
                (Some(importer), Some(Reply::Imported(Ok((_, end))))) => {
                    self.corrections += u64::from(self.ends[importer] != end.0);
                    (self.ends[importer], self.acknowledged) = (end.0, self.acknowledged.max(end.0));
                }
                (None, Some(Reply::Produced(Err(Refusal::ImportMode { .. })))) => {}
                (_, Some(Reply::Imported(Err(refusal)) | Reply::Produced(Err(refusal))))
                    if is_passing(&refusal) => {}
                (_, reply) => self.world.wrong.push(format!("unexpected response: {reply:?}")),
            }
        }
    }

    /// A tenth of a second for the brokers that are not paused, and for their cleaners.
    fn pulse(&mut self) {
        let world = &mut self.world;
        world.now.mono_ms += 100;
        world.now.wall_ms += 100;
        let running: Vec<usize> = (0..THREE.brokers).filter(|at| !world.hosts[*at].paused).collect();
        running.iter().for_each(|at| world.tick(*at));
        for _ in 0..3 {
            running.iter().for_each(|at| world.round_trip(*at));
            world.deliver();
        }
        for at in running.into_iter().cycle().take(12) {
            let now = world.now_at(at);
            world.hosts[at].broker.as_mut().and_then(|broker| broker.clean(now, &KEY_MAP));
        }
    }

    fn step(&mut self) {
        self.world.steps += 1;
        let at = self.rng.below(THREE.brokers as u64) as usize;
        let host = &self.world.hosts[at];
        if host.broker.is_none() && host.down_until <= self.world.steps && self.rng.once_in(4) {
            self.world.start(at);
        }
        match self.rng.below(100) {
            choice @ 0..30 => self.import(choice as usize % IMPORTERS, choice as usize / IMPORTERS % 4),
            30..33 => self.produce(),
            33..38 => {
                let failure = self.leaders().into_iter().find_map(|at| self.check(at, false).err());
                self.world.wrong.extend(failure);
            }
            38..44 => self.world.fault(),
            44..60 if !self.world.hosts[at].paused => self.world.round_trip(at),
            _ => self.pulse(),
        }
        self.take_responses();
        self.world.wrong.extend(self.world.agreement.check(&self.world.hosts).err());
    }

    /// Compares a replica's committed records with the source. With `is_final` it must have all.
    fn check(&self, at: usize, is_final: bool) -> Result<(), String> {
        let (view, reader) = self.published(at).zip(self.world.reader_at(at, partition())).ok_or("no log")?;
        let (from, end) = (view.log_start.0, view.committed.0);
        if from > self.model.start || end > self.source_end || is_final && end < self.source_end {
            return Err(format!("broker {at} has offsets {from} to {end}"));
        }
        let records = match read(&reader, from, end, 64 * 1024) {
            Err(ReadError::Damaged { .. }) if !is_final => return Ok(()),
            Err(_) if self.world.hosts[at].planned => return Ok(()),
            records => records.map_err(|error| format!("broker {at}: {error}"))?,
        };
        let is_deposed =
            (0..THREE.brokers).filter_map(|at| self.published(at)).any(|it| it.epoch > view.epoch);
        self.model.check(&records, (from, end), is_deposed).map_err(|why| format!("broker {at}: {why}"))?;
        if is_final { check_searches(&reader, &records, end) } else { Ok(()) }
    }

    /// The faults end and all brokers restart. What was acknowledged must be there, and the import must complete.
    fn heal(&mut self) -> Result<(), String> {
        self.world.network.faulty = false;
        self.world.network.heal();
        for at in 0..THREE.brokers {
            self.world.hosts[at].fs.set_quota(None);
            self.world.hosts[at].ahead_ms = 0;
            self.world.crash(at);
        }
        self.waiting.clear();
        let (acknowledged, mut outcome) = (std::mem::take(&mut self.acknowledged), Ok(()));
        for _ in 0..120 {
            for at in 0..THREE.brokers {
                if self.world.hosts[at].broker.is_none() {
                    self.world.start(at);
                }
            }
            self.import(0, if self.acknowledged == 0 && acknowledged > 0 { 0 } else { 30 });
            (0..10).for_each(|_| self.pulse());
            self.take_responses();
            if (1..acknowledged).contains(&self.acknowledged) {
                return Err(format!(
                    "{acknowledged} was acknowledged, but the log ends at {}",
                    self.acknowledged
                ));
            }
            outcome = (0..THREE.brokers).try_for_each(|at| self.check(at, true));
            if outcome.is_ok() {
                break;
            }
        }
        outcome
    }
}

#[test]
fn every_replica_gets_the_records_of_the_source_at_their_offsets() {
    let (mut runs, mut corrections, mut progressed) = (0, 0, 0);
    for seed in seeds(&THREE) {
        let mut run = Run::new(seed);
        for _ in 0..THREE.steps {
            run.step();
        }
        progressed += u64::from(run.acknowledged > run.source[BATCHES / 10].0.base_offset);
        let failure = run.heal().err();
        run.world.wrong.extend(failure);
        run.world.wrong.truncate(5);
        assert!(run.world.wrong.is_empty(), "seed {seed}: {:#?}", run.world.wrong);
        (runs, corrections) = (runs + 1, corrections + run.corrections);
    }
    assert!(
        progressed >= runs / 2 && corrections >= runs * 10,
        "{progressed} and {corrections} in {runs} runs"
    );
}
