//! Schemas that would take exponential time or overflow the stack.

use super::{JsonSchema, rejection, schema};
use crate::limits::DEPTH_MAX;

/// Definitions in which `NEXT` refers to the following one.
fn chain(length: usize, link: &str, last: &str) -> JsonSchema {
    let link = |at| format!("'{at}':{},", link.replace("NEXT", &format!("{{'$ref':'#/$defs/{}'}}", at + 1)));
    let links: String = (0..length).map(link).collect();
    schema(&format!("{{'$ref':'#/$defs/0','$defs':{{{links}'{length}':{last}}}}}"))
}

#[test]
fn running_out_of_work_never_accepts_a_value() {
    for (length, link) in
        [(60, "{'allOf':[NEXT,NEXT]}"), (5000, "NEXT"), (500, "{'not':NEXT}"), (501, "{'not':NEXT}")]
    {
        assert!(rejection(&chain(length, link, "{}"), "1").unwrap().contains("work limit"), "{link}");
    }
}

#[test]
fn patterns_take_linear_time_or_fail() {
    let text = format!("'{}!'", "a".repeat(2000));
    assert!(rejection(&schema("{'pattern':'^(a+)+$'}"), &text).unwrap().contains("pattern"));
    assert!(rejection(&schema("{'pattern':'(?=.*(?=.*b))'}"), &text).unwrap().contains("work limit"));
}

#[test]
fn a_recursive_schema_accepts_the_deepest_payload() {
    let list = schema("{'properties':{'a':{'anyOf':[{'type':'null'},{'$ref':'#'}]}}}");
    let nested = |depth| format!("{}null{}", "{'a':".repeat(depth), "}".repeat(depth));
    assert_eq!(rejection(&list, &nested(DEPTH_MAX)), None);
    assert!(rejection(&list, &nested(100_000)).unwrap().contains("nested"));
}

#[test]
fn comparisons_are_bounded() {
    let rules = |length, link, reader, writer| -> Vec<_> {
        let found = chain(length, link, reader).incompatibilities(&chain(length, link, writer));
        found.iter().map(|one| one.rule).collect()
    };
    let (wide, narrow) = ("{'type':'number'}", "{'type':'integer'}");
    assert!(rules(50, "{'properties':{'a':NEXT,'b':NEXT}}", wide, narrow).is_empty());
    assert_eq!(rules(1000, "{'anyOf':[{'items':NEXT}]}", wide, narrow), ["TOO_COMPLEX"]);
    assert_eq!(rules(25, "{'anyOf':[NEXT,NEXT]}", narrow, wide), ["TOO_COMPLEX"]);
}
