//! What the console offers to restricted users, and what they get on the pages of records.

use std::collections::BTreeSet;

use caudal_broker_console::routes;
use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::console::{Client, create_user};

const SCHEMA: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;

/// The topic `orders` has a record, a subject, the group `billing`, and the queue `jobs` with a dead letter in `failed`.
fn shop() -> Broker {
    let broker = Fixture::new().secured().topic("orders").topic("failed").broker();
    broker.input("planted-value\n").ok("produce orders -k order-1");
    broker.input(SCHEMA).ok("schema register orders-value -");
    broker.ok("group seek billing --to start --topic orders --execute");
    broker.ok("queue create jobs --topic orders --dead-letter-topic failed");

    broker.run(["consume", "--queue", "jobs", "-n", "1", "--exec", "exit 65"]);
    wait::until("the letter is written", || wait::contains(broker.ok("consume failed -e"), "planted-value"));
    broker
}

fn user(broker: &Broker, name: &str, permissions: &[&str]) -> Client {
    create_user(broker, name);
    for permission in permissions {
        broker.ok(format!("access allow {name} {permission}"));
    }
    Client::session(broker, name)
}

/// Follows every link, of which none may be forbidden. Returns the paths of the changes among them.
fn offered_changes(client: &Client) -> BTreeSet<String> {
    let mut pending = vec!["/ui/".to_owned()];
    let mut seen = BTreeSet::new();
    let mut changes = BTreeSet::new();

    while let Some(url) = pending.pop() {
        let page = wait::until(&url, || wait::that(client.get(&url), |page| page.status != 503));
        assert!(page.status < 400, "{url} is offered: {page:?}");

        let path = url["/ui".len()..].split('?').next().unwrap();
        let pattern = path.replace("/orders", "/{topic}").replace("/failed", "/{topic}");
        if routes().any(|route| !route.method.is_safe() && route.path == pattern) {
            changes.insert(path.to_owned());
        }

        let links = page.body.split(" href=\"").skip(1).map(|rest| rest.split('"').next().unwrap());
        for link in links.chain([page.header("location")]).filter(|link| link.starts_with("/ui/")) {
            // One link stands for those that differ only in a position, an order or a setting.
            let link = link.replace("&amp;", "&");
            let names = link.split(['?', '&']).filter(|part| !part.contains('=') || part.starts_with("id="));
            if seen.insert(names.collect::<String>()) {
                pending.push(link);
            }
        }
    }
    changes
}

#[test]
fn each_user_is_offered_exactly_the_changes_that_its_acls_allow() {
    let broker = shop();
    let cases: [(&str, &[&str], &str); 8] = [
        ("nobody", &[], ""),
        ("monitor", &["describe * --group * --cluster"], ""),
        ("auditor", &["read __audit"], ""),
        ("creator", &["create team-*"], "/create-topic"),
        ("producer", &["write orders"], "/schema/register /topics/orders/produce"),
        ("consumer", &["read orders --group *"], "/group/seek /queue/seek"),
        ("without-topics", &["all --group *", "describe *"], "/group/delete /queue/delete"),
        (
            "without-source",
            &["alter-configs,describe --group jobs", "read,write failed"],
            "/create-queue /schema/register /topics/failed/produce",
        ),
    ];
    for (name, permissions, expected) in cases {
        let offered = Vec::from_iter(offered_changes(&user(&broker, name, permissions)));
        assert_eq!(offered.join(" "), expected, "{name}");
    }

    let operator = user(&broker, "operator", &["alter-configs,describe --group jobs", "read,write *"]);
    let offers = |path| offered_changes(&operator).contains(path);
    assert_eq!([offers("/queue/discard"), offers("/queue/redrive")], [true, false]);
    broker.ok("access allow operator create jobs.redriven");
    assert!(offers("/queue/redrive"), "the first retry creates this topic");
}

#[test]
fn a_new_version_is_offered_only_for_subjects_that_the_user_may_change() {
    let broker = shop();
    let ann = user(&broker, "ann", &["read orders", "write failed"]);
    let is_offered = || {
        let page = ann.get("/ui/schema?id=orders-value");
        page.assert(200, "Order");
        page.body.contains("New version")
    };
    assert!(!is_offered());

    broker.ok("access allow ann write orders");
    assert!(is_offered());

    broker.ok("topic alter orders --set schema.validation.value=id");
    assert!(!is_offered(), "a producer must not be able to weaken the validation");
}

#[test]
fn the_result_of_a_change_links_only_to_pages_that_the_user_may_open() {
    let broker = shop();
    let ann = user(&broker, "ann", &["create team-*", "write orders"]);

    let created = ann.post("/ui/create-topic", &[("name", "team-a"), ("step", "apply")]);
    created.assert(200, "Back to topics");
    assert!(!created.body.contains("/ui/topics/team-a"), "{created:?}");

    let produced = ann.apply("/ui/topics/orders/produce", &[("value", "x")]);
    produced.assert(200, "Produce another");
    assert!(!produced.body.contains("Open record"), "{produced:?}");
}

#[test]
fn every_way_to_a_record_needs_read_on_its_topic_at_that_moment() {
    let broker = shop();
    let ann = user(&broker, "ann", &["read failed", "write orders"]);
    let pages = [
        "?q=value",
        "/download?from=oldest",
        "/key?key=order-1",
        "/record?partition=0&offset=0",
        "/record/download?partition=0&offset=0",
        "/produce?partition=0&offset=0",
    ];
    let check = |may_read: bool| {
        for page in pages {
            let response = ann.get(&format!("/ui/topics/orders{page}"));
            let outcome = (response.status == 200, response.body.contains("planted-"));
            assert_eq!(outcome, (may_read, may_read), "{page}: {response:?}");
        }
        assert_eq!(ann.get("/ui/topics/orders/tail").status, if may_read { 200 } else { 403 });
    };
    check(false);

    broker.ok("access allow ann read orders");
    check(true);

    broker.ok("access deny ann read orders");
    check(false);
}

#[test]
fn a_schema_that_the_user_may_not_read_does_not_decode_its_records() {
    let broker = shop();
    broker.input("{\"id\":4711}\n").ok("produce failed --subject orders-value");
    let ann = user(&broker, "ann", &["read failed"]);
    let path = "/ui/topics/failed/record?partition=0&offset=1";

    let page = ann.get(path);
    page.assert(200, "Not decoded");
    assert!(!page.body.contains("orders-value") && !page.body.contains("&quot;id&quot;"), "{page:?}");

    broker.ok("access allow ann describe orders");
    ann.get(path).assert(200, "&quot;id&quot;");
}
