//! Inferred and declared types, and how they change.

use super::*;

#[test]
fn types_are_inferred_from_all_values_of_the_first_chunk() {
    let mut table = Table::declaring(&[]);
    let loaded = table.load(&[
        r#"{"b":true,"n":1,"d":1,"big":1,"at":"2026-03-06T13:00:00+01:00","s":"2026-03-06T12:00:00Z","null":null}"#,
        r#"{"d":0.5,"big":18446744073709551615,"s":"soon","o":{"l":[[],[null,1]]}}"#,
    ]);
    assert_eq!(
        table.columns(),
        "b=boolean n=long d=double big=decimal(38,0) at=timestamptz s=string o=struct<l=list<list<long>>>"
    );
    let expected = json!([
        {"b": true, "n": 1, "d": 1.0, "big": "1", "at": "2026-03-06T12:00:00Z", "s": "2026-03-06T12:00:00Z"},
        {"d": 0.5, "big": "18446744073709551615", "s": "soon", "o": {"l": [[], [null, 1]]}},
    ]);
    assert_eq!((loaded.payload(), loaded.rewrite), (expected, None));
}

#[test]
fn what_does_not_fit_is_in_rest_and_the_column_has_what_it_can_hold() {
    let mut table = Table::declaring(&[]);
    table.load(&[r#"{"n":1,"d":0.5,"at":"2026-03-06T12:00:00Z","l":[1],"o":{"a":1,"b":1}}"#]);
    for (document, expected) in [
        (r#"{"n":""}"#, json!({})),
        (r#"{"d":"19.90"}"#, json!({"d": 19.9})),
        (r#"{"n":1,"n":2}"#, json!({"n": 2})),
        (r#"{"d":9007199254740993}"#, json!({"d": 9007199254740992.0})),
        (r#"{"at":"2026-03-06T12:00:00.123456789Z"}"#, json!({"at": "2026-03-06T12:00:00.123456Z"})),
        (r#"{"l":[1,""]}"#, json!({"l": [1, null]})),
        (r#"{"empty":[]}"#, json!({})),
        (r#"{"empty":[],"empty":null}"#, json!({})),
    ] {
        let mut row = table.load(&[document]).payload()[0].take();
        assert_eq!(row.as_object_mut().unwrap().remove("_rest").unwrap(), document);
        assert_eq!(row, expected);
    }
    let loaded = table.load(&[r#"{"n":2.0,"d":0.10000000000000001,"o":{"a":2,"b":""}}"#]);
    assert_eq!(
        loaded.payload(),
        json!([{"n": 2, "d": 0.1, "o": {"a": 2, "b": null}, "_rest": r#"{"o":{"b":""}}"#}])
    );
}

#[test]
fn a_fraction_in_a_long_column_needs_a_rewrite_and_a_new_id() {
    let mut table = Table::declaring(&[]);
    table.load(&[r#"{"n":12}"#]);
    let old_id = table.schema.field_id_by_name("n").unwrap();
    let loaded = table.load(&[r#"{"n":12.5}"#]);
    assert_eq!(loaded.payload(), json!([{"n": 12.5}]));
    assert_eq!(loaded.rewrite.unwrap().old_ids, [(old_id + 1, old_id)].into());
}

#[test]
fn only_a_struct_within_a_list_needs_a_rewrite_to_gain_a_field() {
    let mut table = Table::declaring(&[]);
    assert_eq!(table.load(&[r#"{"l":[{"a":1},{"b":1}],"o":{"a":1}}"#]).rewrite, None);
    assert_eq!(table.load(&[r#"{"l":[{"c":null}],"o":{"l":[{"a":1}]}}"#]).rewrite, None);
    table.may_rewrite = false;
    assert_eq!(table.load(&[r#"{"l":[{"c":1}]}"#]).rows.rest_rows, 1);
    table.may_rewrite = true;
    let loaded = table.load(&[r#"{"l":[{"c":1}]}"#]);
    assert_eq!((loaded.rewrite, loaded.rows.rest_rows), (Some(Rewrite::default()), 0));
}

#[test]
fn an_id_of_a_dropped_column_is_not_used_again() {
    let parsed = Table::declaring(&[]).load(&[r#"{"a":1}"#]).parsed;
    let evolution = parsed
        .evolve(
            Evidence::Values,
            &initial_schema(),
            &Constraints { last_column_id: 50, ..Constraints::default() },
        )
        .unwrap();
    assert_eq!((evolution.schema.field_id_by_name("a"), evolution.last_column_id), (Some(51), 51));
}

#[test]
fn escaped_names_keep_their_columns() {
    let mut table = Table::declaring(&[]);
    table.load(&[r#"{"id":1,"ID":2,"_partition":3,"_REST":4,"_src_time_day":5,"a.b":6,"a":{"b":7}}"#]);
    let loaded =
        table.load(&[r#"{"ID_2":0,"ID":2,"_partition":3,"_REST":4,"_src_time_day":5,"a.b":6,"id":1}"#]);
    let expected = json!({"ID_2_2": 0, "id": 1, "ID_2": 2, "_partition_2": 3, "_REST_2": 4, "_src_time_day_2": 5, "a_b": 6});
    assert_eq!(loaded.payload()[0], expected);
}

#[test]
fn a_declared_column_converts_what_it_can_hold_exactly() {
    for (declared, value, expected, is_exact) in [
        ("DECIMAL(4, 2)", "19.9", json!("19.90"), true),
        ("decimal(4,2)", r#""-1e1""#, json!("-10.00"), true),
        ("decimal(4,2)", "19.999", Value::Null, false),
        ("decimal(12,2)", "19.990000000000002", json!("19.99"), false),
        ("decimal(12,2)", r#""-19.989999999999998""#, json!("-19.99"), false),
        ("decimal(12,2)", "0.0999999999999943", json!("0.10"), false),
        ("decimal(12,2)", "5.551115123125783e-17", json!("0.00"), false),
        ("decimal(12,2)", "1234567890.1200001", json!("1234567890.12"), false),
        ("decimal(12,2)", "19.990000001", Value::Null, false),
        ("decimal(12,2)", "33.333333333333336", Value::Null, false),
        ("decimal(12,2)", "19.99000000000000000002", Value::Null, false),
        ("decimal(20,2)", "12345678901234.567", Value::Null, false),
        ("decimal(4,2)", "99.999999999999986", Value::Null, false),
        ("decimal(4,2)", "100", Value::Null, false),
        ("decimal(4,2)", "1e99999999999", Value::Null, false),
        ("decimal(38,18)", "1e-19", Value::Null, false),
        ("int", "2147483648", Value::Null, false),
        ("long", "0.5", Value::Null, false),
        ("long", r#""007""#, Value::Null, false),
        ("float", "1.1", json!(1.1), true),
        ("float", "16777217", json!(16777216.0), false),
        ("double", r#""NaN""#, json!("NaN"), true),
        ("boolean", r#""true""#, json!(true), true),
        ("string", "1.50", json!("1.50"), true),
        ("string", r#""2026-03-06T12:00:00+01:00""#, json!("2026-03-06T12:00:00+01:00"), true),
        ("binary", r#""/w==""#, json!("ff"), true),
        ("json", r#"{"a":[1.50,"x"],"a":2}"#, json!(r#"{"a":[1.50,"x"],"a":2}"#), true),
        ("date", r#""1969-12-31""#, json!("1969-12-31"), true),
        ("time", r#""12:00:00.5""#, json!("12:00:00.500"), true),
        ("timestamp", r#""2026-03-06 12:00:00""#, json!("2026-03-06T12:00:00"), true),
        ("timestamptz", r#""2026-03-01 10:00:00 -0500""#, json!("2026-03-01T15:00:00Z"), true),
        ("timestamptz", r#""2026-03-01 10:00+05:30""#, json!("2026-03-01T04:30:00Z"), true),
        ("timestamptz", r#""2026-03-01 10:00:00+01""#, json!("2026-03-01T09:00:00Z"), true),
        ("timestamptz", r#""2026-03-01T10:00:00""#, json!("2026-03-01T10:00:00Z"), true),
        ("timestamptz", r#""2026-03-01 10:00:00""#, json!("2026-03-01T10:00:00Z"), true),
        ("timestamptz", r#""2026-03-01 10:00""#, json!("2026-03-01T10:00:00Z"), true),
        ("timestamptz", r#""2026-03-01""#, json!("2026-03-01T00:00:00Z"), true),
        ("timestamptz", r#""2026-03-01 10:00 PM""#, Value::Null, false),
        ("timestamptz", r#""2026-03-01 10:00:00 EST""#, Value::Null, false),
        ("timestamptz", r#""2026-02-30""#, Value::Null, false),
        ("timestamptz", r#""2026-03-0é""#, Value::Null, false),
        ("epoch_s", "1.5", json!("1970-01-01T00:00:01.500Z"), true),
        ("epoch_s", "1772798400000", Value::Null, false),
        ("epoch_ms", "-1", json!("1969-12-31T23:59:59.999Z"), true),
        ("epoch_ns", "1001", json!("1970-01-01T00:00:00.000001Z"), false),
        ("list<string>", r#"[1,"a"]"#, json!(["1", "a"]), true),
        ("map<string,long>", r#"{"a":1,"A":null}"#, json!([["a", 1], ["A", null]]), true),
        ("map<string,long>", r#"{"a":1,"a":2}"#, json!([["a", 2]]), false),
    ] {
        let loaded = Table::declaring(&[&format!(r"o.x\.y={declared}")])
            .load(&[format!(r#"{{"o":{{"x.y":{value}}}}}"#)]);
        let row = &loaded.cells[0];
        assert_eq!((&row["o"]["x_y"], row["_rest"].is_null()), (&expected, is_exact), "{declared} {value}");
    }
}

#[test]
fn invalid_declarations_are_rejected() {
    let too_deep = format!("a={}long{}", "list<".repeat(16), ">".repeat(16));
    for text in ["a", "=long", "a=text", "a=map<long,long>", "a=decimal(39,0)", "a=decimal(2,3)", &too_deep] {
        assert!(text.parse::<Column>().is_err(), "{text}");
    }
}
