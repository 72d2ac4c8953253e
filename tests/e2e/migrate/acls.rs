//! `caudal migrate acls`, with a secured Caudal broker as the source.

use caudal_harness::{Broker, Fixture};
use caudal_tests::migrate::secured_source;
use caudal_tests::outcome::Outcome;

fn acls(broker: &Broker) -> Vec<serde_json::Value> {
    let mut all = broker.json("access list")["rules"].as_array().unwrap().clone();
    all.retain(|acl| acl["user"] != "migration");
    all
}

#[test]
fn acls_are_added_once_and_nothing_is_removed() {
    let (source, from) = secured_source();
    let target = Fixture::new().secured().broker();
    let migrate = |flags: &str| target.run(format!("migrate acls {from} {flags}"));
    migrate("").assert_fails(1, "grant the user Describe on the cluster");

    for command in [
        "user create ann --no-password",
        "user create CN=billing,O=Shop --no-password",
        "access allow migration describe --cluster",
        "access allow ann consume orders-* --group billing",
        "access deny ann read orders-secret --host 10.0.0.1",
        "access allow CN=billing,O=Shop write invoices",
        "access allow * describe public",
    ] {
        source.ok(command);
    }
    source.ok("topic create public");
    source.ok("access allow migration read,describe-configs public");
    let checks = target.ok(format!("migrate --dry-run {from}"));
    assert!(
        checks.contains("copy them with `caudal migrate acls`") && checks.contains("were not checked"),
        "{checks}"
    );
    target.ok("user create local --no-password");
    let preview = migrate("--dry-run");
    assert!(preview.stderr.contains(r#"existing users who gain permissions: ["local"]"#), "{preview:?}");
    assert!(preview.success().unwrap().contains("and 3 users; 0 already present"));
    assert!(acls(&target).is_empty());
    target.run(format!("migrate --dry-run acls {from}")).assert_fails(2, "must follow the word acls");

    migrate("").success().unwrap();
    assert_eq!(acls(&target), acls(&source));
    let users = target.json("user list");
    assert_eq!(users["users"][0]["certificate_subjects"][0], "CN=billing,O=Shop", "{users}");

    target.ok("access allow local read own");
    let before = acls(&target);
    source.ok("access allow ann read __audit");
    let again = migrate("");
    assert!(
        again.stdout.contains("added 0 ACLs and 0 users") && again.stdout.contains("audit log"),
        "{again:?}"
    );
    again.assert_fails(4, "1 grant cannot be copied");
    assert_eq!(acls(&target), before);
}

#[test]
fn a_cluster_without_security_is_named() {
    let (open, secured) = (Fixture::new().listener("kafka").broker(), Fixture::new().secured().broker());
    secured.run(("migrate acls --from", open.ready("kafka").unwrap())).assert_fails(1, "no authorizer");
}
