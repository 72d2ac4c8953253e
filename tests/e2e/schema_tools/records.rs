//! `caudal produce --encode` and `caudal consume --decode`.

use caudal_harness::broker_bin::caudal;
use caudal_harness::wait::polls;

use super::*;
use crate::migrate::Outcome;

#[test]
fn keys_and_values_of_every_format_are_encoded_and_decoded() {
    let (broker, _directory) = start();
    run(&broker, "topic create t");
    run(&broker, "queue create q --topic t");
    register(&broker, "t-value", ORDER);
    register(&broker, "t-key", r#""string""#);
    register(&broker, "proto", r#"syntax = "proto3"; message A {} message B { string name = 1; }"#);
    register(&broker, "json", r#"{"type":"object"}"#);
    attempt(
        &broker,
        "produce t --encode --key-subject t-key -k 12",
        "\u{feff}{\"id\":1,\"zip\":\"a\"}\r\n\r\n",
    )
    .success();
    assert_eq!(run(&broker, "consume t -e -f %k{hex}/%v{hex}"), "0000000002043132/0000000001020261");
    attempt(&broker, "produce t --subject proto --message B", "{\"name\":\"b\"}\n").success();
    attempt(&broker, "produce t --subject json --tombstone -k k", "{\"a\":1,\"key\":null}\n\n").success();
    let expected = "\"12\"={\"id\":1,\"zip\":\"a\"};-={\"name\":\"b\"};k={\"a\":1,\"key\":null};k=-;";
    for source in ["t", "t -g g", "--queue q"] {
        assert_eq!(run(&broker, &format!("consume {source} -n 4 --decode --null - -f %k=%v;")), expected);
    }
    let record = attempt(&broker, "consume t -n 1 --decode --json", "").json();
    assert_eq!([&record["key"], &record["value"]["zip"], &record["value_encoding"]], ["12", "a", "json"]);
}

#[test]
fn a_mismatch_names_its_line_and_field_and_csv_is_checked_before_it_is_produced() {
    let (broker, _directory) = start();
    run(&broker, "topic create t");
    register(&broker, "t-value", ORDER);
    let error = "the value does not match t-value@1: field `id`";
    for flags in ["", "--dry-run"] {
        attempt(&broker, &format!("produce t --encode --input csv {flags}"), "id,zip\n1,10115\nx,20095\n")
            .assert_fails(1, &format!("line 3: {error}"));
    }
    attempt(&broker, "produce t --encode", &format!("{FIRST}{{\"id\":true,\"zip\":\"\"}}\n{FIRST}"))
        .assert_fails(4, &format!("line 2: {error}"));
    attempt(&broker, "produce t --encode --input csv", "id,zip\n1,10115\n").success();
    assert_eq!(run(&broker, "consume t -e --decode"), format!("{FIRST}{{\"id\":1,\"zip\":\"10115\"}}\n"));
}

#[test]
fn a_bound_topic_gets_values_without_an_id() {
    let (broker, _directory) = start();
    register(&broker, "order", ORDER);
    register(&broker, "order", &order_with("count"));
    for (encoding, stored) in [("binary", "\u{2}\u{2}5\n"), ("json", "{\"id\":1,\"zip\":\"5\"}\n")] {
        run(
            &broker,
            &format!("topic create {encoding} -c schema.subject=order -c schema.encoding={encoding}"),
        );
        attempt(&broker, &format!("produce {encoding} --subject order@1 --input csv"), "id,zip\n1,5\n")
            .success();
        assert_eq!(run(&broker, &format!("consume {encoding} -e")), stored);
        assert_eq!(run(&broker, &format!("consume {encoding} -e --decode")), "{\"id\":1,\"zip\":\"5\"}\n");
    }
}

#[tokio::test]
async fn a_record_that_cannot_be_decoded_is_named_and_never_skipped() {
    let (broker, _directory) = start();
    run(&broker, "topic create t");
    register(&broker, "t-value", r#""long""#);
    attempt(&broker, r"produce t -f %v{hex}\n", "000000000102\n000000006302\n0000000001\nff\n000000000104\n")
        .success();
    // A registry that follows another one cannot tell whether id 99 exists.
    let client = Client::builder(broker.address()).request_timeout(PATIENCE).connect().await.unwrap();
    let (registry, nothing) = (client.schemas(), SchemaExport::default());
    registry.import(&nothing).following(true).run().await.unwrap();
    let (line, mut printed) = ("consume t -g g -e --decode -f %o", String::new());
    let impatient: Vec<_> = line.split(' ').chain(["--timeout", "1s"]).collect();
    assert!(polls().any(|()| {
        let outcome = Outcome::from(caudal(broker.address(), &impatient, b"").unwrap());
        printed += &outcome.stdout;
        outcome.stderr.contains("cannot look up schema 99")
    }));
    registry.import(&nothing).following(false).run().await.unwrap();
    let outcome = attempt(&broker, line, "");
    for text in ["t:0@1: cannot decode the value", "t:0@2: ", "t:0@3: ", "3 records printed without decoding"]
    {
        outcome.assert_fails(4, text);
    }
    assert!((printed + &outcome.stdout).ends_with("01234"));
}

#[test]
fn a_value_that_two_versions_read_differently_is_reported() {
    let (broker, _directory) = start();
    let add_version = |names: [&str; 2]| {
        let fields = names.map(|name| json!({ "name": name, "type": "long", "default": 0 }));
        register(&broker, "s", &json!({ "type": "record", "name": "R", "fields": fields }).to_string());
    };
    add_version(["a", "b"]);
    run(&broker, "topic create t -c schema.subject=s");
    attempt(&broker, "produce t --encode", "{\"a\":1,\"b\":2}\n").success();
    add_version(["a", "renamed"]);
    assert_eq!(run(&broker, "consume t -e --decode"), "{\"a\":1,\"renamed\":2}\n");
    add_version(["b", "a"]);
    attempt(&broker, "consume t -e --decode", "").assert_fails(4, "read it differently");
}
