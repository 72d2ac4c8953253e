//! The listener's state in the annotations of a topic, which it changes by compare-and-set.

use std::collections::BTreeMap;

use caudal_broker_api::Boxed;
use caudal_broker_api::topics::{Topic, TopicId, topic_id_bytes};
use caudal_proto::v1;

use crate::error::Result;
use crate::stream::{Streams, updating};

pub(crate) const GENERATIONS: &str = "kinesis.shards";
pub(crate) const TAGS: &str = "kinesis.tags";

/// The creation time of each consumer, in seconds.
pub(crate) const CONSUMERS: &str = "kinesis.consumers";

/// Present if the stream was created in on-demand mode.
pub(crate) const ON_DEMAND: &str = "kinesis.on_demand";

/// Tags and consumers are stored as JSON objects.
pub(crate) type Map = BTreeMap<String, String>;

pub(crate) fn get<'a>(topic: &'a Topic, name: &str) -> &'a str {
    topic.annotations.get(name).map_or("", String::as_str)
}

pub(crate) fn map(topic: &Topic, name: &str) -> Map {
    serde_json::from_str(get(topic, name)).unwrap_or_default()
}

/// An empty value removes an annotation.
pub(crate) fn encode(map: &Map) -> String {
    serde_json::to_string(map).ok().filter(|_| !map.is_empty()).unwrap_or_default()
}

/// Applies `edit` to the latest value. `change` is for the audit trail, where the topic's name follows it.
pub(crate) fn edit_map<'a>(
    streams: &'a Streams,
    id: TopicId,
    name: &'a str,
    change: &'a str,
    edit: &'a (dyn Fn(&mut Map) -> Result<()> + Sync),
) -> Boxed<'a, Result<()>> {
    Box::pin(async move {
        loop {
            let topic = streams.topic_by_id(id).await?;
            let mut map = map(&topic, name);
            edit(&mut map)?;
            let change = format!("{change} of topic {:?}", topic.name);
            if replace(streams, &topic, name, Some(encode(&map)), Some(change)).await? {
                return Ok(());
            }
        }
    })
}

/// Whether the controller has the same value as `topic`.
pub(crate) fn is_latest<'a>(
    streams: &'a Streams,
    topic: &'a Topic,
    name: &'a str,
) -> Boxed<'a, Result<bool>> {
    replace(streams, topic, name, None, None)
}

/// Sets an annotation if it still has the value in `topic`, and returns whether it had. Waits until this broker has caught up.
pub(crate) fn replace<'a>(
    streams: &'a Streams,
    topic: &'a Topic,
    name: &'a str,
    value: Option<String>,
    change: Option<String>,
) -> Boxed<'a, Result<bool>> {
    Box::pin(async move {
        if streams.time_left().is_zero() {
            return Err(updating(topic));
        }
        let (context, before) = (&streams.context, get(topic, name));
        let mut request = v1::AnnotateTopicRequest {
            name: topic.name.to_string(),
            topic_id: topic_id_bytes(topic.id),
            ..Default::default()
        };
        request.expected.insert(name.to_owned(), before.to_owned());
        request.set.extend(value.map(|value| (name.to_owned(), value)));
        let response = context.annotate_for_listener(request, change).await?;
        if response.annotations.get(name).map_or("", String::as_str) != before {
            context
                .wait_for_catalog(&|| {
                    !context.topic_by_id(topic.id).is_ok_and(|now| get(&now, name) == before)
                })
                .await;
        }
        Ok(response.applied)
    })
}
