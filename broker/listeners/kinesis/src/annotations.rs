//! The listener's state in the annotations of a topic, which it changes by compare-and-set.

use caudal_broker_api::Boxed;
use caudal_broker_api::topics::{Topic, topic_id_bytes};
use caudal_proto::v1;

use crate::error::Result;
use crate::stream::{Streams, updating};

pub(crate) const GENERATIONS: &str = "kinesis.shards";

pub(crate) fn get<'a>(topic: &'a Topic, name: &str) -> &'a str {
    topic.annotations.get(name).map_or("", String::as_str)
}

/// Whether the controller has the same value as `topic`.
pub(crate) fn is_latest<'a>(
    streams: &'a Streams,
    topic: &'a Topic,
    name: &'a str,
) -> Boxed<'a, Result<bool>> {
    replace(streams, topic, vec![(name, get(topic, name).to_owned())], None)
}

/// Sets annotations if all still have the values in `topic`, and returns whether they had. Waits until this broker has caught up.
/// An empty value removes an annotation.
pub(crate) fn replace<'a>(
    streams: &'a Streams,
    topic: &'a Topic,
    values: Vec<(&'a str, String)>,
    change: Option<String>,
) -> Boxed<'a, Result<bool>> {
    Box::pin(async move {
        if streams.time_left().is_zero() {
            return Err(updating(topic));
        }
        let (context, mut names) = (&streams.context, Vec::new());
        let mut request = v1::AnnotateTopicRequest {
            name: topic.name.to_string(),
            topic_id: topic_id_bytes(topic.id),
            ..Default::default()
        };
        for (name, value) in values {
            names.push(name);
            request.expected.insert(name.to_owned(), get(topic, name).to_owned());
            request.set.extend((value != get(topic, name)).then(|| (name.to_owned(), value)));
        }
        let response = context.annotate_for_listener(request, change).await?;
        if names
            .iter()
            .any(|name| response.annotations.get(*name).map_or("", String::as_str) != get(topic, name))
        {
            let is_outdated = |now: &Topic| names.iter().all(|name| get(now, name) == get(topic, name));
            context
                .wait_for_catalog(&|| !context.topic_by_id(topic.id).is_ok_and(|now| is_outdated(&now)))
                .await;
        }
        Ok(response.applied)
    })
}
