//! Upserts, Debezium's events and Connect's envelope.

use super::*;

fn table(mode: Mode) -> Table {
    Table::new(DecodeOptions { mode, ..DecodeOptions::default() })
}

fn keyed(key: &str, value: Option<Value>) -> Record {
    let mut record = with_key(key, record(""));
    record.value = value.map(|value| value.to_string().into());
    record
}

fn change(key: &'static str, row: Option<usize>) -> (Bytes, Option<usize>) {
    (key.into(), row)
}

fn changes_of(loaded: &Loaded) -> Vec<(Bytes, Option<usize>)> {
    loaded.parsed.changes.iter().map(|change| (change.key.clone(), change.row)).collect()
}

/// A Connect schema of a struct.
pub(super) fn structure(fields: &Value) -> Value {
    let fields = fields.as_object().unwrap().iter().map(|(name, schema)| {
        let mut schema = if schema.is_string() { json!({"type": schema}) } else { schema.clone() };
        schema["field"] = json!(name);
        schema
    });
    json!({"type": "struct", "optional": true, "fields": fields.collect::<Value>()})
}

#[test]
fn upserts_and_deletions_keep_their_order_and_dead_letters_change_nothing() {
    let loaded = table(Mode::Upsert).load_records(&[
        keyed("a", Some(json!({"n": 1}))),
        with_key("a", record("{")),
        record("{}"),
        keyed("a", None),
        keyed("", Some(json!({"n": 2}))),
        keyed("b", Some(json!({"schema": null, "payload": null}))),
    ]);
    loaded.assert_reasons(&["not JSON", "has no key"]);
    assert_eq!(
        changes_of(&loaded),
        [change("a", Some(0)), change("a", None), change("", Some(1)), change("b", None)]
    );
    assert_eq!(loaded.payload(), json!([{"n": 1}, {"n": 2}]));
}

