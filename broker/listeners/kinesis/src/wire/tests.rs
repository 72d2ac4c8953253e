//! Compares the parsers and the writer with `serde_json` and `ciborium`, and gives the parsers damaged input.

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::Index;
use serde_json::{Value as Json, json};

use super::*;

fn any_json() -> impl Strategy<Value = Json> {
    let leaf = prop_oneof![
        Just(Json::Null),
        any::<bool>().prop_map(Json::from),
        (any::<i64>(), 0..64).prop_map(|(number, shift)| Json::from(number >> shift)),
        ".{0,30}".prop_map(Json::from),
    ];
    leaf.prop_recursive(4, 40, 6, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..6).prop_map(Json::from),
            btree_map(".{0,4}", inner, 0..6).prop_map(Json::from_iter)
        ]
    })
}

fn encoded(value: &Json) -> [(Encoding, Vec<u8>); 2] {
    let (value, mut cbor) = (json!({"A": value, "B": value}), Vec::new());
    ciborium::into_writer(&value, &mut cbor).unwrap();
    [(Encoding::Json, value.to_string().into_bytes()), (Encoding::Cbor, cbor)]
}

fn decoded(field: Field<'_>) -> Json {
    if let Ok(members) = field.members() {
        return members.map(|(name, value)| (name.text().unwrap_or_default(), decoded(value))).collect();
    }
    let list = field.items().map(|items| items.into_iter().map(decoded).collect());
    list.or(field.text().map(Json::from))
        .or(field.integer(i64::MIN..=i64::MAX).map(Json::from))
        .or(field.optional(Field::flag).map(Json::from))
        .unwrap_or_default()
}

proptest! {
    #![proptest_config(crate::seeded())]

    #[test]
    fn the_output_of_other_encoders_is_read(value in any_json()) {
        for (encoding, body) in encoded(&value) {
            prop_assert_eq!(&decoded(Document::parse(encoding, body).unwrap().get("B")), &value);
        }
    }

    #[test]
    fn damage_causes_no_panic_and_truncation_is_an_error(value in any_json(), at: Index, byte: u8) {
        for (encoding, mut body) in encoded(&value) {
            let at = 1 + at.index(body.len() - 1);
            prop_assert!(Document::parse(encoding, body[..at].to_vec()).is_err());
            body[at] = byte;
            match Document::parse(encoding, body) {
                Ok(document) => drop(decoded(document.get("B"))),
                Err(error) => prop_assert_eq!(error.kind, Kind::Serialization),
            }
        }
    }

    #[test]
    fn responses_are_read_back(text: String, data in vec(any::<u8>(), 0..300), ms in 0..1_i64 << 41, shift in 0..41) {
        for encoding in [Encoding::Json, Encoding::Cbor] {
            let mut out = Writer::new(encoding);
            out.list("L").text(ITEM, &text).object(ITEM).end().number(ITEM, ms as u64 >> shift).flag(ITEM, true);
            out.end().binary("D", &data).time("T", ms);
            let (document, mut read) = (Document::parse(encoding, out.finish()).unwrap(), Vec::new());
            prop_assert_eq!(decoded(document.get("L")), json!([text, {}, ms >> shift, true]));
            document.get("D").append_binary(&mut read).unwrap();
            prop_assert_eq!((&read, document.get("T").time_ms().unwrap()), (&data, ms));
        }
    }
}

#[test]
fn chunks_are_joined() {
    let document = Document::parse(Encoding::Cbor, b"\xbf\x61A\x7f\x61x\x60\x62yz\xff\xff".to_vec()).unwrap();
    assert_eq!(document.get("A").text().unwrap(), "xyz");
}
