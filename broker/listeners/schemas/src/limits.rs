//! The limits of the schema registry's listener, with their reasons.

/// The largest schema as a JSON string, with its references and metadata.
pub(crate) const BODY_BYTES_MAX: usize = 3 << 20;

/// What a parsed reference takes in addition to its text.
pub(crate) const REFERENCE_MEMORY_BYTES: usize = 128;

/// A response of `GET /schemas`, which repeats a schema for each of its versions.
pub(crate) const LIST_BYTES_MAX: usize = 64 << 20;

/// JSON that is parsed into a tree, which takes up to 100 times its size: the largest metadata, with indentation.
pub(crate) const TREE_BYTES_MAX: usize = 256 << 10;
