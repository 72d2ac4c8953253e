//! `caudal migrate acls` into a target that is nearly full.

use caudal_broker::state::limits::{RULES_MAX, RULES_PER_REQUEST_MAX};
use caudal_client::administration::access::{Operation, Resource, Rule};
use caudal_harness::Fixture;
use caudal_tests::migrate::secured_source;
use caudal_tests::outcome::Outcome;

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
