//! Protobuf's schemas and records.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::*;

const IMPORTS: &str = "import 'google/protobuf/timestamp.proto'; import 'google/protobuf/duration.proto';
    import 'google/protobuf/wrappers.proto'; import 'google/protobuf/struct.proto';
    import 'confluent/type/decimal.proto'; enum E { ZERO = 0; ONE = 1; }";

/// Types, values and their encodings as field 1.
const VALUES: &[(&str, &str, &[u8])] = &[
    ("int32", "-1", b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"),
    ("uint64", "18446744073709551615", b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"),
    ("sint32", "-2", &[8, 3]),
    ("sfixed32", "-2", b"\x0d\xfe\xff\xff\xff"),
    ("double", "-0.0", b"\x09\0\0\0\0\0\0\0\x80"),
    ("bool", "false", &[]),
    ("optional bool", "false", &[8, 0]),
    ("string", "'é'", b"\x0a\x02\xc3\xa9"),
    ("bytes", "'/w=='", &[10, 1, 255]),
    ("repeated E", "['ONE','ZERO',9]", &[10, 3, 1, 0, 9]),
    ("map<bool, string>", "{'true':'x'}", b"\x0a\x05\x08\x01\x12\x01x"),
    ("google.protobuf.Timestamp", "'1970-01-01T00:00:01.000000002Z'", &[10, 4, 8, 1, 16, 2]),
    ("google.protobuf.Duration", "'10s'", &[10, 2, 8, 10]),
    ("google.protobuf.Int32Value", "0", &[10, 0]),
    (
        "google.protobuf.Value",
        "{'k':[null]}",
        b"\x0a\x0f\x2a\x0d\x0a\x0b\x0a\x01k\x12\x06\x32\x04\x0a\x02\x08\0",
    ),
    ("confluent.type.Decimal", "1.5", &[10, 7, 10, 1, 15, 16, 2, 24, 1]),
];

const CANONICAL: &str = r#"syntax = "proto2";
package shop;

option java_package = "é\"\n";

extend .shop.Order {
  optional string note = 100;
}
message Order {
  reserved 9 to 11;
  reserved "old";
  extensions 100 to max;
  required bytes order_id = 2 [default = "\377\000", json_name = "ID", deprecated = true];
  optional double ratio = 1 [default = -inf];
  message Line {
    repeated .shop.Size sizes = 1 [packed = true];
  }
  oneof choice {
    .shop.Order.Line line = 4;
    group Part = 3 {
      optional .shop.Size size = 1 [default = S];
    }
  }
  map<string, sint64> counts = 5;
}
enum Size {
  reserved 5 to max;
  M = 2;
  S = -1 [deprecated = true];
}
service Orders {
  rpc Put(stream .shop.Order) returns (.shop.Order.Line) {
  }
}
"#;

fn parse(text: &str) -> Schema {
    Schema::parse(Format::Protobuf, text, &[]).unwrap()
}

#[test]
fn every_type_is_decoded_and_encoded() {
    for (kind, value, bytes) in VALUES {
        let (schema, document) =
            (proto(3, &format!("{IMPORTS} message A {{ {kind} a = 1; }}")), format!("{{'a':{value}}}"));
        assert_eq!(decode(&schema, bytes).unwrap(), json(&document));
        assert_eq!(encode(&schema, &document).unwrap(), *bytes, "{document}");
    }
}

#[test]
fn a_damaged_payload_is_rejected_or_round_trips() {
    let fields: String =
        VALUES.iter().zip(1..).map(|(value, n)| format!("{} f{n} = {n};", value.0)).collect();
    let members: Vec<_> = VALUES.iter().zip(1..).map(|(value, n)| format!("'f{n}':{}", value.1)).collect();
    let schema = proto(3, &format!("{IMPORTS} message A {{ {fields} }}"));
    check_damaged_payloads(&schema, &encode(&schema, &format!("{{{}}}", members.join(","))).unwrap());
    let (schema, order) = (parse(CANONICAL), "{'ID':'_w','ratio':'1','part':{'size':2},'counts':{'a':'1'}}");
    check_damaged_payloads(&schema, &encode(&schema, order).unwrap());
}

#[test]
fn a_damaged_schema_is_rejected_or_round_trips() {
    check_damaged_schemas(Format::Protobuf, CANONICAL.as_bytes(), lossy, 100);
    let descriptor = BASE64_STANDARD.decode(parse(CANONICAL).serialized().unwrap()).unwrap();
    check_damaged_schemas(Format::Protobuf, &descriptor, |bytes| BASE64_STANDARD.encode(bytes), 300);
}

#[test]
fn a_text_and_its_descriptor_have_the_same_canonical_form() {
    let schema = parse(&format!("\u{feff}{}", CANONICAL.replace(".shop.", "").replace('\n', " // {\r\n")));
    assert_eq!(schema.canonical(), CANONICAL);
    assert_eq!(parse(&schema.serialized().unwrap()).canonical(), CANONICAL);
    let options = "(confluent.field_meta) = { params: [{ key: 'a', value: '1' }, { key: 'b', value: '2' }], tags: ['t'] }";
    let schema = proto(3, &format!("message A {{ optional int32 a = 1 [{options}]; }}"));
    assert!(schema.canonical().contains(&json(&format!("optional int32 a = 1 [{options}];"))));
    assert_eq!(parse(&schema.serialized().unwrap()).canonical(), schema.canonical());
}

#[test]
fn only_the_normalized_form_ignores_the_order_of_fields() {
    let [a, b] = ["bool a = 1; bool b = 2;", "bool b = 2; bool a = 1;"]
        .map(|body| proto(3, &format!("message A {{ {body} }}")));
    assert_ne!(a.canonical(), b.canonical());
    assert_eq!(a.normalized(), b.normalized());
}

#[test]
fn indexes_select_the_message_and_may_be_omitted() {
    let schema =
        proto(3, "package p; message A { map<int32, int32> m = 1; int32 n = 2; message B {} } message C {}");
    let schema = Schema::parse(Format::Protobuf, &schema.canonical(), &[]).unwrap();
    let name = |bytes: &[u8]| schema.record_name(Payload { message_indexes: None, bytes });
    for (message, indexes) in [("p.A", &[0][..]), ("p.C", &[2, 2]), ("p.A.B", &[4, 0, 2])] {
        assert_eq!(
            schema.encode(b"{}", Some(message)).unwrap().framed(7),
            [&[0, 0, 0, 0, 7], indexes].concat()
        );
        assert_eq!(name(indexes), Some(message));
    }
    assert_eq!([name(&[4, 0, 0]), name(&[16, 1]), name(&[2, 4])], [Some("p.A.B"), Some("p.A"), None]);
    assert!(schema.canonical().contains("option map_entry = true;"));
    assert_error(schema.encode(b"{}", Some("D")), "use A or C or A.B");
}

#[test]
fn errors_name_the_field() {
    let schema = proto(
        2,
        "message A { repeated B list = 1; oneof o { B one = 2; int32 n = 3; } } message B { required string s = 1; }",
    );
    let validate = |bytes: &[u8]| schema.validate(Payload::bare(bytes));
    assert_error(
        validate(&[10, 2, 10, 0, 10, 3, 10, 1, 255]),
        "field `list[1].s`: a string that is not UTF-8",
    );
    assert_error(validate(&[10, 2, 10, 0, 10, 0]), "field `list[1].s`: the field is required");
    assert_error(validate(&[26, 0]), "field `n`: a value of another type");
    assert_error(validate(&[35, 44]), "a group that did not begin");
    assert_eq!(
        decode(&schema, &[18, 0, 18, 2, 10, 0, 32, 1]).unwrap(),
        json("{'list':[],'one':{'s':''},'_unknown_fields':'IAE='}")
    );
    assert_error(encode(&schema, "{'one':{}}"), "field `one.s`: the field is required");
    assert_error(encode(&schema, "{'n':1,'one':{}}"), "field `one`: `n` of the same oneof");
    assert_error(encode(&schema, "{'list':[{'s':1}]}"), "field `list[0].s`: expected a string");
}

#[test]
fn imports_are_references_or_built_in() {
    let names = "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text money month \
        phone_number postal_address quaternion timeofday";
    proto(3, &names.split(' ').map(|name| format!("import 'google/type/{name}.proto';")).collect::<String>());
    let root = "import 'Cargo.toml'; message A { optional B b = 1; }";
    let with = |text: &str| Schema::parse(Format::Protobuf, root, &[Reference { name: "Cargo.toml", text }]);
    let schema = with(&proto(3, "message B { int32 n = 1; }").serialized().unwrap()).unwrap();
    assert_eq!(decode(&schema, &[10, 0]).unwrap(), json("{'b':{'n':0}}"));
    let changed = with("message B { optional string n = 1; }").unwrap();
    assert_eq!(changed.incompatibilities(&schema)[0].path, "A.b.n");
    assert_error(with(root), "imports itself");
    assert_error(Schema::parse(Format::Protobuf, root, &[]), "was not found; add a reference");
}

#[test]
fn an_invalid_schema_is_explained() {
    for (text, expected) in [
        ("// c\nedition = '2023';", "editions are not supported"),
        (&BASE64_STANDARD.encode(b"\x62\x08editions"), "editions are not supported"),
        ("message A {\n optional B b = 1; }", ":2:11: name 'B' is not defined"),
        ("message A {\n optional bool b; }", ":2:17: expected '='"),
        ("message A { option map_entry = true; }", "a scalar key and a value"),
        ("nonsense", "neither a .proto file nor"),
        (" ", "empty"),
    ] {
        assert_error(Schema::parse(Format::Protobuf, text, &[]), expected);
    }
}
