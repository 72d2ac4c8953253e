//! The two passes over CSV: the first checks the rows and infers the types, and the second writes JSON.

mod body;
mod check;
mod column;
mod counts;
mod first_row;
mod layout;
mod number;
mod rows;
mod selection;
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
use self::selection::Selection;
use self::value::Type;
use crate::date::DateFormat;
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
    let encoding = encoding::choose(&source.beginning()?, options.encoding)?;
    let text = || Text::new(source.clone(), encoding);
    let layout = Arc::new(layout::detect(&text, &mut options, &mut warnings)?);
    let Selection { columns, key, id } = selection::select(&unique_names(&layout.header), &options)?;

    let body = |totals: &[u64]| Body::new(text(), layout.clone(), &options, totals);
    let check = Check {
        body: &body,
        header: &layout.header,
        columns: &columns,
        key,
        id,
        options: &options,
        progress: checked,
    };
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
    let key_format = key.filter(|_| options.key_time.is_some()).and_then(|key| columns[key].date_format());
    let fields: Arc<[Field]> = fields(&columns, &layout.header, &marks, &mut summary)?.into();
    let records = |copy| -> Box<dyn Reader> {
        let (body, fields) = (body(&totals), Arc::clone(&fields));
        Box::new(Records {
            body,
            fields,
            key,
            key_format: key_format.cloned(),
            id,
            nulls: options.nulls.clone(),
            remaining,
            copy,
        })
    };
    Ok((summary, records(Some(records(None)))))
}

/// Decides the type of each column that the records have, and adds it to the summary.
fn fields(
    columns: &[Column],
    header: &[String],
    marks: &Marks,
    summary: &mut Summary,
) -> Result<Vec<Field>, Error> {
    let mut fields = Vec::new();
    for (index, (column, written)) in columns.iter().zip(header).enumerate() {
        column.check_counts(&mut summary.warnings)?;
        let Some(name) = &column.field else { continue };
        if written.is_empty() && column.values == 0 {
            continue;
        }
        if *name == column.name && *name != single_spaced(written) {
            let number = index + 1;
            summary
                .warnings
                .push(format!("column {number} has an empty or duplicate name, and becomes {name:?}"));
        }

        let kind = column.decide(marks, &mut summary.warnings)?;
        let mut prefix = if fields.is_empty() { Vec::new() } else { vec![b','] };
        value::write_string(name, &mut prefix);
        prefix.push(b':');
        summary.columns.push((name.clone(), kind.name()));
        fields.push(Field { index, prefix, kind });
    }
    Ok(fields)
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
    /// Converts a key whose schema is a date or a time. Other keys keep their text.
    key_format: Option<DateFormat>,
    id: Option<usize>,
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
            let key = self.key.map(|index| {
                let text = value::without_formula(row.trimmed(index));
                let converted = self.key_format.as_ref().and_then(|format| format.convert(text));
                converted.map_or_else(|| text.into(), String::into_bytes)
            });
            let id = self.id.map(|index| value::without_formula(row.trimmed(index)).to_owned());
            group.push(Record { line: row.line, key, id, value: json.clone() });
            bytes += json.len();
            self.remaining -= 1;
        }
        Ok(bytes > 0)
    }
}
