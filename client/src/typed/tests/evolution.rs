//! Records of one version, read with another.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::*;

/// The field `v` becomes `w`.
fn renames() -> [(Writer, Writer); 2] {
    [
        (avro(&[("v", "'long'")]), avro(&[("w", "'long','aliases':['v']")])),
        (protobuf("int64 v = 1;"), protobuf("int64 w = 1;")),
    ]
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Renamed {
    w: Option<i64>,
}

#[test]
fn a_renamed_field_is_read_in_both_directions() {
    for (old, new) in renames() {
        assert_eq!(read::<One<Option<i64>>>(&json!({"w": 500}), &new, &old).v, Some(500));
        assert_eq!(read::<Renamed>(&One { v: 500 }, &old, &new).w, Some(500));
        assert_eq!(read::<Flat<Renamed>>(&One { v: 500 }, &old, &new).inner.w, Some(500));
        assert_eq!(read::<Value>(&One { v: 500 }, &old, &new), json!({"w": 500}));
    }
    let [(old, new), _] = renames();
    assert_eq!(read::<Renamed>(&One { v: 500 }, &as_json(&old), &new).w, Some(500));
}

#[test]
fn a_renamed_field_is_found_inside_maps_and_unions() {
    let nested = |name, kind| {
        avro(&[("v", &format!("{{'type':'map','values':['null',{}]}}", record("Line", &[(name, kind)])))])
    };
    let message = |name| protobuf(&format!("message Line {{ int64 {name} = 1; }} map<string, Line> v = 1;"));
    for (old, new) in
        [(nested("v", "'int'"), nested("w", "'long','aliases':['v']")), (message("v"), message("w"))]
    {
        let order: One<BTreeMap<String, Renamed>> = read(&json!({"v": {"k": {"v": 500}}}), &old, &new);
        assert_eq!(order.v["k"].w, Some(500));
    }
}

#[test]
fn a_type_that_is_older_than_the_latest_version_keeps_its_fields() {
    #[derive(Deserialize)]
    struct Both {
        #[serde(alias = "v")]
        w: i64,
    }
    let removals = [
        (avro(&[("v", "'long'")]), avro(&[("w", "'long','default':1")])),
        (protobuf("int64 v = 1;"), protobuf("int64 w = 2;")),
    ];
    let value = One { v: 500 };
    for (old, new) in renames().into_iter().chain(removals) {
        assert_eq!(read::<One<Option<i64>>>(&value, &old, &new).v, Some(500));
        assert_eq!(read::<Flat<One<Option<i64>>>>(&value, &old, &new).inner.v, Some(500));
        assert_eq!(read::<Both>(&value, &old, &new).w, 500);
        assert_eq!(read::<Flat<Both>>(&value, &old, &new).inner.w, 500);
        // No later attempt turns a value that does not fit into an absent one.
        assert!(convert::<One<Option<u8>>>(&value, &old, &new, false).is_err());
        assert!(convert::<Flat<One<Option<u8>>>>(&value, &old, &new, false).is_err());
    }
}

#[test]
fn a_name_that_has_passed_to_another_field_follows_the_pinned_version() {
    let old = protobuf("int64 v = 1;");
    let new = protobuf("int64 w = 1; int64 v = 2;");
    assert_eq!(convert(&One { v: 500 }, &old, &new, true), Ok(One { v: 0 }));
    assert_eq!(convert(&One { v: 500 }, &old, &new, false), Ok(One { v: 500 }));
    assert_eq!(read::<One<i64>>(&json!({"w": 500, "v": 9}), &new, &old).v, 500);
    let optional = protobuf("optional int64 v = 1;");
    let moved = protobuf("optional int64 w = 1; int64 v = 2;");
    assert_eq!(convert(&One { v: 9 }, &moved, &optional, true), Ok(One { v: None::<i64> }));
}

#[test]
fn an_added_field_has_the_default_of_the_readers_schema() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Order {
        #[serde(default)]
        count: i32,
        #[serde(default)]
        rank: i32,
        line: One<State>,
    }
    #[derive(Deserialize)]
    #[serde(tag = "v", deny_unknown_fields)]
    enum Strict {
        A {},
    }
    let old = avro(&[("v", "'string'")]);
    let line = record("Line", &[("v", STATE)]) + ",'default':{'v':'Paid'}";
    let new = avro(&[
        ("v", "'string'"),
        ("count", "'int','default':1"),
        ("rank", "['null','int'],'default':null"),
        ("line", &line),
    ]);
    let value = One { v: "A" };
    let expected = Order { count: 1, rank: 0, line: One { v: State::Paid } };
    for old in [as_json(&old), old] {
        assert_eq!(read::<Order>(&value, &old, &new), expected);
        assert_eq!(read::<Flat<Order>>(&value, &old, &new).inner, expected);
        read::<Strict>(&value, &old, &new);
        assert_eq!(read::<BTreeMap<String, String>>(&value, &old, &new).len(), 1);
    }
}

