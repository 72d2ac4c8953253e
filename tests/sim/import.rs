//! Import mode in seeded runs: competing importers copy a source with gaps, while brokers, disks and the network fail.

use bytes::Bytes;
use caudal_broker::ids::{Offset, PartitionId, Term};
use caudal_broker::log::ReadError;
use caudal_broker::node::{Acks, Call, Import, Input, Published, Reply};
use caudal_broker::refusal::Refusal;
use caudal_broker::shard::ShardInput;
use caudal_broker::shard::cleaner::KeyMapConfig;
use caudal_proto::batch::{self, Builder, Codec, Header, Producer, Unpacked};

use crate::compaction::model::{Model, check_searches, decode, read};
use crate::replies::{Slot, Waiting, is_passing};
use crate::rng::Rng;
use crate::runner::Workload;
use crate::runner::fixed::{check, scenarios};
use crate::runner::healing::Healing;
use crate::runner::scenario::WorkloadKind;
use crate::world::{World, partition_id};
use crate::writer::Writer;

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

pub(crate) struct Importers {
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
    /// The newest term in which a leader was seen.
    term: Term,
}

impl Importers {
    pub(crate) fn new(mut world: World) -> Importers {
        let mut rng = Rng::new(world.seed, "import");
        let compacts = world.seed % 2 == 1;
        world.allows_trims = false;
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
        Importers { world, rng, source, source_end, model, ends, waiting, acknowledged: 0, term: Term(0) }
    }

    fn published(&self, at: usize) -> Option<Published> {
        self.world.hosts[at].broker.as_ref()?.views.get(&partition())?.published.clone()
    }

    /// The brokers that consider themselves the leader.
    fn leaders(&self) -> Vec<usize> {
        (0..self.world.hosts.len()).filter(|at| self.published(*at).is_some_and(|view| view.ready)).collect()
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
        (0..self.world.hosts.len()).for_each(|at| self.world.take_replies(at));
        for (sender, slot) in self.waiting.extract_if(.., |(_, slot)| slot.borrow().is_some()) {
            match (sender, slot.take()) {
                (Some(importer), Some(Reply::Imported(Ok((_, end))))) => {
                    self.world
                        .coverage
                        .counts
                        .add("corrected importers", u64::from(self.ends[importer] != end.0));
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
        world.pulse_unpaused(3);
        for at in world.unpaused().into_iter().cycle().take(12) {
            let now = world.now_at(at);
            world.hosts[at].broker.as_mut().and_then(|broker| broker.clean(now, &KEY_MAP));
        }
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
            (0..self.world.hosts.len()).filter_map(|at| self.published(at)).any(|it| it.epoch > view.epoch);
        self.model.check(&records, (from, end), is_deposed).map_err(|why| format!("broker {at}: {why}"))?;
        if is_final { check_searches(&reader, &records, end) } else { Ok(()) }
    }
}

impl Workload for Importers {
    fn cluster(&mut self) -> &mut dyn Healing {
        self
    }

    fn step(&mut self, at: usize) {
        match self.rng.below(100) {
            choice @ 0..30 => self.import(choice as usize % IMPORTERS, choice as usize / IMPORTERS % 4),
            30..33 => self.produce(),
            33..38 => {
                let failure = self.leaders().into_iter().find_map(|at| self.check(at, false).err());
                self.world.wrong.extend(failure);
            }
            38..60 if !self.world.hosts[at].paused => self.world.round_trip(at),
            _ => self.pulse(),
        }
    }

    /// Each new leader must have all that was acknowledged: the importers would silently send it again.
    fn observe(&mut self) {
        let newest =
            self.leaders().into_iter().filter_map(|at| self.published(at)).max_by_key(|view| view.epoch);
        if let Some(view) = newest.filter(|view| view.epoch > self.term) {
            self.term = view.epoch;
            if view.committed.max(view.served_end).0 < self.acknowledged {
                self.world
                    .wrong
                    .push(format!("{} was acknowledged, but a new leader has {view:?}", self.acknowledged));
            }
        }
        self.take_responses();
    }
}

impl Healing for Importers {
    fn world(&mut self) -> &mut World {
        &mut self.world
    }

    fn end_faults(&mut self) {
        let has_progressed = self.acknowledged > self.source[BATCHES / 10].0.base_offset;
        self.world.coverage.counts.add("imports that progressed", u64::from(has_progressed));
    }

    fn calm_pulse(&mut self) {
        self.pulse();
        self.observe();
    }

    fn retry(&mut self) {
        self.import(0, 100);
    }

    fn settled(&mut self) -> Result<(), String> {
        (0..self.world.hosts.len()).try_for_each(|at| self.check(at, true))
    }
}

#[test]
fn every_replica_gets_the_records_of_the_source_at_their_offsets() {
    let events = [("imports that progressed", 50), ("corrected importers", 1000)];
    check(scenarios(WorkloadKind::Import, 3), (5, 60), &events);
}