#[test]
fn debezium_events_are_identified_by_the_primary_key_without_its_schema() {
    let key = |kind| json!({"schema": structure(&json!({"id": kind})), "payload": {"id": 1}}).to_string();
    let loaded = table(Mode::Debezium).load_records(&[
        keyed(&key("int32"), Some(json!({"op": "r", "after": {"id": 1, "n": 1}}))),
        keyed(&key("int64"), Some(json!({"op": "u", "before": {"id": 1}, "after": {"id": 1, "n": 2}}))),
        keyed(r#"{"id": 1}"#, Some(json!({"op": "d", "before": {"id": 1}, "after": null}))),
        keyed(&key("int64"), None),
        keyed("Struct{id=2}", Some(json!({"op": "c", "after": {"id": 2}}))),
        keyed("k", Some(json!({"id": 3}))),
        keyed("k", Some(json!({"op": "u", "after": null}))),
        keyed("k", Some(json!({"op": "m"}))),
        caudal_client::NewRecord::to("sales").value(r#"{"op":"t"}"#).to_record(0, 8),
        keyed("after the truncation", Some(json!({"op": "c", "after": {"id": 4}}))),
    ]);
    let id = r#"{"id":1}"#;
    let changes = [
        change(id, Some(0)),
        change(id, Some(1)),
        change(id, None),
        change(id, None),
        change("Struct{id=2}", Some(2)),
    ];
    assert_eq!(changes_of(&loaded), changes);
    assert_eq!(loaded.rows.batch["_src_key"].as_binary::<i64>().value(0), id.as_bytes());
    assert_eq!(loaded.payload(), json!([{"id": 1, "n": 1}, {"id": 1, "n": 2}, {"id": 2}]));
    loaded.assert_reasons(&["no field `op`", "no row in `after`", "\"m\" does not change a row"]);
    assert_eq!(loaded.parsed.truncated_at, Some(8));
}

#[test]
fn placeholders_of_every_type_are_reported_unless_rows_are_appended() {
    let text = "__debezium_unavailable_value";
    let list = |items| json!({"type": "array", "items": {"type": items}});
    let dates = json!({"type": "array", "items": {"type": "int32", "name": "io.debezium.time.Date"}});
    let map = json!({"type": "map", "keys": {"type": "string"}, "values": {"type": "string"}});
    for (schema, value, is_placeholder) in [
        (json!("string"), json!(text), true),
        (json!("string"), json!(json!({text: text}).to_string()), true),
        (json!("bytes"), json!("X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="), true),
        (map, json!({text: text}), true),
        (list("int32"), json!(text.as_bytes()), true),
        (dates, json!(text.as_bytes()), true),
        (list("string"), json!([text]), true),
        (list("string"), json!(["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]), true),
        (list("string"), json!([text, "x"]), false),
        (list("int32"), json!(text.to_uppercase().as_bytes()), false),
    ] {
        let (schema, row) = (structure(&json!({"a": schema})), json!({"a": value}));
        let event = json!({"schema": structure(&json!({"op": "string", "after": schema})), "payload": {"op": "u", "after": row}});
        let typed = json!({"schema": schema, "payload": row});
        for (mode, value) in
            [(Mode::Debezium, &event), (Mode::Upsert, &typed), (Mode::Upsert, &row), (Mode::Append, &row)]
        {
            let found = table(mode).load_records(&[keyed("k", Some(value.clone()))]).rows.unchanged;
            assert_eq!(found.len(), usize::from(is_placeholder && mode != Mode::Append), "{mode:?} {value}");
        }
    }
}

#[test]
fn the_envelope_supplies_the_types() {
    let named = |name: &str| json!({"type": "int64", "name": format!("io.debezium.time.{name}")});
    let decimal = |precision: &str| {
        let parameters = json!({"scale": "2", "connect.decimal.precision": precision});
        json!({"type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": parameters})
    };
    let variable = json!({"type": "struct", "name": "io.debezium.data.VariableScaleDecimal"});
    let pairs = json!({"type": "map", "keys": {"type": "int32"}, "values": {"type": "string"}});
    for (schema, payload, column, expected) in [
        (json!("int16"), Value::Null, "int", json!({})),
        (json!("string"), json!("2026-03-06T12:00:00Z"), "string", json!({"a": "2026-03-06T12:00:00Z"})),
        (json!("double"), json!(1), "double", json!({"a": 1.0})),
        (decimal("6"), json!("+DE="), "decimal(6,2)", json!({"a": "-19.99"})),
        (decimal("6"), json!(19.99), "decimal(6,2)", json!({"a": "19.99"})),
        (decimal("2"), json!("+DE="), "decimal(2,2) a_2=double", json!({"a_2": -19.99})),
        (decimal("60"), json!("/w=="), "string", json!({"a": "-0.01"})),
        (
            variable,
            json!({"scale": 1, "value": "Dw=="}),
            "decimal(38,18)",
            json!({"a": "1.500000000000000000"}),
        ),
        (named("Date"), json!(1), "date", json!({"a": "1970-01-02"})),
        (named("MicroTime"), json!(86_400_000_000_i64), "time a_2=long", json!({"a_2": 86_400_000_000_i64})),
        (named("MicroTimestamp"), json!(1), "timestamp", json!({"a": "1970-01-01T00:00:00.000001"})),
        (
            named("MicroTimestamp"),
            json!(-9_223_372_036_832_400_000_i64),
            "timestamp",
            json!({"a": "0001-01-01T00:00:00", "_rest": r#"{"a":-9223372036832400000}"#}),
        ),
        (
            named("ZonedTimestamp"),
            json!("infinity"),
            "timestamptz",
            json!({"a": "9999-12-31T23:59:59.999999Z", "_rest": r#"{"a":"infinity"}"#}),
        ),
        (pairs, json!([[1, "x"]]), "string", json!({"a": r#"[[1,"x"]]"#})),
    ] {
        let mut table = table(Mode::Append);
        let loaded =
            table
                .load(&[json!({"schema": structure(&json!({"a": schema})), "payload": {"a": payload}})
                    .to_string()]);
        assert_eq!((table.columns(), &loaded.payload()[0]), (format!("a={column}"), &expected));
    }
}

#[test]
fn a_decimal_column_follows_its_schema() {
    let mut table = table(Mode::Append);
    let mut declare = |precision: u32, scale: u32| {
        let parameters = json!({"scale": scale, "connect.decimal.precision": precision});
        let schema = json!({"type": "bytes", "optional": true, "name": "org.apache.kafka.connect.data.Decimal", "parameters": parameters});
        let loaded = table.load(&[json!({"schema": schema, "payload": "AQ=="}).to_string()]);
        (table.columns(), loaded.rewrite.is_some())
    };
    assert_eq!(declare(6, 2), ("value=decimal(6,2)".to_owned(), false));
    assert_eq!(declare(8, 2), ("value=decimal(8,2)".to_owned(), false));
    assert_eq!(declare(4, 3), ("value=decimal(9,3)".to_owned(), true));
    assert_eq!(declare(38, 0), ("value=decimal(9,3) value_2=decimal(38,0)".to_owned(), false));
}

#[test]
fn other_documents_with_a_schema_and_a_payload_are_not_envelopes() {
    for document in [
        json!({"schema": "v1", "payload": 1}),
        json!({"schema": {"type": "string"}, "payload": "x"}),
        json!({"schema": {"type": "string", "optional": true}, "payload": "x", "id": 1}),
    ] {
        assert_eq!(table(Mode::Append).load(&[document.to_string()]).payload()[0], document);
    }
}
