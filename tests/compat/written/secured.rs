//! A broker with a cluster key: users and ACLs of every kind, some in a snapshot and some in the log after it.

use std::path::Path;

use caudal_client::NewRecord;
use caudal_client::administration::access::{Operation, Quota, Resource, Rule};
use caudal_client::administration::topics::TopicAlteration;

use super::snapshot_control_partition;
use crate::compat::secured::{PASSWORD, Secured, TOPICS};

/// Writes the directory `secured` below `directory`, and kills its broker.
pub(crate) async fn write(directory: &Path) {
    let mut secured = Secured::start(directory);
    let client = secured.operator().await;
    let (admin, producer) = (client.admin(), client.producer().build().await.unwrap());
    for topic in TOPICS {
        admin.new_topic(topic).config("retention.ms", "-1").create().await.unwrap();
        for value in ["first", "second"] {
            producer.send(NewRecord::to(topic).value(value)).await.unwrap().await.unwrap();
        }
    }
    admin.user("alice").admin(true).password(PASSWORD).create().await.unwrap();
    let billing = admin.user("billing").password(PASSWORD).quota(Quota::Connections, 100);
    let billing = billing.quota(Quota::ProduceBytes, 50 << 20).quota(Quota::FetchBytes, 60 << 20);
    billing
        .quota(Quota::Requests, 7000)
        .oidc_subjects(vec!["billing@shop".to_owned()])
        .create()
        .await
        .unwrap();
    admin.user("scanner").certificate_subjects(vec!["CN=scanner,O=Shop".to_owned()]).create().await.unwrap();
    let from = |host: &str, mut rule: Rule| {
        rule.host = Some(host.to_owned());
        rule
    };
    let revoked = Rule::allow("billing", Operation::Read, Resource::Topic, "wages");
    let rules = [
        Rule::allow("billing", Operation::Read, Resource::Topic, "orders-").prefixed(),
        Rule::allow("billing", Operation::Read, Resource::Group, "billing"),
        Rule::allow("billing", Operation::Write, Resource::TransactionalId, "billing-").prefixed(),
        Rule::deny("*", Operation::All, Resource::Topic, "orders-secret"),
        Rule::allow("scanner", Operation::Describe, Resource::Cluster, ""),
        from("127.0.0.1", Rule::allow("scanner", Operation::Read, Resource::Topic, "wages")),
        from("127.0.0.9", Rule::allow("scanner", Operation::Read, Resource::Topic, "*")),
        revoked.clone(),
    ];
    admin.alter_rules(&[], &rules).await.unwrap();
    secured.add_keys("billing").await;

    snapshot_control_partition(admin.clone(), "wages").await;

    admin.user("shipping").password("replaced").create().await.unwrap();
    admin.user("shipping").password(PASSWORD).quota(Quota::Requests, 9000).alter().await.unwrap();
    secured.add_keys("shipping").await;
    admin.user("deleted").password(PASSWORD).create().await.unwrap();
    let rules = ["shipping", "deleted"].map(|user| Rule::allow(user, Operation::All, Resource::Topic, "*"));
    admin.alter_rules(&[revoked], &rules).await.unwrap();
    admin.delete_user("deleted").await.unwrap();
    // By default the audit trail keeps 90 days.
    let forever = TopicAlteration::new("__audit").set("retention.ms", "-1");
    admin.alter_topics(vec![forever], false).await.unwrap().remove(0).1.unwrap();
    secured.broker.kill().unwrap();
}
