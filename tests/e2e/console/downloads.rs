//! A download has the records that a page has shown, or all results of its search.

use std::collections::BTreeSet;
use std::io::{BufReader, Write};

use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::console::{Client, Response, create_user};

fn download(client: &Client, page: &Response, link: &str) -> Response {
    client.get(&page.link(link).unwrap())
}

/// Produces records of 10 kB to topic `t`.
fn write_large(broker: &Broker, count: usize) {
    broker.input(format!("{}\n", "x".repeat(10_000)).repeat(count)).ok("produce t");
}

/// Checks each page of a search against its file, and all pages against the file of all results. Returns the pages.
fn check_downloads(client: &Client, search: &str, results: usize) -> Vec<Response> {
    let pages = client.pages(search);
    let mut names = BTreeSet::new();
    for page in pages.iter().filter(|page| !page.places().is_empty()) {
        let file = download(client, page, "Download");
        assert_eq!(file.downloaded_places(), page.places());
        assert!(names.insert(file.header("content-disposition").to_owned()), "{names:?}");
    }

    let mut shown: Vec<_> = pages.iter().flat_map(Response::places).collect();
    shown.sort_unstable();
    assert_eq!(shown.len(), results);
    assert_eq!(download(client, pages.last().unwrap(), "Download all").downloaded_places(), shown);
    pages
}

#[test]
fn the_files_of_a_search_that_stops_at_its_limit_equal_its_pages() {
    let broker = Fixture::new().secured().topic("t -p 3").broker();
    let schema = r#"{"type":"record","name":"Order","fields":[{"name":"note","type":"string"},
        {"name":"customer","type":{"type":"record","name":"Customer","fields":[{"name":"id","type":"long"}]}}]}"#;
    broker.input(schema).ok("schema register t-value -");
    let order = |n| format!("{{\"note\":\"{}\",\"customer\":{{\"id\":{}}}}}\n", "x".repeat(1300), n % 50);
    let orders: String = (0..50).map(order).collect();
    for batch in 0..36 {
        broker.input(&orders).ok(format!("produce t -p {} --subject t-value --compression none", batch % 3));
    }

    // The quota makes a page stop at its time limit on a machine of any speed.
    create_user(&broker, "bob --fetch-quota 500000");
    broker.ok("access allow bob read t");
    let client = Client::session(&broker, "bob");
    wait::until("the records are decoded", || {
        wait::contains(client.get("/ui/topics/t/record?partition=0&offset=0").body, "Avro schema")
    });
    let pages = check_downloads(&client, "/ui/topics/t?match=field&q=customer.id+%3D+42", 36);
    pages[0].assert(200, "The scan stopped at its limit");
}

#[test]
fn all_results_are_in_one_file_and_the_last_page_has_their_total() {
    let broker = Fixture::new().topic("t -p 3").broker();
    for (partition, count) in [(0, 27), (1, 60), (2, 40)] {
        broker.input("needle\nhay\n".repeat(count)).ok(format!("produce t -p {partition}"));
    }

    let client = Client::of(&broker);
    for from in ["newest", "oldest", "time&time=-1h"] {
        let pages = check_downloads(&client, &format!("/ui/topics/t?q=needle&from={from}"), 127);
        pages[1].assert(200, "50 results on this page, 100 so far.");
        pages[2].assert(200, "27 results on this page, 127 in total.");
        assert!(!pages[0].link("Download all").unwrap().contains("-1h"), "a relative time would move");
    }
    check_downloads(&client, "/ui/topics/t?from=offset&offset=70&partition=1-2", 60);
}

#[test]
fn the_file_of_a_page_gains_no_record_and_fails_if_one_is_gone() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("a\nb\n").ok("produce t");
    let client = Client::of(&broker);
    let page = client.get("/ui/topics/t?from=oldest");
    let printed = broker.ok("consume t -e -f json");

    broker.input("c\n").ok("produce t");
    assert_eq!(download(&client, &page, "Download").body, printed);

    broker.ok("topic trim t --before-offset 1 --yes");
    download(&client, &page, "Download").assert(409, "offset 0 of t:0 was deleted");

    broker.ok("topic delete t --yes");
    broker.ok("topic create t");
    download(&client, &page, "Download").assert(409, "created again");

    for records in
        ["", "00", "zz.0-0", "00.0--1", "00.0-9223372036854775807", &format!("00{}", ".0-0".repeat(501))]
    {
        client.get(&format!("/ui/topics/t/download?records={records}")).assert(400, "is not valid");
    }
}

#[test]
fn a_long_file_is_read_as_the_client_receives_it_and_never_ends_early_without_an_error() {
    // More than the 64 MiB that a download may have in memory.
    const RECORDS: usize = 7000;
    let broker = Fixture::new().topic("t").broker();
    write_large(&broker, RECORDS);
    let client = Client::of(&broker);
    let begin = || {
        let mut connection = BufReader::new(client.connect());
        connection.get_mut().write_all(client.head("GET", "/ui/topics/t/download", 0).as_bytes()).unwrap();
        (Response::read_head(&mut connection), connection)
    };

    let (mut file, mut connection) = begin();
    broker.input("later\n").ok("produce t");
    assert!(file.read_body(&mut connection));
    assert_eq!(file.body.lines().count(), RECORDS);

    // Retention may overtake a download.
    let (mut file, mut connection) = begin();
    broker.ok(format!("topic trim t --before-offset {RECORDS} --yes"));
    assert!(file.read_body(&mut connection));
    assert!(file.body.lines().count() < RECORDS && file.body.contains("later"));

    write_large(&broker, RECORDS / 2);
    let (mut file, mut connection) = begin();
    broker.ok("topic delete t --yes");
    assert!(!file.read_body(&mut connection));
}

#[test]
fn a_long_file_waits_for_the_quota_and_ends_when_the_permission_is_revoked() {
    let broker = Fixture::new().secured().topic("t").broker();
    write_large(&broker, 300);
    create_user(&broker, "bob --fetch-quota 1");
    broker.ok("access allow bob read t");
    let client = Client::session(&broker, "bob");

    // This uses the quota of hours. The download then gets no records for longer than a page would wait.
    client.get("/ui/topics/t/record?partition=0&offset=0").assert(200, "xxx");
    let mut connection = BufReader::new(client.connect());
    connection.get_mut().write_all(client.head("GET", "/ui/topics/t/download", 0).as_bytes()).unwrap();
    let mut file = Response::read_head(&mut connection);
    assert_eq!(file.status, 200);

    broker.ok("access revoke bob read t");
    assert!(!file.read_body(&mut connection));
    let last = file.body.lines().last().unwrap();
    assert!(
        last.starts_with("This file is incomplete: cannot read partition 0") && last.contains("bob"),
        "{last}"
    );
}
