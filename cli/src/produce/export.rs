//! `--input csv|json`: its flags, the check of the input, and the preview. `caudal_input` does the reading.

use std::io;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use caudal_input::{
    Charset, Declaration, Delimiter, LineRange, Mark, Options, Quotes, Reader, Record, Rename, Summary,
    Totals,
};
use serde::Serialize;

use super::encode::Encoder;
use super::input::of_record;
use super::keys::KeyRules;
use crate::bench::Progress;
use crate::context::{Context, print, tell};
use crate::counted::counted;
use crate::failure::Failure;
use crate::format::{Input, InputError};
use crate::table::Table;

/// How many records `--dry-run` shows.
const PREVIEW_RECORDS: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Kind {
    Csv,
    Json,
}

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "CSV and JSON")]
pub(super) struct ExportArgs {
    /// Produce each row of CSV, or each document or array element of JSON, as a JSON record
    #[arg(long, value_enum, value_name = "TYPE", conflicts_with_all = ["format", "tombstone"])]
    input: Option<Kind>,
    /// Use this column or top-level field as the key
    #[arg(long, value_name = "NAME", requires = "input", conflicts_with_all = ["key", "format", "tombstone"])]
    pub(super) key_column: Option<String>,
    /// Load a compacted topic although several records have the same key, so that only the last one is kept
    #[arg(long, requires = "key_column")]
    allow_repeated_keys: bool,
    /// Check the input, and show its columns and its first records as they would be stored, without producing them
    #[arg(long, alias = "preview", requires = "input", conflicts_with_all = ["print", "format", "tombstone"])]
    pub(super) dry_run: bool,
    /// Omit the first N records, to continue after a failure
    #[arg(long, value_name = "N", requires = "input", conflicts_with_all = ["format", "tombstone"])]
    skip_records: Option<u64>,
    /// Character encoding of an input without a byte order mark, such as windows-1252 [default: UTF-8]
    #[arg(long, value_name = "NAME", requires = "input", conflicts_with_all = ["format", "tombstone"])]
    encoding: Option<Charset>,
    #[command(flatten)]
    csv: Option<CsvArgs>,
}

#[derive(Debug, Default, Clone, clap::Args)]
#[command(next_help_heading = "CSV")]
struct CsvArgs {
    /// Field delimiter: one character, or tab [default: detected]
    #[arg(long, value_name = "CHAR")]
    delimiter: Option<Delimiter>,
    /// How quotes are escaped: double, backslash, or none if fields are never quoted [default: double]
    #[arg(long, value_name = "STYLE")]
    quotes: Option<Quotes>,
    /// Line number of the header [default: detected]
    #[arg(long, value_name = "LINE", value_parser = clap::value_parser!(u64).range(1..))]
    header_line: Option<u64>,
    /// Column names, if there is no header
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', conflicts_with = "header_line")]
    names: Vec<String>,
    /// Type of a column, or of all (*): text, number or date:FORMAT, such as date:%Y%m%d, date:excel or date:epoch-seconds; can
    /// be repeated
    #[arg(long = "column", value_name = "NAME=TYPE")]
    columns: Vec<Declaration>,
    /// Omit this column from the values; can be repeated
    #[arg(long = "skip-column", value_name = "NAME")]
    skip_columns: Vec<String>,
    /// Give a column another name, such as that of its field in the schema; can be repeated
    #[arg(long = "rename-column", value_name = "NAME=NEW")]
    renames: Vec<Rename>,
    /// Decimal mark, for numbers such as 1,234: point or comma [default: detected]
    #[arg(long, value_name = "MARK")]
    decimal: Option<Mark>,
    /// Read this value as null; can be repeated
    #[arg(long = "null", value_name = "TEXT", allow_hyphen_values = true)]
    nulls: Vec<String>,
    /// Omit the rows that begin on these lines, such as 2,7-9,500-
    #[arg(long, value_name = "LINES", value_delimiter = ',')]
    skip_lines: Vec<LineRange>,
    /// What to do with rows that look like totals or a footer: skip, or keep all [default: skip if certain, otherwise fail]
    #[arg(long, value_name = "ACTION")]
    totals: Option<Totals>,
    /// Accept rows with missing fields, or extra empty ones, at their end, even if values may have shifted
    #[arg(long)]
    ragged: bool,
}

impl ExportArgs {
    pub(super) fn has_input(&self) -> bool {
        self.input.is_some()
    }

    pub(super) fn is_csv(&self) -> bool {
        self.input == Some(Kind::Csv)
    }

