//! The configuration that a broker reports about itself: tools use it to learn what they are connected to. Requests cannot
//! change it.

use std::collections::BTreeMap;

use bytestring::ByteString;
use caudal_broker_api::cluster::NodeId;
use caudal_broker_api::listener::Config;
use caudal_broker_api::topics::{ConfigSource, TOPIC_KEYS};
use caudal_kafka::PRODUCE_FRAME_MAX;

use super::configs::Entry;
use crate::limits::{
    GROUP_MEMBERS_MAX, GROUP_METADATA_BYTES_MAX, GROUP_SESSION_MS, IDLE_MS, PRODUCER_EXPIRY_MS,
    TRANSACTION_TIMEOUT_MS_MAX,
};
use crate::{Kafka, Settings};

/// The Kafka release that this broker claims to be: some tools only send requests that it supports.
const LIKE_RELEASE: &str = "3.9";

/// Defaults of new topics, by the names that Kafka's brokers use for them.
const OF_TOPICS: &[(&str, &str)] = &[
    ("compression.type", "compression.type"),
    ("log.cleaner.delete.retention.ms", "delete.retention.ms"),
    ("log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms"),
    ("log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms"),
    ("log.cleanup.policy", "cleanup.policy"),
    ("log.message.timestamp.after.max.ms", "message.timestamp.after.max.ms"),
    ("log.message.timestamp.before.max.ms", "message.timestamp.before.max.ms"),
    ("log.message.timestamp.type", "message.timestamp.type"),
    ("log.retention.bytes", "retention.bytes"),
    ("log.retention.ms", "retention.ms"),
    ("log.roll.ms", "segment.ms"),
    ("log.segment.bytes", "segment.bytes"),
    ("message.max.bytes", "max.message.bytes"),
    ("min.insync.replicas", "min.insync.replicas"),
    ("unclean.leader.election.enable", "unclean.leader.election.enable"),
];

/// All entries.
pub(super) fn entries(kafka: &Kafka) -> Vec<Entry> {
    let node = kafka.context.node();
    let rack = kafka.context.rack(NodeId(node)).unwrap_or_default().into();
    let address = kafka.context.kafka_address(NodeId(node), kafka.endpoint);
    let address = address.map(|address| format!("{}://{address}", kafka.context.security_protocol()));
    let set: [(&'static str, ByteString); 5] = [
        ("advertised.listeners", address.unwrap_or_default().into()),
        ("broker.id", node.to_string().into()),
        ("broker.rack", rack),
        ("log.dirs", kafka.context.data_dir().display().to_string().into()),
        ("node.id", node.to_string().into()),
    ];
    let replication_factor = if kafka.context.brokers_for_replicas() >= 3 { "3" } else { "1" };
    let built_in =
        [("default.replication.factor", replication_factor), ("inter.broker.protocol.version", LIKE_RELEASE)];
    let mut entries = client_entries(&kafka.settings);
    entries.extend(set.map(|(name, value)| Entry::of_broker(name, value, ConfigSource::Broker)));
    entries.extend(built_in.map(|(name, value)| Entry::of_broker(name, value.into(), ConfigSource::Default)));
    entries.sort_by_key(|entry| entry.name);
    entries
}

/// The settings and limits that clients notice, by Kafka's names. `caudal migrate` compares them with those of its source.
pub fn client_settings(config: &Config) -> BTreeMap<String, String> {
    let entries = client_entries(&Settings::new(config));
    entries.into_iter().map(|entry| (entry.name.to_owned(), entry.value.to_string())).collect()
}

fn client_entries(settings: &Settings) -> Vec<Entry> {
    let set = [
        ("auto.create.topics.enable", settings.new_topics.create.to_string()),
        ("group.consumer.session.timeout.ms", settings.consumer_session_timeout_ms.to_string()),
        ("group.initial.rebalance.delay.ms", settings.initial_rebalance_delay_ms.to_string()),
        ("num.partitions", settings.new_topics.partitions.to_string()),
    ];
    let built_in = [
        ("connections.max.idle.ms", IDLE_MS.to_string()),
        ("delete.topic.enable", "true".to_owned()),
        ("group.max.session.timeout.ms", GROUP_SESSION_MS.end().to_string()),
        ("group.max.size", GROUP_MEMBERS_MAX.to_string()),
        ("group.min.session.timeout.ms", GROUP_SESSION_MS.start().to_string()),
        ("offset.metadata.max.bytes", GROUP_METADATA_BYTES_MAX.to_string()),
        (
            "offsets.retention.minutes",
            settings.offset_retention_ms.map_or(i32::MAX.into(), |ms| ms / 60_000).to_string(),
        ),
        ("producer.id.expiration.ms", PRODUCER_EXPIRY_MS.to_string()),
        ("socket.request.max.bytes", PRODUCE_FRAME_MAX.to_string()),
        ("transaction.max.timeout.ms", TRANSACTION_TIMEOUT_MS_MAX.to_string()),
        ("transactional.id.expiration.ms", settings.transactional_id_retention_ms.to_string()),
    ];
    let set = set.into_iter().map(|(name, value)| Entry::of_broker(name, value.into(), ConfigSource::Broker));
    let built_in =
        built_in.into_iter().map(|(name, value)| Entry::of_broker(name, value.into(), ConfigSource::Default));
    let of_topics = OF_TOPICS.iter().filter_map(|(name, key)| {
        let key = TOPIC_KEYS.iter().find(|known| known.name == *key)?;
        let entry = Entry::of_key(key, settings.topics.resolve(key.name));
        Some(Entry { name, read_only: true, ..entry })
    });
    set.chain(built_in).chain(of_topics).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_of_topics_is_that_of_a_key() {
        for (name, key) in OF_TOPICS {
            assert!(TOPIC_KEYS.iter().any(|known| known.name == *key), "{name}");
        }
    }
}
