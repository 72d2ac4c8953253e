//! Tests through the public interface.

mod dates;
mod documents;
mod ordinary;
mod properties;
mod selection;
mod tables;
mod totals;

use std::fs::File;
use std::io::{Seek, Write};
use std::sync::atomic::AtomicU64;

use crate::{Error, Options, Reader, Record, Summary, open_csv, open_json};

fn file(bytes: impl AsRef<[u8]>) -> File {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes.as_ref()).unwrap();
    file.rewind().unwrap();
    file
}

/// Parses flags as the command line has them, but without quoting.
fn options(flags: &str) -> Options {
    let mut options = Options::default();
    for flag in flags.split("--").skip(1).map(str::trim) {
        let (name, value) = flag.split_once(' ').unwrap_or((flag, ""));
        match name {
            "key-column" => options.key_column = Some(value.to_owned()),
            "id-field" => options.id_field = Some(value.to_owned()),
            "encoding" => options.encoding = Some(value.parse().unwrap()),
            "delimiter" => options.delimiter = Some(value.parse().unwrap()),
            "quotes" => options.quotes = value.parse().unwrap(),
            "header-line" => options.header_line = Some(value.parse().unwrap()),
            "names" => options.names = value.split(',').map(str::to_owned).collect(),
            "column" => options.columns.push(value.parse().unwrap()),
            "decimal" => options.decimal = Some(value.parse().unwrap()),
            "null" => options.nulls.push(value.to_owned()),
            "skip-lines" => options.skip_lines.push(value.parse().unwrap()),
            "totals" => options.totals = Some(value.parse().unwrap()),
            "skip-column" => options.skip_columns.push(value.to_owned()),
            "rename-column" => options.renames.push(value.parse().unwrap()),
            "ragged" => options.ragged = true,
            _ => panic!("unknown flag {name}"),
        }
    }
    options
}

#[derive(Debug)]
struct Output {
    records: Vec<Record>,
    skipped_rows: u64,
    warnings: String,
}

impl Output {
    /// A file that has passed the check must be readable to its end.
    fn of(opened: Result<(Summary, Box<dyn Reader>), Error>) -> Result<Output, String> {
        let (summary, mut reader) = opened.map_err(|error| error.to_string())?;
        let is_named = summary.warnings.iter().any(|warning| warning.contains("possibly a total"));
        assert_eq!(summary.has_possible_totals, is_named);
        let mut records = Vec::new();
        while reader.read(&mut records).unwrap() {}
        Ok(Output { records, skipped_rows: summary.skipped_rows, warnings: summary.warnings.join("\n") })
    }

    /// All values, with `'` for `"`.
    fn text(&self) -> String {
        self.records.iter().map(|record| str::from_utf8(&record.value).unwrap().replace('"', "'")).collect()
    }

    fn values(&self) -> Vec<serde_json::Value> {
        self.records.iter().map(|record| serde_json::from_slice(&record.value).unwrap()).collect()
    }

    fn keys(&self) -> Vec<&str> {
        self.records.iter().map(|record| str::from_utf8(record.key.as_ref().unwrap()).unwrap()).collect()
    }
}

fn csv(bytes: impl AsRef<[u8]>, flags: &str) -> Result<Output, String> {
    Output::of(open_csv(file(bytes), &options(flags), &AtomicU64::new(0)))
}

fn json(bytes: impl AsRef<[u8]>, flags: &str) -> Result<Output, String> {
    Output::of(open_json(file(bytes), &options(flags), &AtomicU64::new(0)))
}
