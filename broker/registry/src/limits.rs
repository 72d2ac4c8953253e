//! The limits of the registry. `caudal_schema::limits` has those of one schema.

/// A subject below this size can still change when the registry is full.
pub(crate) const SMALL_SUBJECT_BYTES: usize = 1 << 20;

/// What a schema, a version or a subject's settings count besides their text.
pub(crate) const ENTRY_BYTES: usize = 256;

/// A topic's name and a record's full name fit.
pub const SUBJECT_BYTES_MAX: usize = 1024;

/// Versions of one subject, including soft-deleted ones. An import writes them in one batch.
pub const VERSIONS_MAX: usize = 10_000;

/// The metadata of one schema.
pub const METADATA_BYTES_MAX: usize = 64 << 10;

/// The schemas in one page of an export. Generated gRPC clients accept 4 MiB.
pub(crate) const EXPORT_PAGE_BYTES: usize = 1 << 20;

/// The incompatibilities in an error message, which must fit into a gRPC header.
pub(crate) const INCOMPATIBILITIES_SHOWN: usize = 3;

/// The characters of a client's text that an error repeats.
pub(crate) const SHOWN_CHARS_MAX: usize = 300;

/// The schema ids of an uncompressed batch with at most this many records are checked on the shard's thread.
pub(crate) const INLINE_VALIDATION_RECORDS_MAX: i32 = 10_000;

/// The versions of a subject that are tried for a value without a schema id.
pub(crate) const BOUND_VERSIONS_MAX: usize = 20;
