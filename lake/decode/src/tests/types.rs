//! Whatever types a field has, its values are in columns.

use super::changes::structure;
use super::mock::Mock;
use super::*;

/// A Connect schema, a value, and its cell.
type Typed = (Value, Value, Value);

fn connect_types() -> Vec<Typed> {
    let plain = |kind: &str, value: Value| (json!({"type": kind}), value.clone(), value);
    let named =
        |name: &str, value, cell: &str| (json!({"name": format!("io.debezium.{name}")}), value, json!(cell));
    let parameters = json!({"scale": 2, "connect.decimal.precision": 10});
    vec![
        plain("boolean", json!(true)),
        plain("int32", json!(7)),
        plain("int64", json!(1_i64 << 40)),
        plain("float", json!(0.25)),
        plain("double", json!("NaN")),
        (json!({"type": "double"}), json!("-Infinity"), json!("-inf")),
        plain("string", json!("8")),
        (json!({"type": "bytes"}), json!("/w=="), json!("ff")),
        (
            json!({"name": "org.apache.kafka.connect.data.Decimal", "parameters": parameters}),
            json!("APo="),
            json!(2.5),
        ),
        named("data.VariableScaleDecimal", json!({"scale": 1, "value": "Dw=="}), "1.5"),
        named("time.Date", json!(1), "1970-01-02"),
        named("time.MicroTime", json!(0), "00:00:00"),
        named("time.Timestamp", json!(0), "1970-01-01T00:00:00"),
        named("time.ZonedTimestamp", json!("2026-03-07T13:00:00+01:00"), "2026-03-07T12:00:00Z"),
        (json!({"type": "array", "items": {"type": "int32"}}), json!([3]), json!(3)),
        (
            json!({"type": "map", "keys": {"type": "string"}, "values": {"type": "int32"}}),
            json!({"k": 4}),
            json!(["k", 4]),
        ),
        (structure(&json!({"x": "int32"})), json!({"x": 5}), json!(5)),
    ]
}

fn envelope(schema: &Value, value: &Value) -> String {
    json!({"schema": structure(&json!({"a": schema})), "payload": {"a": value}}).to_string()
}

/// All scalars that are not null, with numbers in one form.
fn scalars(cell: &Value) -> Vec<String> {
    match cell {
        Value::Null => Vec::new(),
        Value::Array(elements) => elements.iter().flat_map(scalars).collect(),
        Value::Object(members) => members.values().flat_map(scalars).collect(),
        _ => {
            let text = cell.to_string().replace('"', "");
            vec![text.parse::<f64>().map_or(text, |number| number.to_string())]
        }
    }
}

#[test]
fn after_any_change_of_type_each_value_is_in_exactly_one_column() {
    let nest = |(schema, value, cell): Typed, level| match level {
        b'l' => (json!({"type": "array", "items": schema}), json!([value]), cell),
        _ => (structure(&json!({"b": schema})), json!({"b": value}), cell),
    };
    for (levels, may_rewrite) in [("", true), ("s", false), ("l", false), ("sl", true)] {
        let types = connect_types().into_iter().map(|typed| levels.bytes().fold(typed, nest));
        let types: Vec<_> = types.map(|(schema, value, cell)| (envelope(&schema, &value), cell)).collect();
        for (old, old_cell) in &types {
            let mut first = Table::declaring(&[]);
            first.load(&[old]);
            for (new, new_cell) in &types {
                let mut table = Table { schema: first.schema.clone(), may_rewrite, ..Table::declaring(&[]) };
                let rows = table.load(&[new, old]).payload();
                assert_eq!(
                    scalars(&rows),
                    scalars(&json!([new_cell, old_cell])),
                    "{rows} in {}",
                    table.columns()
                );
            }
        }
    }
}

