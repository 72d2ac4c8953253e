//! The command `retry-errors`: moves the records that can now be decoded from the error table to the table.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::atomic::Ordering::Relaxed;

use caudal_client::Record;
use caudal_lake_decode::chunks;
use caudal_lake_table::{Fingerprint, Outcome, Writer};

use super::Job;
use super::error::{BadRecord, Error};
use super::ranges::{Effect, KeyHash, Ranges, Reader, key_hash};
use super::topic::{self, Topic};

/// The records of one commit.
const BATCH_BYTES: usize = 32 << 20;
/// How often in a row other writers may overtake a commit.
const ATTEMPTS: usize = 5;

const UNKNOWN_HISTORY: &str = "the topic no longer shows whether its key was changed or deleted later; produce the key's current value again";

/// What happens to a record of the error table.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Verdict {
    Load,
    /// The table has the record, or a later state of its key.
    Obsolete,
    Keep(String),
}

struct Letter {
    record: Record,
    id: Fingerprint,
    effect: Effect,
    verdict: Verdict,
}

pub(super) async fn run(job: &Job) -> Result<(), Error> {
    if job.lake.load(&job.options.table).await?.is_none() {
        return Err(Error::NoTable);
    }
    let (mut writer, topic) = topic::open(job).await?;
    let (mut after, mut attempts) = (None, 0);
    let (mut obsolete, mut count, mut first) = (0, 0, None);
    while !*job.stop.borrow() {
        let records = writer.begin_retry(after, BATCH_BYTES / job.options.tables.max(1)).await?;
        if records.is_empty() {
            break;
        }
        let letters = judge(job, &writer, &topic, records).await?;
        if commit(job, &mut writer, &letters).await? == Outcome::Stale {
            attempts += 1;
            if attempts == ATTEMPTS {
                return Err(Error::Overtaken);
            }
            continue;
        }
        job.counters.collect(&mut writer);
        for Letter { id, verdict, .. } in letters {
            (after, attempts) = (Some(id), 0);
            obsolete += u64::from(verdict == Verdict::Obsolete);
            if let Verdict::Keep(reason) = verdict {
                count += 1;
                first.get_or_insert(BadRecord { partition: id.partition, offset: id.offset, reason });
            }
        }
    }
    if obsolete > 0 {
        tracing::info!(
            "records dropped because the table has them, or a later change of their keys: {obsolete}"
        );
    }
    let loaded = job.counters.records_committed.load(Relaxed);
    first.map_or(Ok(()), |first| Err(Error::ErrorsRemain { loaded, count, first }))
}

async fn commit(job: &Job, writer: &mut Writer, letters: &[Letter]) -> Result<Outcome, Error> {
    let with = |verdict: Verdict| -> Vec<Record> {
        letters
            .iter()
            .filter(|letter| letter.verdict == verdict)
            .map(|letter| letter.record.clone())
            .collect()
    };
    let (loaded, obsolete) = (with(Verdict::Load), with(Verdict::Obsolete));
    let parts: Vec<&[Record]> = loaded.chunk_by(|a, b| a.partition == b.partition).flat_map(chunks).collect();
    let positions = writer.positions();
    for chunk in parts {
        let (partition, parsed) = (chunk[0].partition, job.decoder.parse(chunk).await);
        // The registry has changed since the verdict.
        if !parsed.dead_letters.is_empty() {
            return Ok(Outcome::Stale);
        }
        writer.push(partition, &parsed, positions[&partition]).await?;
    }
    Ok(writer.commit_retry(&[loaded, obsolete].concat()).await?)
}

async fn judge(
    job: &Job,
    writer: &Writer,
    topic: &Topic,
    records: Vec<Record>,
) -> Result<Vec<Letter>, Error> {
    let mut letters = Vec::with_capacity(records.len());
    for record in records {
        let parsed = job.decoder.parse(std::slice::from_ref(&record)).await;
        let verdict = match parsed.dead_letters.first() {
            Some(letter) => Verdict::Keep(letter.reason.clone()),
            None if parsed.truncated_at.is_some() => {
                Verdict::Keep("the source table was truncated here, but this table keeps its rows".to_owned())
            }
            None if record.offset >= writer.progress().offset(record.partition) => {
                Verdict::Keep("the table has not reached this offset; use `caudal-lake run` first".to_owned())
            }
            None => Verdict::Load,
        };
        letters.push(Letter {
            id: Fingerprint::of(&record),
            effect: Effect::new(&record, &parsed),
            verdict,
            record,
        });
    }
    let mut history = History::new(&letters);
    history.read_table(writer).await?;
    if writer.is_keyed() {
        history.read_topic(job, writer, topic).await?;
    }
    let mut loaded = HashSet::new();
    for letter in letters.iter_mut().rev() {
        // After a rollback, the table may have loaded the record from the topic.
        if history.places[&place(&letter.id)].has_row {
            letter.verdict = Verdict::Obsolete;
        } else if writer.is_keyed() && letter.verdict == Verdict::Load {
            let key = (letter.id.partition, letter.effect.key);
            letter.verdict = match history.verdict(letter, topic.is_compacted) {
                Verdict::Keep(_) if loaded.contains(&key) => Verdict::Obsolete,
                verdict => verdict,
            };
            loaded.extend((letter.verdict == Verdict::Load).then_some(key));
        }
    }
    Ok(letters)
}

