//! Values without a schema id, and defaults.

use std::sync::Arc;

use super::*;
use crate::{JsonForm, decode_bare};

const UNION: &str = "['null','int']";
const ENUM: &str = "{'type':'enum','name':'E','symbols':['A','B']}";

fn fields(list: &[(&str, &str)]) -> Schema {
    avro(&record("R", list))
}

#[test]
fn a_position_keeps_its_name_and_its_encoding() {
    let reordered = ENUM.replace("'A','B'", "'B','A'");
    let appended = ENUM.replace("'B'", "'B','C'");
    for (old, new, is_allowed) in [
        ("'int'", ("a", "'long'"), true),
        ("'string'", ("a", "'bytes'"), true),
        ("'int'", ("b", "'int','aliases':['a']"), true),
        (UNION, ("a", "['null','long','string']"), true),
        (ENUM, ("a", &appended), true),
        ("'int'", ("b", "'int'"), false),
        (
            "{'type':'long','logicalType':'timestamp-millis'}",
            ("a", "{'type':'long','logicalType':'timestamp-micros'}"),
            false,
        ),
        ("'float'", ("a", "'double'"), false),
        ("'int'", ("a", UNION), false),
        (UNION, ("a", "['int','null']"), false),
        (ENUM, ("a", &reordered), false),
        (&record("N", &[("x", "'int'")]), ("a", &record("N", &[("y", "'int'")])), false),
    ] {
        let conflicts = fields(&[new, ("z", "'int'")]).position_conflicts(&fields(&[("a", old)]));
        assert_eq!(conflicts.is_empty(), is_allowed, "{old} to {new:?}: {conflicts:?}");
    }
    let [first, second] = ["message A {} message B {}", "message B {} message A {}"].map(|it| proto(3, it));
    assert_eq!([&first, &second].map(|it| it.position_conflicts(&first).len()), [0, 1]);
}

#[test]
fn a_value_that_two_versions_read_differently_is_never_guessed() {
    let read = |new: &[(&str, &str)], old: &[(&str, &str)]| {
        let versions = [(2, Arc::new(fields(new))), (1, Arc::new(fields(old)))];
        decode_bare(&versions, &[2, 4], JsonForm::text(100)).map(|(id, _)| id).ok()
    };
    let (a, b, c) = (("a", "'int'"), ("b", "'int'"), ("c", "'int'"));
    assert_eq!([read(&[b, a], &[a, b]), read(&[a, c], &[a, b])], [None, None]);
    assert_eq!(read(&[a, ("c", "'int','aliases':['b']")], &[a, b]), Some(2));
    assert_eq!([read(&[a, b, c], &[a, b]), read(&[b, a], &[a])], [Some(1), Some(2)]);
    // Only appended, but the fields after the nested record shift.
    let [short, long] = [&[][..], &[c]].map(|it| record("N", it));
    assert_eq!(read(&[("n", &long), a], &[("n", &short), a, b]), None);
}

#[test]
fn a_new_field_needs_a_default_of_its_type() {
    for (kind, is_valid) in [
        ("'string','default':null", false),
        ("'int','default':'1'", false),
        (&format!("{ENUM},'default':'C'"), false),
        ("'string','default':''", true),
        ("['string','null'],'default':null", true),
        ("{'type':'array','items':'int'},'default':[]", true),
        ("{'type':'bytes','logicalType':'decimal','precision':4,'scale':2},'default':'\\u0000'", true),
    ] {
        let found = fields(&[("note", kind)]).incompatibilities(&fields(&[]));
        assert_eq!(found.is_empty(), is_valid, "{kind}: {found:?}");
    }
}

#[test]
fn a_json_schema_may_refer_to_a_meta_schema_and_name_the_dialect_of_openapi() {
    let text = "{'$schema':'https://spec.openapis.org/oas/3.1/dialect/base','items':{'$ref':'http://json-schema.org/draft-07/schema#'}}";
    let schema = Schema::parse(Format::Json, &json(text), &[]).unwrap();
    assert_eq!(["[{},true]", "[1]"].map(|it| schema.validate_json(it.as_bytes()).is_ok()), [true, false]);
}
