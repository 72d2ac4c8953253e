//! Work within a brief allowance has the usual result, or gives up.

use std::sync::Arc;

use super::*;
use crate::{Allowance, Layout, Writer};

fn writer(format: Format, text: &str) -> Writer {
    Writer::new(Arc::new(Schema::parse(format, &json(text), &[]).unwrap()), 1, Layout::Bare)
}

/// Whether the encoding of a document, and the validation of the result, each fit into a brief allowance.
fn is_brief(writer: &Writer, document: &str) -> [bool; 2] {
    let document = json(document).into_bytes();
    let expected = writer.encode(&document).unwrap();

    let encoding = Allowance::brief(document.len()).unwrap();
    let encoded = writer.encode_within(&document, &encoding);
    assert_eq!(encoded.ok().as_ref(), Some(&expected).filter(|_| !encoding.is_exhausted()));

    let validation = Allowance::brief(expected.len()).unwrap();
    let validated = writer.schema.validate_within(Payload::bare(&expected), &validation);
    assert_eq!(validated.is_err(), validation.is_exhausted());
    [!encoding.is_exhausted(), !validation.is_exhausted()]
}

/// An Avro record with 2^`depth` nulls, all of them defaults.
fn doubling(depth: usize) -> String {
    let mut text = "{'type':'record','name':'r0','fields':[{'name':'a','type':'null'}]}".to_owned();
    for level in 1..=depth {
        let second = format!("{{'name':'b','type':'r{}','default':{{}}}}", level - 1);
        text = format!(
            "{{'type':'record','name':'r{level}','fields':[{{'name':'a','type':{text},'default':{{}}}},{second}]}}"
        );
    }
    text
}

#[test]
fn ordinary_records_are_brief() {
    for (format, text) in [
        (Format::Avro, "{'type':'record','name':'r','fields':[{'name':'code','type':['null','string']}]}"),
        (Format::Protobuf, "syntax = 'proto3'; message M { string code = 1; }"),
        (Format::Json, "{'properties':{'code':{'pattern':'^[A-Z]{3}$'}},'required':['code']}"),
    ] {
        assert_eq!(is_brief(&writer(format, text), "{'code':'CLP'}"), [true; 2], "{format}");
    }
}

#[test]
fn a_tiny_record_of_an_expensive_schema_is_not() {
    assert_eq!(is_brief(&writer(Format::Avro, &doubling(7)), "{}"), [false; 2]);
    assert_eq!(is_brief(&writer(Format::Json, "{'pattern':'^(?:a?){2000}b'}"), "'b'"), [false; 2]);
}

#[test]
fn the_records_of_a_request_share_one_allowance() {
    let writer = writer(Format::Avro, "'long'");
    let allowance = Allowance::brief(2000).unwrap();
    let encoded = (0..1000).take_while(|_| writer.encode_within(b"1", &allowance).is_ok()).count();
    assert!((100..1000).contains(&encoded) && allowance.is_exhausted(), "{encoded}");
}

#[test]
fn a_key_does_not_become_a_string_for_lack_of_allowance() {
    let writer = writer(Format::Avro, &format!("['string',{}]", doubling(7)));
    let allowance = Allowance::brief(2).unwrap();
    assert_eq!(writer.encode_key(b"{}").unwrap(), [2]);
    assert!(writer.encode_key_within(b"{}", &allowance).is_err() && allowance.is_exhausted());
}