    pub(super) fn has_csv_key(&self) -> bool {
        self.is_csv() && self.key_column.is_some()
    }

    pub(super) fn validate(&self) -> Result<(), Failure> {
        if self.csv.is_some() && self.input != Some(Kind::Csv) {
            return Err(Failure::usage(
                "the CSV options, such as --delimiter and --column, require --input csv",
            ));
        }
        Ok(())
    }

    fn options(&self) -> Options {
        let csv = self.csv.clone().unwrap_or_default();
        Options {
            key_column: self.key_column.clone(),
            encoding: self.encoding,
            delimiter: csv.delimiter,
            quotes: csv.quotes.unwrap_or_default(),
            header_line: csv.header_line,
            names: csv.names,
            columns: csv.columns,
            decimal: csv.decimal,
            nulls: csv.nulls,
            skip_lines: csv.skip_lines,
            totals: csv.totals,
            ragged: csv.ragged,
            skip_columns: csv.skip_columns,
            renames: csv.renames,
            ..Options::default()
        }
    }

    /// Checks stdin and prints the warnings. Returns `None` without `--input`.
    pub(super) async fn open(
        &self,
        context: &Context,
        id_field: Option<String>,
        encoder: Option<Arc<Encoder>>,
        KeyRules { rejection, is_compacted }: KeyRules,
    ) -> Result<Option<Export>, Failure> {
        let open = match self.input {
            Some(Kind::Csv) => caudal_input::open_csv,
            Some(Kind::Json) => caudal_input::open_json,
            None => return Ok(None),
        };
        let stdin = io::stdin()
            .as_fd()
            .try_clone_to_owned()
            .map_err(|error| Failure::io("cannot read stdin", error))?;
        let mut options = Options { id_field, ..self.options() };
        if let Some(encoder) = &encoder {
            encoder.add_time_fields(&mut options);
        }
        let (summary, mut reader) =
            check(context, move |checked| Ok(open(stdin.into(), &options, checked)?)).await?;
        if let Some(repetition) = summary.repeated_key().filter(|_| is_compacted && !self.allow_repeated_keys)
        {
            return Err(Failure::refused(format!(
                "{repetition}, and the compacted topic would keep only the last record of each key: choose a unique \
                 --key-column, or pass --allow-repeated-keys for a log of changes"
            )));
        }
        if summary.skipped_rows > 0 || summary.has_possible_totals || !context.quiet {
            for warning in &summary.warnings {
                tell(&format!("warning: {warning}"));
            }
        }
        let skipped = self.skip_records.unwrap_or(0);
        let can_fail = encoder.is_some() || rejection.is_some();
        if let Some(reader) = reader.take_copy().filter(|_| can_fail && !self.dry_run) {
            let summary = Summary { columns: summary.columns.clone(), ..Summary::default() };
            let copy = Export {
                summary,
                reader,
                skipped,
                count: 0,
                encoder: encoder.clone(),
                rejection: rejection.clone(),
            };
            check(context, move |checked| copy.into_preview(checked)).await?;
        }
        Ok(Some(Export { summary, reader, skipped, count: 0, encoder, rejection }))
    }
}

/// Prints the last line of a load. `-q` hides it only if no row was skipped.
pub(super) fn print_summary(context: &Context, line: &str, skipped_rows: u64) {
    if skipped_rows == 0 {
        context.note(line);
    } else {
        tell(&format!("{line}; {} skipped", counted(skipped_rows, "row")));
    }
}

/// Reads the input on another thread, and shows the count that `work` keeps.
async fn check<T: Send + 'static>(
    context: &Context,
    work: impl FnOnce(&AtomicU64) -> Result<T, InputError> + Send + 'static,
) -> Result<T, Failure> {
    let checked = Arc::new(AtomicU64::new(0));
    let _progress = Progress::start(context, "checking", checked.clone());
    let outcome = tokio::task::spawn_blocking(move || work(&checked)).await;
    let outcome = outcome.map_err(|error| Failure::io("cannot read the input", error.into()))?;
    outcome.map_err(|error| Failure::refused(format!("{error}; nothing was produced")))
}

/// An input that has passed the check.
pub(super) struct Export {
    summary: Summary,
    reader: Box<dyn Reader>,
    /// The value of `--skip-records`.
    pub(super) skipped: u64,
    /// The records read so far, including skipped ones.
    count: u64,
    /// A preview checks every record with it.
    encoder: Option<Arc<Encoder>>,
    /// Why the topic would reject every record. An input without records still succeeds.
    rejection: Option<String>,
}

