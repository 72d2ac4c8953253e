//! What to use instead of the common settings of a Kafka broker.

use caudal_broker_state::removed_by_kafka;

/// Kafka's settings and their counterparts. A name that ends in a dot is a prefix; the first match wins.
const REPLACED: &[(&str, &str)] = &[
    ("log.dir", "data.dir"),
    ("log.dirs", "data.dir"),
    ("metadata.log.dir", "data.dir"),
    ("listeners", "kafka.listen"),
    ("advertised.listeners", "kafka.advertise"),
    ("controller.listener.names", "peer.listen"),
    ("control.plane.listener.name", "peer.listen"),
    ("inter.broker.listener.name", "peer.listen"),
    ("controller.quorum.", "cluster.seeds"),
    ("zookeeper.", "cluster.seeds"),
    ("broker.rack", "node.rack"),
    ("replica.selector.class", "kafka.follower_fetching"),
    ("offsets.retention.minutes", "offset_retention"),
    ("transactional.id.expiration.ms", "transactional_id_retention"),
    ("num.partitions", "kafka.partitions"),
    ("auto.create.topics.enable", "kafka.auto_create_topics"),
    ("group.initial.rebalance.delay.ms", "kafka.initial_rebalance_delay_ms"),
    ("group.consumer.session.timeout.ms", "kafka.consumer_session_timeout_ms"),
    ("num.io.threads", "shards"),
    ("num.network.threads", "shards"),
    ("log.retention.bytes", "topic.retention.bytes"),
    ("log.retention.", "topic.retention.ms"),
    ("log.segment.bytes", "topic.segment.bytes"),
    ("log.roll.", "topic.segment.ms"),
    ("log.flush.", "topic.durability"),
    ("log.cleanup.policy", "topic.cleanup.policy"),
    ("log.message.timestamp.type", "topic.message.timestamp.type"),
    ("message.max.bytes", "topic.max.message.bytes"),
    ("remote.log.", "remote.url"),
    ("rsm.config.", "remote.options"),
    ("ssl.keystore.", "tls.certificate"),
    ("ssl.truststore.", "tls.client_authority"),
    ("ssl.principal.mapping.rules", "tls.user_rules"),
    ("ssl.client.auth", "tls.client_authority"),
    ("sasl.oauthbearer.jwks.endpoint.url", "oidc.keys_url"),
    ("sasl.oauthbearer.expected.issuer", "oidc.issuer"),
    ("sasl.oauthbearer.expected.audience", "oidc.audience"),
    ("sasl.enabled.mechanisms", "security.key"),
    ("listener.security.protocol.map", "security.key"),
    ("authorizer.class.name", "security.key"),
];

const AUTOMATIC_ID: &str = "remove it, because the cluster assigns node ids automatically";

const NO_JMX: &str = "remove it, because metrics are served to Prometheus at http.listen";

const ANY_SESSION_TIMEOUT: &str =
    "remove it, because session timeouts from 1 second to 30 minutes are accepted";

/// Kafka's settings that have no counterpart.
const UNNEEDED: &[(&str, &str)] = &[
    ("broker.id", AUTOMATIC_ID),
    ("node.id", AUTOMATIC_ID),
    ("broker.id.generation.enable", AUTOMATIC_ID),
    ("reserved.broker.max.id", AUTOMATIC_ID),
    ("inter.broker.protocol.version", "remove it, because `caudal cluster upgrade` activates new formats"),
    ("offsets.commit.required.acks", "remove it, because offsets are always committed on a majority"),
    ("auto.include.jmx.reporter", NO_JMX),
    ("metrics.jmx.", NO_JMX),
    ("password.encoder.", "remove it, because Caudal stores only hashes of passwords"),
    ("delegation.token.", "remove it, because delegation tokens are not supported"),
    ("group.min.session.timeout.ms", ANY_SESSION_TIMEOUT),
    ("group.max.session.timeout.ms", ANY_SESSION_TIMEOUT),
    (
        "group.consumer.heartbeat.interval.ms",
        "remove it, because the interval follows from kafka.consumer_session_timeout_ms",
    ),
    ("process.roles", "remove it, because the brokers elect the controller among themselves"),
    ("default.replication.factor", "remove it, and set the replication factor when you create a topic"),
    ("offsets.topic.", "remove it, because the broker manages its internal topics"),
    ("transaction.", "remove it, because transactions need no broker settings"),
];

/// What to do instead of setting `key`, if it is one of Kafka's broker settings.
pub(super) fn hint(key: &str) -> Option<String> {
    let find = |table: &[(&str, &'static str)]| {
        let matches = |name: &str| key == name || (name.ends_with('.') && key.starts_with(name));
        table.iter().find(|(name, _)| matches(name)).map(|(_, text)| *text)
    };
    let advice = || find(UNNEEDED).or_else(|| removed_by_kafka(key.strip_prefix("log.")?)).map(str::to_owned);
    find(REPLACED).map(|ours| format!("use {ours} instead")).or_else(advice)
}

#[cfg(test)]
mod tests {
    use caudal_broker_state::TOPIC_KEYS;

    use super::super::keys;
    use super::super::{Config, TOPIC};
    use super::*;

    #[test]
    fn a_kafka_broker_setting_gets_a_hint() {
        for (key, hint) in [
            ("log.dirs", "use data.dir instead"),
            ("listeners", "use kafka.listen instead"),
            ("advertised.listeners", "use kafka.advertise instead"),
            ("log.retention.hours", "use topic.retention.ms instead"),
            ("log.retention.bytes", "use topic.retention.bytes instead"),
            ("zookeeper.connect", "use cluster.seeds instead"),
            ("broker.id", AUTOMATIC_ID),
            (
                "log.message.format.version",
                "omit it, because records are always stored and served in format v2",
            ),
        ] {
            let expected = format!("{key:?} is a Kafka broker setting that Caudal does not have: {hint}");
            let from_flag = Config::parse(None, &[format!("{key}=x")]);
            let from_file = Config::parse(Some(&format!("{key} = \"x\"")), &[]);
            assert_eq!(from_flag.unwrap_err().to_string(), expected);
            assert_eq!(from_file.unwrap_err().to_string(), expected);
        }
    }

    #[test]
    fn every_hint_names_an_existing_setting() {
        for (_, ours) in REPLACED {
            let exists = match ours.strip_prefix(TOPIC) {
                Some(name) => TOPIC_KEYS.iter().any(|key| key.name == name),
                None => keys::all().any(|key| key.name == *ours),
            };
            assert!(exists, "{ours}");
        }
    }
}
