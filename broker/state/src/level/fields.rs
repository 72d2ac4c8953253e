//! The fields that a release knows of a protobuf message, for tests that compare them with written ones.

use std::collections::BTreeMap;

use prost::bytes::Buf;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// The fields of a message by number. A field that is a message has its own fields; any other has `None`.
pub(crate) struct Fields(BTreeMap<u32, Option<Fields>>);

impl Fields {
    /// Parses a text like `1 2[ 1 2 ] 3`: field 2 is a message with two fields.
    pub(crate) fn new(text: &str) -> Fields {
        Fields::read(&mut text.split_whitespace())
    }

    fn read<'a>(words: &mut impl Iterator<Item = &'a str>) -> Fields {
        let mut fields = BTreeMap::new();
        while let Some(word) = words.next().filter(|word| *word != "]") {
            let (number, inner) = match word.strip_suffix('[') {
                Some(number) => (number, Some(Fields::read(&mut *words))),
                None => (word, None),
            };
            fields.insert(number.parse().expect("a number"), inner);
        }
        Fields(fields)
    }

    /// The first field of a message that is not among these, as `2.1.5`.
    pub(crate) fn unknown_in(&self, mut message: &[u8]) -> Option<String> {
        while message.has_remaining() {
            let (number, kind) = decode_key(&mut message).expect("a field");
            let Some(known) = self.0.get(&number) else { return Some(number.to_string()) };
            let (WireType::LengthDelimited, Some(fields)) = (kind, known) else {
                skip_field(kind, number, &mut message, DecodeContext::default()).expect("a field");
                continue;
            };
            let length = decode_varint(&mut message).expect("a length") as usize;
            let (inner, rest) = message.split_at(length);
            message = rest;
            if let Some(unknown) = fields.unknown_in(inner) {
                return Some(format!("{number}.{unknown}"));
            }
        }
        None
    }
}

#[test]
fn a_field_that_is_not_known_is_named() {
    let known = Fields::new("1 2[ 1 3[ ] ] 4");
    let unknown = |message: &[u8]| known.unknown_in(message);
    assert_eq!(unknown(&[8, 5, 18, 4, 8, 1, 26, 0, 34, 1, 255]), None);
    assert_eq!(unknown(&[24, 1]), Some("3".to_owned()));
    assert_eq!(unknown(&[18, 4, 26, 2, 8, 1]), Some("2.3.1".to_owned()));
}
