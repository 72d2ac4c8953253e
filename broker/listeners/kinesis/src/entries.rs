//! Validates and decodes the entries of a put. An entry is one record, or an aggregate of many.

use crate::aggregate::{self, Record, Unpacked};
use crate::error::{Error, Kind, Result};
use crate::hash_space::hash;
use crate::limits::{
    PARTITION_KEY_CHARS, PUT_BYTES_MAX, PUT_RECORDS_MAX, UNPACKED_BYTES_MAX, UNPACKED_RECORDS_MAX,
};
use crate::wire::{Document, Field};

const FIELDS: [&str; 3] = ["PartitionKey", "ExplicitHashKey", "Data"];

#[derive(Default)]
pub(crate) struct Entries {
    /// All keys and data.
    pub(crate) buffer: Vec<u8>,
    /// How each entry is routed.
    routes: Vec<Route>,
    /// In order, each with the index of its entry.
    pub(crate) records: Vec<(usize, Record)>,
    /// The size of the records' keys and data.
    unpacked_bytes: usize,
}

enum Route {
    Key(std::ops::Range<usize>),
    Explicit(u128),
}

impl Entries {
    pub(crate) fn of_put_record(request: &Document) -> Result<Entries> {
        let mut entries = Entries::default();
        entries.add(FIELDS.map(|name| request.get(name))).map(|()| entries)
    }

    pub(crate) fn of_put_records(request: &Document) -> Result<Entries> {
        let items = items(request)?;
        let mut entries = Entries {
            buffer: Vec::with_capacity(request.bytes()),
            routes: Vec::with_capacity(items.len()),
            records: Vec::with_capacity(items.len()),
            unpacked_bytes: 0,
        };
        for (index, item) in items.into_iter().enumerate() {
            let added = entries.add(FIELDS.map(|name| item.get(name)));
            added.map_err(|error| Error {
                message: format!("Records[{index}]: {}", error.message),
                ..error
            })?;
        }
        Ok(entries)
    }

    pub(crate) fn count(&self) -> usize {
        self.routes.len()
    }

    pub(crate) fn hash_key(&self, entry: usize) -> u128 {
        match &self.routes[entry] {
            Route::Key(key) => hash(&self.buffer[key.clone()]),
            Route::Explicit(hash) => *hash,
        }
    }

    /// Including the batches that will be built.
    pub(crate) fn memory(&self) -> usize {
        self.buffer.len() + self.unpacked_bytes + 2 * size_of_val(&self.records[..])
    }

    fn add(&mut self, [key, explicit, data]: [Field<'_>; 3]) -> Result<()> {
        let (entry, start) = (self.count(), self.buffer.len());
        self.buffer.extend_from_slice(key.text_within(PARTITION_KEY_CHARS)?.as_bytes());
        let key = start..self.buffer.len();
        self.routes.push(match explicit.optional(Field::text)?.map(str::parse) {
            None => Route::Key(key.clone()),
            Some(Ok(hash)) => Route::Explicit(hash),
            Some(Err(_)) => return Err(explicit.invalid("must be a decimal integer from 0 to 2^128 - 1")),
        });
        append_data(&mut self.buffer, data)?;
        match aggregate::unpack(
            &self.buffer,
            key.end,
            UNPACKED_RECORDS_MAX.saturating_sub(self.records.len()),
        ) {
            None => self.push(entry, Record { data: key.end..self.buffer.len(), key }),
            Some(Unpacked::Records(records)) => {
                records.into_iter().try_for_each(|record| self.push(entry, record))
            }
            Some(Unpacked::TooMany) => Err(expands_too_far()),
        }
    }

    fn push(&mut self, entry: usize, record: Record) -> Result<()> {
        self.unpacked_bytes += record.key.len() + record.data.len();
        self.records.push((entry, record));
        if self.unpacked_bytes > UNPACKED_BYTES_MAX { Err(expands_too_far()) } else { Ok(()) }
    }
}

/// Decodes a record's data into the buffer of its request.
pub(crate) fn append_data(buffer: &mut Vec<u8>, data: Field<'_>) -> Result<()> {
    let start = buffer.len();
    data.append_binary(buffer)?;
    if buffer.len() - start > PUT_BYTES_MAX {
        return Err(data.must(&format_args!("have at most {PUT_BYTES_MAX} bytes")));
    }
    if buffer.len() > PUT_BYTES_MAX {
        return Err(
            data.invalid(&format!("must have at most {PUT_BYTES_MAX} bytes per request, including keys"))
        );
    }
    Ok(())
}

/// The entries of a batch put.
pub(crate) fn items(request: &Document) -> Result<Vec<Field<'_>>> {
    let field = request.get("Records");
    let items = Some(field.items()?).filter(|items| (1..=PUT_RECORDS_MAX).contains(&items.len()));
    items.ok_or_else(|| field.must(&format_args!("have 1 to {PUT_RECORDS_MAX} entries")))
}

fn expands_too_far() -> Error {
    Kind::InvalidArgument.error(format!(
        "the request's aggregates expand to more than {UNPACKED_RECORDS_MAX} records or {UNPACKED_BYTES_MAX} bytes: \
         lower the KPL's CollectionMaxSize"
    ))
}
