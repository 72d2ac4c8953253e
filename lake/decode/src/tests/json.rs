//! Which JSON records become rows, and the limits.

use caudal_client::Header;
use caudal_schema::limits::JSON_VALUES_MAX;
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;
use crate::limits::{CHUNK_BYTES_MAX, CHUNK_RECORDS_MAX};

/// Changes some bytes, and may cut off the end.
pub(super) fn damaged(bytes: impl Strategy<Value = Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let byte = prop_oneof![any::<u8>(), prop::sample::select(&b"\"\\{}[],:.-0eu \0\x01\xfe\xff"[..])];
    let changes = prop::collection::vec((any::<Index>(), byte, 0..3), 0..3);
    (bytes, changes).prop_map(|(mut bytes, changes)| {
        for (index, byte, kind) in changes {
            let at = index.index(bytes.len() + 1);
            match kind {
                0 => bytes.truncate(at),
                1 if at < bytes.len() => bytes[at] = byte,
                _ => bytes.insert(at, byte),
            }
        }
        bytes
    })
}

proptest! {
    #![proptest_config(seeded(200))]

    #[test]
    fn exactly_the_records_that_are_not_json_become_dead_letters_with_their_bytes(
        values in prop::collection::vec(damaged(lossless::document().prop_map(String::into_bytes)), 8),
    ) {
        // `IgnoredAny` accepts numbers of any size, but does not check strings.
        let is_json = |value: &[u8]| str::from_utf8(value).is_ok_and(|text| serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok());
        let loaded = Table::declaring(&[]).load(&values);
        let dead: Vec<&[u8]> = loaded.parsed.dead_letters.iter().map(|letter| letter.record.value.as_deref().unwrap()).collect();
        let invalid: Vec<&[u8]> = values.iter().map(|value| &value[..]).filter(|value| !is_json(value)).collect();
        prop_assert_eq!(loaded.cells.len(), values.len() - dead.len());
        prop_assert_eq!(dead, invalid);
    }
}

#[test]
fn the_reason_names_the_cause() {
    let values: [&[u8]; 8] = [
        b"",
        b"{\"a\":\"caf\xe9\"}",
        b"\xff\xfe{\0}\0",
        b"{\0}\0",
        br#"{"a":1,}"#,
        br#"{"a":1} {"a":2}"#,
        br#""\ud800""#,
        b"\0\0\0\0\x07\x02",
    ];
    Table::declaring(&[]).load(&values).assert_reasons(&[
        "is empty",
        "invalid UTF-8 at byte 9",
        "UTF-16",
        "UTF-16",
        "a field name in double quotes at byte 7",
        "the end of the value at byte 8",
        "surrogate pairs",
        "schema 7 of a schema registry; pass --registry",
    ]);
}

#[test]
fn what_is_too_deep_for_a_column_is_kept_and_what_is_too_deep_to_parse_is_a_dead_letter() {
    let nested = |depth| format!("{}1{}", r#"{"a":"#.repeat(depth), "}".repeat(depth));
    let mut table = Table::declaring(&[]);
    let loaded = table.load(&[nested(128), nested(17), nested(129), "[".repeat(1_000_000)]);
    loaded.assert_reasons(&["more than 128 levels"; 2]);
    let deepest = |row: usize| loaded.cells[row].pointer(&"/a".repeat(16)).unwrap();
    assert_eq!([deepest(0), deepest(1)], [&nested(112), &nested(1)]);
    assert_eq!(Table::declaring(&[]).load(&[nested(16)]).payload()[0].to_string(), nested(16));
}

#[test]
fn a_record_with_too_many_values_is_a_dead_letter() {
    let list = format!("[{}0]", "0,".repeat(JSON_VALUES_MAX));
    Table::declaring(&[]).load(&[list]).assert_reasons(&["more than 2000000 elements"]);
}

#[test]
fn fields_beyond_the_limits_on_columns_are_kept() {
    let fields = |count| (0..count).map(|n| format!(r#""u{n}":{n}"#)).collect::<Vec<_>>().join(",");
    let long_name = format!(r#"{{"{}":1}}"#, "x".repeat(256));
    let mut table = Table::declaring(&[]);
    let loaded = table.load(&[long_name.clone(), format!(r#"{{"list":[{{{}}}],"late":1}}"#, fields(1_000))]);
    assert_eq!([&loaded.cells[0]["_rest"], &loaded.cells[1]["late"]], [&json!(long_name), &json!(1)]);
    assert_eq!(table.load(&[r#"{"list":[{"late":1},{"late":2}]}"#]).unfit, ["list.late"]);
    assert_eq!(Table::declaring(&[]).load(&[format!("{{{}}}", fields(2_001))]).unfit, ["u2000"]);

    // These 300 kB would fill a hundred million cells.
    let sparse = format!(r#"{{"list":[{}{{}}]}}"#, "{},".repeat(100_000));
    let loaded = table.load(&[&sparse]);
    assert_eq!((loaded.payload(), loaded.rows.rest_rows), (json!([{"_rest": sparse}]), 1));
}

#[test]
fn the_source_columns_keep_binary_keys_and_wild_timestamps() {
    let header = |key: &'static [u8], value: Option<&'static [u8]>| Header {
        key: key.into(),
        value: value.map(Into::into),
    };
    let headers = vec![header(b"h", Some(b"\xff")), header(b"h", None)];
    let mut plain = record("{}");
    (plain.partition, plain.offset, plain.timestamp_ms) = (3, 9, -1);
    (plain.key, plain.headers) = (Some(b"\xff"[..].into()), headers);
    let mut wild = record("");
    (wild.timestamp_ms, wild.value, wild.headers) = (i64::MAX, None, vec![header(b"\xff", None)]);
    let cells = Table::declaring(&[]).load_records(&[plain, wild]).cells;
    let expected = json!({
        "_src_partition": 3, "_src_offset": 9, "_src_time": "1969-12-31T23:59:59.999Z", "_src_key": "ff", "_rest": null,
        "_src_headers": [{"key": "h", "value": "ff"}, {"key": "h", "value": null}],
    });
    assert_eq!(cells[0], expected);
    assert_eq!(cells[1]["_src_time"], "9999-12-31T23:59:59.999999Z");
    assert_eq!(cells[1]["_rest"], r#"{"_src_time":9223372036854775807,"_src_headers":["/w=="]}"#);
}

#[test]
fn chunks_are_bounded_and_contain_every_record() {
    let mut records = vec![record("1"); CHUNK_RECORDS_MAX + 2];
    records.extend([record(vec![b' '; CHUNK_BYTES_MAX + 1]), record("1")]);
    assert_eq!(chunks(&records).map(<[_]>::len).collect::<Vec<_>>(), [CHUNK_RECORDS_MAX, 2, 1, 1]);
}
