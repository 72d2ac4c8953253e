//! `caudal migrate acls`, with a secured Caudal broker as the source.

use caudal_broker::state::limits::{RULES_MAX, RULES_PER_REQUEST_MAX};
use caudal_client::{Operation, Resource, Rule};
use caudal_harness::{Broker, Fixture};
use caudal_tests::outcome::Outcome;

fn acls(broker: &Broker) -> Vec<serde_json::Value> {
    let mut all = broker.json("access list")["rules"].as_array().unwrap().clone();
    all.retain(|acl| acl["user"] != "migration");
    all
}

/// A source with the user `migration`, and the flags that name it.
fn secured_source() -> (Broker, String) {
    let listener = ["kafka.listen=127.0.0.1:0", "kafka.sasl_plaintext=127.0.0.1:0"];
    let source = Fixture::new().secured().settings(&listener).broker();
    source.input("a-test-password").ok("user create migration --password-stdin");
    let properties = source.path("client.properties");
    let login = "sasl.mechanism=SCRAM-SHA-512\nsasl.username=migration\nsasl.password=a-test-password\n";
    std::fs::write(&properties, format!("security.protocol=SASL_PLAINTEXT\n{login}")).unwrap();
    let from = format!("--from {} --source-config {}", source.ready("kafka").unwrap(), properties.display());
    (source, from)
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

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_copied_if_the_target_would_exceed_its_limit_of_acls() {
    let (source, from) = secured_source();
    source.ok("access allow migration describe --cluster");
    source.ok("access allow migration read orders");
    let target = Fixture::new().secured().broker();
    let admin = caudal_tests::sdk::connect(&target).await.admin();
    let rule = |n| Rule::allow("*", Operation::Describe, Resource::Topic, format!("t{n}").as_str());
    let rules: Vec<Rule> = (1..RULES_MAX).map(rule).collect();
    for chunk in rules.chunks(RULES_PER_REQUEST_MAX) {
        admin.alter_rules(&[], chunk).await.unwrap();
    }
    for flags in ["--dry-run", ""] {
        let rejected = target.run(format!("migrate acls {from} {flags}"));
        rejected.assert_fails(1, "would have 50001 ACLs, and the limit is 50000");
    }
    assert!(admin.list_users().await.unwrap().is_empty());

    admin.alter_rules(&rules[..1], &[]).await.unwrap();
    assert!(target.ok(format!("migrate acls {from}")).contains("added 2 ACLs and 1 user"));
}

#[test]
fn a_cluster_without_security_is_named() {
    let (open, secured) = (Fixture::new().listener("kafka").broker(), Fixture::new().secured().broker());
    secured.run(("migrate acls --from", open.ready("kafka").unwrap())).assert_fails(1, "no authorizer");
}
