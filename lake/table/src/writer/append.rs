//! Writes the rows of an append table.

use arrow_array::RecordBatch;
use caudal_lake_decode::SourceColumn;

use crate::commit::Draft;
use crate::error::Error;
use crate::layout::{Layout, Split};
use crate::table::Table;

/// Adds data files to the draft.
pub(super) async fn write(
    table: &mut Table,
    batches: &[RecordBatch],
    draft: &mut Draft,
) -> Result<(), Error> {
    if table.schema().field_by_id(SourceColumn::Time.id(table.schema())).is_none() {
        return Err(Error::Unsupported {
            url: table.store.url().to_owned(),
            feature: "has no column _src_time",
        });
    }
    let split = Split::new(Layout::of(table, false), table.schema(), batches);
    for layout in split.layouts() {
        layout.ensure(table).await?;
    }
    draft.added.extend(split.write(table, None).await?);
    Ok(())
}
