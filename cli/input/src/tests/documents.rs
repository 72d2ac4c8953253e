//! JSON arrays and sequences of documents.

use std::io::Write;
use std::os::fd::OwnedFd;
use std::sync::atomic::AtomicU64;

use super::{json, options};
use crate::open_json;

#[test]
fn numbers_and_the_order_of_fields_are_kept() {
    let output = json(r#"{"z": 123456789012345678901}"#, "--key-column z");
    assert!(output.unwrap_err().starts_with("input line 1: the document has no field \"z\""));
    let input = "\u{feff}[{\"z\": 7,\r\n \"a\": [5.00, 123456789012345678901]}]\n[]\n{\"z\": \"x y\"}";
    let output = json(input, "--key-column z").unwrap();
    assert_eq!(output.text(), "{'z':7,'a':[5.00,123456789012345678901]}{'z':'x y'}");
    assert_eq!((output.keys(), output.records[1].line), (vec!["7", "x y"], 4));
}

#[test]
fn a_list_inside_the_only_document_gets_a_warning() {
    assert!(json(r#"{"orders": [{}, {}]}"#, "").unwrap().warnings.contains("jq"));
    assert_eq!(json(r#"{"lines": [{}]} {"lines": [{}]}"#, "").unwrap().warnings, "");
}

#[test]
fn an_error_names_its_line() {
    for (input, line) in [
        ("a,b\n1,2", 1),
        ("[{},\n]", 2),
        ("[{}\n{}]", 2),
        ("[1,\n2 3]", 2),
        ("[1,\n23", 2),
        ("{}\n{\n\"a\": NaN}", 3),
        ("{}\n{\"a\": \"x}\n{}", 2),
        ("{}\n{\"a\": 1", 2),
    ] {
        let error = json(input, "").expect_err(input);
        assert!(error.starts_with(&format!("input line {line}: invalid JSON")), "{input}: {error}");
    }
}

#[test]
fn documents_from_a_pipe_do_not_wait_for_its_end() {
    let (input, mut writer) = std::io::pipe().unwrap();
    writer.write_all(b"[{\"a\": 1}, {\"a\"").unwrap();
    let (_, mut reader) = open_json(OwnedFd::from(input).into(), &options(""), &AtomicU64::new(0)).unwrap();
    let mut records = Vec::new();
    while records.is_empty() {
        assert!(reader.read(&mut records).unwrap());
    }
    drop(writer);
    assert!(reader.read(&mut records).is_err());
    assert_eq!(records.len(), 1);
}
