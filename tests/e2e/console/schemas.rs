//! Comparing the versions of a schema, and registering one that has references.

use caudal_harness::{Broker, Fixture};
use caudal_tests::console::{Client, Response};

const REGISTER: &str = "/ui/schema/register";

fn order(more_fields: &str) -> String {
    format!(r#"{{"type":"record","name":"Order","fields":[{{"name":"total","type":"Money"}}{more_fields}]}}"#)
}

/// The subject `orders-value` refers to the first of two versions of `money`.
fn with_reference() -> Broker {
    let broker = Fixture::new().broker();
    for more in ["", r#"{"name":"cents","type":"long","default":0}"#] {
        let money = format!(r#"{{"type":"record","name":"Money","fields":[{more}]}}"#);
        broker.input(&money).ok("schema register money -");
    }
    broker.input(order("")).ok("schema register orders-value - --reference Money=money@1");
    broker
}

/// The lines within the elements `ins` or `del`.
fn marked(page: &Response, element: &str) -> Vec<String> {
    let opening = format!("<{element} ");
    let lines = page.body.split(&opening).skip(1).map(|rest| rest.split(['>', '<']).nth(1).unwrap());
    lines.map(|line| line.trim().replace("&quot;", "")).collect()
}

#[test]
fn a_comparison_marks_what_the_newer_version_added_and_removed() {
    let broker = with_reference();
    let schema = order(r#",{"name":"note","type":"string","default":"<b>"}"#);
    broker.input(&schema).ok("schema register orders-value - --reference Money=money@2");

    for query in ["version=2&compare=1", "version=1&compare=2"] {
        let page = Client::of(&broker).get(&format!("/ui/schema?id=orders-value&{query}"));
        let added =
            ["{", "name: note,", "type: string,", "default: &lt;b&gt;", "}", "Reference: Money=money@2"];
        assert_eq!(marked(&page, "ins"), added);
        assert_eq!(marked(&page, "del"), ["Reference: Money=money@1"]);
        page.assert(200, "6 lines added, 1 line removed.");
    }
}

#[test]
fn a_new_version_keeps_the_references_of_the_latest_one() {
    let broker = with_reference();
    let client = Client::of(&broker);
    client.get(&format!("{REGISTER}?subject=orders-value")).assert(200, "\nMoney=money@1</textarea>");

    let schema = order(r#",{"name":"count","type":"int","default":1}"#);
    let preview = |references| {
        let fields = [
            ("subject", "orders-value"),
            ("format", "AVRO"),
            ("schema", &schema),
            ("references", references),
        ];
        (client.post(REGISTER, &[&fields[..], &[("step", "preview")]].concat()), fields)
    };
    for invalid in ["Money", "Money=money", "Money=money@-1"] {
        preview(invalid).0.assert(400, "is not a valid reference");
    }

    let (page, fields) = preview("Money=money@1\r\n");
    page.assert(200, "--reference Money=money@1");

    // The first value of a field counts, and the hidden ones are escaped for HTML.
    let form = [&fields[..], &page.hidden_fields(), &[("step", "apply")]].concat();
    client.post(REGISTER, &form).assert(200, "as version 2");
    let expected = serde_json::json!([{ "name": "Money", "subject": "money", "version": 1 }]);
    assert_eq!(broker.json("schema show orders-value@2")["references"], expected);
}
