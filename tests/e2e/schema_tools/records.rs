//! `caudal produce --encode` and `caudal consume --decode`.

use caudal_harness::wait;

use super::*;

#[test]
fn keys_and_values_of_every_format_are_encoded_and_decoded() {
    let broker = Fixture::new().broker();
    broker.ok("topic create t");
    broker.ok("queue create q --topic t");
    register(&broker, "t-value", ORDER);
    register(&broker, "t-key", r#""string""#);
    register(&broker, "proto", r#"syntax = "proto3"; message A {} message B { string name = 1; }"#);
    register(&broker, "json", r#"{"type":"object"}"#);
    broker
        .input("\u{feff}{\"id\":1,\"zip\":\"a\"}\r\n\r\n")
        .ok("produce t --encode --key-subject t-key -k 12");
    assert_eq!(broker.ok("consume t -e -f %k{hex}/%v{hex}"), "0000000002043132/0000000001020261");
    broker.input("{\"name\":\"b\"}\n").ok("produce t --subject proto --message B");
    broker.input("{\"a\":1,\"key\":null}\n\n").ok("produce t --subject json --tombstone -k k");
    let expected = "\"12\"={\"id\":1,\"zip\":\"a\"};-={\"name\":\"b\"};k={\"a\":1,\"key\":null};k=-;";
    for source in ["t", "t -g g", "--queue q"] {
        assert_eq!(broker.ok(format!("consume {source} -n 4 --decode --null - -f %k=%v;")), expected);
    }
    let record = broker.run("consume t -n 1 --decode --json").json();
    assert_eq!([&record["key"], &record["value"]["zip"], &record["value_encoding"]], ["12", "a", "json"]);
}

#[test]
fn a_mismatch_names_its_line_and_field_and_csv_is_checked_before_it_is_produced() {
    let broker = Fixture::new().broker();
    broker.ok("topic create t");
    register(&broker, "t-value", ORDER);
    let error = "the value does not match t-value@1: field `id`";
    for flags in ["", "--dry-run"] {
        broker
            .input("id,zip\n1,10115\nx,20095\n")
            .run(format!("produce t --encode --input csv {flags}"))
            .assert_fails(1, &format!("line 3: {error}"));
    }
    broker
        .input(format!("{FIRST}{{\"id\":true,\"zip\":\"\"}}\n{FIRST}"))
        .run("produce t --encode")
        .assert_fails(4, &format!("line 2: {error}"));
    broker.input("id,zip\n1,10115\n").ok("produce t --encode --input csv");
    assert_eq!(broker.ok("consume t -e --decode"), format!("{FIRST}{{\"id\":1,\"zip\":\"10115\"}}\n"));
}

#[test]
fn a_bound_topic_gets_values_without_an_id() {
    let broker = Fixture::new().broker();
    register(&broker, "order", ORDER);
    register(&broker, "order", &order_with("count"));
    for (encoding, stored) in [("binary", "\u{2}\u{2}5\n"), ("json", "{\"id\":1,\"zip\":\"5\"}\n")] {
        broker.ok(format!("topic create {encoding} -c schema.subject=order -c schema.encoding={encoding}"));
        broker.input("id,zip\n1,5\n").ok(format!("produce {encoding} --subject order@1 --input csv"));
        assert_eq!(broker.ok(format!("consume {encoding} -e")), stored);
        assert_eq!(broker.ok(format!("consume {encoding} -e --decode")), "{\"id\":1,\"zip\":\"5\"}\n");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_cannot_be_decoded_is_named_and_never_skipped() {
    let broker = Fixture::new().broker();
    broker.ok("topic create t");
    register(&broker, "t-value", r#""long""#);
    broker.input("000000000102\n000000006302\n0000000001\nff\n000000000104\n").ok(r"produce t -f %v{hex}\n");
    // A registry that follows another one cannot tell whether id 99 exists.
    let client = sdk::connect(&broker).await;
    let (registry, nothing) = (client.schemas(), SchemaExport::default());
    registry.import(&nothing).following(true).run().await.unwrap();
    let (line, mut printed) = ("consume t -g g -e --decode -f %o", String::new());
    wait::until("the lookup times out", || {
        let outcome = broker.run((line, "--timeout 1s"));
        printed += &outcome.stdout;
        wait::contains(outcome.stderr, "cannot look up schema 99")
    });
    registry.import(&nothing).following(false).run().await.unwrap();
    let outcome = broker.run(line);
    for text in ["t:0@1: cannot decode the value", "t:0@2: ", "t:0@3: ", "3 records printed without decoding"]
    {
        outcome.assert_fails(4, text);
    }
    assert!((printed + &outcome.stdout).ends_with("01234"));
}

#[test]
fn a_version_that_would_change_old_values_is_rejected_and_an_ambiguous_value_is_reported() {
    let broker = Fixture::new().broker();
    let schema = |names: [&str; 2]| {
        let fields = names.map(|name| json!({ "name": name, "type": "long", "default": 0 }));
        json!({ "type": "record", "name": "R", "fields": fields }).to_string()
    };
    register(&broker, "s", &schema(["a", "b"]));
    broker.ok("topic create t -c schema.subject=s");
    broker.input("{\"a\":1,\"b\":2}\n").ok("produce t --encode");
    register(&broker, "s", &schema(["a", "c"]).replace(r#""name":"c""#, r#""name":"c","aliases":["b"]"#));
    assert_eq!(broker.ok("consume t -e --decode"), "{\"a\":1,\"c\":2}\n");
    assert!(
        broker
            .input(schema(["c", "a"]))
            .run("schema register s -")
            .stdout
            .contains("takes the position of a")
    );
    broker.ok("schema compatibility s --set none");
    register(&broker, "s", &schema(["c", "a"]));
    broker.run("consume t -e --decode").assert_fails(4, "read it differently");
    broker.ok("schema delete s@1 --yes");
    broker.run("schema delete s@1 --yes --permanent").assert_fails(0, "perhaps wrongly, in: t\n");
}
