//! Whatever a type encodes, it decodes to the same value.

use std::collections::BTreeMap;
use std::fmt::Debug;

use caudal_schema::JsonForm;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

/// Checks the type of a field in the binary and the JSON layout, and inside `flatten` if `is_buffered`.
fn check<T>(writers: &[Writer], is_buffered: bool, values: impl Strategy<Value = T>)
where
    T: Serialize + DeserializeOwned + Debug,
{
    let test = |v| {
        let value = One { v };
        // Unlike `==`, this tells -0.0 from 0.0.
        let expected = format!("{value:?}");
        for writer in writers.iter().flat_map(|writer| [writer.clone(), as_json(writer)]) {
            prop_assert_eq!(&format!("{:?}", read::<One<T>>(&value, &writer, &writer)), &expected);
            if is_buffered {
                prop_assert_eq!(
                    &format!("{:?}", read::<Flat<One<T>>>(&value, &writer, &writer).inner),
                    &expected
                );
            }
        }
        Ok(())
    };
    runner().run(&values, test).unwrap();
}

/// The Avro type, the same as an optional one, the Protobuf type, and a JSON schema.
fn fields(avro_type: &str, protobuf_type: &str) -> [Writer; 4] {
    [
        avro(&[("v", avro_type)]),
        avro(&[("v", &format!("['null',{avro_type}]"))]),
        protobuf(&format!("enum State {{ New = 0; Paid = 1; }} {protobuf_type} v = 1;")),
        parse(Format::Json, "{}"),
    ]
}

#[test]
fn numbers_keep_every_digit() {
    check(&fields("'double'", "double"), true, (0..100_000).prop_map(|i| f64::from(i) / 7.0));
    check(&fields("'double'", "google.protobuf.DoubleValue"), true, any::<f64>());
    check(&fields("'float'", "float"), false, any::<f32>());
    check(&fields("'double'", "double"), false, any::<f32>());
    check(&fields("'float'", "float"), true, (0..100_000).prop_map(|i| f64::from(i) / 100.0));
    check(&fields("'double'", "double"), false, any::<i32>());
    check(&fields("'long'", "sint64"), true, any::<i64>());
    check(&fields(DECIMAL, "uint64"), false, any::<u64>());
    check(&fields("'string'", "int64"), false, any::<i64>().prop_map(|number| number.to_string()));
}

#[test]
fn decimals_keep_every_digit() {
    /// Like the types of decimal libraries, it accepts both text and doubles.
    #[derive(Debug, Serialize)]
    struct Decimal(String);
    impl<'de> Deserialize<'de> for Decimal {
        fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Decimal, D::Error> {
            deserializer.deserialize_any(Decimal(String::new()))
        }
    }
    impl serde::de::Visitor<'_> for Decimal {
        type Value = Decimal;
        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a decimal")
        }
        fn visit_str<E>(self, text: &str) -> Result<Decimal, E> {
            Ok(Decimal(text.to_owned()))
        }
        fn visit_f64<E>(self, number: f64) -> Result<Decimal, E> {
            Ok(Decimal(number.to_string()))
        }
    }

    let writers = fields(DECIMAL, "confluent.type.Decimal");
    let digits = r"-?[1-9][0-9]{0,19}\.([0-9]{18}|50{17})";
    check(&writers, true, digits);
    check(&writers, false, digits.prop_map(Decimal));
    check(&writers, true, r"1\.0{17}[1-9]".prop_map(Decimal));
    check(&writers, true, (0..100_000).prop_map(|cents| f64::from(cents) / 100.0));
    let [writer, ..] = &writers;
    let long = json!({"v": "1.000000000000000001"});
    assert_eq!(read::<Value>(&long, writer, writer), long);
    assert_eq!(read::<Flat<One<f64>>>(&long, writer, writer).inner.v, 1.0);
    assert_eq!(read::<Value>(&json!({"v": "12.50"}), writer, writer), json!({"v": 12.5}));
    assert!(convert::<One<i64>>(&long, writer, writer, false).is_err());
}

#[test]
fn times_are_text_or_counts() {
    #[derive(Debug, Serialize, Deserialize)]
    struct Timestamp {
        seconds: i32,
        nanos: u16,
    }
    let writers = fields(MILLIS, "google.protobuf.Timestamp");
    check(&writers, true, r"[12][0-9]{3}-0[1-9]-1[0-9]T1[0-9]:[0-5]0:[0-5]9\.[0-9]{2}[1-9]Z");
    check(&writers[..2], true, prop_oneof![any::<i64>(), -4_000_000_000_000..4_000_000_000_000_i64]);
    check(&writers[2..], true, any::<(i32, u16)>().prop_map(|(seconds, nanos)| Timestamp { seconds, nanos }));
    check(&fields("{'type':'int','logicalType':'date'}", "int32"), true, -50_000..50_000);
}

