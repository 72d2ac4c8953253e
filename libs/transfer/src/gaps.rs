//! Finds the end of a gap in a partition's offsets.
//!
//! Outside tools compute consumer lag by subtracting offsets, so a group that has read everything before a gap is moved past it.

use caudal_client::administration::storage::TopicExport;
use caudal_proto::batch::Header;

/// An offset from which a consumer receives the same records as from `offset`: the end of a gap that begins there, if any.
pub(crate) async fn skip(
    export: &TopicExport,
    partition: i32,
    mut offset: i64,
) -> Result<i64, caudal_client::Error> {
    loop {
        let read = export.read(partition, offset, 1).await?;
        if let Some(batch) = read.batches.first() {
            return Ok(Header::parse(batch).map_or(offset, |header| header.base_offset.max(offset)));
        }
        let next = read.next_offset.max(read.log_start);
        if next <= offset {
            return Ok(offset);
        }
        offset = next;
    }
}
