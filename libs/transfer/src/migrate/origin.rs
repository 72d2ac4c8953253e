//! The value of `import.source` on a migrated topic: `kafka:CLUSTER:TOPIC:STARTED`.

use std::fmt;

use caudal_transfer_kafka::Uuid;

/// Where a topic is copied from, and since when.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Origin {
    pub(super) cluster: String,
    /// Nil before Kafka 2.8.
    pub(super) topic: Uuid,
    /// When the copy was created, in milliseconds since the epoch.
    pub(super) started_ms: i64,
}

impl Origin {
    /// `None` if the topic is imported by something else, such as a restore.
    pub(super) fn parse(value: &str) -> Option<Origin> {
        let (rest, started_ms) = value.strip_prefix("kafka:")?.rsplit_once(':')?;
        let (cluster, topic) = rest.rsplit_once(':')?;
        Some(Origin {
            cluster: cluster.to_owned(),
            topic: topic.parse().ok()?,
            started_ms: started_ms.parse().ok()?,
        })
    }

    /// Whether the source's topic may be the one that was copied. An upgrade of the source gives ids to existing topics.
    pub(super) fn has_topic(&self, id: Uuid) -> bool {
        self.topic == id || self.topic.is_nil() || id.is_nil()
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "kafka:{}:{}:{}", self.cluster, self.topic, self.started_ms)
    }
}

#[test]
fn an_origin_is_read_as_it_was_written_and_other_values_are_not() {
    for cluster in ["", "MkU3OEVBNTcwNTJENDM2Qk", "redpanda.a:b"] {
        let origin = Origin { cluster: cluster.to_owned(), topic: Uuid::from_u128(7), started_ms: 5 };
        let text = origin.to_string();
        assert_eq!(Origin::parse(&text), Some(origin));
        assert!((0..text.len()).all(|end| Origin::parse(&text[..end]).is_none()), "{text}");
        assert_eq!(Origin::parse(&text.replace("kafka", "backup")), None);
    }
}