#[test]
fn a_plain_numeric_is_rounded_to_its_column() {
    let schema = json!({"name": "io.debezium.data.VariableScaleDecimal"});
    for (scale, unscaled, expected) in [
        (
            20,
            "Ac6Xyg8hBVVV",
            json!({"a": "0.333333333333333333", "_rest": r#"{"a":0.33333333333333333333}"#}),
        ),
        (
            20,
            "A50vlB5CCqqr",
            json!({"a": "0.666666666666666667", "_rest": r#"{"a":0.66666666666666666667}"#}),
        ),
        (19, "+w==", json!({"a": "-0.000000000000000001", "_rest": r#"{"a":-0.0000000000000000005}"#})),
        (300, "CQ==", json!({"a": "0.000000000000000000", "_rest": r#"{"a":9e-300}"#})),
        (-30, "AQ==", json!({"a_2": 1e30})),
    ] {
        let loaded =
            Table::declaring(&[]).load(&[envelope(&schema, &json!({"scale": scale, "value": unscaled}))]);
        assert_eq!((&loaded.payload()[0], loaded.unfit.len()), (&expected, 0));
    }
}

#[test]
fn a_renamed_avro_field_keeps_its_siblings() {
    let mock = Mock::start();
    let version = |name, kind| {
        mock.avro(&json!({"type": "record", "name": "A", "fields": [{"name": name, "type": kind, "aliases": ["a"]}]}))
    };
    let loaded = mock.table(Mode::Append).load(&[
        version("a", json!("string"))(b"\x02x"),
        version("b", json!("bytes"))(b"\x02\xff"),
        version("b", json!(["int", "bytes"]))(b"\0\x02"),
        version("a", json!("bytes"))(b"\x02\xfe"),
    ]);
    assert_eq!(
        loaded.payload(),
        json!([{"a": "x"}, {"a_2": "ff"}, {"a_3": {"int": 1, "bytes": null}}, {"a_2": "fe"}])
    );
}

#[test]
fn json_values_get_columns_in_one_chunk_and_in_several() {
    for (values, together, apart) in [
        (r#""" 19.99 5"#, "a=double", "a=double"),
        (r#""-" "–" 5"#, "a=long", "a=long"),
        ("5 null 19.99", "a=double", "a=double"),
        (r#"5 6 "19.99""#, "a=double", "a=double"),
        (r#""" "Harbour" 1984"#, "a=string", "a=string"),
        (r#"1984 "Harbour""#, "a=string", "a=long a_2=string"),
        (r#""n/a" 1 2"#, "a=long a_2=string", "a=string"),
        (r#"1 "n/a" 0.5"#, "a=double a_2=string", "a=double a_2=string"),
        ("1 18446744073709551615", "a=decimal(38,0)", "a=decimal(38,0)"),
        (r#""2026-03-06T12:00:00Z" "soon""#, "a=string", "a=timestamptz a_2=string"),
        (r#"[] "" {"b":1} []"#, "a=struct<b=long>", "a=struct<b=long>"),
        (r#"true {"b":1}"#, "a=boolean a_2=struct<b=long>", "a=boolean a_2=struct<b=long>"),
        (r#"[1] [2,"x"]"#, "a=list<string>", "a=list<long> a_2=list<string>"),
        (r#"[1,{"b":1}] 1e400"#, "a=string a_2=string", "a=string"),
    ] {
        let documents: Vec<_> = values.split(' ').map(|value| format!(r#"{{"a":{value}}}"#)).collect();
        for (size, expected) in [(documents.len(), together), (1, apart)] {
            let mut table = Table::declaring(&[]);
            let unfit = documents.chunks(size).flat_map(|chunk| table.load(chunk).unfit).count();
            assert_eq!(table.columns(), expected, "{values}");
            assert!(
                unfit
                    <= values
                        .split(' ')
                        .filter(|value| [r#""""#, r#""-""#, r#""–""#].contains(value))
                        .count(),
                "{values}"
            );
        }
    }
}

#[test]
fn a_table_that_cannot_be_rewritten_gets_siblings() {
    let mut table = Table::declaring(&[]);
    table.load(&[r#"{"blank":"","n":1,"id":1}"#]);
    let mut table = Table { schema: table.schema, may_rewrite: false, ..Table::declaring(&["id=string"]) };
    let loaded = table.load(&[r#"{"blank":5,"n":0.5,"n_2":true,"id":2}"#]);
    assert_eq!(loaded.payload(), json!([{"blank_2": 5, "n_3": 0.5, "n_2": true, "id_2": "2"}]));
    assert_eq!(json!(siblings(&table.schema)), json!({"blank": ["blank_2"], "n": ["n_3"], "id": ["id_2"]}));
}

#[test]
fn top_level_and_declared_fields_get_columns_beyond_the_limit() {
    let object = |fields| (0..fields).map(|n| (format!("f{n}"), json!(n))).collect::<Value>();
    let mut table = Table::declaring(&[]);
    let loaded =
        table
            .load(&[json!({"a": object(990), "b": object(20), "c": object(9), "d": object(1), "e": [1]})
                .to_string()]);
    let row = &loaded.cells[0];
    assert_eq!((&row["b"], &row["c"]), (&json!(object(20).to_string()), &object(9)));
    assert_eq!((&row["d"], &row["e"], &row["_rest"]), (&json!(r#"{"f0":0}"#), &json!([1]), &Value::Null));

    let mut table = Table { schema: table.schema, ..Table::declaring(&["pull.id=int"]) };
    let loaded = table.load(&[r#"{"pull":{"id":1,"user":{"id":2}}}"#]);
    assert_eq!(loaded.payload(), json!([{"pull": {"id": 1, "user": r#"{"id":2}"#}}]));
}
