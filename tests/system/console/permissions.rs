//! Every route of the console, for users who lack its permission. The routes come from the console's own table.

use std::time::Duration;

use caudal_broker_console::{Route, routes};
use caudal_client::NewRecord;
use caudal_harness::{Cluster, Fixture, wait};
use caudal_tests::access::wait_until_users_agree;
use caudal_tests::console::{Client, LOGIN_FORM, Response, create_user, encode};
use caudal_tests::sdk;

/// The names of a topic, and of a group and a transaction, that exist; and names of the same length that do not.
const EXISTING: [&str; 2] = ["secret-topic", "secret-id"];
const ABSENT: [&str; 2] = ["absent-topic", "absent-id"];

/// Three brokers with a record, a group, a queue with a dead letter, an open transaction, users and an ACL. Each has a name that begins with `secret`.
async fn with_secrets() -> Cluster {
    let [topic, id] = EXISTING;
    let cluster = Fixture::new().secured().topic(topic).topic("secret-dead").cluster(3);
    cluster.input("secret-record\n").ok(["produce", topic, "-k", "secret-record", "-H", "h=secret-record"]);
    cluster.ok(["group", "seek", id, "--to", "start", "--topic", topic, "--execute"]);
    let queue = format!("{id}-queue");
    cluster.ok(["queue", "create", &queue, "--topic", topic, "--dead-letter-topic", "secret-dead"]);
    cluster.run(["consume", "--queue", &queue, "-n", "1", "--exec", "exit 65"]);
    wait::until("the dead letter is written", || {
        wait::contains(cluster.ok("consume secret-dead -e"), "secret-record")
    });
    let schema = r#"{"type":"fixed","name":"secret","size":1}"#;
    cluster.input(schema).ok(format!("schema register {id}-value -"));
    create_user(&cluster, "secret-admin --admin");
    cluster.ok("access allow secret-admin read secret-acl");
    let client = sdk::connect(&cluster).await;
    let producer = client.transactional_producer(id).transaction_timeout(Duration::from_secs(3600));
    let mut producer = producer.build().await.unwrap();
    producer.begin().unwrap();
    producer.send(NewRecord::to(topic).value("secret-record")).await.unwrap();
    producer.flush().await.unwrap();
    // Dropping it would abort the transaction.
    std::mem::forget(producer);
    cluster
}

/// The name of the route's group, queue, subject or transaction. A queue cannot have the name of a group.
fn name_for(route: &Route, id: &str) -> String {
    match route.path {
        "/schema" => format!("{id}-value"),
        "/schema/register" => format!("{id}-key"),
        path if path.starts_with("/queue") => format!("{id}-queue"),
        _ => id.to_owned(),
    }
}

/// Sends a request that is valid for the route. `more` are further fields of a form.
fn request(client: &Client, route: &Route, [topic, id]: [&str; 2], more: &[(&str, &str)]) -> Response {
    let id = &*name_for(route, id);
    let query = [
        [("id", id), ("topic", topic), ("name", "planted"), ("partition", "0"), ("offset", "0")],
        [("before", "offset"), ("to", "end"), ("count", "1"), ("key", "retention.ms"), ("value", "1d")],
    ];
    let schema = [("subject", id), ("format", "AVRO"), ("schema", r#""int""#)];
    let query = [&query.concat()[..], if route.path == "/schema/register" { &schema } else { &[] }].concat();
    let path = format!("/ui{}?{}", route.path.replace("{topic}", topic), encode(&query));
    // An election makes a request fail temporarily.
    let send = || if route.method.is_safe() { client.get(&path) } else { client.post(&path, more) };
    wait::until("the response is final", || wait::that(send(), |response| response.status != 503))
}

/// Calls `check` with each route, and with the form that applies its change for an administrator.
fn each_route(cluster: &Cluster, check: impl Fn(&Route, &[(&str, &str)])) {
    let state = || {
        let consume = format!("consume {} -e --isolation uncommitted", EXISTING[0]);
        let commands = ["topic list", &consume, "group list", "queue list", "transaction list"];
        commands.map(|command| cluster.ok(command).matches("secret").count())
    };
    let (admin, before) = (Client::session(&cluster.brokers[0], "secret-admin"), state());
    for route in routes() {
        let preview = request(&admin, &route, EXISTING, &[("step", "preview")]);
        assert_eq!(preview.status, 200, "the test's request must be valid for {route:?}: {}", preview.body);
        let id = name_for(&route, EXISTING[1]);
        let name = if route.path.contains("{topic}") { EXISTING[0] } else { &id };
        check(&route, &[&preview.hidden_fields()[..], &[("step", "apply"), ("confirm", name)]].concat());
    }
    assert_eq!(state(), before);
    assert!(!cluster.ok("topic list").contains("planted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_without_permissions_learns_nothing_and_changes_nothing() {
    let cluster = with_secrets().await;
    create_user(&cluster, "eve");
    let sessions = [0, 1, 2].map(|broker| Client::session(&cluster.brokers[broker], "eve"));
    assert!(!sessions[0].get("/ui/schema?schema=1").body.contains("secret"));
    each_route(&cluster, |route, form| {
        request(&Client::anonymous(&cluster.brokers[0]), route, ABSENT, &[]).assert(401, LOGIN_FORM);
        for eve in &sessions {
            let response = request(eve, route, EXISTING, form);
            assert!(route.method.is_safe() || response.status == 403, "{route:?}: {response:?}");
            let both = || {
                [EXISTING, ABSENT].map(|names @ [topic, id]| {
                    let response = request(eve, route, names, &[("step", "preview")]);
                    let body = response.body.replace(topic, "TOPIC").replace(id, "ID");
                    assert!(!body.contains("secret"), "{route:?}: {body}");
                    (response.status, body)
                })
            };
            // A broker that is slow to respond adds a warning to one of the two.
            wait::until(&format!("{route:?} does not show whether a name exists"), || {
                wait::that(both(), |[existing, absent]| existing == absent)
            });
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_who_may_describe_everything_sees_no_record_and_changes_nothing() {
    let cluster = with_secrets().await;
    create_user(&cluster, "monitor");
    cluster.ok("access allow monitor describe * --group * --transactional-id * --cluster");
    wait_until_users_agree(&cluster).await;
    let sessions = [0, 1, 2].map(|broker| Client::session(&cluster.brokers[broker], "monitor"));
    each_route(&cluster, |route, form| {
        for monitor in &sessions {
            let response = request(monitor, route, EXISTING, form);
            assert!(!response.body.contains("secret-record"), "{route:?}: {response:?}");
            let is_forbidden = !route.method.is_safe() || route.path == "/audit";
            assert!(!is_forbidden || response.status == 403, "{route:?}: {response:?}");
        }
    });
    wait::until("the topic is listed", || wait::contains(sessions[0].get("/ui/topics").body, EXISTING[0]));
}
