//! Avro, with `apache-avro` as the encoder.

use apache_avro::types::Value as Avro;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use super::mock::Mock;
use super::*;

fn record_of(name: &str, fields: &Value) -> Value {
    let fields = fields.as_object().unwrap().iter().map(|(name, kind)| json!({"name": name, "type": kind}));
    json!({"type": "record", "name": name, "fields": fields.collect::<Value>()})
}

fn encode(schema: &Value, value: impl Into<Avro>) -> Vec<u8> {
    let schema = apache_avro::Schema::parse(schema).unwrap();
    apache_avro::to_avro_datum(&schema, value.into().resolve(&schema).unwrap()).unwrap()
}

fn long(number: i64) -> Vec<u8> {
    encode(&json!("long"), number)
}

pub(super) fn sale_schema() -> Value {
    record_of(
        "shop.Sale",
        &json!({
            "count": "int", "id": "long", "paid": "boolean", "ratio": "double", "note": ["null", "string"],
            "size": {"type": "enum", "name": "Size", "symbols": ["S", "M"]}, "sizes": {"type": "map", "values": "Size"},
            "lines": {"type": "array", "items": record_of("Line", &json!({"n": "long"}))},
        }),
    )
}

fn sale() -> impl Strategy<Value = Value> {
    let note = any::<Option<String>>();
    let lines = prop::collection::vec(any::<i64>().prop_map(|n| json!({"n": n})), 0..4);
    (any::<(i32, i64, bool)>(), prop::num::f64::NORMAL, note, "[SM]", ".{0,3}", lines).prop_map(
        |((count, id, paid), ratio, note, size, key, lines)| {
            json!({"count": count, "id": id, "paid": paid, "ratio": ratio, "note": note, "size": size, "sizes": {key: size}, "lines": lines})
        },
    )
}

#[test]
fn what_was_encoded_is_decoded() {
    let (mock, schema) = (Mock::start(), sale_schema());
    let (frame, decoder) = (mock.avro(&schema), mock.table(Mode::Append).decoder);
    let check = |mut sale: Value| {
        let mut table = Table { decoder: decoder.clone(), ..Table::declaring(&[]) };
        let row = table.load(&[frame(&encode(&schema, sale.clone()))]).payload()[0].take();
        sale["sizes"] = sale["sizes"].as_object().unwrap().iter().map(|entry| json!(entry)).collect();
        sale.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        prop_assert_eq!(row, sale);
        Ok(())
    };
    TestRunner::new(seeded(100)).run(&sale(), check).unwrap();
}

#[test]
fn a_damaged_record_is_a_row_or_a_dead_letter() {
    let mock = Mock::start();
    let (frame, decoder) = (mock.avro(&sale_schema()), mock.table(Mode::Append).decoder);
    let payloads =
        prop::collection::vec(json::damaged(sale().prop_map(|sale| encode(&sale_schema(), sale))), 10);
    let check = |payloads: Vec<Vec<u8>>| {
        let mut table = Table { decoder: decoder.clone(), ..Table::declaring(&[]) };
        let loaded = table.load(&payloads.iter().map(|payload| frame(payload)).collect::<Vec<_>>());
        prop_assert_eq!(loaded.cells.len() + loaded.parsed.dead_letters.len(), payloads.len());
        Ok(())
    };
    TestRunner::new(seeded(60)).run(&payloads, check).unwrap();
}

#[test]
fn no_length_or_count_is_trusted() {
    let mock = Mock::start();
    let schemas = [
        json!("string"),
        record_of("A", &json!({"a": "bytes"})),
        json!({"type": "array", "items": "null"}),
        json!({"type": "array", "items": record_of("Empty", &json!({}))}),
        json!({"type": "map", "values": "long"}),
        json!(["null", "long"]),
    ];
    let (frames, decoder) = (schemas.map(|schema| mock.avro(&schema)), mock.table(Mode::Append).decoder);
    let lengths =
        prop_oneof![Just(i64::MIN), Just(i64::MAX), (20..63).prop_map(|bits| 1_i64 << bits), any::<i64>()];
    let check = |length| {
        let values = frames.each_ref().map(|frame| frame(&[long(length), vec![0, 0]].concat()));
        let loaded = Table { decoder: decoder.clone(), ..Table::declaring(&[]) }.load(&values);
        prop_assert_eq!(loaded.parsed.dead_letters.len(), values.len());
        Ok(())
    };
    TestRunner::new(seeded(50)).run(&lengths, check).unwrap();
}

#[test]
fn a_record_that_does_not_match_its_schema_is_never_a_row() {
    let mock = Mock::start();
    let (text, flag) = (mock.avro(&json!("string")), mock.avro(&json!("boolean")));
    let loaded =
        mock.table(Mode::Append).load(&[text(b"\x02\xff"), text(b"\x02ab"), text(b"\x04a"), flag(&[2])]);
    loaded.assert_reasons(&[
        "not UTF-8 at byte 1",
        "extra bytes at byte 2",
        "missing bytes",
        "an invalid boolean",
    ]);
}

