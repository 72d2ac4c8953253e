//! Which changes are compatible.

use super::*;
use crate::Compatibility;

fn rules(new: &Schema, old: &Schema) -> String {
    new.incompatibilities(old).iter().map(|found| format!("{} {};", found.rule, found.path)).collect()
}

#[test]
fn avro_follows_the_rules_of_schema_resolution() {
    let symbols = |rest| format!("{{'type':'enum','name':'E','symbols':{rest}}}");
    let fixed = |rest| format!("{{'type':'fixed','name':{rest}}}");
    let list = |fields: &[_]| format!("['null',{{'type':'array','items':{}}}]", record("B", fields));
    let decimal = |rest| format!("['null',{{'type':'bytes','logicalType':'decimal','precision':{rest}}}]");
    let time = |name| format!("{{'type':'long','logicalType':'{name}'}}");
    let numbers = list(&[("m", "'long'"), ("n", "'long'")]);
    for (old, new, expected) in [
        ("['int','float']", "'double'", ""),
        ("'bytes'", "['null','string']", ""),
        ("['null','A']", "['A','int','null']", ""),
        ("['null','int']", "'int'", "TYPE_MISMATCH a;"),
        ("'long'", "['null','int']", "MISSING_UNION_BRANCH a;"),
        (&decimal("4,'scale':2"), &decimal("4,'scale':3"), "TYPE_MISMATCH a;"),
        (&decimal("4,'scale':2"), &decimal("9,'scale':2"), ""),
        (&time("timestamp-millis"), &time("timestamp-micros"), "TYPE_MISMATCH a;"),
        (&time("timestamp-millis"), &time("local-timestamp-millis"), ""),
        (&symbols("['X','Y']"), &symbols("['X']"), "MISSING_ENUM_SYMBOLS a;"),
        (&symbols("['X','Y']"), &symbols("['X'],'default':'X'"), ""),
        (&fixed("'x.F','size':1"), &fixed("'y.F','size':2"), "FIXED_SIZE_MISMATCH a;"),
        (&fixed("'x.F','size':1"), &fixed("'x.G','size':1"), "NAME_MISMATCH a;"),
        (&fixed("'x.F','size':1"), &fixed("'x.G','size':1,'aliases':['F']"), ""),
        (&numbers, &list(&[("m", "'int'"), ("n", "'int'")]), "TYPE_MISMATCH a[].m;TYPE_MISMATCH a[].n;"),
        (&numbers, &list(&[("o", "'long','aliases':['n']"), ("p", "'null','default':null")]), ""),
        (&numbers, &list(&[("o", "['null','int']")]), "READER_FIELD_MISSING_DEFAULT_VALUE a[].o;"),
    ] {
        let [reader, writer] = [new, old].map(|kind| avro(&record("A", &[("a", kind)])));
        assert_eq!(rules(&reader, &writer), expected, "{old} to {new}");
    }
}

#[test]
fn protobuf_fields_keep_their_meaning() {
    let (apart, together) =
        ("optional bool a = 1; optional bool b = 2;", "oneof o { bool a = 1; bool b = 2; }");
    let mixed = "oneof o { bool a = 1; } optional bool b = 2;";
    for (old, new, expected) in [
        (apart, "optional uint64 renamed = 1; optional string c = 3;", ""),
        ("optional string a = 1;", "repeated bytes a = 1;", ""),
        ("map<string, int32> a = 1;", "map<string, int64> b = 1;", ""),
        ("map<string, int32> a = 1;", "map<string, float> a = 1;", "FIELD_SCALAR_KIND_CHANGED A.a.value;"),
        (apart, "optional sint32 a = 1;", "FIELD_SCALAR_KIND_CHANGED A.a;"),
        (apart, "optional A a = 1;", "FIELD_KIND_CHANGED A.a;"),
        (apart, "repeated bool a = 1;", "FIELD_NUMERIC_LABEL_CHANGED A.a;"),
        ("optional A a = 1;", "optional B a = 1; message B {}", "FIELD_NAMED_TYPE_CHANGED A.a;"),
        (
            "required bool a = 1;",
            "required bool b = 2;",
            "REQUIRED_FIELD_ADDED A.b;REQUIRED_FIELD_REMOVED A.a;",
        ),
        ("message B {}", "", "MESSAGE_REMOVED ;"),
        (apart, mixed, ""),
        (together, apart, ""),
        (apart, together, "MULTIPLE_FIELDS_MOVED_TO_ONEOF A.b;"),
        (mixed, together, "FIELD_MOVED_TO_EXISTING_ONEOF A.b;"),
        (together, "oneof o { bool a = 1; }", "ONEOF_FIELD_REMOVED A.b;"),
    ] {
        let [reader, writer] = [new, old].map(|body| proto(2, &format!("message A {{ {body} }}")));
        assert_eq!(rules(&reader, &writer), expected, "{old} to {new}");
    }
    assert_eq!(rules(&proto(3, "package a; message A {}"), &proto(3, "message A {}")), "PACKAGE_CHANGED ;");
    assert_eq!(rules(&proto(3, "message A {}"), &avro("'int'")), "SCHEMA_TYPE_CHANGED ;");
}

#[test]
fn a_level_selects_the_directions() {
    let [old, new] = ["o", "n"].map(|name| avro(&record("A", &[(name, "'int'")])));
    let paths = Compatibility::ALL
        .map(|level| level.check(&new, &old).into_iter().map(|found| found.path).collect::<String>());
    assert_eq!(paths, ["", "n", "n", "o", "o", "no", "no"]);
    assert_eq!(
        Compatibility::Forward.check(&new, &old)[0].to_string(),
        "field `o`: it is missing from the new schema and has no default in the old schema"
    );
}
