//! For any JSON records, the columns and `_rest` together hold every value exactly.

use std::collections::BTreeSet;
use std::fmt;

use apache_avro::BigDecimal;
use chrono::DateTime;
use iceberg::spec::StructType;
use proptest::prelude::*;
use proptest::sample::select;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::*;

const NAMES: &[&str] = &[
    "a",
    "A",
    "a_2",
    "b",
    "a.b",
    "a_b",
    "",
    "_",
    "ß",
    "SS",
    "\0",
    "_rest",
    "_src_offset",
    "_partition",
    "value",
    "element",
    "Source field \"a\"",
];

const NUMBERS: &[&str] = &[
    "-0",
    "12",
    "12.0",
    "12.5",
    "1e2",
    "0.1",
    "0.10000000000000001",
    "0.1234567890123456789",
    "9007199254740993",
    "9223372036854775808",
    "-9223372036854775809",
    "1e400",
    "1e-400",
    "5e-324",
    "3e-324",
    "1.7976931348623157e308",
];

const TIMESTAMPS: &[&str] = &[
    "2026-03-06T12:00:00Z",
    "2026-03-06 12:00:00.5+02:00",
    "1969-12-31T23:59:59.999999999Z",
    "2016-12-31T23:59:60Z",
    "2026-03-06T12:00:00.0000000001Z",
    "0000-01-01T00:00:00Z",
    "9999-12-31T23:59:59-01:00",
];

/// JSON with its duplicate keys and with every digit. It is parsed by `serde_json`, not by the code under test.
#[derive(Debug, Clone, PartialEq)]
enum Json {
    Literal(Value),
    Number(BigDecimal),
    List(Vec<Json>),
    Object(Vec<(String, Json)>),
}

const NULL: Json = Json::Literal(Value::Null);

impl Json {
    fn parse(text: &str) -> Json {
        match text.as_bytes()[0] {
            b'{' => {
                Json::Object(serde_json::Deserializer::from_str(text).deserialize_map(MemberVisitor).unwrap())
            }
            b'[' => {
                let elements: Vec<&RawValue> = serde_json::from_str(text).unwrap();
                Json::List(elements.iter().map(|element| Json::parse(element.get())).collect())
            }
            b'-' | b'0'..=b'9' => Json::Number(text.parse().unwrap()),
            _ => Json::Literal(text.parse().unwrap()),
        }
    }
}

struct MemberVisitor;

impl<'de> Visitor<'de> for MemberVisitor {
    type Value = Vec<(String, Json)>;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let members = std::iter::from_fn(|| map.next_entry::<String, &RawValue>().unwrap());
        Ok(members.map(|(name, value)| (name, Json::parse(value.get()))).collect())
    }
}

fn object(value: impl Strategy<Value = String>) -> impl Strategy<Value = String> {
    let name = prop_oneof![select(&NAMES[..4]), select(NAMES)];
    let member = (name, value).prop_map(|(name, value)| format!("{} : {value}", json!(name)));
    prop::collection::vec(member, 0..5).prop_map(|members| format!("{{{}}}", members.join(",\r\n")))
}

