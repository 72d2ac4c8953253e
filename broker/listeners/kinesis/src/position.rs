//! Resolves the starting position of an iterator or a subscription.

use caudal_broker_api::topics::{Topic, TopicId};
use caudal_proto::v1::list_offsets_item::At;

use crate::error::Result;
use crate::names;
use crate::operations::Call;
use crate::stream::{END, importing, is_imported, no_shard};
use crate::wire::Field;

const TYPES: [&str; 5] =
    ["TRIM_HORIZON", "LATEST", "AT_TIMESTAMP", "AT_SEQUENCE_NUMBER", "AFTER_SEQUENCE_NUMBER"];

#[derive(Debug, Clone, Copy)]
pub(crate) struct Position {
    pub(crate) topic: TopicId,
    pub(crate) shard: u64,
    /// The next offset to read. One before the shard's start stands for that start.
    pub(crate) offset: i64,
    /// The epoch of a checkpoint from the source of an import. The consumer keeps it, because the KCL drops records whose
    /// numbers are below its checkpoint.
    pub(crate) epoch: Option<u64>,
}

pub(crate) async fn resolve(
    call: &Call,
    topic: &Topic,
    [kind, sequence, time]: [Field<'_>; 3],
) -> Result<Position> {
    let (kind, id) = (kind.one_of(&TYPES)?, call.request.get("ShardId").text()?);
    let number = names::shard_number(id).ok_or_else(|| no_shard(topic, id))?;
    let (_, shard) = call.streams.shard(topic.id, number).await?;
    let find = |at| call.streams.offset(topic.id, shard.partition, at);
    let checkpoint = if kind.ends_with("SEQUENCE_NUMBER") { sequence.optional(Field::text)? } else { None };
    let epoch =
        checkpoint.filter(|_| is_imported(topic)).and_then(|text| shard.numbering.foreign_epoch(text));
    let offset = match kind {
        "TRIM_HORIZON" => shard.start,
        "LATEST" => {
            // The records of an open transaction are still to come.
            let end = find(END).await?;
            end.last_stable_offset.unwrap_or(end.offset)
        }
        "AT_TIMESTAMP" => {
            let ms = time
                .optional(Field::time_ms)?
                .ok_or_else(|| time.invalid("is required with AT_TIMESTAMP"))?;
            let found = find(At::TimestampMs(ms.max(0))).await?;
            if found.offset < 0 { found.high_watermark } else { found.offset }
        }
        _ => match checkpoint.and_then(|text| shard.numbering_in(epoch).parse(text)) {
            // After a restore, a checkpoint can lie beyond the end of its closed shard.
            Some(next) if shard.end.is_some() || next <= find(END).await?.offset => {
                next - i64::from(kind == "AT_SEQUENCE_NUMBER")
            }
            Some(_) if topic.config.importing => return Err(importing(topic)),
            _ => {
                return Err(
                    sequence.invalid(&format!("must be a sequence number of {id} in stream {}: if the stream was recreated, delete the consumer's checkpoints", topic.name))
                );
            }
        },
    };
    Ok(Position { topic: topic.id, shard: number, offset: offset.max(0), epoch })
}
