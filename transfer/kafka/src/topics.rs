//! The source's topics and their configurations.

use std::collections::BTreeMap;

use caudal_kafka::messages::describe_configs;
use uuid::Uuid;

use crate::client::{Client, is_retriable, retry};
use crate::error::{Error, check};
use crate::limits::NAMES_PER_REQUEST;

/// `resource_type` of a topic.
const TOPIC_RESOURCE: i8 = 2;

/// `config_source` of a value that is set on the topic.
const TOPIC_SOURCE: i8 = 1;

/// The source cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// The cluster id.
    pub id: String,
    /// The topics that the user may describe, except internal ones, ordered by name.
    pub topics: Vec<Topic>,
}

/// A topic of the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// The name.
    pub name: String,
    /// The topic id; nil before Kafka 2.8.
    pub id: Uuid,
    /// The number of partitions.
    pub partitions: i32,
    /// The fewest replicas of any partition. A partition has more while it is reassigned.
    pub replication_factor: usize,
}

/// The effective value of a topic setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The name, such as `retention.ms`.
    pub name: String,
    /// The value.
    pub value: String,
    /// Whether the value is set on the topic. Otherwise it is a default of the brokers.
    pub is_override: bool,
}

impl Client {
    /// Reads the current metadata.
    ///
    /// # Errors
    /// No broker responds for a few seconds, or the addresses now belong to another cluster.
    pub async fn cluster(&self) -> Result<Cluster, Error> {
        let routes = retry(|| self.refresh(), is_retriable).await?;
        let topics = routes.topics.iter().filter(|(_, topic)| !topic.is_internal);
        // A topic has no partitions while it is being created.
        let topics = topics.filter_map(|(name, topic)| {
            Some(Topic {
                name: name.clone(),
                id: topic.topic_id,
                partitions: topic.partitions.last()?.partition_index.saturating_add(1),
                replication_factor: topic.partitions.iter().map(|one| one.replica_nodes.len()).min()?,
            })
        });
        Ok(Cluster { id: routes.cluster_id.clone(), topics: topics.collect() })
    }

    /// Reads the settings of each topic, including defaults.
    ///
    /// # Errors
    /// No broker responds for a few seconds. A topic that is missing or not permitted has its own error.
    pub async fn configs(&self, topics: &[String]) -> Result<Vec<Result<Vec<Config>, Error>>, Error> {
        let mut all = Vec::with_capacity(topics.len());
        for names in topics.chunks(NAMES_PER_REQUEST) {
            let resource = |name: &String| describe_configs::Resource {
                resource_type: TOPIC_RESOURCE,
                resource_name: name.as_str().into(),
                configuration_keys: None,
            };
            let resources = names.iter().map(resource).collect();
            let request = describe_configs::Request { resources, ..Default::default() };
            let (_, response) = retry(|| self.call_any(&request), is_retriable).await?;
            let results: BTreeMap<&str, _> =
                response.results.iter().map(|result| (&*result.resource_name, result)).collect();
            all.extend(names.iter().map(|name| configs(name, results.get(name.as_str()).copied())));
        }
        Ok(all)
    }
}

fn configs(topic: &str, result: Option<&describe_configs::ResourceResult>) -> Result<Vec<Config>, Error> {
    let subject = format!("the configuration of {topic}");
    let Some(result) = result else { return Err(Error::Omitted { subject }) };
    check(result.error_code, subject)?;
    let configs = result.configs.iter().filter_map(|config| {
        Some(Config {
            name: config.name.to_string(),
            value: config.value.as_deref()?.to_owned(),
            is_override: config.config_source == TOPIC_SOURCE,
        })
    });
    Ok(configs.collect())
}