pub(super) fn document() -> impl Strategy<Value = String> {
    let scalar = prop_oneof![
        select(&["null", "true", "false", r#""""#, r#""12.5""#][..]).prop_map(String::from),
        select(NUMBERS).prop_map(String::from),
        "-?[1-9][0-9]{0,44}",
        "-?[1-9][0-9]{0,9}(\\.[0-9]{1,12})?([eE][-+]?[0-9]{1,2})?",
        select(TIMESTAMPS).prop_map(|text| json!(text).to_string()),
        prop::collection::vec(any::<char>(), 0..4)
            .prop_map(|text| json!(String::from_iter(text)).to_string()),
    ];
    let value = scalar.prop_recursive(4, 20, 4, |inner| {
        let list = prop::collection::vec(inner.clone(), 0..4)
            .prop_map(|elements| format!("[{}]", elements.join(",")));
        prop_oneof![list, object(inner)]
    });
    prop_oneof![1 => value.clone(), 5 => object(value)]
}

/// Whether the cell alone holds the value.
fn is_exact(value: &Json, column: &Type, cell: &Value) -> bool {
    match (value, column, cell) {
        (_, _, Value::Null) => *value == NULL,
        (Json::Object(members), Type::Struct(fields), _) => is_kept(members, fields, cell, &[]),
        (Json::List(elements), Type::List(list), Value::Array(cells)) => {
            let is_exact = |(element, cell)| is_exact(element, &list.element_field.field_type, cell);
            elements.len() == cells.len() && elements.iter().zip(cells).all(is_exact)
        }
        (Json::Number(number), Type::Primitive(PrimitiveType::Double), _) => {
            let double = cell.as_f64().unwrap();
            let mut printed = (0..17)
                .chain([60])
                .map(|digits| format!("{double:.digits$e}"))
                .chain([format!("{double:e}")]);
            printed.any(|text| text.parse() == Ok(double) && text.parse::<BigDecimal>().unwrap() == *number)
        }
        (Json::Number(number), Type::Primitive(PrimitiveType::Long | PrimitiveType::Decimal { .. }), _) => {
            cell.to_string().trim_matches('"').parse::<BigDecimal>().unwrap() == *number
        }
        (
            Json::Literal(Value::String(text)),
            Type::Primitive(PrimitiveType::Timestamptz),
            Value::String(cell),
        ) => {
            !text.contains("0000000001")
                && DateTime::parse_from_rfc3339(text) == DateTime::parse_from_rfc3339(cell)
        }
        (Json::Literal(literal), Type::Primitive(PrimitiveType::String | PrimitiveType::Boolean), _)
            if literal == cell =>
        {
            true
        }
        (_, Type::Primitive(PrimitiveType::String), Value::String(text)) => {
            serde_json::from_str::<&RawValue>(text).is_ok() && Json::parse(text) == *value
        }
        _ => false,
    }
}

/// Whether the cells of a struct and its part of `_rest` hold all its members, and nothing else.
fn is_kept(members: &[(String, Json)], fields: &StructType, cells: &Value, rest: &[(String, Json)]) -> bool {
    let source =
        |field: &NestedField| match field.doc.as_ref().and_then(|doc| doc.split_once("Source field ")) {
            Some((_, name)) => serde_json::from_str(name).unwrap(),
            None => field.name.clone(),
        };
    let payload = fields.fields().iter().filter(|field| field.id > SourceColumn::Rest as i32);
    let columns: Vec<(String, _)> = payload.map(|field| (source(field), field)).collect();
    let names = members.iter().chain(rest).map(|(name, _)| name).chain(columns.iter().map(|(name, _)| name));
    names.collect::<BTreeSet<_>>().into_iter().all(|name| {
        let named = |members: &[(String, Json)]| {
            let values = members.iter().filter(|(other, _)| other == name).map(|(_, value)| value.clone());
            values.skip_while(|value| *value == NULL).collect::<Vec<_>>()
        };
        let mut filled =
            columns.iter().filter(|(other, field)| other == name && !cells[&field.name].is_null());
        let column = filled.next().map(|(_, field)| (&*field.field_type, &cells[&field.name]));
        assert!(filled.next().is_none(), "{name:?} is in two columns");
        match (&named(members)[..], column, &named(rest)[..]) {
            ([], column, []) => column.is_none(),
            ([value], Some((column, cell)), []) => is_exact(value, column, cell),
            (values, _, rest) if values == rest => true,
            ([Json::Object(members)], Some((Type::Struct(fields), cell)), [Json::Object(rest)]) => {
                is_kept(members, fields, cell, rest)
            }
            _ => false,
        }
    })
}

fn row_is_kept(document: &str, schema: &Schema, cells: &Value) -> bool {
    let mut members = match Json::parse(document) {
        Json::Object(members) => members,
        other => vec![("value".to_owned(), other)],
    };
    let Json::Object(mut rest) = Json::parse(cells["_rest"].as_str().unwrap_or("{}")) else { return false };
    // A name may only change as the row itself says.
    for (_, originals) in rest.extract_if(.., |(name, _)| name == "_src_names") {
        let Json::Object(originals) = originals else { return false };
        for (name, _) in &mut members {
            if originals.iter().any(|(stored, _)| stored == name) {
                return false;
            }
            if let Some((stored, _)) =
                originals.iter().find(|(_, original)| *original == Json::Literal(json!(name)))
            {
                name.clone_from(stored);
            }
        }
    }
    is_kept(&members, schema.as_struct(), cells, &rest)
}

proptest! {
    #![proptest_config(seeded(300))]

    #[test]
    fn no_value_is_lost_or_altered(
        chunks in prop::collection::vec((prop::collection::vec(document(), 1..5), any::<bool>(), any::<bool>()), 1..5),
    ) {
        let mut table = Table::declaring(&[]);
        for (documents, may_rewrite, has_bom) in chunks {
            let before = table.schema.clone();
            table.may_rewrite = may_rewrite;
            let prefix = if has_bom { "\u{feff}" } else { "" };
            let loaded = table.load(&documents.iter().map(|text| format!("{prefix}{text}\n")).collect::<Vec<_>>());
            prop_assert_eq!(loaded.cells.len(), documents.len());
            for (document, cells) in documents.iter().zip(&loaded.cells) {
                prop_assert!(row_is_kept(document, &table.schema, cells), "{document} became {cells} in {}", table.columns());
            }
            let fields = table.schema.as_struct().fields().iter().map(|column| crate::names::Name::of_column(column).text.into());
            let refitted = refit(&loaded.rows.batch, &table.schema, &table.schema, &fields.collect()).unwrap();
            for (document, cells) in documents.iter().zip(table.cells(&refitted)) {
                prop_assert!(row_is_kept(document, &table.schema, &cells), "{document} was refitted to {cells} in {}", table.columns());
            }
            for (id, name) in before.field_id_to_name_map() {
                let new_id = table.schema.field_id_by_name(name);
                prop_assert!(new_id == Some(*id) || (new_id.is_some() && loaded.rewrite.is_some()), "{name}");
            }
            let names: BTreeSet<_> = table.schema.field_id_to_name_map().values().map(|name| name.to_uppercase()).collect();
            prop_assert_eq!(names.len(), table.schema.field_id_to_fields().len(), "names differ in more than case");
        }
    }
}

#[test]
fn the_check_notices_a_lost_or_altered_value() {
    let mut table = Table::declaring(&[]);
    let cells = table.load(&[r#"{"n":1,"d":0.5,"t":"2026-03-06T12:00:00Z"}"#]).cells.remove(0);
    let check = |members: &str| row_is_kept(&format!("{{{members}}}"), &table.schema, &cells);
    assert!(check(r#""n":1.0,"d":0.5,"t":"2026-03-06T12:00:00Z","x":null"#));
    assert!(!check(r#""n":1,"d":0.5,"t":"2026-03-06T12:00:00Z","x":[]"#));
    assert!(!check(r#""n":0,"n":1,"d":0.5,"t":"2026-03-06T12:00:00Z""#));
    assert!(!check(r#""n":1,"d":0.50000000000000000001,"t":"2026-03-06T12:00:00Z""#));
    assert!(!check(r#""n":1,"d":0.5,"t":"2026-03-06T12:00:00.000000001Z""#));
    assert!(!check(r#""n":1,"d":0.5"#));
}
