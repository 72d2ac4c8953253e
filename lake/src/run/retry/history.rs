//! Decides whether a record of the error table is still the latest change of its row.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use caudal_lake_table::{Fingerprint, Writer};

use super::{Letter, Verdict};
use crate::run::Job;
use crate::run::error::Error;
use crate::run::ranges::{Effect, KeyHash, Ranges, Reader, key_hash};
use crate::run::topic::{self, Topic};

const UNKNOWN_HISTORY: &str = "the topic does not show whether this is the last change of its key; produce the key's current value again";
const OMITTED_VALUE: &str =
    "a later update omitted a value that this record may have changed; produce the key's complete row again";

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
    /// The offset of its last deletion or complete row in the topic that the table has applied.
    applied: Option<i64>,
    /// The same for an update with omitted values.
    patched: Option<i64>,
}

/// What has happened to some letters and their keys. A table has no trace of deletions, so this needs the topic too.
#[derive(Default)]
pub(super) struct History {
    places: BTreeMap<Place, PlaceState>,
    keys: HashMap<(i32, KeyHash), KeyState>,
    /// If keys have moved: the last timestamp of each key, by partition and by whether the record has replaced the entire row.
    times: HashMap<KeyHash, BTreeMap<(i32, bool), i64>>,
    /// For an upsert table: all records of the error table.
    errors: BTreeSet<Place>,
    logs: Ranges,
    /// For each partition, the offset from which every record is in the topic or in the error table.
    known_from: BTreeMap<i32, i64>,
}

impl History {
    pub(super) async fn read(
        job: &Job,
        writer: &Writer,
        topic: &Topic,
        letters: &[Letter],
    ) -> Result<History, Error> {
        let mut history = History::default();
        for Letter { id, effect, .. } in letters {
            history.places.entry(place(id)).or_default();
            history.keys.extend(effect.keys.map(|key| ((id.partition, key), KeyState::default())));
            history.times.entry(effect.key).or_default();
        }
        history.read_table(writer).await?;
        if writer.is_keyed() {
            history.read_topic(job, writer, topic).await?;
        }
        Ok(history)
    }

    pub(super) fn has_row(&self, id: &Fingerprint) -> bool {
        self.places[&place(id)].has_row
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
        let (mut ranges, have_moved) = (Ranges::new(), writer.keys_have_moved());
        if have_moved {
            ranges
                .extend(writer.progress().offsets.iter().map(|(&partition, &offset)| (partition, 0..offset)));
        }
        for &(partition, offset, _) in self.places.keys() {
            ranges.entry(partition).or_insert(offset..writer.progress().offset(partition));
        }
        let mut reader = Reader::open(job, &self.logs, ranges).await?;
        while let Some(record) = reader.next().await? {
            let id = Fingerprint::of(&record);
            self.places.entry(place(&id)).and_modify(|state| state.record = Some(id));
            let is_applied = !self.errors.contains(&place(&id));
            if !is_applied && !have_moved {
                continue;
            }
            let effect = Effect::of(job, &record).await;
            if have_moved && let Some(times) = self.times.get_mut(&effect.key) {
                times.insert((id.partition, is_applied && !effect.is_partial), id.time_ms);
            }
            for key in effect.keys {
                if is_applied && let Some(state) = self.keys.get_mut(&(id.partition, key)) {
                    let last = if effect.is_partial { &mut state.patched } else { &mut state.applied };
                    *last = Some(id.offset);
                }
            }
        }
        Ok(())
    }

    /// For a decodable letter of an upsert table.
    pub(super) fn verdict(&self, letter: &Letter, is_compacted: bool) -> Verdict {
        let Letter { id, effect, is_reencoded, .. } = letter;
        let states = effect.keys.map(|key| &self.keys[&(id.partition, key)]);
        let elsewhere =
            || self.times[&effect.key].iter().filter(|((partition, _), _)| *partition != id.partition);
        if states.iter().any(|state| state.applied > Some(id.offset))
            || elsewhere().any(|(&(_, has_replaced), &time_ms)| has_replaced && time_ms > id.time_ms)
        {
            return Verdict::Obsolete;
        }
        if states.iter().any(|state| state.patched > Some(id.offset)) {
            return Verdict::Keep(OMITTED_VALUE.to_owned());
        }
        let row = states.iter().filter_map(|state| state.row).max();
        // The time guards against a row from before the topic was created again, whose offset says nothing.
        if row.is_some_and(|(offset, time_ms)| offset > id.offset && time_ms >= id.time_ms) {
            return Verdict::Obsolete;
        }
        // Compaction removes a record before it removes a later tombstone of its key.
        let is_in_topic = self.places[&place(id)].record == Some(*id);
        let has_expired = self.logs.get(&id.partition).is_some_and(|log| id.offset < log.start);
        let is_latest = match row {
            _ if elsewhere().any(|(_, &time_ms)| time_ms >= id.time_ms) => false,
            None if *is_reencoded && (is_compacted || self.logs.values().any(|log| log.start > 0)) => false,
            // A later change would have replaced or deleted this row.
            Some((offset, time_ms)) => offset < id.offset && (is_in_topic || time_ms <= id.time_ms),
            None if is_in_topic => true,
            None => has_expired && !is_compacted && id.offset >= self.known_from[&id.partition],
        };
        if is_latest { Verdict::Load } else { Verdict::Keep(UNKNOWN_HISTORY.to_owned()) }
    }
}
