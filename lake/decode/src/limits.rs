//! The bounds on what one record, or one call of the decoder, can cost.

/// Payload columns of a table, counting every leaf of a nested column. Query engines slow down beyond this.
pub(crate) const COLUMNS_MAX: usize = 1_000;

/// Top-level fields get columns beyond [`COLUMNS_MAX`], up to this many. PostgreSQL allows 1,600; more names than this are data.
pub(crate) const TOP_LEVEL_COLUMNS_MAX: usize = 2_000;

/// The columns of one field, including its siblings. Each of its values is compared with all of them.
pub(crate) const FIELD_COLUMNS_MAX: usize = 12;

/// Levels of structs, lists and maps in a column.
pub(crate) const COLUMN_DEPTH_MAX: usize = 16;

/// A longer field name is data rather than a name, and would be repeated in every version of the table's metadata.
pub(crate) const NAME_BYTES_MAX: usize = 255;

/// Records in one chunk. Every row takes memory in every column, even if the record is empty.
pub(crate) const CHUNK_RECORDS_MAX: usize = 1_024;

/// Bytes of keys and values in a chunk of more than one record.
pub(crate) const CHUNK_BYTES_MAX: usize = 1 << 20;

/// The unscaled value of a decimal. Converting it to digits takes quadratic time.
pub(crate) const DECIMAL_BYTES_MAX: usize = 512;

/// Cells that the lists and maps of a record of `bytes` may fill. A list of empty objects fills a cell in each of its columns.
pub(crate) fn cells_max(bytes: usize) -> usize {
    (4 * COLUMNS_MAX + 8 * bytes).min(4 * caudal_schema::limits::JSON_VALUES_MAX)
}

/// Fields of a writer's schema that are expanded into columns. A few named types that use each other can stand for billions.
pub(crate) const SCHEMA_FIELDS_MAX: usize = 10 * COLUMNS_MAX;

/// Schemas that one schema refers to, directly or indirectly.
pub(crate) const SCHEMA_REFERENCES_MAX: usize = 200;

/// A response of the registry.
pub(crate) const SCHEMA_BYTES_MAX: usize = 8 << 20;

/// Versions of the subject of a bound topic that are tried for a record.
pub(crate) const BOUND_VERSIONS_MAX: usize = 100;

/// Compiled schemas in memory.
pub(crate) const SCHEMAS_CACHED_MAX: usize = 1_000;

/// Characters that describe an invalid schema. They can quote the schema, and are stored with every record that uses it.
pub(crate) const PROBLEM_CHARS_MAX: usize = 300;

/// After this many missing schemas in a batch, keys of eight bytes are taken for integers, each of which might cost a request.
pub(crate) const KEY_SCHEMAS_MISSING_MAX: usize = 4;
