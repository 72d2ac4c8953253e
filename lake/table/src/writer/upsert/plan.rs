//! Decides which rows the buffered changes replace, which of them remain, and where their unchanged values come from.

use caudal_lake_decode::Unchanged;

use crate::keys::{KeyHash, Location, StoredRow};
use crate::writer::Chunk;

/// A buffered row: its chunk, and its position in the chunk's batch.
pub(super) type Row = (u32, u32);

/// One upsert or deletion.
pub(super) struct Change {
    pub(super) key: KeyHash,
    encoding: u32,
    chunk: u32,
    row: Option<u32>,
}

/// A row with fields that Debezium has omitted because they are unchanged.
pub(super) struct Patch<'a> {
    pub(super) row: Row,
    /// Each such field, with the buffered row that has its value, or `None` for the row in the table.
    pub(super) fields: Vec<(&'a Unchanged, Option<Row>)>,
    pub(super) stored: Option<Location>,
}

/// What a commit does to some partitions.
#[derive(Default)]
pub(super) struct Plan<'a> {
    /// For each chunk, the rows that are written as they are.
    pub(super) complete: Vec<Vec<bool>>,
    pub(super) patches: Vec<Patch<'a>>,
    pub(super) deleted: Vec<Location>,
    /// The omitted values that no previous row has.
    pub(super) unknown: Vec<&'a Unchanged>,
}

/// A row that a key has had.
#[derive(Clone, Copy)]
enum State {
    Stored(Location),
    /// With the position of the state that it replaces.
    Buffered(Row, Option<usize>),
}

/// A row that has not been replaced yet.
struct Live {
    source: Option<i32>,
    encoding: Option<u32>,
    state: usize,
}

/// All changes, sorted by key. Those of one key stay in the order of their records.
pub(super) fn by_key(chunks: &[&Chunk]) -> Vec<Change> {
    let mut changes = Vec::with_capacity(chunks.iter().map(|chunk| chunk.changes.len()).sum());
    for (of, chunk) in chunks.iter().zip(0..) {
        changes.extend(of.changes.iter().map(|&(key, encoding, row)| Change { key, encoding, chunk, row }));
    }
    changes.sort_by_key(|change| change.key);
    changes
}

impl<'a> Plan<'a> {
    /// `stored` are the rows of the changed keys, in the same order.
    pub(super) fn new(chunks: &[&'a Chunk], changes: &[Change], stored: &[StoredRow]) -> Plan<'a> {
        let complete = chunks.iter().map(|chunk| vec![false; chunk.batch.num_rows()]).collect();
        let mut plan = Plan { complete, ..Plan::default() };
        let (mut stored, mut states, mut live) = (stored.iter().peekable(), Vec::new(), Vec::new());
        for history in changes.chunk_by(|a, b| a.key == b.key) {
            states.clear();
            while let Some(row) = stored.next_if(|row| row.key == history[0].key) {
                live.push(Live { source: row.source, encoding: row.encoding, state: states.len() });
                states.push(State::Stored(row.location));
            }
            for change in history {
                let (source, encoding) = (Some(chunks[change.chunk as usize].source), Some(change.encoding));
                // Only a new encoding moves a key. Otherwise the producer has chosen the partitions, and each has its own row.
                let has_moved = matches!(&live[..], [only] if only.encoding != encoding);
                let mut previous = None;
                for old in live.extract_if(.., |old| has_moved || old.source == source) {
                    previous = Some(old.state);
                    if let State::Stored(location) = states[old.state] {
                        plan.deleted.push(location);
                    }
                }
                if let Some(row) = change.row {
                    live.push(Live { source, encoding, state: states.len() });
                    states.push(State::Buffered((change.chunk, row), previous));
                }
            }
            for last in live.drain(..) {
                if let State::Buffered(row, previous) = states[last.state] {
                    plan.add(chunks, row, previous, &states);
                }
            }
        }
        plan
    }

    fn add(&mut self, chunks: &[&'a Chunk], row: Row, previous: Option<usize>, states: &[State]) {
        let mut patch = Patch { row, fields: Vec::new(), stored: None };
        for field in unchanged(chunks, row) {
            let mut state = previous.map(|at| states[at]);
            while let Some(State::Buffered(row, previous)) = state
                && unchanged(chunks, row).iter().any(|earlier| field.follows(earlier))
            {
                state = previous.map(|at| states[at]);
            }
            match state {
                Some(State::Buffered(row, _)) => patch.fields.push((field, Some(row))),
                Some(State::Stored(location)) => {
                    patch.stored = Some(location);
                    patch.fields.push((field, None));
                }
                None => self.unknown.push(field),
            }
        }
        if patch.fields.is_empty() {
            self.complete[row.0 as usize][row.1 as usize] = true;
        } else {
            self.patches.push(patch);
        }
    }
}

fn unchanged<'a>(chunks: &[&'a Chunk], (chunk, row): Row) -> &'a [Unchanged] {
    let (fields, row) = (&chunks[chunk as usize].unchanged, row as usize);
    &fields[fields.partition_point(|field| field.row < row)..fields.partition_point(|field| field.row <= row)]
}
