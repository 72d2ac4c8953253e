//! Tracks the columns and the encodings of a table's keys.
//!
//! While keys have one encoding, each stays in its partition, and writers are independent. A new encoding moves keys to other
//! partitions. One writer then fences the others, and applies the records of all partitions in order: an *ordered pass*.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use caudal_lake_decode::{KeyEncoding, KeyFormat, Mode, Parsed};
use iceberg::spec::DataContentType;
use serde::{Deserialize, Serialize};

use super::Writer;
use crate::error::Error;
use crate::keys::KeyRules;
use crate::limits::KEY_FORMATS_MAX;
use crate::version::GAPS;

/// The property with the [`KeyState`].
const KEYS: &str = "caudal.keys";

/// What a table knows about its keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeyState {
    /// Each format with the id of its current encoding, if that is known.
    formats: Vec<(KeyFormat, Option<u32>)>,
    pub(super) rules: KeyRules,
    /// Rises when an ordered pass begins and whenever it commits. Above 0, a key's row can be in any partition.
    pub(super) epoch: u64,
    /// During an ordered pass: where it continues. The offsets can be below the table's, and are empty before its first commit.
    pub(super) pass: Option<BTreeMap<i32, i64>>,
    /// The encoding and the timestamp of the first record, or of the last one in an ordered pass.
    last: Option<(u32, i64)>,
}

/// Why some records cannot be pushed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyChange {
    /// They need an ordered pass: see [`Writer::begin_pass`].
    Encoding,
    /// The key at this offset cannot find the table's rows, for this reason.
    Columns(i64, String),
}

/// Where an ordered pass begins.
#[derive(Debug)]
pub struct Pass {
    /// The offsets of an interrupted pass; empty for a new one.
    pub offsets: BTreeMap<i32, i64>,
    /// The encoding and the timestamp of a record that the table contains.
    pub last: Option<(u32, i64)>,
}

impl KeyState {
    /// The current encoding of the format that includes `new`.
    fn find(&mut self, new: &KeyFormat) -> Option<&mut Option<u32>> {
        if self.rules.first_type.is_none() {
            self.rules.first_type.clone_from(&new.name);
        }
        let is_first = |format: &KeyFormat| format.name.is_none() || format.name == self.rules.first_type;
        let mut alike = self.formats.iter_mut().filter(|(known, _)| is_first(known) == is_first(new));
        alike.find_map(|(known, encoding)| {
            *known = known.unify(new)?;
            Some(encoding)
        })
    }

    /// Returns whether the format has been added.
    fn add(&mut self, encoding: &KeyEncoding) -> bool {
        self.rules.are_longs |=
            encoding.format.is_long() && self.formats.iter().all(|(known, _)| !known.is_fixed);
        let has_space = encoding.format.is_fixed || self.formats.len() < KEY_FORMATS_MAX;
        self.formats.extend(has_space.then(|| (encoding.format.clone(), Some(encoding.id))));
        has_space
    }

    pub(super) fn property(&self) -> Result<(String, String), Error> {
        Ok((KEYS.to_owned(), serde_json::to_string(self)?))
    }
}

impl Writer {
    /// The state of this writer's ordered pass, or else that of the table.
    pub(super) fn key_state(&self) -> Result<KeyState, Error> {
        self.pass.clone().map_or_else(|| self.version().property(KEYS), Ok)
    }

    /// Whether another writer's ordered pass has overtaken the buffered rows.
    pub(super) fn is_fenced(&self) -> bool {
        let chunks = self.buffers.values().flat_map(|buffer| &buffer.chunks);
        let mut epochs = chunks.map(|chunk| chunk.epoch).chain(self.pass.as_ref().map(|pass| pass.epoch));
        self.version().property(KEYS).is_ok_and(|table: KeyState| epochs.any(|epoch| epoch != table.epoch))
    }

    /// Whether a key's row can be in another partition than its records.
    pub fn keys_have_moved(&self) -> bool {
        self.key_state().is_ok_and(|state| state.epoch > 0)
    }

    /// Makes all writers look for a key's row in every partition.
    ///
    /// # Errors
    /// Errors of committing to the table.
    pub async fn allow_moved_keys(&mut self) -> Result<(), Error> {
        while !self.keys_have_moved() {
            let state = KeyState { epoch: 1, ..self.key_state()? };
            self.store_key_state(&state, &[]).await?;
        }
        Ok(())
    }

    /// Records the formats of the keys in a table of release 0.3.0.
    pub(super) async fn survey_keys(&mut self, mode: Mode) -> Result<(), Error> {
        let is_unknown = |writer: &Writer| !writer.table.metadata().properties().contains_key(KEYS);
        if !self.is_keyed || !is_unknown(self) {
            return Ok(());
        }
        let (mut state, mut last) = (KeyState::default(), None);
        let files = self.table.files().filter(|file| file.content == DataContentType::Data);
        for file in files.cloned().collect::<Vec<_>>() {
            let scan = self.keys.scan(&self.table, &file, |_, key, bytes| {
                if state.rules.as_long(key, bytes).is_none()
                    && last
                        .replace(key.encoding.clone())
                        .is_none_or(|last| !Arc::ptr_eq(&last, &key.encoding))
                {
                    match state.find(&key.encoding.format) {
                        Some(id) => *id = id.filter(|id| *id == key.encoding.id),
                        None => _ = state.add(&key.encoding),
                    }
                }
            });
            scan.await?;
        }
        let mut gaps = Vec::new();
        if mode == Mode::Debezium {
            // Its stored keys are decoded.
            state.formats.iter_mut().for_each(|(_, id)| *id = None);
        } else if state.formats.iter().any(|(_, id)| id.is_none()) {
            let gap = "an earlier release loaded keys in several encodings, so the table may have rows that were updated or \
                 deleted since; delete the table to load the topic again";
            tracing::warn!("{gap}");
            gaps.push(gap.to_owned());
        }
        while !state.formats.is_empty() && is_unknown(self) {
            self.store_key_state(&state, &gaps).await?;
        }
        Ok(())
    }