#[test]
fn logical_types_and_unions_have_columns() {
    let logical = |kind, name| json!({"type": kind, "logicalType": name, "precision": 4, "scale": 2});
    let fixed = json!({"type": "fixed", "name": "F", "size": 1, "logicalType": "decimal", "precision": 2});
    let union = json!(["null", "long", record_of("x.R", &json!({"n": "int"}))]);
    let nanos =
        json!({"a": "1970-01-01T00:00:00.000001Z", "_rest": r#"{"a":"1970-01-01T00:00:00.000001001Z"}"#});
    let debezium = json!({"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"});
    for (kind, payload, column, expected) in [
        (json!("float"), 1.1_f32.to_le_bytes().to_vec(), "float", json!({"a": 1.1})),
        (logical("bytes", "decimal"), vec![4, 0xf8, 0x31], "decimal(4,2)", json!({"a": "-19.99"})),
        (logical("string", "decimal"), b"\x08AQ==".to_vec(), "string", json!({"a": "AQ=="})),
        (fixed, vec![0xff], "decimal(2,0)", json!({"a": "-1"})),
        (logical("int", "date"), long(-1), "date", json!({"a": "1969-12-31"})),
        (logical("int", "time-millis"), long(1), "time", json!({"a": "00:00:00.001"})),
        (
            logical("long", "local-timestamp-millis"),
            long(1),
            "timestamp",
            json!({"a": "1970-01-01T00:00:00.001"}),
        ),
        (logical("long", "timestamp-nanos"), long(1_001), "timestamptz", nanos),
        (debezium, long(1), "timestamp", json!({"a": "1970-01-01T00:00:00.000001"})),
        (union, vec![4, 2], "struct<long=long R=struct<n=int>>", json!({"a": {"long": null, "R": {"n": 1}}})),
        (json!({"type": "array", "items": "int"}), vec![1, 2, 2, 2, 4, 0], "list<int>", json!({"a": [1, 2]})),
    ] {
        let mock = Mock::start();
        let mut table = mock.table(Mode::Append);
        let loaded = table.load(&[mock.avro(&record_of("A", &json!({"a": kind})))(&payload)]);
        assert_eq!((table.columns(), &loaded.payload()[0]), (format!("a={column}"), &expected));
    }
}

#[test]
fn fields_are_promoted_and_follow_their_aliases() {
    let mock = Mock::start();
    let version = |fields| mock.avro(&json!({"type": "record", "name": "A", "fields": fields}));
    let first = version(json!([{"name": "a", "type": "int"}, {"name": "b", "type": "int"}]));
    let second = version(json!([
        {"name": "renamed", "type": "long", "aliases": ["a"]}, {"name": "c", "type": "int", "aliases": ["b"]}, {"name": "b", "type": "string"},
    ]));
    let mut table = mock.table(Mode::Append);
    table.load(&[first(&[2, 4])]);
    let loaded = table.load(&[second(&[long(1 << 40), vec![6, 2, b'x']].concat())]);
    assert_eq!((table.columns().as_str(), &loaded.rewrite), ("a=long b=int c=int b_2=string", &None));
    assert_eq!(loaded.payload(), json!([{"a": 1_i64 << 40, "c": 3, "b_2": "x"}]));
}

#[test]
fn recursion_becomes_json_text_and_is_bounded() {
    let mock = Mock::start();
    let list = mock.avro(&record_of("Node", &json!({"n": "int", "next": ["null", "Node"]})));
    let endless = mock.avro(&record_of("Loop", &json!({"again": "Loop"})));
    // Each type contains the previous one twice, so the last has 2^40 fields.
    let doubling = (1..=40).fold(record_of("T0", &json!({"n": "null"})), |inner, level| {
        record_of(&format!("T{level}"), &json!({"a": inner, "b": format!("T{}", level - 1)}))
    });
    let values = [list(&[2, 2, 4, 0]), list(&[2; 100_000]), endless(&[]), mock.avro(&doubling)(&[])];
    let loaded = mock.table(Mode::Append).load(&values);
    assert_eq!(loaded.payload(), json!([{"n": 1, "next": r#"{"n":2,"next":null}"#}]));
    loaded.assert_reasons(&["128 levels", "128 levels", "expands to more than"]);
}

#[test]
fn debezium_events_and_keys_can_be_avro() {
    let mock = Mock::start();
    let row = record_of("Row", &json!({"id": "int"}));
    let event = mock.avro(&record_of("Event", &json!({"after": ["null", row], "op": "string"})));
    let keyed = |value| with_key(mock.avro(&row)(&[2]), record(event(value)));
    let mut table = mock.table(Mode::Debezium);
    let loaded = table.load_records(&[keyed(b"\x02\x02\x02c"), keyed(b"\0\x02d")]);
    assert_eq!((table.columns().as_str(), loaded.payload()), ("id=int", json!([{"id": 1}])));
    let changes: Vec<_> =
        loaded.parsed.changes.iter().map(|change| (change.key.clone(), change.row)).collect();
    assert_eq!(changes, [Some(0), None].map(|row| (r#"{"id":1}"#.into(), row)));
}
