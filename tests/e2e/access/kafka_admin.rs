//! The permissions that Kafka's admin requests need for parts of a request or response.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{
    alter_user_scram_credentials, create_topics, delete_topics, describe_acls, describe_cluster,
    describe_configs, describe_topic_partitions, elect_leaders, incremental_alter_configs,
};

use super::*;

const BROKER_CONFIG: i8 = 4;
const GROUP_CONFIG: i8 = 32;

#[tokio::test(flavor = "multi_thread")]
async fn admin_requests_check_permissions_as_kafka_does() {
    let secured = Secured::start(1, &[]);
    let rules = [on_cluster(Operation::Create), rule(ResourceType::Topic, "missing", Operation::Describe)];
    let mut client = secured.kafka(0, secured.user("ann", &rules).await).await;

    let new = create_topics::Topic {
        name: "new".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let created = client
        .ask(7, &create_topics::Request { topics: vec![new], ..Default::default() })
        .await
        .topics
        .remove(0);
    assert_eq!((created.error_code, created.configs), (ErrorCode::NONE, Some(Vec::new())));
    assert_eq!(created.topic_config_error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);

    let topic_names = vec!["missing".into(), "secret".into()];
    let results =
        client.ask(5, &delete_topics::Request { topic_names, ..Default::default() }).await.responses;
    let codes = Vec::from_iter(results.iter().map(|result| result.error_code));
    assert_eq!(codes, [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ErrorCode::TOPIC_AUTHORIZATION_FAILED]);

    let denials = [
        (BROKER_CONFIG, ErrorCode::CLUSTER_AUTHORIZATION_FAILED),
        (GROUP_CONFIG, ErrorCode::GROUP_AUTHORIZATION_FAILED),
    ];
    for (resource_type, code) in denials {
        let resources = vec![describe_configs::Resource {
            resource_type,
            resource_name: "1".into(),
            ..Default::default()
        }];
        let request = describe_configs::Request { resources, ..Default::default() };
        assert_eq!(client.ask(4, &request).await.results[0].error_code, code);
        let resources = vec![incremental_alter_configs::Resource {
            resource_type,
            resource_name: "1".into(),
            configs: Vec::new(),
        }];
        let request = incremental_alter_configs::Request { resources, validate_only: false };
        assert_eq!(client.ask(1, &request).await.responses[0].error_code, code);
    }

    // Version 0 has no error for the whole request.
    let topic_partitions = Some(vec![elect_leaders::Topic { topic: TOPIC.into(), partitions: vec![0] }]);
    let response = client.ask(0, &elect_leaders::Request { topic_partitions, ..Default::default() }).await;
    let code = response.replica_election_results[0].partition_result[0].error_code;
    assert_eq!(code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);

    let request =
        describe_cluster::Request { include_cluster_authorized_operations: true, ..Default::default() };
    assert_eq!(client.ask(0, &request).await.cluster_authorized_operations, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn unusual_requests_about_users_get_kafkas_codes() {
    let secured = Secured::start(1, &[]);
    let mut admin = secured.kafka(0, secured.key().client(Role::Operator)).await;
    let password = |mechanism| alter_user_scram_credentials::Upsertion {
        name: "ann".into(),
        mechanism,
        iterations: 4096,
        salt: "salt".into(),
        salted_password: vec![7; 32].into(),
    };
    let cases = [
        (vec![password(1); 2], ErrorCode::DUPLICATE_RESOURCE),
        (vec![password(3)], ErrorCode::UNSUPPORTED_SASL_MECHANISM),
    ];
    for (upsertions, code) in cases {
        let request = alter_user_scram_credentials::Request { upsertions, deletions: Vec::new() };
        assert_eq!(admin.ask(0, &request).await.results[0].error_code, code);
    }
    let by_host_name = describe_acls::Request { host_filter: Some("localhost".into()), ..Default::default() };
    assert_eq!(admin.ask(3, &by_host_name).await.error_code, ErrorCode::NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_of_topics_and_their_cursors_reveal_no_hidden_topic() {
    use describe_topic_partitions::{Cursor, Request, Topic};
    let secured = Secured::start(1, &[]);
    secured.operator().create(&["a", "b-hidden", "c", "d-hidden"]).await.unwrap();
    let rules = ["a", "c"].map(|name| rule(ResourceType::Topic, name, Operation::Describe));
    let mut client = secured.kafka(0, secured.user("ann", &rules).await).await;

    let mut request = Request { response_partition_limit: 1, ..Default::default() };
    for (name, next) in [("a", Some("c")), ("c", None)] {
        let response = client.ask(0, &request).await;
        assert_eq!(Vec::from_iter(response.topics.iter().map(|topic| topic.name.as_deref())), [Some(name)]);
        assert_eq!(response.topics[0].topic_authorized_operations, 1 << Operation::Describe as i32);
        assert_eq!(response.next_cursor.as_ref().map(|cursor| &*cursor.topic_name), next);
        request.cursor = response.next_cursor;
    }
    request.cursor = Some(Cursor { topic_name: "d-hidden".into(), partition_index: 0 });
    assert_eq!(client.ask(0, &request).await.topics, []);

    let topics = ["b-hidden", "b-missing"].map(|name| Topic { name: name.into() }).into();
    let results = client.ask(0, &Request { topics, ..Default::default() }).await.topics;
    assert_eq!(results.len(), 2);
    for result in results {
        assert_eq!(result.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        assert!(result.topic_id.is_nil() && result.partitions.is_empty());
    }
}