#[test]
fn an_absent_protobuf_field_is_none_or_its_default() {
    let old = protobuf("int64 id = 1;");
    let proto2 =
        parse(Format::Protobuf, "syntax = 'proto2'; message Order { optional int64 v = 2 [default = 7]; }");
    for (writer, reader, default) in
        [(&old, &protobuf("int64 v = 2;"), 0), (&old, &proto2, 7), (&proto2, &proto2, 7)]
    {
        assert_eq!(read::<One<i64>>(&json!({}), writer, reader).v, default);
        assert_eq!(read::<One<Option<i64>>>(&json!({}), writer, reader).v, None);
    }
}

#[test]
fn symbols_follow_the_readers_schema() {
    let writer = avro(&[("v", "{'type':'enum','name':'State','symbols':['Paid','Lost']}")]);
    let reader = avro(&[("v", &STATE.replace('}', ",'default':'New'}"))]);
    assert_eq!(read::<One<i32>>(&One { v: "Paid" }, &writer, &reader).v, 1);
    assert_eq!(read::<One<State>>(&One { v: "Lost" }, &writer, &reader).v, State::New);
    assert_eq!(read::<Flat<One<State>>>(&One { v: "Lost" }, &writer, &reader).inner.v, State::New);
    assert_eq!(read::<One<String>>(&One { v: "Lost" }, &writer, &reader).v, "Lost");
    assert!(convert::<One<i32>>(&One { v: "Lost" }, &writer, &avro(&[("v", STATE)]), false).is_err());

    #[derive(Deserialize)]
    #[serde(tag = "v")]
    enum Event {
        New,
        Paid,
    }
    assert!(convert::<Flat<Event>>(&One { v: "Lost" }, &writer, &writer, false).is_err(), "1 is not `Paid`");

    let old = protobuf("enum State { New = 0; Paid = 1; } State v = 1;");
    let new = protobuf("enum State { New = 0; Settled = 1; } State v = 1;");
    assert_eq!(read::<One<State>>(&One { v: 1 }, &new, &old).v, State::Paid);
    assert_eq!(read::<One<State>>(&One { v: 1 }, &old, &new).v, State::Paid);
}

#[test]
fn values_are_promoted_to_the_readers_type() {
    let field = |kind: &str| avro(&[("v", kind)]);
    let micros = field(&MILLIS.replace("millis", "micros"));
    assert_eq!(read::<One<i64>>(&One { v: 5 }, &field(MILLIS), &micros).v, 5000);
    assert_eq!(read::<One<String>>(&One { v: 0 }, &field("'long'"), &micros).v, "1970-01-01T00:00:00Z");
    for (text, bytes) in
        [(field("'string'"), field("'bytes'")), (protobuf("string v = 1;"), protobuf("bytes v = 1;"))]
    {
        assert_eq!(read::<One<Vec<u8>>>(&One { v: "é" }, &text, &bytes).v, "é".as_bytes());
        assert_eq!(read::<One<String>>(&One { v: "é".as_bytes() }, &bytes, &text).v, "é");
        assert!(convert::<One<Option<String>>>(&One { v: [255] }, &bytes, &text, false).is_err());
    }
    let single = protobuf("string v = 1;");
    let list = protobuf("repeated string v = 1;");
    assert_eq!(read::<One<Vec<String>>>(&One { v: "a" }, &single, &list).v, ["a"]);
    assert_eq!(read::<One<String>>(&One { v: ["a", "b"] }, &list, &single).v, "b");
}

#[test]
fn a_record_of_an_unrelated_schema_is_read_as_written() {
    let value = json!({"v": 500, "w": "x"});
    let other = parse(Format::Protobuf, "syntax = 'proto3'; message Other { int64 id = 1; }");
    for reader in [other, protobuf("string w = 1; int64 v = 2;"), avro(&[("id", "'int','default':1")])] {
        assert_eq!(read::<Value>(&value, &protobuf("int64 v = 1; string w = 2;"), &reader), value);
    }
}
