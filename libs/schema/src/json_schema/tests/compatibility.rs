//! Examples of schema evolution.

use super::schema;

/// The fields for which `reader` cannot read `writer`.
fn fields(reader: &str, writer: &str) -> Vec<String> {
    schema(reader).incompatibilities(&schema(writer)).into_iter().map(|one| one.path).collect()
}

#[track_caller]
fn widens(narrow: &str, wide: &str, field: &str) {
    assert_eq!(fields(wide, narrow), [""; 0], "{wide}");
    assert_eq!(fields(narrow, wide).first().map(String::as_str), Some(field), "{narrow}");
}

#[test]
fn closed_models_can_gain_fields_and_open_models_can_lose_them() {
    let (field, closed) = ("'properties':{'a':{'type':'string'}}", "'additionalProperties':false");
    widens(&format!("{{{closed}}}"), &format!("{{{field},{closed}}}"), "a");
    widens(&format!("{{{field}}}"), "{}", "a");
    widens(&format!("{{{closed}}}"), "{}", "*");
    widens("{'patternProperties':{'^a':{'type':'string'}}}", &format!("{{{field}}}"), "*");
    let added = schema(&format!("{{{field}}}")).incompatibilities(&schema("{}"));
    assert_eq!(added[0].rule, "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL");
}

#[test]
fn a_new_required_field_needs_a_default() {
    widens("{'required':['a']}", "{}", "a");
    assert!(fields("{'required':['a'],'properties':{'a':{'default':1}}}", "{}").is_empty());
}

#[test]
fn constraints_can_be_relaxed_but_not_tightened() {
    for (narrow, wide) in [
        ("'type':'integer'", "'type':'number'"),
        ("'type':'string'", "'oneOf':[{'type':'null'},{'type':'string'}]"),
        ("'anyOf':[{'type':'null'},{'type':'integer'}]", "'type':['null','number']"),
        ("'enum':['a']", "'enum':['b','a']"),
        ("'const':'a'", "'type':'string','pattern':'a'"),
        ("'exclusiveMinimum':1", "'minimum':1"),
        ("'maxLength':1", "'maxLength':2"),
        ("'multipleOf':0.1", "'multipleOf':0.05"),
        ("'uniqueItems':true,'not':{'const':1}", "'not':{'const':1,'title':'x'}"),
    ] {
        let recursive =
            |rules| format!("{{'properties':{{'a':{{'items':{{{rules}}}}},'next':{{'$ref':'#'}}}}}}");
        widens(&recursive(narrow), &recursive(wide), "a[]");
    }
    widens("{'dependencies':{'a':['b','c']}}", "{'dependentRequired':{'a':['b']}}", "c");
    widens("{'items':[{}],'additionalItems':false}", "{'prefixItems':[{},{}],'items':false}", "[1]");
}
