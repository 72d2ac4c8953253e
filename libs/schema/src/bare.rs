//! Decodes values that contain no schema id.

use std::sync::Arc;

use crate::{Invalid, JsonForm, Payload, Schema};

/// Converts a value to JSON with the first of these schemas that reads it, and returns that schema's id.
///
/// # Errors
/// None of them reads it, and the error is that of the first. Or two read it differently: Avro has no field tags, so another
/// version may read the same bytes into other fields.
pub fn decode_bare(
    versions: &[(i32, Arc<Schema>)],
    bytes: &[u8],
    form: JsonForm,
) -> Result<(i32, String), String> {
    read_bare(versions, bytes, |schema| schema.decode_as(Payload::bare(bytes), form))
}

/// Like [`decode_bare`], for any conversion of the value.
///
/// # Errors
/// See [`decode_bare`].
pub fn read_bare<T>(
    versions: &[(i32, Arc<Schema>)],
    bytes: &[u8],
    read: impl Fn(&Arc<Schema>) -> Result<T, Invalid>,
) -> Result<(i32, T), String> {
    let (mut rest, mut error) = (versions.iter(), None);
    while let Some((id, schema)) = rest.next() {
        let value = match read(schema) {
            Ok(value) => value,
            Err(why) => {
                error.get_or_insert_with(|| format!("schema {id}: {why}"));
                continue;
            }
        };
        return match rest.find(|(_, older)| schema.is_ambiguous(older, bytes)) {
            Some((other, _)) => {
                Err(format!("it has no schema id, and schemas {id} and {other} read it differently"))
            }
            None => Ok((*id, value)),
        };
    }
    Err(error.unwrap_or_else(|| "it has no schema id, and the topic's subject has no schema".to_owned()))
}
