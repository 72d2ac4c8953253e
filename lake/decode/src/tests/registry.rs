//! Only a definite response of the registry makes a dead letter.

use caudal_client::Header;
use proptest::prelude::*;

use super::mock::Mock;
use super::*;

#[test]
fn a_record_waits_while_the_registry_fails() {
    let failures = [
        (0, ""),
        (401, "{}"),
        (500, "{}"),
        (302, ""),
        (200, "<html>"),
        (404, "<html>"),
        (404, r#"{"error_code":404}"#),
    ];
    for failure in failures {
        let mock = Mock::start();
        let value = mock.avro(&json!("long"))(&[2]);
        mock.state().script.push_back(failure);
        assert_eq!(mock.table(Mode::Append).load(&[value]).payload(), json!([{"value": 1}]), "{failure:?}");
        assert_eq!(mock.state().requests.len(), 2);
    }
}

#[test]
fn a_schema_is_fetched_once_and_a_missing_one_once_for_each_chunk() {
    let mock = Mock::start();
    let (known, later) = (mock.avro(&json!("long"))(&[2]), vec![0, 0, 0, 0, 2, 4]);
    let mut table = mock.table(Mode::Append);
    table.load(&[&known, &later, &known, &later]).assert_reasons(&["the registry has no schema 2"; 2]);
    assert_eq!(mock.avro(&json!("long"))(&[4]), later);
    assert_eq!(table.load(&[known, later]).payload(), json!([{"value": 1}, {"value": 2}]));
    assert_eq!(mock.state().requests.len(), 3);
}

#[test]
fn a_schema_that_cannot_be_used_makes_dead_letters() {
    let mock = Mock::start();
    let reference = json!([{"name": "a", "subject": "gone", "version": 1}]);
    let values = [
        mock.avro(&json!("Missing"))(&[]),
        mock.register(json!({"schema": "[".repeat(100_000)}))(&[]),
        mock.protobuf("message {")(&[]),
        mock.protobuf("import 'Cargo.toml';")(&[]),
        mock.register(json!({"schemaType": "XML", "schema": ""}))(&[]),
        mock.register(json!({"schema": "\"a\"", "references": reference}))(&[]),
        mock.register(json!({"schema": " ".repeat(8 << 20)}))(&[]),
        vec![0, 0xff, 0, 0, 0],
    ];
    mock.table(Mode::Append).load(&values).assert_reasons(&[
        "schema 1 cannot be used: invalid Avro schema: undefined type \"Missing\"",
        "128 levels",
        "invalid Protobuf schema",
        "\"Cargo.toml\" was not found",
        "\"XML\" is not supported",
        "version 1 of the subject \"gone\"",
        "larger than",
        "has no schema -16777216",
    ]);
}

#[test]
fn references_are_resolved_in_order_with_the_credentials_and_the_path_of_the_url() {
    let mock = Mock::start();
    let refer = |names: &[&str]| {
        names
            .iter()
            .map(|name| json!({"name": name, "subject": format!("x/{name}"), "version": 1}))
            .collect::<Value>()
    };
    let record_of = |name, field| {
        json!({"type": "record", "name": name, "fields": [{"name": "f", "type": field}]}).to_string()
    };
    mock.state().documents.extend([
        (
            "/sr/schemas/ids/1".to_owned(),
            json!({"schema": record_of("A", "B"), "references": refer(&["C", "B"])}),
        ),
        (
            "/sr/subjects/x%2FB/versions/1".to_owned(),
            json!({"schema": record_of("B", "C"), "references": refer(&["C"])}),
        ),
        (
            "/sr/subjects/x%2FC/versions/1".to_owned(),
            json!({"schema": record_of("C", "long"), "references": refer(&["C"])}),
        ),
    ]);
    let registry = Registry::new(&format!("http://user:p%40ss@{}/sr/", mock.address)).unwrap();
    assert_eq!(format!("{registry:?}"), format!("Registry(\"http://{}/sr\")", mock.address));
    let mut table = Table::new(DecodeOptions { registry: Some(registry), ..DecodeOptions::default() });
    assert_eq!(table.load(&[[0, 0, 0, 0, 1, 2]]).payload(), json!([{"f": {"f": {"f": 1}}}]));
    let requests = &mock.state().requests;
    assert!(
        requests.len() == 3
            && requests.iter().all(|lines| lines.contains(&"authorization: Basic dXNlcjpwQHNz".to_owned()))
    );
}

#[test]
fn a_header_can_select_the_schema() {
    let mock = Mock::start();
    let path = "/schemas/guids/07070707-0707-0707-0707-070707070707".to_owned();
    let schema = "syntax = 'proto3'; message A {} message B { int32 n = 1; }";
    mock.state().documents.insert(path, json!({"schemaType": "PROTOBUF", "schema": schema}));
    let with_guid = |byte, value: &[u8]| {
        let id = [&[1][..], &[byte; 16], &[2, 2]].concat();
        let mut record = record(value);
        record.headers = vec![Header { key: "__value_schema_id".into(), value: Some(id.into()) }];
        record
    };
    let mut table = mock.table(Mode::Append);
    assert_eq!(table.load_records(&[with_guid(7, &[8, 5])]).payload(), json!([{"n": 5}]));

    // A registry that does not know GUIDs.
    mock.state().script.extend([(404, r#"{"error_code":404}"#), (200, r#"["AVRO"]"#)]);
    table.load_records(&[with_guid(8, &[8, 5])]).assert_reasons(&["has no schema 08080808"]);
    assert_eq!(mock.state().requests.len(), 3);
}

#[test]
fn json_with_a_schema_id_is_json() {
    let mock = Mock::start();
    let frame = mock.register(json!({"schemaType": "JSON", "schema": "{}"}));
    let loaded = mock.table(Mode::Append).load(&[frame(br#"{"n":1}"#), br#"{"n":2}"#.to_vec(), frame(b"{")]);
    assert_eq!(loaded.payload(), json!([{"n": 1}, {"n": 2}]));
    loaded.assert_reasons(&["not JSON"]);
}

proptest! {
    #![proptest_config(seeded(60))]

    #[test]
    fn a_record_with_a_damaged_schema_is_a_row_or_a_dead_letter(
        avro in json::damaged(Just(avro::sale_schema().to_string().into_bytes())),
        protobuf in json::damaged(Just(protobuf::SALE.into())),
    ) {
        let mock = Mock::start();
        let avro = mock.register(json!({"schema": String::from_utf8_lossy(&avro)}));
        let protobuf = mock.protobuf(&String::from_utf8_lossy(&protobuf));
        let loaded = mock.table(Mode::Append).load(&[avro(&[0; 15]), protobuf(&[0, 8, 1])]);
        prop_assert_eq!(loaded.cells.len() + loaded.parsed.dead_letters.len(), 2);
    }
}

#[test]
fn what_a_validating_broker_would_reject_is_still_loaded() {
    let mock = Mock::start();
    let avro = mock.avro(&json!({"type": "record", "name": "a-b", "fields": [{"name": "n", "type": "int"}]}));
    let protobuf = mock.protobuf("message A { required int32 absent = 1; optional int64 n = 2; }");
    let loaded = mock.table(Mode::Append).load(&[avro(b"\x80\x80\x80\x80\x10"), protobuf(&[0, 16, 1])]);
    assert_eq!(loaded.payload(), json!([{"n": 1_i64 << 31}, {"n": 1}]));
}
