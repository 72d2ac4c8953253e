//! Protobuf, with `prost` as the encoder.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use prost::Message;

use super::mock::Mock;
use super::*;

pub(super) const SALE: &str = "syntax = 'proto3';
    message Sale {
        int32 a = 1; sint64 b = 2; uint64 c = 3; fixed32 d = 4; sfixed64 e = 5; double f = 6; optional bool g = 7;
        repeated sint32 packed = 8; repeated Line lines = 9; map<int32, string> names = 10;
        message Line { string text = 1; }
    }";

#[derive(Clone, Message)]
struct Sale {
    #[prost(int32, tag = 1)]
    a: i32,
    #[prost(sint64, tag = 2)]
    b: i64,
    #[prost(uint64, tag = 3)]
    c: u64,
    #[prost(fixed32, tag = 4)]
    d: u32,
    #[prost(sfixed64, tag = 5)]
    e: i64,
    #[prost(double, tag = 6)]
    f: f64,
    #[prost(bool, optional, tag = 7)]
    g: Option<bool>,
    #[prost(sint32, repeated, tag = 8)]
    packed: Vec<i32>,
    /// `String` encodes as a message with one field.
    #[prost(message, repeated, tag = 9)]
    lines: Vec<String>,
    #[prost(btree_map = "int32, string", tag = 10)]
    names: BTreeMap<i32, String>,
}

fn sale() -> impl Strategy<Value = Sale> {
    use prop::collection::{btree_map, vec};
    let scalars = prop_oneof![4 => any::<(i32, i64, u64, u32, i64)>(), 1 => Just(Default::default())];
    let repeated = (vec(any::<i32>(), 0..3), vec(".{0,2}", 0..3), btree_map(-1..2, ".{0,2}", 0..3));
    (scalars, prop::num::f64::NORMAL, any::<Option<bool>>(), repeated).prop_map(
        |((a, b, c, d, e), f, g, (packed, lines, names))| Sale { a, b, c, d, e, f, g, packed, lines, names },
    )
}

/// The index of the first message, and the message.
fn payload(message: &impl Message) -> Vec<u8> {
    [vec![0], message.encode_to_vec()].concat()
}

#[test]
fn what_was_encoded_is_decoded() {
    let mock = Mock::start();
    let (frame, decoder) = (mock.protobuf(SALE), mock.table(Mode::Append).decoder);
    let check = |sale: Sale| {
        let mut table = Table { decoder: decoder.clone(), ..Table::declaring(&[]) };
        let mut expected = json!({
            "a": sale.a, "b": sale.b, "c": sale.c.to_string(), "d": sale.d, "e": sale.e, "f": sale.f, "packed": sale.packed,
            "lines": sale.lines.iter().map(|text| json!({"text": text})).collect::<Value>(),
            "names": sale.names.iter().map(|(key, name)| json!([key.to_string(), name])).collect::<Value>(),
        });
        expected.as_object_mut().unwrap().extend(sale.g.map(|g| ("g".to_owned(), json!(g))));
        prop_assert_eq!(table.load(&[frame(&payload(&sale))]).payload(), json!([expected]));
        Ok(())
    };
    TestRunner::new(seeded(100)).run(&sale(), check).unwrap();
}

#[test]
fn a_damaged_record_is_a_row_or_a_dead_letter() {
    let mock = Mock::start();
    let (frame, decoder) = (mock.protobuf(SALE), mock.table(Mode::Append).decoder);
    let payloads = prop::collection::vec(json::damaged(sale().prop_map(|sale| payload(&sale))), 20);
    let check = |payloads: Vec<Vec<u8>>| {
        let mut table = Table { decoder: decoder.clone(), ..Table::declaring(&[]) };
        let loaded = table.load(&payloads.iter().map(|payload| frame(payload)).collect::<Vec<_>>());
        prop_assert_eq!(loaded.cells.len() + loaded.parsed.dead_letters.len(), payloads.len());
        Ok(())
    };
    TestRunner::new(seeded(60)).run(&payloads, check).unwrap();
}

#[test]
fn fields_match_by_number_only_within_one_message_type() {
    let mock = Mock::start();
    let first = mock.protobuf(
        "syntax = 'proto3'; message A { int32 x = 1; } message B { int32 other = 1; int32 x = 2; }",
    );
    let second = mock.protobuf("syntax = 'proto3'; message A { int32 renamed = 1; int32 x = 2; }");
    let mut table = mock.table(Mode::Append);
    let loaded = table.load(&[first(&[0, 8, 1]), first(&[2, 2, 8, 2, 16, 3])]);
    assert_eq!(loaded.payload(), json!([{"x": 1}, {"other": 2, "x": 3}]));
    assert_eq!(table.load(&[second(&[0, 8, 4, 16, 5])]).payload(), json!([{"x": 4, "x_2": 5}]));
}

