//! Converts the stored bytes of a key or a value to an application's type.

use caudal_schema::value::Value;
use caudal_schema::{Format, Invalid, Layout, Payload, Schema};
use serde::de::DeserializeOwned;

use super::attempts::deserialize;

/// The schema against which records are resolved.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) schema: &'a Schema,
    pub(super) layout: Layout,
    /// The application's types were written for this version. Otherwise they may be older.
    pub(super) is_pinned: bool,
}

pub(super) fn with_schema<T: DeserializeOwned>(
    writer: &Schema,
    payload: Payload<'_>,
    reader: Option<Reader<'_>>,
) -> Result<T, Invalid> {
    let value = writer.resolve(payload, reader.map_or(writer, |reader| reader.schema))?;
    deserialize(&value, writer.format(), reader.is_some_and(|reader| reader.is_pinned))
}

pub(super) fn json<T: DeserializeOwned>(
    document: Option<&[u8]>,
    reader: Option<Reader<'_>>,
) -> Result<T, Invalid> {
    let document = document.unwrap_or(b"null");
    let Ok(value) = Value::from_json(document) else {
        // `serde_json` has no size limit, and tolerates deep nesting and broken surrogate pairs in the fields that it skips.
        return serde_json::from_slice(document).map_err(Invalid::mismatch);
    };
    match reader.filter(|reader| reader.layout == Layout::Json) {
        Some(reader) => deserialize(&reader.schema.resolve_json(value)?, Format::Json, reader.is_pinned),
        None => deserialize(&value, Format::Json, false),
    }
}

pub(super) fn plain_key<T: DeserializeOwned>(key: Option<&[u8]>) -> Result<T, Invalid> {
    json(key, None).or_else(|error| match key.map(str::from_utf8) {
        Some(Ok(text)) => deserialize(&Value::Text(text.into()), Format::Json, false).map_err(|_| error),
        _ => Err(error),
    })
}
