//! What the tests of Avro and Protobuf share.

mod allowance;
mod avro;
mod bounds;
mod compatibility;
mod maps;
mod positions;
mod protobuf;
mod source;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};

use crate::{Format, Frame, Payload, Reference, Schema, SchemaId};

fn runner(cases: u32) -> TestRunner {
    let cases = if std::env::var_os("CAUDAL_LONG").is_some() { 20 * cases } else { cases };
    TestRunner::new(Config {
        cases,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    })
}

/// With a few bytes replaced, inserted or removed.
fn damaged(original: &[u8]) -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec((0..original.len() - 3, any::<u8>(), 0..4), 1..3).prop_map(move |edits| {
        let mut bytes = original.to_vec();
        for (at, byte, kind) in edits {
            match kind {
                0 => bytes[at] = byte,
                1 => bytes[at] ^= 1 << (byte % 7),
                2 => bytes.insert(at, byte),
                _ => _ = bytes.remove(at),
            }
        }
        bytes
    })
}

/// The tests write JSON with single quotes.
fn json(text: &str) -> String {
    text.replace('\'', "\"")
}

fn avro(text: &str) -> Schema {
    Schema::parse(Format::Avro, &json(text), &[]).unwrap()
}

fn record(name: &str, fields: &[(&str, &str)]) -> String {
    let fields: Vec<_> =
        fields.iter().map(|(name, kind)| format!("{{'name':'{name}','type':{kind}}}")).collect();
    format!("{{'type':'record','name':'{name}','fields':[{}]}}", fields.join(","))
}

fn proto(version: u8, body: &str) -> Schema {
    Schema::parse(Format::Protobuf, &format!("syntax = 'proto{version}'; {body}"), &[]).unwrap()
}

fn encode(schema: &Schema, document: &str) -> Result<Vec<u8>, crate::Invalid> {
    schema.encode(json(document).as_bytes(), None).map(|encoded| encoded.bytes)
}

fn decode(schema: &Schema, bytes: &[u8]) -> Result<String, crate::Invalid> {
    schema.decode(Payload::bare(bytes), usize::MAX)
}

#[track_caller]
fn assert_error<T>(result: Result<T, impl ToString>, expected: &str) {
    let error = result.err().map_or("no error".to_owned(), |error| error.to_string());
    assert!(error.contains(expected), "expected {expected:?}, found {error:?}");
}

/// A damaged payload is either rejected, or decoded to JSON that encodes the same value.
fn check_damaged_payloads(schema: &Schema, payload: &[u8]) {
    let check = |bytes: Vec<u8>| {
        let decoded = decode(schema, &bytes);
        prop_assert_eq!(schema.validate(Payload::bare(&bytes)).err(), decoded.clone().err());
        if let Ok(text) = decoded {
            prop_assert_eq!(decode(schema, &schema.encode(text.as_bytes(), None)?.bytes)?, text);
        }
        Ok(())
    };
    runner(1_000).run(&damaged(payload), check).unwrap();
}

/// A damaged schema is either rejected, or has stable forms that are compatible with it.
fn check_damaged_schemas(format: Format, original: &[u8], text: fn(Vec<u8>) -> String, cases: u32) {
    let check = |bytes| {
        let Ok(schema) = Schema::parse(format, &text(bytes), &[]) else { return Ok(()) };
        for form in [schema.canonical(), schema.normalized()] {
            let again = Schema::parse(format, &form, &[])?;
            prop_assert_eq!(again.canonical(), form);
            prop_assert_eq!(again.incompatibilities(&schema), []);
        }
        Ok(())
    };
    runner(cases).run(&damaged(original), check).unwrap();
}

fn lossy(bytes: Vec<u8>) -> String {
    String::from_utf8_lossy(&bytes).into_owned()
}

#[test]
fn a_header_takes_precedence_over_the_prefix() {
    let find = |bytes, header| Frame::find(bytes, header).map(|frame| (frame.id, frame.payload.bytes.len()));
    assert_eq!(find(b"\0\0\0\x01\x02abc", None), Some((SchemaId::Number(258), 3)));
    assert_eq!(find(b"\0\0\0\x01\x02abc", Some(&[1; 17])), Some((SchemaId::Guid([1; 16]), 8)));
    assert_eq!((find(b"\0\0\0\0", None), find(b"{\"a\":1}", Some(&[1; 16]))), (None, None));
}

#[test]
fn empty_cells_are_omitted_if_a_json_schema_rejects_null() {
    let text = json("{'properties':{'a':{'type':'integer'},'b':{'type':'string'}},'required':['a']}");
    let schema = Schema::parse(Format::Json, &text, &[]).unwrap();
    let row = |text: &str| schema.encode_coercing(json(text).as_bytes(), None).map(|it| lossy(it.bytes));
    assert_eq!(row("{'a':1,'b':null}").unwrap(), json("{'a':1}"));
    assert_eq!(row("{'a':1,'c':null}").unwrap(), json("{'a':1,'c':null}"));
    assert_error(row("{'a':null}"), "the required field is missing");
    assert_error(encode(&schema, "{'a':1,'b':null}"), "expected string");
}
