//! The two passes over CSV: the first checks the rows and infers the types, and the second writes JSON.

mod body;
mod check;
mod column;
mod first_row;
mod layout;
mod number;
mod rows;
mod totals;
mod value;
mod widths;

use std::collections::BTreeSet;
use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use self::body::Body;
use self::check::{Check, Checked};
use self::column::{Column, Marks};
use self::rows::Row;
use self::value::Type;
use crate::encoding::{self, Text};
use crate::limits::CHUNK_BYTES;
use crate::source::Source;
use crate::{Error, Options, Reader, Record, Summary};

pub(crate) fn open(
    input: File,
    options: &Options,
    checked: &AtomicU64,
) -> Result<(Summary, Box<dyn Reader>), Error> {
    let (mut options, mut warnings) = (options.clone(), Vec::new());
    let source = Source::new(input)?;
    let encoding = encoding::detect(&source, options.encoding, &mut warnings)?;
    let text = || Text::new(source.clone(), encoding);
    let layout = Arc::new(layout::detect(&text, &mut options, &mut warnings)?);
    let names = unique_names(&layout.header);
    let key = options.key_column.as_ref().map(|name| position(&names, name)).transpose()?;
    let columns = &declared_columns(names, &options)?;

    let body = |totals: &[u64]| Body::new(text(), layout.clone(), &options, totals);
    let check =
        Check { body: &body, header: &layout.header, columns, key, options: &options, progress: checked };
    let Checked { columns, records: remaining, totals, skipped_rows, has_possible_totals } =
        check.run(&mut warnings)?;

    let marks = Marks::new(&columns, options.decimal, layout.delimiter);
    let mut summary = Summary {
        encoding: encoding.name(),
        delimiter: Some(layout.delimiter.into()),
        columns: Vec::new(),
        skipped_rows,
        has_possible_totals,
        warnings,
    };
    let mut fields = Vec::new();
    for (index, (column, written)) in columns.into_iter().zip(&layout.header).enumerate() {
        if written.is_empty() && column.values == 0 {
            continue;
        }
        if column.name != single_spaced(written) {
            let (number, name) = (index + 1, &column.name);
            summary
                .warnings
                .push(format!("column {number} has an empty or duplicate name, and becomes {name:?}"));
        }
        let kind = column.decide(&marks, &mut summary.warnings)?;
        let mut prefix = if fields.is_empty() { Vec::new() } else { vec![b','] };
        value::write_string(&column.name, &mut prefix);
        prefix.push(b':');
        summary.columns.push((column.name, kind.name()));
        fields.push(Field { index, prefix, kind });
    }
    let fields: Arc<[Field]> = fields.into();
    let records = |copy| -> Box<dyn Reader> {
        let (body, fields) = (body(&totals), Arc::clone(&fields));
        Box::new(Records { body, fields, key, nulls: options.nulls.clone(), remaining, copy })
    };
    Ok((summary, records(Some(records(None)))))
}

fn single_spaced(name: &str) -> String {
    name.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// An empty name becomes `column_3`, and a repeated one `Name_2`. Neither takes the name of another column.
fn unique_names(header: &[String]) -> Vec<String> {
    let mut names: Vec<String> = header.iter().map(|name| single_spaced(name)).collect();
    let mut taken: BTreeSet<String> = names.iter().cloned().collect();
    let mut seen = BTreeSet::new();
    for (index, name) in names.iter_mut().enumerate() {
        if name.is_empty() {
            *name = format!("column_{}", index + 1);
        } else if seen.insert(name.clone()) {
            continue;
        }
        let (base, mut suffix) = (name.clone(), 1);
        while !taken.insert(name.clone()) {
            suffix += 1;
            *name = format!("{base}_{suffix}");
        }
    }
    names
}

/// Finds a column that the user named. Case matters only if it distinguishes columns.
fn position(names: &[String], name: &str) -> Result<usize, Error> {
    let name = single_spaced(name);
    let exact = names.iter().position(|other| *other == name);
    let found = exact.or_else(|| names.iter().position(|other| other.to_lowercase() == name.to_lowercase()));
    found.ok_or_else(|| Error::UnknownColumn { name, columns: names.to_vec() })
}

fn declared_columns(names: Vec<String>, options: &Options) -> Result<Vec<Column>, Error> {
    let default = options.columns.iter().rfind(|column| column.name == "*");
    let mut types = vec![default.map(|column| column.declared.clone()); names.len()];
    for column in options.columns.iter().filter(|column| column.name != "*") {
        types[position(&names, &column.name)?] = Some(column.declared.clone());
    }
    Ok(names.into_iter().zip(types).map(|(name, declared)| Column::new(name, declared)).collect())
}

fn is_null(trimmed: &str, nulls: &[String]) -> bool {
    value::without_formula(trimmed).is_empty() || nulls.iter().any(|null| null == trimmed)
}

struct Field {
    index: usize,
    /// The JSON between the previous value and this one.
    prefix: Vec<u8>,
    kind: Type,
}

/// The second pass.
struct Records {
    body: Body,
    fields: Arc<[Field]>,
    key: Option<usize>,
    nulls: Vec<String>,
    remaining: u64,
    copy: Option<Box<dyn Reader>>,
}

impl Reader for Records {
    fn take_copy(&mut self) -> Option<Box<dyn Reader>> {
        self.copy.take()
    }

    fn read(&mut self, group: &mut Vec<Record>) -> Result<bool, Error> {
        let (mut row, mut json, mut bytes) = (Row::default(), Vec::new(), 0);
        while self.remaining > 0 && bytes < CHUNK_BYTES {
            if !self.body.read(&mut row)? {
                return Err(Error::Changed);
            }
            self.body.check_width(&row)?;
            json.clear();
            json.push(b'{');
            for field in self.fields.iter() {
                json.extend_from_slice(&field.prefix);
                if is_null(row.trimmed(field.index), &self.nulls) {
                    json.extend_from_slice(b"null");
                } else if field.kind.write_json(&row.fields[field.index], &mut json).is_none() {
                    return Err(Error::Changed);
                }
            }
            json.push(b'}');
            let key = self.key.map(|index| value::without_formula(row.trimmed(index)).into());
            group.push(Record { line: row.line, key, value: json.clone() });
            bytes += json.len();
            self.remaining -= 1;
        }
        Ok(bytes > 0)
    }
}
