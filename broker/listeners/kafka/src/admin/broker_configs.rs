//! The configuration that a broker reports about itself: tools use it to learn what they are connected to. Requests cannot
//! change it.

use bytestring::ByteString;
use caudal_broker_api::cluster::NodeId;
use caudal_broker_api::topics::{ConfigSource, TOPIC_KEYS};
use caudal_kafka::PRODUCE_FRAME_MAX;

use super::configs::Entry;
use crate::Kafka;
use crate::limits::{GROUP_MEMBERS_MAX, GROUP_METADATA_BYTES_MAX, IDLE_MS, SESSION_MS};

/// The Kafka release that this broker claims to be: some tools only send requests that it supports.
const LIKE_RELEASE: &str = "3.9";

/// Defaults of new topics, by the names that Kafka's brokers use for them.
const OF_TOPICS: &[(&str, &str)] = &[
    ("compression.type", "compression.type"),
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
    let set: [(&'static str, ByteString); 7] = [
        ("advertised.listeners", address.unwrap_or_default().into()),
        ("auto.create.topics.enable", kafka.settings.new_topics.create.to_string().into()),
        ("broker.id", node.to_string().into()),
        ("broker.rack", rack),
        ("log.dirs", kafka.context.data_dir().display().to_string().into()),
        ("node.id", node.to_string().into()),
        ("num.partitions", kafka.settings.new_topics.partitions.to_string().into()),
    ];
    let replication_factor = if kafka.context.brokers_for_replicas() >= 3 { "3" } else { "1" };
    let built_in: [(&'static str, ByteString); 10] = [
        ("connections.max.idle.ms", IDLE_MS.to_string().into()),
        ("default.replication.factor", replication_factor.into()),
        ("delete.topic.enable", "true".into()),
        ("group.max.session.timeout.ms", SESSION_MS.end().to_string().into()),
        ("group.max.size", GROUP_MEMBERS_MAX.to_string().into()),
        ("group.min.session.timeout.ms", SESSION_MS.start().to_string().into()),
        ("inter.broker.protocol.version", LIKE_RELEASE.into()),
        ("offset.metadata.max.bytes", GROUP_METADATA_BYTES_MAX.to_string().into()),
        ("offsets.retention.minutes", (kafka.settings.offset_retention_ms / 60_000).to_string().into()),
        ("socket.request.max.bytes", PRODUCE_FRAME_MAX.to_string().into()),
    ];
    let set = set.into_iter().map(|(name, value)| Entry::of_broker(name, value, ConfigSource::Broker));
    let built_in =
        built_in.into_iter().map(|(name, value)| Entry::of_broker(name, value, ConfigSource::Default));
    let of_topics = OF_TOPICS.iter().filter_map(|(name, key)| {
        let key = TOPIC_KEYS.iter().find(|known| known.name == *key)?;
        let entry = Entry::of_key(key, kafka.settings.topics.resolve(key.name));
        Some(Entry { name, read_only: true, ..entry })
    });
    let mut entries: Vec<Entry> = set.chain(built_in).chain(of_topics).collect();
    entries.sort_by_key(|entry| entry.name);
    entries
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