    async fn store_key_state(&mut self, state: &KeyState, gaps: &[String]) -> Result<bool, Error> {
        let mut properties = HashMap::from([state.property()?]);
        properties.extend(self.update(self.progress().clone(), gaps.iter())?.properties.remove_entry(GAPS));
        self.table.alter(self.table.next_metadata().set_properties(properties)?).await
    }

    /// Checks the keys of records that are about to be pushed, and records new formats. With `accept`, keys with other columns
    /// are recorded as a gap, and identify separate rows.
    ///
    /// # Errors
    /// Errors of committing to the table.
    pub async fn admit_keys(
        &mut self,
        partition: i32,
        parsed: &Parsed,
        accept: bool,
    ) -> Result<Option<KeyChange>, Error> {
        if !self.is_keyed {
            return Ok(None);
        }
        loop {
            let old = self.key_state()?;
            if old.pass.is_some() && self.pass.is_none() {
                return Ok(Some(KeyChange::Encoding));
            }
            let (mut state, mut gaps) = (old.clone(), Vec::new());
            for run in parsed.changes.chunk_by(|a, b| Arc::ptr_eq(&a.decoded.encoding, &b.decoded.encoding)) {
                if run.iter().all(|change| state.rules.as_long(&change.decoded, &change.key).is_some()) {
                    continue;
                }
                let (new, offset) = (&run[0].decoded.encoding, run[0].offset);
                if state.last.is_none() || self.pass.is_some() {
                    state.last = Some((new.id, run[0].timestamp_ms));
                }
                match state.find(&new.format) {
                    Some(id) if self.pass.is_some() => *id = Some(new.id),
                    Some(id) if *id == Some(new.id) || self.progress().offsets.len() == 1 => {}
                    Some(_) => return Ok(Some(KeyChange::Encoding)),
                    None => match add_format(&mut state, new, partition, offset) {
                        Some(reason) if !accept => return Ok(Some(KeyChange::Columns(offset, reason))),
                        reason => gaps.extend(reason),
                    },
                }
            }
            if let Some(pass) = &mut self.pass {
                *pass = state;
                self.buffers.entry(partition).and_modify(|buffer| buffer.gaps.extend(gaps.clone()));
            } else if state != old && !self.store_key_state(&state, &gaps).await? {
                continue;
            }
            gaps.iter().for_each(|gap| tracing::warn!("{gap}"));
            return Ok(None);
        }
    }

    /// Whether an ordered pass has begun and is not complete. Any writer can continue it.
    pub fn needs_pass(&self) -> bool {
        self.key_state().is_ok_and(|state| state.pass.is_some())
    }

    /// Drops the buffered rows, fences the other writers, and claims all partitions. Push their records in the order in which
    /// they were written, including those that the table has applied too early.
    ///
    /// # Errors
    /// Errors of committing to the table.
    pub async fn begin_pass(&mut self) -> Result<Pass, Error> {
        self.leave_pass();
        loop {
            let state = self.key_state()?;
            if let Some(offsets) = state.pass.clone() {
                self.progress().offsets.clone().into_keys().for_each(|partition| _ = self.claim(partition));
                return Ok(Pass { offsets, last: self.pass.insert(state).last });
            }
            self.store_key_state(
                &KeyState { epoch: state.epoch + 1, pass: Some(BTreeMap::new()), ..state },
                &[],
            )
            .await?;
        }
    }

    /// The state of this writer's pass after its next commit, which fences other writers that are doing the same pass.
    pub(super) fn committed_pass(&self) -> Option<KeyState> {
        self.pass.clone().map(|state| KeyState { epoch: state.epoch + 1, ..state })
    }

    /// Sets the offsets from which the pass reads. With `None`, the next commit completes it.
    pub fn set_pass_offsets(&mut self, offsets: Option<BTreeMap<i32, i64>>) {
        if let Some(state) = &mut self.pass {
            state.pass = offsets;
        }
    }

    /// Ends this writer's part in an ordered pass, and releases all partitions.
    pub fn leave_pass(&mut self) {
        self.pass = None;
        self.buffers.clear();
    }
}

/// Adds a format that matches no other. Returns the description of the change, unless all keys are plain values.
fn add_format(state: &mut KeyState, new: &KeyEncoding, partition: i32, offset: i64) -> Option<String> {
    let describe = |is_relevant: &dyn Fn(&KeyFormat) -> bool| {
        let (old, _) = state.formats.iter().rfind(|(old, _)| is_relevant(old))?;
        Some(format!(
            "the key at offset {offset} of partition {partition} is {}, so it cannot update or delete the rows whose key is {old}",
            new.format
        ))
    };
    let change = describe(&|old| old.is_fixed || new.format.is_fixed);
    let change_of_fields = describe(&|old| old.has_fields() || new.format.has_fields());
    let is_added = state.add(new);
    change.or(change_of_fields.filter(|_| is_added))
}
