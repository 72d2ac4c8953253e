//! What the tests of typed records share. They write JSON with single quotes.

mod evolution;
mod plain;
mod round_trips;

use std::sync::Arc;

use caudal_schema::{Format, Invalid, Layout, Payload, Schema, Writer};
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::stored::{self, Reader};

const MILLIS: &str = "{'type':'long','logicalType':'timestamp-millis'}";
const DECIMAL: &str = "{'type':'bytes','logicalType':'decimal','precision':38,'scale':18}";
const STATE: &str = "{'type':'enum','name':'State','symbols':['New','Paid']}";

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum State {
    New,
    Paid,
}

/// A record whose only field is `v`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct One<T> {
    v: T,
}

/// Makes `serde` buffer the fields of `T`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Flat<T> {
    #[serde(flatten)]
    inner: T,
}

fn runner() -> TestRunner {
    let cases = if std::env::var_os("CAUDAL_LONG").is_some() { 5_000 } else { 200 };
    let mut config = Config { cases, failure_persistence: None, ..Config::default() };
    if config.rng_seed == RngSeed::Random {
        config.rng_seed = RngSeed::Fixed(1);
    }
    TestRunner::new(config)
}

fn parse(format: Format, text: &str) -> Writer {
    Writer::new(Arc::new(Schema::parse(format, &text.replace('\'', "\""), &[]).unwrap()), 1, Layout::Bare)
}

fn record(name: &str, fields: &[(&str, &str)]) -> String {
    let fields: Vec<_> =
        fields.iter().map(|(name, kind)| format!("{{'name':'{name}','type':{kind}}}")).collect();
    format!("{{'type':'record','name':'{name}','fields':[{}]}}", fields.join(","))
}

fn avro(fields: &[(&str, &str)]) -> Writer {
    parse(Format::Avro, &record("Order", fields))
}

fn protobuf(fields: &str) -> Writer {
    let imports = "import 'google/protobuf/timestamp.proto'; import 'google/protobuf/struct.proto';
        import 'google/protobuf/wrappers.proto'; import 'confluent/type/decimal.proto';";
    parse(Format::Protobuf, &format!("syntax = 'proto3'; {imports} message Order {{ {fields} }}"))
}

fn as_json(writer: &Writer) -> Writer {
    Writer { layout: Layout::Json, ..writer.clone() }
}

fn convert<T: DeserializeOwned>(
    value: &impl Serialize,
    writer: &Writer,
    reader: &Writer,
    is_pinned: bool,
) -> Result<T, Invalid> {
    let bytes = writer.encode_typed(&serde_json::to_vec(value).unwrap())?;
    let reader = Some(Reader { schema: &reader.schema, layout: writer.layout, is_pinned });
    if writer.layout == Layout::Json {
        writer.schema.validate_json(&bytes).expect("a broker accepts the value");
        return stored::json(Some(&bytes), reader);
    }
    stored::with_schema(&writer.schema, Payload::bare(&bytes), reader)
}

/// Writes a value, and reads it with a version that is not pinned.
#[track_caller]
fn read<T: DeserializeOwned>(value: &impl Serialize, writer: &Writer, reader: &Writer) -> T {
    convert(value, writer, reader, false).unwrap()
}
