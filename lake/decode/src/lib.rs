//! Decodes JSON, Avro and Protobuf records into rows of an evolving Iceberg schema.
//!
//! 1. [`Decoder::parse`] turns records into values, independently of any table, and separates the dead letters.
//! 2. [`Parsed::evolve`] computes the schema that these values need.
//! 3. [`Parsed::to_batch`] builds the columns of any schema. What the columns cannot hold exactly is kept in `_rest`.

mod avro;
mod batch;
mod cell;
mod column;
mod connect;
mod debezium;
mod declarations;
mod decoder;
mod evolve;
mod fit;
mod json;
mod key;
mod limits;
mod mapping;
mod names;
mod number;
mod parsed;
mod paths;
mod payloads;
mod protobuf;
mod registry;
mod shape;
mod source;
mod spellings;
mod stored;
#[cfg(test)]
mod tests;
mod time;
mod unchanged;
mod undecodable;
mod value;

pub use batch::{Rows, find_unfit, refit};
pub use caudal_schema::KEY_SCHEMA_HEADER;
pub use column::{Column, ColumnError};
pub use declarations::{DeclarationError, column_of_field, declared_names};
pub use decoder::{DecodeOptions, Decoder, Mode, chunks};
pub use evolve::{Constraints, Evidence, Evolution, Rewrite};
pub use key::{Key, KeyEncoding, KeyFormat, KeyReader};
pub use mapping::{Mapping, lowercased, with_comments_of};
pub use names::{case_variants, siblings};
pub use parsed::{Change, DeadLetter, Parsed};
pub use registry::{Registry, RegistryError};
pub use source::{SourceColumn, initial_schema};
pub use unchanged::Unchanged;
pub use undecodable::Cause;
