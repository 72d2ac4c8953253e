//! The tags of a stream.

use crate::annotations::{self, Map, TAGS};
use crate::error::{Kind, Result};
use crate::limits::{TAG_KEY_CHARS, TAG_VALUE_CHARS, TAGS_BYTES_MAX, TAGS_MAX};
use crate::operations::{Call, Reply};
use crate::wire::{Field, ITEM};

/// Adds the tags of a request, within the limits.
pub(crate) fn insert(tags: &mut Map, new: Field<'_>) -> Result<()> {
    for (key, value) in new.members()? {
        tags.insert(
            key.text_within(TAG_KEY_CHARS)?.to_owned(),
            value.text_within(TAG_VALUE_CHARS)?.to_owned(),
        );
    }
    if tags.len() > TAGS_MAX || annotations::encode(tags).len() > TAGS_BYTES_MAX {
        let why = format!("a stream can have at most {TAGS_MAX} tags, with {TAGS_BYTES_MAX} bytes in total");
        return Err(Kind::InvalidArgument.error(why));
    }
    Ok(())
}

pub(crate) async fn add(call: Call) -> Result<Reply> {
    let add = |tags: &mut Map| insert(tags, call.request.get("Tags"));
    annotations::edit_map(&call.streams, call.topic().await?.id, TAGS, "set tags", &add).await?;
    Ok(call.writer().into())
}

pub(crate) async fn remove(call: Call) -> Result<Reply> {
    let remove = |tags: &mut Map| {
        for key in call.request.get("TagKeys").items()? {
            tags.remove(key.text()?);
        }
        Ok(())
    };
    annotations::edit_map(&call.streams, call.topic().await?.id, TAGS, "removed tags", &remove).await?;
    Ok(call.writer().into())
}

pub(crate) async fn list(call: Call) -> Result<Reply> {
    let (topic, limit) = (call.topic().await?, call.limit("Limit", TAGS_MAX)?);
    let after = call.request.get("ExclusiveStartTagKey").optional(Field::text)?.unwrap_or_default();
    let mut rest = annotations::map(&topic, TAGS).into_iter().filter(|(key, _)| key.as_str() > after);
    let mut out = call.writer();
    out.list("Tags");
    for (key, value) in rest.by_ref().take(limit) {
        out.object(ITEM).text("Key", &key).text("Value", &value).end();
    }
    out.end().flag("HasMoreTags", rest.next().is_some());
    Ok(out.into())
}
