//! Which keys identify the same row.

use proptest::prelude::*;

use super::mock::Mock;
use super::*;

fn read(table: &mut Table, keys: &[Vec<u8>]) -> Vec<Change> {
    let record = |key: &Vec<u8>| caudal_client::NewRecord::tombstone("sales", key).to_record(0, 0);
    table.load_records(&keys.iter().map(record).collect::<Vec<_>>()).parsed.changes
}

fn connect(field: &str, kind: &str, value: &str) -> Vec<u8> {
    let schema =
        format!(r#"{{"type":"struct","optional":false,"fields":[{{"field":"{field}","type":{kind}}}]}}"#);
    format!(r#"{{"schema":{schema},"payload":{{"{field}":{value}}}}}"#).into()
}

#[test]
fn every_encoding_of_a_key_has_the_same_identity() {
    let mock = Mock::start();
    let avro =
        |kind| mock.avro(&json!({"type": "record", "name": "K", "fields": [{"name": "id", "type": kind}]}));
    let decimal = r#""bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}"#;
    let keys = [
        br#"{"id":1}"#.to_vec(),
        br#"{"id": 1.0}"#.to_vec(),
        br#"{"payload":{"id":1},"schema":null}"#.to_vec(),
        connect("id", r#""int32""#, "1"),
        connect("id", r#""int64""#, "1"),
        connect("id", decimal, r#""ZA==""#),
        avro("int")(&[2]),
        avro("long")(&[2]),
        mock.protobuf("syntax = 'proto3'; message K { int32 id = 1; }")(&[0, 8, 1]),
        mock.protobuf("syntax = 'proto3'; message K { uint64 id = 1; }")(&[0, 8, 1]),
    ];
    for mode in [Mode::Upsert, Mode::Debezium] {
        let changes = read(&mut mock.table(mode), &keys);
        for (at, Change { decoded: new, .. }) in changes.iter().enumerate() {
            for Change { decoded: old, .. } in &changes[..at] {
                assert_eq!(old.identity, new.identity);
                assert_ne!(old.encoding.id, new.encoding.id, "{old:?} {new:?}");
                assert!(old.encoding.format.unify(&new.encoding.format).is_some(), "{old:?} {new:?}");
            }
        }
    }
}

#[test]
fn distinct_keys_stay_distinct() {
    let keys = r#"1|1.0|01| 1|"1"|[1]|[ 1]||{}|{"a":1}|{"A":1}|{"a":"1"}|{"a":[1]}|{"a":1,"b":null}|{"a":null}|{"a":"null"}|{"a":1|{"a":-1}|{"a":0.1}|{"a":-0.1}|{"a":9007199254740992.0}|{"a":9007199254740993}|{"a":1e40}|{"a":1e41}|{"a":["x","y"]}|{"a":["xsy"]}|{"schema":"a","payload":1}|{"schema":"b","payload":1}"#;
    let binary = [1_u64, 2, 1 << 32].map(|number| number.to_be_bytes().to_vec());
    let keys: Vec<Vec<u8>> = keys.split('|').map(Vec::from).chain(binary).collect();
    let changes = read(&mut Mock::start().table(Mode::Upsert), &keys);
    let identities: std::collections::BTreeSet<_> =
        changes.iter().map(|change| change.decoded.identity.to_vec()).collect();
    assert_eq!(identities.len(), keys.len());
}

#[test]
fn renamed_added_and_retyped_columns_are_other_formats() {
    let keys = [
        connect("id", r#""int32""#, "1"),
        connect("number", r#""int32""#, "1"),
        connect("id", r#""float""#, "1"),
        connect("id", r#""string""#, r#""1""#),
        connect("id", r#""int64","name":"io.debezium.time.MicroTimestamp""#, "1"),
        connect("id", r#""string","name":"io.debezium.time.ZonedTimestamp""#, r#""2026-03-06T12:00:00Z""#),
        br#"{"id":1,"shop":2}"#.to_vec(),
        b"Struct{id=1}".to_vec(),
    ];
    let changes = read(&mut Mock::start().table(Mode::Debezium), &keys);
    let formats: Vec<_> = changes.iter().map(|change| &change.decoded.encoding.format).collect();
    for new in &formats {
        assert_eq!(formats.iter().filter(|old| old.unify(new).is_some()).count(), 1, "{new}");
    }
}

proptest! {
    #![proptest_config(seeded(64))]

    #[test]
    fn values_change_the_identity_but_not_the_encoding(a in r#"[\\" ,:{}\[é]{0,4}"#, b in r#"[\\" ,:{}\[é]{0,4}"#) {
        let key = |text: &str| json!({"a": text, "b": vec![text; text.len()]}).to_string().into_bytes();
        let mut table = Table::new(DecodeOptions { mode: Mode::Upsert, ..DecodeOptions::default() });
        let changes = read(&mut table, &[key(&a), key(&b)]);
        prop_assert_eq!(changes[0].decoded.identity == changes[1].decoded.identity, a == b);
        prop_assert_eq!(&changes[0].decoded.encoding, &changes[1].decoded.encoding);
    }
}