#[test]
fn times_are_truncated_to_the_unit_of_their_field() {
    let precise = "2025-01-31T09:30:00.123999999Z";
    for (kind, written, expected) in [
        (MILLIS, precise, "2025-01-31T09:30:00.123Z"),
        (MILLIS, "1969-12-31T23:59:59.999999Z", "1969-12-31T23:59:59.999Z"),
        (
            &format!("['null','boolean',{}]", MILLIS.replace("millis", "micros")),
            precise,
            "2025-01-31T09:30:00.123999Z",
        ),
        (&format!("[{MILLIS},'string']"), precise, precise),
        ("{'type':'int','logicalType':'time-millis'}", "09:30:00.0019", "09:30:00.001"),
    ] {
        let binary = avro(&[("v", kind)]);
        for writer in [as_json(&binary), binary] {
            assert_eq!(read::<One<String>>(&One { v: written }, &writer, &writer).v, expected);
        }
    }
    let document = json!({"v": precise}).to_string();
    assert!(avro(&[("v", MILLIS)]).encode(document.as_bytes()).is_err(), "only typed records are truncated");
}

#[test]
fn enums_are_variants_text_or_numbers() {
    let writers = fields(STATE, "State");
    check(&writers, true, prop_oneof![Just(State::New), Just(State::Paid)]);
    check(&writers, true, "New|Paid");
    check(&writers, true, 0..2);
    check(&writers[2..], true, any::<i32>());
    assert!(writers[0].encode_typed(br#"{"v":2}"#).is_err());
}

#[test]
fn text_bytes_and_collections_are_unchanged() {
    check(&fields("'string'", "string"), true, "(?s).{0,9}");
    check(&fields("'bytes'", "bytes"), true, vec(any::<u8>(), 0..9));
    check(&fields("'bytes'", "bytes"), false, "[a-z]{8}");
    let uuid = fields("{'type':'fixed','name':'Id','size':16,'logicalType':'uuid'}", "bytes");
    check(&uuid, true, any::<[u8; 16]>());
    check(&uuid[..2], true, any::<u128>().prop_map(|id| uuid::Uuid::from_u128(id).to_string()));
    check(&fields("'long'", "optional int64")[1..], true, any::<Option<i64>>());
    check(&fields("{'type':'array','items':'double'}", "repeated double"), true, vec(any::<f64>(), 0..4));
    let maps = fields("{'type':'map','values':'boolean'}", "map<int32, bool>");
    check(&maps, false, btree_map(any::<i32>(), any::<bool>(), 0..4));
}

#[test]
fn unions_are_tagged_or_untagged_enums() {
    #[derive(Debug, Serialize, Deserialize)]
    enum Tagged {
        #[serde(rename = "long")]
        Long(i64),
        Card {
            v: String,
        },
    }
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Long(i64),
        Card { v: String },
    }
    let union = [avro(&[("v", &format!("['null','long',{}]", record("shop.Card", &[("v", "'string'")])))])];
    let oneof = [protobuf(
        "message C { string v = 1; } message U { oneof u { int64 long = 1; C Card = 2; } } U v = 1;",
    )];
    for writers in [&union, &oneof] {
        check(
            writers,
            false,
            prop_oneof![any::<i64>().prop_map(Tagged::Long), ".?".prop_map(|v| Tagged::Card { v })],
        );
    }
    check(
        &union,
        true,
        prop_oneof![any::<i64>().prop_map(Untagged::Long), ".?".prop_map(|v| Untagged::Card { v })],
    );
    check(&union, true, any::<Option<i64>>());
}

#[test]
fn protobuf_fields_may_have_their_json_names() {
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Sum<T> {
        net_cents: T,
    }
    let writers = [protobuf("message Sum { optional int64 net_cents = 1; } Sum v = 1;")];
    check(&writers, false, any::<Option<i64>>().prop_map(|net_cents| Sum { net_cents }));
    check(&writers, true, any::<i64>().prop_map(|net_cents| Sum { net_cents }));
}

#[test]
fn a_double_reads_the_infinity_of_another_producer() {
    for writer in &fields("'double'", "float")[..3] {
        assert_eq!(read::<One<f64>>(&One { v: "-Infinity" }, writer, writer).v, f64::NEG_INFINITY);
    }
}

#[test]
fn a_damaged_payload_is_rejected_or_read_as_its_json() {
    let map = "{'type':'map','values':{'type':'array','items':['null','int','string']}}";
    let document = json!({"a": "2025-01-31T09:30:00Z", "b": {"k": [1, null, "x"]}, "c": "Paid", "d": [0, 255], "e": 0.1});
    for writer in [
        avro(&[("a", MILLIS), ("b", map), ("c", STATE), ("d", "['null','bytes']"), ("e", "'float'")]),
        protobuf(
            "enum State { New = 0; Paid = 1; } google.protobuf.Timestamp a = 1; google.protobuf.Struct b = 2;
            State c = 3; optional bytes d = 4; float e = 5;",
        ),
    ] {
        let original = writer.encode(document.to_string().as_bytes()).unwrap();
        let test = |edits: BTreeMap<usize, u8>| {
            let mut bytes = original.clone();
            for (at, bit) in edits {
                bytes[at] ^= 1 << bit;
            }
            let payload = Payload::bare(&bytes);
            let text =
                writer.schema.decode_as(payload, JsonForm { bytes_max: usize::MAX, has_byte_arrays: true });
            let expected = text.and_then(|text| stored::json::<Value>(Some(text.as_bytes()), None));
            prop_assert_eq!(stored::with_schema::<Value>(&writer.schema, payload, None), expected);
            Ok(())
        };
        runner().run(&btree_map(0..original.len(), 0..8_u8, 0..3), test).unwrap();
    }
}
