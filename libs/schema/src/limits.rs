//! The bounds on what a schema, a comparison or a payload can cost.

/// The text of one schema.
pub const SCHEMA_BYTES_MAX: usize = 1 << 20;

/// Schemas that one schema refers to, directly or indirectly.
pub const REFERENCES_MAX: usize = 100;

/// The text of a schema and all its references, which are parsed together.
pub const SOURCES_BYTES_MAX: usize = 4 << 20;

/// The newest versions of its subject that a value without a schema id may have.
pub const BARE_VERSIONS_MAX: usize = 20;

/// Nesting in a payload or a JSON document. It bounds every recursion over values.
pub const DEPTH_MAX: usize = 128;

/// Values in a JSON document. Each takes 32 to 56 bytes of memory.
pub const JSON_VALUES_MAX: usize = 2_000_000;

/// Nesting in a `.proto` file. Its parser is recursive and has no limit of its own.
pub const PROTO_DEPTH_MAX: usize = 32;

/// Declarations and options in a Protobuf schema and its references. Compiling takes a few kilobytes for each.
pub const PROTO_ELEMENTS_MAX: usize = 25_000;

/// Reserved and extension ranges of one message or enum. Every field is compared with all of them.
pub(crate) const PROTO_RANGES_MAX: usize = 1_000;

/// Paths through the public imports of a file. `prost-reflect` can follow every one.
pub(crate) const PROTO_PUBLIC_IMPORTS_MAX: usize = 200;

/// In a file with more source locations, only syntax errors have a line number. Every option and error searches all of them.
pub(crate) const PROTO_LOCATIONS_MAX: usize = 5_000;

/// A full name. A namespace or a package is written once, but stored with every name in it.
pub const NAME_BYTES_MAX: usize = 512;

/// Pairs of types, fields and symbols that one comparison visits.
pub(crate) const COMPARISON_STEPS_MAX: usize = 1_000_000;

/// Incompatibilities that one comparison reports.
pub(crate) const INCOMPATIBILITIES_MAX: usize = 50;

/// The digits of a decimal in JSON. Converting them takes quadratic time.
pub(crate) const DECIMAL_DIGITS_MAX: usize = 256;

/// The description of a problem, or the path of a field.
pub(crate) const MESSAGE_CHARS_MAX: usize = 300;

/// A name or a value that a message quotes.
pub(crate) const QUOTED_CHARS_MAX: usize = 64;

/// Roughly the memory of a parsed type, field or symbol.
pub(crate) fn element_memory(name: &str) -> usize {
    256 + name.len()
}

/// The memory of one decoded value.
pub(crate) const VALUE_BYTES: usize = 40;

/// The tree of one typed record, including the defaults that the reader's schema adds. It holds millions of values.
pub(crate) const TREE_BYTES_MAX: usize = 512 << 20;

/// The size to which an Avro or Protobuf record of `bytes` may expand, counting [`VALUE_BYTES`] and the field name for each value.
/// These formats can encode any number of nulls or defaults in a few bytes.
pub(crate) fn expansion_max(bytes: usize) -> usize {
    work_max(bytes).min(128 << 20)
}

/// Like [`expansion_max`], for a reader that keeps no values.
pub(crate) fn work_max(bytes: usize) -> usize {
    bytes.saturating_mul(256).saturating_add(128 << 10)
}

/// The input of a brief [`Allowance`](crate::Allowance).
pub(crate) const BRIEF_BYTES_MAX: usize = 4096;

/// What such an allowance has for any input: enough for about 100 values, such as defaults.
pub(crate) const BRIEF_WORK_BASE: usize = 100 * VALUE_BYTES;

/// What each byte of the input adds, so that many tiny requests cannot cause much work.
pub(crate) const BRIEF_WORK_PER_BYTE: usize = 32;

/// The most that it has.
pub(crate) const BRIEF_WORK_MAX: usize = 1200 * VALUE_BYTES;

/// What it is charged for each key or value.
pub(crate) const WORK_PER_PAYLOAD: usize = 128;

/// What it is charged for each of their bytes.
pub(crate) const WORK_PER_INPUT_BYTE: usize = 8;

/// What it is charged for a step of a JSON schema.
pub(crate) const WORK_PER_JSON_STEP: usize = 8;
