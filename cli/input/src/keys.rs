//! Finds a repeated key anywhere in the input, in bounded memory.
//!
//! The hashes of the keys are sorted in runs, which are written to a temporary file and merged at the end.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::sync::Arc;

use crate::limits::{KEY_MERGE_BYTES, KEYS_IN_MEMORY};
use crate::source::Source;

/// The hash of a key in the upper half, and its line in the lower. A collision only causes a needless warning, or needs a flag.
type Entry = u128;

/// The words by which [`Summary::repeated_key`](crate::Summary::repeated_key) finds the warning.
pub(crate) const REPEATS: &str = "repeats the key of line";

const ENTRY_BYTES: usize = size_of::<Entry>();

pub(crate) struct Keys {
    run: Vec<Entry>,
    run_length: usize,
    /// The earlier runs, and how many entries they have. All but the last have `run_length`.
    spilled: Option<(Arc<File>, usize)>,
    /// A line that repeats a key, and the earlier line. It ends the search, as does an error.
    found: io::Result<Option<(u64, u64)>>,
}

impl Default for Keys {
    fn default() -> Keys {
        Keys { run: Vec::new(), run_length: KEYS_IN_MEMORY, spilled: None, found: Ok(None) }
    }
}

impl Keys {
    pub(crate) fn add(&mut self, key: &[u8], line: u64) {
        if self.run.len() == self.run_length {
            self.found = self.end_run(true);
        }
        if matches!(self.found, Ok(None)) {
            let mut hasher = DefaultHasher::new();
            hasher.write(key);
            self.run.push(Entry::from(hasher.finish()) << 64 | Entry::from(line));
        }
    }

    pub(crate) fn warning(mut self) -> Option<String> {
        if matches!(self.found, Ok(None)) {
            self.found = self.end_run(self.spilled.is_some());
        }
        if matches!(self.found, Ok(None)) {
            self.found = self.merge();
        }
        match self.found {
            Ok(found) => found.map(|(line, earlier)| {
                format!(
                    "line {line} {REPEATS} {earlier}; an upsert table or a compacted topic keeps only the last \
                     record of each key, so choose a unique --key-column for those"
                )
            }),
            Err(error) => Some(format!("cannot check for repeated keys in a temporary file: {error}; set TMPDIR")),
        }
    }

    fn end_run(&mut self, spills: bool) -> io::Result<Option<(u64, u64)>> {
        let mut run = std::mem::take(&mut self.run);
        run.sort_unstable();
        let found = run.windows(2).filter_map(|pair| repetition(pair[0], pair[1])).min();
        if spills && found.is_none() {
            let (file, length) = match self.spilled.take() {
                Some(spilled) => spilled,
                None => (Arc::new(tempfile::tempfile()?), 0),
            };
            let mut writer = BufWriter::new(&*file);
            run.iter().try_for_each(|entry| writer.write_all(&entry.to_ne_bytes()))?;
            writer.flush()?;
            self.spilled = Some((Arc::clone(&file), length + run.len()));
        }
        Ok(found)
    }

    fn merge(&self) -> io::Result<Option<(u64, u64)>> {
        let Some((file, length)) = &self.spilled else { return Ok(None) };
        let buffer = (KEY_MERGE_BYTES / length.div_ceil(self.run_length)).max(ENTRY_BYTES);
        let (mut runs, mut heads) = (Vec::new(), BinaryHeap::new());
        for start in (0..*length).step_by(self.run_length) {
            let count = self.run_length.min(length - start);
            let bytes = (start * ENTRY_BYTES) as u64..((start + count) * ENTRY_BYTES) as u64;
            let mut reader = BufReader::with_capacity(buffer, Source::range(Arc::clone(file), bytes));
            heads.push(Reverse((read_entry(&mut reader)?, runs.len())));
            runs.push((reader, count - 1));
        }
        let mut previous = None;
        while let Some(Reverse((entry, index))) = heads.pop() {
            if let Some(found) = previous.replace(entry).and_then(|previous| repetition(previous, entry)) {
                return Ok(Some(found));
            }
            if let (reader, remaining @ 1..) = &mut runs[index] {
                *remaining -= 1;
                heads.push(Reverse((read_entry(reader)?, index)));
            }
        }
        Ok(None)
    }
}

fn repetition(earlier: Entry, later: Entry) -> Option<(u64, u64)> {
    (earlier >> 64 == later >> 64).then_some((later as u64, earlier as u64))
}

fn read_entry(reader: &mut impl Read) -> io::Result<Entry> {
    let mut bytes = [0; ENTRY_BYTES];
    reader.read_exact(&mut bytes)?;
    Ok(Entry::from_ne_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_key_is_found_in_any_two_runs() {
        let check = |earlier: u64, later: u64| {
            let mut keys = Keys { run_length: 4, ..Keys::default() };
            for line in 1..=13 {
                keys.add(&if line == later { earlier } else { line }.to_ne_bytes(), line);
                assert!(keys.run.len() <= 4);
            }
            keys.warning()
        };
        assert_eq!(check(0, 0), None);
        for (earlier, later) in (1..=13).flat_map(|later| (1..later).map(move |earlier| (earlier, later))) {
            let warning = check(earlier, later).unwrap();
            assert!(
                warning.starts_with(&format!("line {later} repeats the key of line {earlier};")),
                "{warning}"
            );
        }
    }
}
