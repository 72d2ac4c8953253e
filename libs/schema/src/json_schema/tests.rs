//! Examples of validation. `tests/schemas/` also compares it with Python's `jsonschema`.

mod bounds;
mod compatibility;
mod properties;

use super::JsonSchema;
use crate::Reference;

/// Single quotes stand for double quotes in these tests.
fn quotes(text: &str) -> String {
    text.replace('\'', "\"")
}

fn schema(text: &str) -> JsonSchema {
    JsonSchema::parse(&quotes(text), &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn rejection(schema: &JsonSchema, value: &str) -> Option<String> {
    schema.validate(quotes(value).as_bytes()).err().map(|error| error.to_string())
}

#[track_caller]
fn check(text: &str, valid: &str, invalid: &str, message: &str) {
    let schema = schema(text);
    assert_eq!(rejection(&schema, valid), None, "{text}");
    let error = rejection(&schema, invalid).unwrap_or_else(|| panic!("{text} accepts {invalid}"));
    assert!(error.contains(message), "{error}");
}

#[test]
fn errors_name_the_field() {
    let lines = "{'properties':{'lines':{'items':{'required':['n'],'properties':{'n':{'type':'integer'}}}}}}";
    check(lines, "{}", "{'lines':[{'n':1},{'n':'2'}]}", "`lines[1].n`: expected integer, found string");
    check(lines, "7", "{'lines':[{}]}", "`lines[0].n`: the required field is missing");
    check("{'additionalProperties':false}", "{}", "{'x':1}", "`x`: not allowed");
    check("true", "{'a':{'a':1}}", r"{'a':{'b':1,'\u0062':2}}", "`a.b`: the key appears twice");
    check("{'anyOf':[{'type':'string'},{'type':'null'}]}", "null", "1", "expected string or null");
    let tagged =
        "{'oneOf':[{'properties':{'t':{'const':1}}},{'properties':{'t':{'const':2},'n':{'minimum':0}}}]}";
    check(tagged, "{'t':1}", "{'n':-1,'t':2}", "`n`: expected at least 0");
    check(tagged, "{'t':2}", "{}", "exactly one");
}

#[test]
fn numbers_are_exact() {
    check("{'multipleOf':0.01}", "19.99", "19.999", "a multiple of 0.01");
    check("{'multipleOf':1024}", "1e999999999", "1e9", "a multiple of 1024");
    check("{'maximum':9007199254740992}", "9007199254740992", "9007199254740993", "at most");
    check("{'exclusiveMinimum':0}", "1e-400", "-0.0", "more than 0");
    check("{'type':'integer'}", "1.50e1", "1.00000000000000000001", "expected integer");
    check("{'uniqueItems':true}", "[1,true,'1']", "[{'a':1,'b':2},{'b':2.0,'a':1}]", "`[1]`");
}

#[test]
fn the_declared_draft_decides_what_keywords_mean() {
    let draft =
        |number, rest| format!("{{'$schema':'http://json-schema.org/draft-0{number}/schema#',{rest}}}");
    check(&draft(4, "'type':'integer'"), "1", "1.0", "expected integer");
    check(&draft(4, "'minimum':1,'exclusiveMinimum':true"), "2", "1", "more than 1");
    check(&draft(7, "'items':[{}],'additionalItems':false"), "[1]", "[1,2]", "`[1]`");
    let siblings = "'$ref':'#/definitions/a~1b%20','maximum':5,'definitions':{'a/b ':{'minimum':1}}";
    check(&draft(7, siblings), "6", "0", "at least 1");
    check(&format!("{{{siblings}}}"), "5", "6", "at most 5");
    let either = "{'anyOf':[{'properties':{'a':true}},{'properties':{'b':{'const':1}}}],'unevaluatedProperties':false}";
    check(either, "{'a':1,'b':1}", "{'a':1,'b':2}", "`b`");
    check("{'connect.index':0,'format':'email','maxLength':1}", "'😀'", "'ab'", "at most 1");
}

#[test]
fn patterns_follow_ecma_262() {
    for (pattern, valid, invalid) in [
        (r"^\d+$", "12", "١٢"),
        (r"^a$", "a", r"a\n"),
        (r"\bb.\b", "a bc", "abc"),
        (r"^[\w-.]+\/[^\s[]{2,3}$", "a-.b/éé", "a/[["),
        (r"^\p{Lu}\u00e9{x}$", "Éé{x}", "éé{x}"),
        (r"^\p{Alphabetic}+$", "José", "R2"),
        (r"^\p{Extended_Pictographic}$", "🚚", "a"),
        (r"^(?!\.)(?!.*\.\.)[a-z.]+@x$", "a.b@x", "a..b@x"),
        (r"^(?=.*\d)(?<ahead>\w+)(?<!ab)$", "1ba", "1ab"),
        (r"(?<=a+b)c|^(?:x*)*$", "aabc", "bac"),
    ] {
        let text = serde_json::json!({ "pattern": pattern }).to_string();
        check(&text, &format!("'{valid}'"), &format!("'{invalid}'"), "pattern");
    }
}

#[test]
fn references_resolve_by_name_id_and_anchor() {
    let text = quotes("{'$id':'https://example.com/a/n.json','$defs':{'n':{'$anchor':'n','type':'number'}}}");
    for target in ["name#/$defs/n", "https://example.com/a/n.json#n", "../a/n.json#n", "/a/n.json#n"] {
        let root =
            quotes(&format!("{{'$id':'https://example.com/b/root.json','items':{{'$ref':'{target}'}}}}"));
        let schema = JsonSchema::parse(&root, &[Reference { name: "name", text: &text }]).unwrap();
        assert_eq!(schema.validate(b"[1,null]").unwrap_err().path(), "[1]");
    }
    let jackson =
        "{'id':'urn:jsonschema:Node','type':'object','properties':{'next':{'$ref':'urn:jsonschema:Node'}}}";
    check(jackson, "{'next':{}}", "{'next':{'next':1}}", "`next.next`");
}

#[test]
fn an_unusable_schema_is_explained() {
    for (text, message) in [
        ("{'items':{'$dynamicRef':'#a'}}", "$dynamicRef is not supported"),
        ("{'$schema':'http://json-schema.org/draft-03/schema#'}", "draft-03"),
        ("{'$ref':'file:///order.json'}", "never read"),
        ("{'anyOf':[{'$ref':'#'}]}", "leads back to itself"),
        ("{'$defs':{'a':{'type':'int'}}}", "`$defs.a.type`"),
        ("{'required':true}", "expected array, found boolean"),
        ("{'multipleOf':0}", "positive"),
        (r"{'pattern':'(a)\\1'}", "backreferences"),
        ("{'pattern':'((a{999}){999}){999}'}", "too large"),
        ("[]", "expected a schema"),
    ] {
        let error = JsonSchema::parse(&quotes(text), &[]).unwrap_err().to_string();
        assert!(error.contains(message), "{text}: {error}");
    }
}
