//! The source's topics and their configurations.

use std::collections::BTreeMap;

use caudal_kafka::Api;
use caudal_kafka::messages::{api_versions, describe_configs};
use uuid::Uuid;

use crate::client::{Client, is_retriable, retry};
use crate::error::{Error, check};
use crate::limits::NAMES_PER_REQUEST;

/// `resource_type` of a topic.
const TOPIC_RESOURCE: i8 = 2;

/// `resource_type` of a broker.
const BROKER_RESOURCE: i8 = 4;

/// `config_source` of a value that is set on the topic.
const TOPIC_SOURCE: i8 = 1;

/// `config_source` of a value that is not set anywhere.
const DEFAULT_SOURCE: i8 = 5;

/// The value of a broker setting that is set, but that the source does not reveal.
pub const HIDDEN: &str = "(hidden)";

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

    /// Reads the settings of one broker. Kafka hides secrets and the settings of plugins, whose value is then [`HIDDEN`].
    ///
    /// # Errors
    /// The broker does not respond, or the user may not describe the cluster's configuration.
    pub async fn broker_configs(&self) -> Result<Vec<Config>, Error> {
        let routes = self.routes().await?;
        let omitted = || Error::Omitted { subject: "the list of brokers".to_owned() };
        let (id, address) = routes.brokers.first_key_value().ok_or_else(omitted)?;
        let resource = describe_configs::Resource {
            resource_type: BROKER_RESOURCE,
            resource_name: id.to_string().into(),
            configuration_keys: None,
        };
        let request = describe_configs::Request { resources: vec![resource], ..Default::default() };
        let mut response = self.call(address, &request).await?;
        for config in response.results.iter_mut().flat_map(|result| &mut result.configs) {
            if config.config_source != DEFAULT_SOURCE {
                config.value.get_or_insert_with(|| HIDDEN.into());
            }
        }
        configs(&format!("broker {id}"), response.results.first())
    }

    /// Whether the source accepts protocol versions that Kafka 4 has removed.
    ///
    /// # Errors
    /// No broker responds.
    pub async fn accepts_removed_versions(&self) -> Result<bool, Error> {
        let (_, response) = self.call_any(&api_versions::Request::default()).await?;
        // Kafka 4 still announces version 0 of Produce, for the sake of librdkafka.
        Ok(response.api_keys.iter().any(|range| range.api_key == Api::Fetch as i16 && range.min_version < 4))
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
