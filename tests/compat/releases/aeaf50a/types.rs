//! The fields of every new struct with their types, and the variants of every new enum. All are `#[non_exhaustive]`.

use std::time::Duration;

use caudal_client::*;

/// Takes each struct apart: it does not compile if a field is missing or has another type.
macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty),* $(,)? })*) => { $(
        const _: fn($name) -> ($($type,)*) = |$name { $($field,)* .. }| ($($field,)*);
    )* };
}

structs! {
    AccessExplanation { allowed: bool, admin: bool, rule: Option<Rule> }
    AlteredRules { removed: u32, added: u32 }
    BrokerSecurity {
        node_id: i32, authorities: Vec<String>, required: bool, plaintext_peers: u32,
        tolerated: Vec<ToleratedClient>, caller: Option<String>, kafka_addresses: Vec<String>,
    }
    NodeScrub {
        node_id: i32, runs: bool, asked: bool, bytes_read: u64, bytes_total: u64, damaged: u64, error: String,
    }
    Problem { node_id: i32, kind: String, subject: String, text: String }
    RecoveryPlan { recovery: Recovery, damaged: Option<Vec<(i64, i64)>> }
    Rule {
        user: String, resource: Resource, name: String, prefixed: bool, operation: Operation, deny: bool,
        host: Option<String>,
    }
    ToleratedClient {
        address: String, listener: String, plaintext: bool, user: Option<String>, missing: Option<Rule>,
        seen_ago: Duration,
    }
    User {
        name: String, id: u64, admin: bool, mechanisms: Vec<String>, old_password_until_ms: Option<i64>,
        certificate_subjects: Vec<String>, oidc_subjects: Vec<String>, quotas: Vec<(Quota, u64)>,
    }
}

/// Programs move these to other tasks.
const _: () = {
    const fn is_shared<T: Send + Sync + 'static>() {}
    is_shared::<(ClientBuilder, Deliveries, Profile, SendAllError, TopicBuilder, UserBuilder)>();
};

#[test]
fn operations_and_resources_keep_their_names() {
    for (operation, name) in [
        (Operation::All, "all"),
        (Operation::Read, "read"),
        (Operation::Write, "write"),
        (Operation::Create, "create"),
        (Operation::Delete, "delete"),
        (Operation::Alter, "alter"),
        (Operation::Describe, "describe"),
        (Operation::ClusterAction, "cluster-action"),
        (Operation::DescribeConfigs, "describe-configs"),
        (Operation::AlterConfigs, "alter-configs"),
        (Operation::IdempotentWrite, "idempotent-write"),
    ] {
        assert_eq!(Operation::every().find(|known| known.name() == name), Some(operation));
    }
    let resources = [Resource::Topic, Resource::Group, Resource::Cluster, Resource::TransactionalId];
    assert_eq!(resources.map(Resource::name), ["topic", "group", "cluster", "transactional-id"]);
}
