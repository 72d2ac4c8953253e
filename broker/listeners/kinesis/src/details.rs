//! What clients store with a stream: tags, consumers, the capacity mode and metric names. Each has an annotation in JSON.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_api::Boxed;
use caudal_broker_api::budget::{SharedBudget, Usage};
use caudal_broker_api::topics::{Topic, TopicId};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::annotations;
use crate::error::{Kind, Result};
use crate::limits::{ALL_TAGS_BYTES_MAX, CONSUMERS_MAX};
use crate::stream::Streams;

pub(crate) const CONSUMERS: &str = "kinesis.consumers";
pub(crate) const ON_DEMAND: &str = "kinesis.on_demand";
const TAGS: &str = "kinesis.tags";
const CONSUMER_TAGS: &str = "kinesis.consumer_tags";
const METRICS: &str = "kinesis.metrics";

const CONSUMERS_BUDGET: SharedBudget = SharedBudget {
    name: "kinesis_consumers",
    unit: "consumers of a Kinesis stream",
    advice: "registrations beyond the limit are rejected; deregister unused consumers",
};

const TAGS_BUDGET: SharedBudget = SharedBudget {
    name: "kinesis_tag_bytes",
    unit: "bytes for the tags of a Kinesis stream and its consumers",
    advice: "tags beyond the limit are rejected; remove or shorten some",
};

pub(crate) type Map = BTreeMap<String, String>;

pub(crate) struct Details {
    pub(crate) tags: Map,
    /// The creation time of each consumer, in seconds.
    pub(crate) consumers: Map,
    /// By `NAME:CREATED`, because release 0.3.0 leaves the tags behind when it deregisters a consumer.
    pub(crate) consumer_tags: BTreeMap<String, Map>,
    pub(crate) is_on_demand: bool,
    pub(crate) metrics: BTreeSet<String>,
}

impl Details {
    pub(crate) fn of(topic: &Topic) -> Details {
        Details {
            tags: decode(topic, TAGS),
            consumers: consumers(topic),
            consumer_tags: decode(topic, CONSUMER_TAGS),
            is_on_demand: topic.annotations.contains_key(ON_DEMAND),
            metrics: decode(topic, METRICS),
        }
    }

    fn into_annotations(mut self) -> Result<Vec<(&'static str, String)>> {
        let is_registered =
            |(name, created): (&str, &str)| self.consumers.get(name).is_some_and(|it| it == created);
        self.consumer_tags
            .retain(|id, tags| !tags.is_empty() && id.split_once(':').is_some_and(is_registered));
        let (tags, consumer_tags) = (encode(&self.tags), encode(&self.consumer_tags));
        if tags.len() + consumer_tags.len() > ALL_TAGS_BYTES_MAX {
            let why = format!(
                "the tags of a stream and its consumers can have at most {ALL_TAGS_BYTES_MAX} bytes in total"
            );
            return Err(Kind::InvalidArgument.error(why));
        }
        Ok(vec![
            (TAGS, tags),
            (CONSUMERS, encode(&self.consumers)),
            (CONSUMER_TAGS, consumer_tags),
            (ON_DEMAND, encode(&self.is_on_demand)),
            (METRICS, encode(&self.metrics)),
        ])
    }
}

/// [`Details::consumers`] alone, which each poll of a subscription needs.
pub(crate) fn consumers(topic: &Topic) -> Map {
    decode(topic, CONSUMERS)
}

/// Applies `apply` to the latest details, and returns them as they were before. `change` is for the audit trail, where the
/// topic's name follows it.
pub(crate) fn edit<'a>(
    streams: &'a Streams,
    id: TopicId,
    change: Option<&'a str>,
    apply: &'a (dyn Fn(&mut Details) -> Result<()> + Sync),
) -> Boxed<'a, Result<Details>> {
    Box::pin(async move {
        loop {
            let topic = streams.topic_by_id(id).await?;
            let mut details = Details::of(&topic);
            apply(&mut details)?;
            let change = change.map(|change| format!("{change} of topic {:?}", topic.name));
            if annotations::replace(streams, &topic, details.into_annotations()?, change).await? {
                return Ok(Details::of(&topic));
            }
        }
    })
}

/// What the readers of one stream share.
pub(crate) fn usage(topic: &Topic) -> Vec<Usage> {
    let tag_bytes = annotations::get(topic, TAGS).len() + annotations::get(topic, CONSUMER_TAGS).len();
    vec![
        CONSUMERS_BUDGET.usage(consumers(topic).len() as u64, CONSUMERS_MAX as u64),
        TAGS_BUDGET.usage(tag_bytes as u64, ALL_TAGS_BYTES_MAX as u64),
    ]
}

fn decode<T: DeserializeOwned + Default>(topic: &Topic, name: &str) -> T {
    topic.annotations.get(name).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Empty for the default value, which needs no annotation.
pub(crate) fn encode<T: Serialize + Default + PartialEq>(value: &T) -> String {
    serde_json::to_string(value).ok().filter(|_| *value != T::default()).unwrap_or_default()
}
