//! `caudal get` and `caudal consume --key`.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn get_prints_the_keys_that_have_a_record_and_has_an_exit_code_for_the_others() {
    let (broker, _, client) = start("-p 3").await;
    write(&client, r#"a=1 b={"n":1} gone=1 a=2 gone=NULL"#).await;
    write_records(&client, Codec::None, [NewRecord::to(TOPIC).key(&[0, 255]).value("binary")]).await;
    assert_eq!(broker.ok("get orders b a"), "{\"n\":1}\n2\n");
    assert_eq!(broker.ok("get orders --base64-key AP8="), "binary\n");
    assert_eq!(broker.run("get orders b --embed-json").json()["value"]["n"], 1);
    assert_eq!(broker.run("get orders a --json").json()["value"], "2");

    let partly = broker.run(r"get orders gone a never -f %k=%v\n");
    assert_eq!((partly.code, &*partly.stdout), (6, "a=2\n"));
    assert_eq!(partly.stderr, "error: topic orders has no record with keys \"gone\", \"never\"\n");
    assert!(broker.fails("get absent a", 1).contains("absent"));
    assert!(broker.fails("get orders --base64-key ?", 2).contains("not valid base64"));
}

#[tokio::test(flavor = "multi_thread")]
async fn consume_prints_the_history_of_a_key_and_follows_it() {
    let (broker, _, client) = start("-p 3").await;
    write(&client, "a=1 b=1 a=NULL a=3").await;
    assert_eq!(broker.ok("consume orders --key a -e --null deleted"), "1\ndeleted\n3\n");
    assert_eq!(broker.ok("consume orders --key a --newest-first -n 2"), "3\n\n");
    assert_eq!(broker.ok("consume orders --key a -o end -e"), "");

    let following = broker.spawn("consume orders --key b -n 2");
    wait::until("the history is printed", || wait::equal(following.stdout(), "1\n"));
    write(&client, "a=4 b=2").await;
    assert_eq!(following.finish().success().unwrap(), "1\n2\n");

    let _open = begin(&client, "open", "b=3").await;
    let held = broker.run("consume orders --key b -e --wait 0s");
    assert_eq!((held.code, &*held.stdout), (4, "1\n2\n"));
    assert!(held.stderr.contains("open transaction"), "{}", held.stderr);

    for arguments in ["--key a -o 5", "other --key a", "--key a -g g", "--key a -p 0", "--newest-first"] {
        broker.fails(format!("consume orders {arguments}"), 2);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_with_a_schema_are_decoded() {
    let (broker, _, client) = start("").await;
    let schema = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;
    broker.input(schema).ok("schema register orders-value -");
    let value =
        client.schemas().for_topic(TOPIC).await.unwrap().encode(&serde_json::json!({"id": 7})).unwrap();
    write_records(&client, Codec::None, [NewRecord::to(TOPIC).key("a").value(&value)]).await;

    assert_eq!(broker.ok("get orders a --decode"), "{\"id\":7}\n");
    assert_eq!(broker.ok("consume orders --key a -e --decode"), "{\"id\":7}\n");
    assert_eq!(http::get(&broker, "orders/keys/a", "").json["value"]["id"], 7);
}

#[test]
fn the_json_of_get_has_the_version_for_a_conditional_write() {
    let broker = Fixture::new().topic("cars -c key.index=true").broker();
    broker.input("free\n").ok("produce cars -k car-42");
    let printed = broker.run("get cars car-42 --json");
    let command = format!("produce cars -f json --expect {}", printed.json()["version"].as_str().unwrap());

    broker.input(&printed.stdout).ok(&command);
    broker.input(&printed.stdout).fails(&command, 7);
    assert_eq!(broker.ok("consume cars -e"), "free\nfree\n");
}
