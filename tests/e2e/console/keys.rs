//! The history of a key, and topics with a key index.

use caudal_client::{NewHeader, NewRecord};
use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::partitioner::Partitioner;
use caudal_tests::console::{Client, Response, create_user, encode};
use caudal_tests::disk::flip;
use caudal_tests::sdk;

const INDEXED: &str = "t -p 4 -c key.index=true";
const NO_RECORD: &str = "No record has this key";
const CURRENT: &str = ">Current</span>";

/// Produces lines of a key, a space and a value to topic `t`. An empty value is a tombstone.
fn write(broker: &Broker, lines: &str) {
    broker.input(lines).ok(["produce", "t", "-f", "%k %v\n", "--tombstone"]);
}

fn history(client: &Client, key: &str) -> Response {
    client.get(&format!("/ui/topics/t/key?{}", encode(&[("key", key)])))
}

/// The address of each link that begins with `prefix`.
fn links(page: &Response, prefix: &str) -> Vec<String> {
    let rests = page.body.split(prefix).skip(1);
    rests.map(|rest| rest.split('"').next().unwrap().replace("&amp;", "&")).collect()
}

fn next_page(page: &Response) -> Option<String> {
    links(page, "rel=\"next\" href=\"").pop()
}

/// The value of each row, without its badge.
fn values(page: &Response) -> Vec<&str> {
    let cells = page.body.split("<td class=\"value\"><details><summary>").skip(1);
    let lines = cells.map(|cell| cell.split("</summary>").next().unwrap());
    lines.map(|line| line.rsplit("</span> ").next().unwrap()).collect()
}