#[test]
fn indexes_select_a_nested_message() {
    let mock = Mock::start();
    let frame = mock
        .protobuf("syntax = 'proto3'; message A { map<string, int32> m = 1; message B { int32 n = 1; } }");
    let loaded = mock.table(Mode::Append).load(&[
        frame(&[4, 0, 0, 8, 7]),
        frame(&[2, 2]),
        frame(&[1]),
        frame(&[0xfe, 0xff, 0xff, 0x7f]),
    ]);
    assert_eq!(loaded.payload(), json!([{"n": 7}]));
    loaded.assert_reasons(&["unknown message index"; 3]);
}

#[test]
fn a_map_can_be_spelled_out_as_a_message() {
    let mock = Mock::start();
    let schema = |entry: &str| {
        mock.protobuf(&format!(
            "syntax = 'proto3';
            message A {{ repeated MEntry m = 1; message MEntry {{ option map_entry = true; {entry} }} message B {{ int32 n = 1; }} }}"
        ))
    };
    let (valid, invalid) = (schema("string key = 1; int32 value = 2;"), schema("A key = 1;"));
    let loaded = mock.table(Mode::Append).load(&[
        valid(&[0, 10, 2, 16, 1]),
        valid(&[4, 0, 2, 8, 7]),
        invalid(&[0, 10, 0]),
    ]);
    assert_eq!(loaded.payload(), json!([{"m": [["", 1]]}, {"n": 7}]));
    assert_eq!(loaded.parsed.dead_letters.len(), 1);
}

