//! Compares the checker and the writer of JSON with `serde_json`.
#![expect(clippy::unwrap_used, reason = "helpers fail like the tests that call them")]

use caudal_display::json_text::{embeddable, on_one_line};
use caudal_display::record::{Document, write_document};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use serde_json::Value;

/// Parts of strings. Some are invalid by themselves.
const CHARACTERS: &[&str] = &[
    "a",
    "seven b",
    "é",
    "\u{7f}",
    "]",
    r#"\""#,
    r"\\",
    r"\/",
    r"\n",
    r"\u00E9",
    r"\ud83d\ude00",
    r"\udbff\udfff",
];
const SCALARS: &[&str] = &["true", "false", "null", "0", "-0", "12", "-3.50", "1e5", "0.1E-2", "2e+0"];

/// What is inserted into a valid document.
const FAULTS: &[&str] = &[
    "",
    "\"",
    "\\",
    ",",
    ":",
    "[",
    "]",
    "{",
    "}",
    "0",
    "-",
    "+",
    ".",
    "e",
    "x",
    " ",
    "\t",
    "\n",
    "\u{c}",
    "\u{1f}",
    "\0",
    r"\ud800",
    r"\udc00",
    r"\u12",
    r"\ud800\u0041",
];

fn string() -> impl Strategy<Value = String> + Clone {
    vec(select(CHARACTERS), 0..5).prop_map(|parts| format!("\"{}\"", parts.concat()))
}

fn document() -> impl Strategy<Value = String> {
    let scalar = prop_oneof![select(SCALARS).prop_map(str::to_owned), string()];
    scalar.prop_recursive(3, 12, 3, |value| {
        let space = select(&["", "", " ", "\r\n\t"][..]);
        let padded = (space.clone(), value).prop_map(|(space, value)| format!("{space}{value}{space}"));
        let field = (space, string(), padded.clone())
            .prop_map(|(space, name, value)| format!("{space}{name}{space}:{value}"));
        prop_oneof![
            vec(padded, 0..4).prop_map(|items| format!("[{}]", items.join(","))),
            vec(field, 0..4).prop_map(|fields| format!("{{{}}}", fields.join(","))),
        ]
    })
}

fn content() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        vec(any::<u8>(), 0..20),
        vec(0..0x80_u8, 0..20),
        vec(select(&b"\"\\ !#[]a\x7f"[..]), 0..300),
        any::<String>().prop_map(String::into_bytes),
    ]
}

fn assert_embedded_if_valid(bytes: &[u8]) {
    // The grammar has no limit for numbers, so a fault can make one that only a tree rejects.
    let is_valid = match serde_json::from_slice::<Value>(bytes) {
        Err(error) if error.to_string().starts_with("number out of range") => return,
        parsed => parsed.is_ok(),
    };

    let expected = is_valid.then(|| str::from_utf8(bytes).unwrap().trim_ascii());
    assert_eq!(embeddable(bytes), expected, "{}", bytes.escape_ascii());
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn exactly_the_valid_documents_are_embedded(text in document(), places in any::<[Index; 8]>()) {
        let json = embeddable(text.as_bytes()).unwrap();
        prop_assert_eq!(on_one_line(json), json.replace(['\r', '\n'], " "));

        for place in places {
            let (before, after) = text.as_bytes().split_at(place.index(text.len() + 1));
            assert_embedded_if_valid(before);
            for fault in FAULTS.iter().map(|fault| fault.as_bytes()).chain([&b"\xff"[..]]) {
                assert_embedded_if_valid(&[before, fault, after].concat());
                assert_embedded_if_valid(&[before, fault, after.get(1..).unwrap_or_default()].concat());
            }
        }
    }

    #[test]
    fn a_document_is_written_as_it_is_serialised(
        (topic, partition, offset, timestamp) in any::<(String, i32, i64, i64)>(),
        [key, value] in proptest::array::uniform2(prop::option::of(content())),
        headers in vec((content(), prop::option::of(content())), 0..3),
    ) {
        let position = (topic.as_str(), partition, offset);
        let stored = (key.as_deref(), value.as_deref());
        let pairs = || headers.iter().map(|(key, value)| (key, value.as_ref()));

        let mut written = Vec::new();
        write_document(position, timestamp, stored, [None, None], pairs(), &mut written);
        let expected = serde_json::to_string(&Document::new(position, timestamp, stored, pairs())).unwrap();
        prop_assert_eq!(String::from_utf8(written).unwrap(), expected);
    }
}

#[test]
fn json_takes_the_place_of_the_stored_key_and_value() {
    let stored = (Some(&b"\xff"[..]), Some(&b"stored"[..]));
    let json = [Some(r#"{"a":1,"value":null}"#), Some("1.10")];

    let mut written = Vec::new();
    write_document(("t", 1, 2), 3, stored, json, [("h", None)].into_iter(), &mut written);
    let expected = concat!(
        r#"{"topic":"t","partition":1,"offset":2,"timestamp":3,"key":{"a":1,"value":null},"key_encoding":"json","#,
        r#""value":1.10,"value_encoding":"json","headers":[{"key":"h","value":null}]}"#,
    );
    assert_eq!(String::from_utf8(written).unwrap(), expected);
}
