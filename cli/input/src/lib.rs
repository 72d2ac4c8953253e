//! Reads CSV and JSON exports as JSON records, for `caudal produce --input`.
//!
//! The input is read twice, because its last row can change the type of a column, and a record cannot be taken back. The first
//! pass checks everything, and the second returns the records. CSV from a pipe is therefore copied to a temporary file. JSON needs
//! no inference, so JSON from a pipe is read once, as it arrives.

mod date;
mod encoding;
mod error;
mod fields;
mod json;
mod keys;
mod limits;
mod options;
mod source;
mod table;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::sync::atomic::AtomicU64;

pub use date::with_directives;
pub use error::{Error, Problem, shell_word};
pub use options::{
    Charset, Declaration, Delimiter, LineRange, Mark, Options, Quotes, Rename, TimeField, TimeKind, Totals,
};

/// A row or a document.
#[derive(Debug)]
pub struct Record {
    /// The input line on which it begins, from 1.
    pub line: u64,
    /// The text of the key column, if there is one.
    pub key: Option<Vec<u8>>,
    /// The text of the id column, if there is one.
    pub id: Option<String>,
    /// JSON on one line.
    pub value: Vec<u8>,
}

/// What the first pass found.
#[derive(Debug, Default)]
pub struct Summary {
    /// The name of the character encoding.
    pub encoding: &'static str,
    /// The delimiter of CSV.
    pub delimiter: Option<char>,
    /// The columns of CSV that the records have: their names there, and their types.
    pub columns: Vec<(String, &'static str)>,
    /// The rows of CSV that become no record, other than the header and empty rows.
    pub skipped_rows: u64,
    /// Whether a warning names a row that was kept, but may be a total.
    pub has_possible_totals: bool,
    /// Everything that was skipped, renamed or assumed.
    pub warnings: Vec<String>,
}

impl Summary {
    /// Says which two lines have the same key, if any do.
    pub fn repeated_key(&self) -> Option<&str> {
        let mut facts = self.warnings.iter().filter_map(|warning| Some(warning.split_once(';')?.0));
        facts.find(|fact| fact.starts_with("line ") && fact.contains(keys::REPEATS))
    }
}

/// Returns records in the order of the input.
pub trait Reader: Send {
    /// Appends the next records to `group`, without waiting for more input once it has any. Returns false at the end.
    ///
    /// # Errors
    /// The input is invalid or cannot be read. The records before the error have been appended.
    fn read(&mut self, group: &mut Vec<Record>) -> Result<bool, Error>;

    /// Takes a second reader of all records, for the caller's own check. There is only one, and none for JSON from a pipe.
    fn take_copy(&mut self) -> Option<Box<dyn Reader>>;
}

/// Checks CSV, and counts its rows in `checked` meanwhile.
///
/// # Errors
/// The input is invalid or ambiguous, or cannot be read.
pub fn open_csv(
    input: File,
    options: &Options,
    checked: &AtomicU64,
) -> Result<(Summary, Box<dyn Reader>), Error> {
    table::open(input, options, checked)
}

/// Checks JSON unless it comes from a pipe, and counts its documents in `checked` meanwhile.
///
/// # Errors
/// The input is invalid, or cannot be read.
pub fn open_json(
    input: File,
    options: &Options,
    checked: &AtomicU64,
) -> Result<(Summary, Box<dyn Reader>), Error> {
    json::open(input, options, checked)
}