#[test]
fn a_history_is_paged_newest_first_and_names_the_current_record() {
    for topic in ["t -p 4", INDEXED] {
        let broker = Fixture::new().topic(topic).broker();
        write(&broker, &(0..60).map(|n| format!("car-4 {n}\ncar-42 other\n")).collect::<Vec<_>>().concat());
        let client = Client::of(&broker);

        let search = client.get("/ui/topics/t?q=car-4&match=key");
        let first = client.get(search.header("location"));
        first.assert(200, "The current record is at offset");
        assert_eq!(first.body.matches(CURRENT).count(), 1);

        // A new record does not shift the next page.
        write(&broker, "car-4 \n");
        let second = client.get(&next_page(&first).unwrap());
        let expected: Vec<_> = (0..60).rev().map(|n| n.to_string()).collect();
        assert_eq!([values(&first), values(&second)], [&expected[..50], &expected[50..]]);
        assert!(!second.body.contains(CURRENT) && next_page(&second).is_none(), "{second:?}");

        let deleted = history(&client, "car-4");
        deleted.assert(200, "The key is deleted");
        assert!(!deleted.body.contains(CURRENT));
        history(&client, "car").assert(200, NO_RECORD);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_key_links_to_its_own_history_and_stays_text() {
    let markup = b"\"><script>alert(1)</script>";
    let keys: [&[u8]; 8] = [markup, b"../a/%2F%?&key=b#+", b" a ", b"a", b"a\r\n", b"\xff\x00", b"ff00", b""];
    let broker = Fixture::new().topic("t").broker();
    let producer = sdk::connect(&broker).await.producer().build().await.unwrap();
    let headers = [NewHeader { key: "trace", value: Some(b"in-a-header") }];
    for (at, key) in keys.into_iter().enumerate() {
        drop(
            producer
                .send(NewRecord::to("t").key(key).value(&at.to_string()).headers(&headers))
                .await
                .unwrap(),
        );
    }
    drop(producer.send(NewRecord::to("t").key(&[b'k'; 1001]).value("too long for a link")).await.unwrap());
    drop(producer.send(NewRecord::to("t").value("no key")).await.unwrap());
    producer.flush().await.unwrap();

    let client = Client::of(&broker);
    let links = links(&client.get("/ui/topics/t?from=oldest"), "<td class=\"key\"><a href=\"");
    assert_eq!(links.len(), keys.len());
    for (at, link) in links.iter().enumerate() {
        let page = client.get(link);
        page.assert(200, "in-a-header");
        assert_eq!(values(&page), [at.to_string()], "{link}");
        assert!(!page.body.contains("<script>alert"), "{page:?}");
    }

    client.get("/ui/topics/t/record?partition=0&offset=3").assert(200, "/ui/topics/t/key?key=a\"");
    client.get("/ui/topics/t/key").assert(200, "Enter a key");
    client.get("/ui/topics/t/key?key=zz&key_format=hex").assert(400, "not valid hex");
    let malformed = client.get("/ui/topics/t/key?key=a&cursor=%3C");
    malformed.assert(400, "malformed");
    assert_eq!(next_page(&malformed), None);
}

#[test]
fn a_history_needs_the_read_permission() {
    let broker = Fixture::new().secured().topic("t").broker();
    write(&broker, "a secret-value\n");
    create_user(&broker, "bob");
    broker.ok("access allow bob describe t");
    let session = Client::session(&broker, "bob");

    for key in ["a", "absent"] {
        let page = history(&session, key);
        page.assert(403, "Permission denied");
        assert!(!page.body.contains("secret-value") && !page.body.contains(NO_RECORD));
    }
    assert!(!session.get("/ui/topics/t/partitions").body.contains("Key history"));

    broker.ok("access allow bob read t");
    history(&session, "a").assert(200, "secret-value");
}

#[test]
fn a_search_that_runs_out_of_time_can_be_continued_and_recommends_the_index() {
    let broker = Fixture::new().secured().topic("t").broker();
    write(&broker, &format!("a 1\nb {}\n", "x".repeat(10_000)));
    create_user(&broker, "bob --fetch-quota 1");
    broker.ok("access allow bob read t");
    let session = Client::session(&broker, "bob");

    // The first search uses the quota of hours.
    history(&session, "b").assert(200, CURRENT);
    let stopped = history(&session, "a");
    stopped.assert(200, "The search is not finished");
    stopped.assert(200, "caudal topic alter t --set key.index=true");
    assert!(!stopped.body.contains(NO_RECORD));

    broker.ok("user alter bob --fetch-quota 0");
    let next = next_page(&stopped).unwrap();
    wait::until("the search continues", || wait::contains(session.get(&next).body, CURRENT));
}

#[test]
fn damaged_offsets_are_not_reported_as_a_key_without_records() {
    let mut broker = Fixture::new().topic("t").broker();
    for line in ["older 1\n", "hidden damaged-value\n", "newer 1\n"] {
        write(&broker, line);
    }
    assert!(broker.stop().unwrap().success());
    flip(broker.data(), "damaged-value");
    broker.restart().unwrap();
    broker.wait_until_usable();

    let client = Client::of(&broker);
    let hidden = history(&client, "hidden");
    hidden.assert(500, "The result is incomplete");
    assert!(!hidden.body.contains(NO_RECORD) && next_page(&hidden).is_some());

    let newer = history(&client, "newer");
    newer.assert(200, "The result is incomplete");
    assert_eq!(values(&newer), ["1"]);
}

#[test]
fn the_forms_of_an_indexed_topic_keep_each_key_in_its_partition() {
    let broker = Fixture::new().topic(format!("{INDEXED} -c key.partitioner=crc32")).broker();
    let client = Client::of(&broker);
    let [java, own] = Partitioner::ALL.map(|partitioner| partitioner.partition(b"car-7", 4).to_string());
    assert_ne!(java, own);

    let preview = |partition| {
        client
            .post("/ui/topics/t/produce", &[("key", "car-7"), ("partition", partition), ("step", "preview")])
    };
    preview("").assert(200, &format!("to partition {own} of"));
    preview(&own).assert(200, &format!("to partition {own} of"));
    preview(&java).assert(400, &format!("belongs in partition {own}"));

    assert!(!client.get("/ui/topics/t/partitions").body.contains("Add partitions"));
    client.get("/ui/topics/t/add-partitions").assert(409, "key.index=true");
}

#[test]
fn a_topic_shows_the_state_of_its_key_index() {
    let broker = Fixture::new().topic("t -p 2").topic("misplaced -p 2").broker();
    let client = Client::of(&broker);
    write(&broker, "a 1\n");
    for partition in ["0", "1"] {
        broker.input("1\n").ok(["produce", "misplaced", "-k", "a", "--partition", partition]);
        // The broker does not turn the index on if one of the newest keys is misplaced.
        broker.input("no key\n".repeat(100)).ok(["produce", "misplaced", "--partition", partition]);
    }
    assert!(!client.get("/ui/topics/t").body.contains("Key index"));

    for (topic, state) in [("t", "): active"), ("misplaced", "not active: the key at offset 0")] {
        broker.ok(format!("topic alter {topic} --set key.index=true"));
        wait::until("the state is shown", || {
            wait::contains(client.get(&format!("/ui/topics/{topic}")).body, state)
        });
    }
}
