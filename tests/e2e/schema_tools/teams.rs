//! What teams and operators see of each other's schemas.

use caudal_harness::wait;
use caudal_tests::login::as_user;

use super::*;

const BOUND: &str = "-c schema.validation.value=full -c schema.encoding=json -c schema.subject=secret-value";

#[test]
fn a_setting_reveals_nothing_of_a_subject_that_its_user_may_not_read() {
    let broker = Fixture::new().secured().broker();
    register(&broker, "secret-value", ORDER);
    broker.input("the-password-of-app").ok("user create app --password-stdin");
    broker.ok("access allow app create,write,alter-configs,describe-configs app*");
    let app = as_user(&broker, "app", "the-password-of-app");
    assert!(app.run(format!("topic create app-own {BOUND}")).stderr.contains("secret"));
    app.ok("topic create app-own");
    assert!(app.run(("topic alter app-own -c", ["schema.subject=secret-value "])).stderr.contains("secret"));
    assert!(app.run(format!("topic alter app-own {BOUND}")).stderr.contains("secret"));
    assert!(!broker.ok("topic describe app-own").contains("secret"));

    broker.ok(format!("topic alter app-own {BOUND}"));
    app.ok(format!("topic alter app-own {BOUND}"));
    for _ in 0..2 {
        let error = app.input("{\"id\": 1}\n").run("produce app-own").stderr;
        assert!(error.contains("broker's log") && !error.contains("zip"), "{error}");
    }
    wait::until("the rejection is logged", || wait::contains(broker.log(), "schema validation rejected"));
    let log = broker.log();
    let lines: Vec<_> = log.lines().filter(|line| line.contains("schema validation rejected")).collect();
    assert!(["app-own", "\"app\"", "127.0.0.1", "zip"].iter().all(|it| lines[0].contains(it)), "{lines:?}");
}

#[test]
fn another_teams_topic_does_not_restrict_a_subject() {
    let broker = Fixture::new().secured().broker();
    register(&broker, "app-value", ORDER);
    broker.ok("topic create foreign -c schema.subject=app-value");
    broker.input("the-password-of-app").ok("user create app --password-stdin");
    broker.ok("access allow app write app");
    let without_id = ORDER.replace(r#"{"name":"id","type":"long"},"#, "");
    assert_eq!(broker.input(&without_id).run("schema check app-value -").code, 1);
    as_user(&broker, "app", "the-password-of-app").input(&without_id).ok("schema register app-value -");
}

#[test]
fn deleting_a_subject_names_the_topics_that_need_it_and_health_warns() {
    let broker = Fixture::new().broker();
    broker.ok("topic create orders unused -c schema.validation.value=id");
    register(&broker, "orders-value", ORDER);
    register(&broker, "orders-value", &order_with("n"));
    assert!(
        broker.input(ORDER).run("schema register orders-value -").stderr.contains("delete orders-value@2")
    );
    assert_eq!(broker.run("schema delete orders-value@2 --yes").stderr, "");
    broker.run("schema delete orders-value --yes").assert_fails(0, "reject records: orders\n");
    let health = || broker.run("cluster health").stderr;
    wait::until("health warns", || wait::contains(health(), "\"orders-value\" has no schema"));
    assert!(!health().contains("unused"));
    register(&broker, "orders-value", ORDER);
    wait::until("the warning ends", || wait::that(health(), |text| !text.contains("no schema")));
}

#[test]
fn a_read_only_subject_accepts_only_the_schemas_that_it_has() {
    let broker = Fixture::new().broker();
    let id = register(&broker, "s", ORDER);
    assert_eq!(broker.ok("schema mode s --set readonly"), "READONLY\n");
    assert_eq!(broker.json("schema mode"), json!({"subject": null, "mode": "READWRITE"}));
    assert_eq!(register(&broker, "s", ORDER), id);
    broker.input(order_with("n")).run("schema register s -").assert_fails(1, "READONLY");
    assert_eq!(broker.ok("schema mode s --unset"), "READWRITE\n");
    register(&broker, "s", &order_with("n"));
}