#[test]
fn well_known_types_enums_and_unknown_fields_have_columns() {
    let imports = "import 'google/protobuf/timestamp.proto'; import 'google/protobuf/wrappers.proto';
        import 'confluent/meta.proto'; import 'confluent/type/decimal.proto'; import 'google/type/date.proto';
        import 'google/type/latlng.proto'; import 'google/type/money.proto'; import 'google/type/timeofday.proto';
        enum E { ZERO = 0; ONE = 1; }";
    let decimal =
        "confluent.type.Decimal a = 1 [(confluent.field_meta) = { params: [{ key: 'scale', value: '1' }] }]";
    let nanos = json!({"a": "1970-01-01T00:00:01Z", "_rest": r#"{"a":"1970-01-01T00:00:01.000000001Z"}"#});
    let cases: [(_, &[u8], _, _); 8] = [
        (
            "google.protobuf.Timestamp a = 1",
            &[10, 2, 8, 1],
            "a=timestamptz",
            json!({"a": "1970-01-01T00:00:01Z"}),
        ),
        ("google.protobuf.Timestamp a = 1", &[10, 2, 8, 1, 10, 2, 16, 1], "a=timestamptz", nanos),
        ("google.protobuf.Int32Value a = 1", &[10, 0], "a=int", json!({"a": 0})),
        (decimal, &[10, 5, 10, 1, 15, 24, 1], "a=decimal(38,18)", json!({"a": "1.500000000000000000"})),
        ("repeated E a = 1", &[8, 1, 10, 2, 0, 9], "a=list<string>", json!({"a": ["ONE", "ZERO", "9"]})),
        ("oneof o { int32 a = 1; string b = 2; }", &[8, 0], "a=int b=string", json!({"a": 0})),
        ("A a = 1", &[10, 0], "a=string", json!({"a": r#"{"a":null}"#})),
        (
            "string a = 1",
            &[8, 1, 19, 8, 2, 20],
            "a=string _unknown_fields=binary",
            json!({"a": "", "_unknown_fields": "080113080214"}),
        ),
    ];
    for (field, message, columns, expected) in cases {
        let mock = Mock::start();
        let frame = mock.protobuf(&format!("syntax = 'proto3'; {imports} message A {{ {field}; }}"));
        let mut table = mock.table(Mode::Append);
        let loaded = table.load(&[frame(&[&[0], message].concat())]);
        loaded.assert_reasons(&[]);
        assert_eq!((table.columns().as_str(), &loaded.payload()[0]), (columns, &expected));
    }
}

#[test]
fn a_schema_can_import_a_reference() {
    let mock = Mock::start();
    let line = json!({"schemaType": "PROTOBUF", "schema": "syntax = 'proto2'; message Line { optional group G = 1 { optional int32 n = 2; } }"});
    mock.state().documents.insert("/subjects/line/versions/3".to_owned(), line);
    let frame = mock.register(json!({
        "schemaType": "PROTOBUF", "schema": "syntax = 'proto3'; import 'shop/line.proto'; message A { Line line = 1; }",
        "references": [{"name": "shop/line.proto", "subject": "line", "version": 3}],
    }));
    assert_eq!(
        mock.table(Mode::Append).load(&[frame(&[0, 10, 4, 11, 16, 5, 12])]).payload(),
        json!([{"line": {"g": {"n": 5}}}])
    );
}

#[test]
fn deep_schemas_and_deep_or_expanding_records_are_dead_letters() {
    let mock = Mock::start();
    let nested = |depth, opening: &str| {
        mock.protobuf(&format!("syntax = 'proto3'; {}{}", opening.repeat(depth), "}".repeat(depth)))
    };
    let fields: String = (2..500).map(|number| format!("int32 f{number} = {number};")).collect();
    let recursive = mock.protobuf(&format!("syntax = 'proto3'; message A {{ repeated A a = 1; {fields} }}"));
    let deep =
        (0..1_000).fold(
            Vec::new(),
            |inner: Vec<u8>, _| if inner.is_empty() { vec![10, 0] } else { inner.encode_to_vec() },
        );
    let loaded = mock.table(Mode::Append).load(&[
        nested(32, "message A { // {\n")(&[0]),
        nested(1_000, "message A {")(&[0]),
        nested(1_000, "message A { /* } */ // }\n option java_package = '\\'}';")(&[0]),
        recursive(&[vec![0], deep].concat()),
        recursive(&[vec![0], vec![11; 100_000]].concat()),
        recursive(&[vec![0], [10, 0].repeat(1_000)].concat()),
        recursive(&[0, 10, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1]),
    ]);
    loaded.assert_reasons(&[
        "32 levels",
        "32 levels",
        "128 levels",
        "128 levels",
        "expands to more than",
        "missing bytes",
    ]);
}

/// The rows of some messages of the first type in `schema`.
fn rows_of(schema: &str, messages: &[&[u8]]) -> Value {
    let mock = Mock::start();
    let frame = mock.protobuf(schema);
    let records: Vec<_> = messages.iter().map(|message| frame(&[&[0], *message].concat())).collect();
    let loaded = mock.table(Mode::Append).load(&records);
    loaded.assert_reasons(&[]);
    loaded.payload()
}

#[test]
fn the_last_member_of_a_oneof_wins() {
    let schema = "syntax = 'proto3';
        message A { oneof o { int32 a = 1; B b = 2; } oneof p { int32 c = 3; } } message B { int32 x = 1; int32 y = 2; }";
    let messages: [&[u8]; 3] =
        [&[18, 0, 24, 3, 8, 1], &[18, 2, 8, 1, 18, 2, 16, 2], &[18, 2, 8, 1, 8, 5, 18, 2, 16, 2]];
    let expected = json!([{"a": 1, "c": 3}, {"b": {"x": 1, "y": 2}}, {"b": {"x": 0, "y": 2}}]);
    assert_eq!(rows_of(schema, &messages), expected);
}

#[test]
fn an_absent_proto2_field_has_its_declared_default() {
    let schema = r"syntax = 'proto2'; enum E { ONE = 1; TWO = 2; }
        message A {
            optional int32 a = 1 [default = -7]; optional string b = 2 [default = 'EUR']; optional E c = 3 [default = TWO];
            optional bytes d = 4 [default = '\xff']; optional double e = 5 [default = 0.5]; optional bool f = 6 [default = true];
            optional int32 plain = 7; oneof o { int32 member = 8 [default = 1]; }
        }";
    let row = |a: i32| json!({"a": a, "b": "EUR", "c": "TWO", "d": "ff", "e": 0.5, "f": true});
    assert_eq!(rows_of(schema, &[&[], &[8, 0]]), json!([row(-7), row(0)]));
}

#[test]
fn a_struct_is_json() {
    let schema = "syntax = 'proto3'; import 'google/protobuf/struct.proto';
        message A { google.protobuf.Struct s = 1; google.protobuf.Value v = 2; google.protobuf.ListValue l = 3; }";
    let field = |number: u8, content: &[u8]| [&[8 * number + 2, content.len() as u8][..], content].concat();
    let number = |number: f64| [&[17][..], &number.to_le_bytes()[..]].concat();
    let values = [vec![8, 0], number(2.0), number(0.5), field(3, b"x"), vec![32, 0], field(5, &[])];
    let list = values.map(|value| field(1, &value)).concat();
    let object = field(1, &[field(1, b"k"), field(2, &field(6, &list))].concat());
    let message = [field(1, &object), field(2, &field(3, b"y")), field(3, &[])].concat();
    let expected = json!([{"s": r#"{"k":[null,2,0.5,"x",false,{}]}"#, "v": r#""y""#, "l": "[]"}]);
    assert_eq!(rows_of(schema, &[&message]), expected);
}
