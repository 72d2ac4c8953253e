//! Requests of administration tools: configurations, new topics and the quorum.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{create_topics, describe_configs, describe_quorum, incremental_alter_configs};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::kafka::client::Client;

pub const TOPIC: i8 = 2;

pub const BROKER: i8 = 4;

/// The configuration of a resource, by key: value and source.
pub async fn configs(
    client: &mut Client<impl AsyncRead + AsyncWrite + Unpin>,
    of_type: i8,
    name: &str,
) -> Vec<(String, String, i8)> {
    let resource = describe_configs::Resource {
        resource_type: of_type,
        resource_name: name.into(),
        configuration_keys: None,
    };
    let request = describe_configs::Request { resources: vec![resource; 3], ..Default::default() };
    let mut told = client.ask(4, &request).await.results;
    assert_eq!((told.len(), told[0].error_code), (1, ErrorCode::NONE), "once, however often it is named");
    let told = told.remove(0).configs.into_iter();
    told.map(|config| (config.name.to_string(), config.value.unwrap().to_string(), config.config_source))
        .collect()
}

pub fn value<'a>(configs: &'a [(String, String, i8)], key: &str) -> (&'a str, i8) {
    let (_, value, source) = configs.iter().find(|(name, ..)| name == key).unwrap();
    (value, *source)
}

/// Sets, deletes, appends or subtracts; what went wrong.
pub async fn alter_some(client: &mut Client, name: &str, changes: &[Change<'_>]) -> ErrorCode {
    alter_some_of(client, (TOPIC, name), changes).await
}

pub async fn alter_some_of(
    client: &mut Client,
    (resource_type, name): (i8, &str),
    changes: &[Change<'_>],
) -> ErrorCode {
    let config = |(operation, name, value): &(i8, &str, Option<&str>)| incremental_alter_configs::Config {
        name: (*name).into(),
        config_operation: *operation,
        value: value.map(Into::into),
    };
    let resource = incremental_alter_configs::Resource {
        resource_type,
        resource_name: name.into(),
        configs: changes.iter().map(config).collect(),
    };
    let request = incremental_alter_configs::Request { resources: vec![resource], validate_only: false };
    client.ask(1, &request).await.responses[0].error_code
}

/// Set, deleted or changed, what, and to what.
pub type Change<'a> = (i8, &'a str, Option<&'a str>);

pub async fn quorum(client: &mut Client) -> describe_quorum::PartitionResult {
    let control = describe_quorum::Topic {
        topic_name: "__cluster_metadata".into(),
        partitions: vec![describe_quorum::Partition { partition_index: 0 }],
    };
    let request = describe_quorum::Request { topics: vec![control] };
    client.ask(2, &request).await.topics.remove(0).partitions.remove(0)
}

pub fn topic(name: &str, replication_factor: i16, configs: &[(&str, &str)]) -> create_topics::Topic {
    let config = |&(name, value): &(&str, &str)| create_topics::Config {
        name: name.into(),
        value: Some(value.into()),
    };
    let configs = configs.iter().map(config).collect();
    create_topics::Topic {
        name: name.into(),
        num_partitions: 1,
        replication_factor,
        configs,
        ..Default::default()
    }
}

pub async fn create(
    client: &mut Client,
    topic: create_topics::Topic,
    validate_only: bool,
) -> create_topics::TopicResult {
    let request = create_topics::Request { topics: vec![topic], validate_only, ..Default::default() };
    client.ask(7, &request).await.topics.remove(0)
}