/// A partition, an offset and a timestamp.
type Place = (i32, i64, i64);

fn place(id: &Fingerprint) -> Place {
    (id.partition, id.offset, id.time_ms)
}

#[derive(Default)]
struct PlaceState {
    has_row: bool,
    /// The record that the topic has there.
    record: Option<Fingerprint>,
}

#[derive(Default)]
struct KeyState {
    /// The offset and the timestamp of its row.
    row: Option<(i64, i64)>,
    /// The offset of its last record in the topic that the table has applied.
    applied: Option<i64>,
}

/// What has happened to some letters and their keys. A table has no trace of deletions, so this needs the topic too.
#[derive(Default)]
struct History {
    places: BTreeMap<Place, PlaceState>,
    keys: HashMap<(i32, KeyHash), KeyState>,
    /// For an upsert table: all records of the error table.
    errors: BTreeSet<Place>,
    logs: Ranges,
    /// For each partition, the offset from which every record is in the topic or in the error table.
    known_from: BTreeMap<i32, i64>,
}

impl History {
    fn new(letters: &[Letter]) -> History {
        let mut history = History::default();
        for Letter { id, effect, .. } in letters {
            history.places.entry(place(id)).or_default();
            history.keys.extend(effect.keys().map(|key| ((id.partition, key), KeyState::default())));
        }
        history
    }

    async fn read_table(&mut self, writer: &Writer) -> Result<(), Error> {
        let scan = writer.origins(|row| {
            let place = (row.partition, row.offset, row.time_ms);
            if row.is_error {
                self.errors.extend(writer.is_keyed().then_some(place));
                return;
            }
            self.places.entry(place).and_modify(|state| state.has_row = true);
            if let Some(state) = self.keys.get_mut(&(row.partition, key_hash(row.key))) {
                state.row = Some((row.offset, row.time_ms));
            }
        });
        Ok(scan.await?)
    }

    async fn read_topic(&mut self, job: &Job, writer: &Writer, topic: &Topic) -> Result<(), Error> {
        self.logs = topic::logs(job, &topic.partitions).await?;
        self.known_from = self.logs.iter().map(|(&partition, log)| (partition, log.start)).collect();
        for &(partition, offset, _) in self.errors.iter().rev() {
            self.known_from.entry(partition).and_modify(|from| *from -= i64::from(*from == offset + 1));
        }
        let mut ranges = Ranges::new();
        for &(partition, offset, _) in self.places.keys() {
            ranges.entry(partition).or_insert(offset..writer.progress().offset(partition));
        }
        let mut reader = Reader::open(job, &self.logs, ranges).await?;
        while let Some(record) = reader.next().await? {
            let id = Fingerprint::of(&record);
            self.places.entry(place(&id)).and_modify(|state| state.record = Some(id));
            if !self.errors.contains(&place(&id)) {
                for key in Effect::of(job, &record).await.keys() {
                    self.keys.entry((id.partition, key)).and_modify(|state| state.applied = Some(id.offset));
                }
            }
        }
        Ok(())
    }

    /// For a decodable letter of an upsert table.
    fn verdict(&self, Letter { id, effect, .. }: &Letter, is_compacted: bool) -> Verdict {
        let states = effect.keys().map(|key| &self.keys[&(id.partition, key)]);
        let row = states.iter().filter_map(|state| state.row).max();
        let is_applied_later = states.iter().any(|state| state.applied > Some(id.offset));
        // The time guards against a row from before the topic was created again, whose offset says nothing.
        if is_applied_later
            || row.is_some_and(|(offset, time_ms)| offset > id.offset && time_ms >= id.time_ms)
        {
            return Verdict::Obsolete;
        }
        // Compaction removes a record before it removes a later tombstone of its key.
        let is_in_topic = self.places[&place(id)].record == Some(*id);
        let has_expired = self.logs.get(&id.partition).is_some_and(|log| id.offset < log.start);
        let is_latest = match row {
            // A later change would have replaced or deleted this row.
            Some((offset, time_ms)) => offset < id.offset && (is_in_topic || time_ms <= id.time_ms),
            None if is_in_topic => true,
            None => has_expired && !is_compacted && id.offset >= self.known_from[&id.partition],
        };
        if is_latest { Verdict::Load } else { Verdict::Keep(UNKNOWN_HISTORY.to_owned()) }
    }
}