#[derive(Serialize)]
struct Preview {
    dry_run: bool,
    records: u64,
    skipped_rows: u64,
    encoding: &'static str,
    delimiter: Option<char>,
    columns: Vec<PreviewColumn>,
    warnings: Vec<String>,
    preview: Vec<PreviewRecord>,
}

#[derive(Serialize)]
struct PreviewColumn {
    name: String,
    r#type: &'static str,
}

#[derive(Serialize)]
struct PreviewRecord {
    line: u64,
    key: Option<String>,
    value: String,
    /// What a consumer would decode, if the key or the value has a schema.
    stored_key: Option<String>,
    stored_value: Option<String>,
}

impl Export {
    pub(super) fn skipped_rows(&self) -> u64 {
        self.summary.skipped_rows
    }

    /// The next records, and either whether more may follow or the error after them.
    pub(super) fn read(&mut self) -> (Vec<Record>, Result<bool, InputError>) {
        let mut group = Vec::new();
        let outcome = self.reader.read(&mut group);
        let omitted = self.skipped.saturating_sub(self.count).min(group.len() as u64);
        self.count += group.len() as u64;
        group.drain(..omitted as usize);
        if let (Some(what), Some(first)) = (&self.rejection, group.first()) {
            return (Vec::new(), Err(InputError::Mismatch { line: first.line, what: what.clone() }));
        }

        match outcome {
            Ok(false) if self.count < self.skipped => (group, Err(InputError::TooFewRecords(self.count))),
            outcome => (group, outcome.map_err(InputError::from)),
        }
    }

    /// Encodes a record if it has a schema. The error also names the flags for columns that the schema lacks.
    fn encode(&self, record: Record) -> Result<Input, InputError> {
        let mut input = of_record(record);
        let Some(encoder) = &self.encoder else { return Ok(input) };
        match encoder.encode(&mut input) {
            Ok(()) => Ok(input),
            Err(InputError::Mismatch { line, what }) => {
                let names: Vec<&str> = self.summary.columns.iter().map(|(name, _)| name.as_str()).collect();
                Err(InputError::Mismatch { line, what: what + &encoder.column_advice(&names) })
            }
            Err(error) => Err(error),
        }
    }

    fn preview_record(&self, record: Record) -> Result<PreviewRecord, InputError> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let key = record.key.as_deref().map(text);
        let value = text(&record.value);

        let encoded = self.encode(record)?;
        let [stored_key, stored_value] =
            self.encoder.as_ref().map(|encoder| encoder.decode(&encoded)).unwrap_or_default();
        Ok(PreviewRecord { line: encoded.line, key, value, stored_key, stored_value })
    }

    fn into_preview(mut self, checked: &AtomicU64) -> Result<Preview, InputError> {
        let (mut preview, mut has_more) = (Vec::new(), true);
        while has_more {
            let (group, outcome) = self.read();
            has_more = outcome?;
            checked.store(self.count, Ordering::Relaxed);
            for record in group {
                if preview.len() < PREVIEW_RECORDS {
                    preview.push(self.preview_record(record)?);
                } else {
                    self.encode(record)?;
                }
            }
        }
        let Summary { encoding, delimiter, columns, skipped_rows, warnings, .. } = self.summary;
        let columns = columns.into_iter().map(|(name, r#type)| PreviewColumn { name, r#type }).collect();
        Ok(Preview {
            dry_run: true,
            records: self.count - self.skipped,
            skipped_rows,
            encoding,
            delimiter,
            columns,
            warnings,
            preview,
        })
    }

    /// Runs `--dry-run`.
    pub(super) async fn preview(self, context: &Context) -> Result<(), Failure> {
        let document = check(context, move |checked| self.into_preview(checked)).await?;
        if context.json {
            return context.print_json(&document);
        }
        if !document.columns.is_empty() {
            let mut table = Table::new(&["column", "type"]);
            for column in document.columns {
                table.row([column.name, column.r#type.to_owned()]);
            }
            print(format!("{}\n", table.render()).as_bytes())?;
        }
        for record in document.preview {
            let key = record.stored_key.or(record.key);
            let value = record.stored_value.unwrap_or(record.value);
            print(format!("{}{value}\n", key.map(|key| key + "\t").unwrap_or_default()).as_bytes())?;
        }
        let delimiter =
            document.delimiter.map(|delimiter| format!(", delimiter {delimiter:?}")).unwrap_or_default();
        let records = counted(document.records, "record");
        let line = format!("dry run: {records} would be produced ({}{delimiter})", document.encoding);
        print_summary(context, &line, document.skipped_rows);
        Ok(())
    }
}
