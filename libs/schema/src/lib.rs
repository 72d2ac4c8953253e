//! Parses and compares Avro, Protobuf and JSON schemas, and validates, decodes and encodes their records.
//!
//! Start with [`Schema`] and [`Frame`]. The crate does no I/O, and [`limits`] bounds the cost of every call. The public modules
//! are for programs that build their own values from records.

mod allowance;
pub mod avro;
mod bare;
mod binary;
mod comparison;
mod compatibility;
mod decimal;
mod error;
mod frame;
pub mod json;
mod json_schema;
pub mod limits;
mod output;
pub mod protobuf;
mod row;
mod scalar;
mod schema;
#[cfg(test)]
mod tests;
mod time;
pub mod value;
mod writer;

pub use allowance::Allowance;
pub use bare::{decode_bare, read_bare};
pub use compatibility::{Compatibility, Incompatibility};
pub use error::{Invalid, Problem, SchemaError};
pub use frame::{Frame, KEY_SCHEMA_HEADER, Payload, SchemaId, VALUE_SCHEMA_HEADER};
pub use row::{Row, TimeType};
pub use scalar::Scalar;
pub use schema::{Encoded, Format, JsonForm, Reference, Schema};
pub use time::Temporal;
pub use writer::{Layout, Writer};
