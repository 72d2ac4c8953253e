//! The tags of streams and consumers.

use std::sync::Arc;

use caudal_broker_api::topics::Topic;

use crate::consumers::{self, Consumer};
use crate::details::{self, Details, Map};
use crate::error::{Kind, Result};
use crate::limits::{CONSUMER_TAGS_BYTES_MAX, TAG_KEY_CHARS, TAG_VALUE_CHARS, TAGS_BYTES_MAX, TAGS_MAX};
use crate::names;
use crate::operations::{Call, Reply};
use crate::wire::{Field, ITEM};

/// Adds the tags of a request, within the limits.
pub(crate) fn insert(tags: &mut Map, new: Field<'_>, bytes_max: usize) -> Result<()> {
    for (key, value) in new.members()? {
        tags.insert(
            key.text_within(TAG_KEY_CHARS)?.to_owned(),
            value.text_within(TAG_VALUE_CHARS)?.to_owned(),
        );
    }
    if tags.len() > TAGS_MAX || details::encode(tags).len() > bytes_max {
        let why = format!("this resource can have at most {TAGS_MAX} tags, with {bytes_max} bytes in total");
        return Err(Kind::InvalidArgument.error(why));
    }
    Ok(())
}

pub(crate) async fn add(call: Call) -> Result<Reply> {
    let resource = Resource::find(&call).await?;
    let bytes_max = if resource.consumer.is_some() { CONSUMER_TAGS_BYTES_MAX } else { TAGS_BYTES_MAX };
    let add = |all: &mut Details| insert(resource.tags(all)?, call.request.get("Tags"), bytes_max);
    details::edit(&call.streams, resource.topic.id, Some(&resource.audited("set tags")), &add).await?;
    Ok(call.writer().into())
}

pub(crate) async fn remove(call: Call) -> Result<Reply> {
    let resource = Resource::find(&call).await?;
    let remove = |all: &mut Details| {
        let tags = resource.tags(all)?;
        for key in call.request.get("TagKeys").items()? {
            tags.remove(key.text()?);
        }
        Ok(())
    };
    details::edit(&call.streams, resource.topic.id, Some(&resource.audited("removed tags")), &remove).await?;
    Ok(call.writer().into())
}

pub(crate) async fn list(call: Call) -> Result<Reply> {
    let (resource, limit) = (Resource::find(&call).await?, call.limit("Limit", TAGS_MAX)?);
    let after = call.request.get("ExclusiveStartTagKey").optional(Field::text)?.unwrap_or_default();
    let mut all = Details::of(&resource.topic);
    let mut rest = resource.tags(&mut all)?.iter().filter(|(key, _)| key.as_str() > after);
    let mut out = call.writer();
    out.list("Tags");
    for (key, value) in rest.by_ref().take(limit) {
        out.object(ITEM).text("Key", key).text("Value", value).end();
    }
    out.end().flag("HasMoreTags", rest.next().is_some());
    Ok(out.into())
}

/// A stream, or one of its consumers.
struct Resource {
    topic: Arc<Topic>,
    consumer: Option<Consumer>,
}

impl Resource {
    async fn find(call: &Call) -> Result<Resource> {
        if call.request.get("ResourceARN").optional(Field::text)?.and_then(names::consumer).is_none() {
            return Ok(Resource { topic: call.topic().await?, consumer: None });
        }
        let (topic, consumer) = consumers::find(call, "ResourceARN").await?;
        Ok(Resource { topic, consumer: Some(consumer) })
    }

    fn tags<'a>(&self, all: &'a mut Details) -> Result<&'a mut Map> {
        let Some(consumer) = &self.consumer else { return Ok(&mut all.tags) };
        consumer.check_among(&self.topic, &all.consumers)?;
        Ok(consumer.tags(all))
    }

    fn audited(&self, change: &str) -> String {
        match &self.consumer {
            Some(consumer) => format!("{change} of Kinesis consumer {:?}", consumer.name),
            None => change.to_owned(),
        }
    }
}
