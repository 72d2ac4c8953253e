//! Reads a Parquet file, one row group at a time.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::RecordBatch;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use parquet::arrow::arrow_reader::{ArrowReaderOptions, RowSelection};
use parquet::arrow::async_reader::{AsyncFileReader, ParquetRecordBatchStream};
use parquet::arrow::{ParquetRecordBatchStreamBuilder, ProjectionMask};
use parquet::errors::ParquetError;
use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData};

use crate::conform::field_id;
use crate::error::Error;
use crate::limits::{BATCH_ROWS, READ_BATCH_BYTES};
use crate::store::Store;

/// The batches of a file, in the file's own schema.
pub(crate) struct FileReader {
    url: String,
    batches: ParquetRecordBatchStream<Source>,
}

/// The part of a file to read.
#[derive(Default)]
pub(crate) struct Selection<'a> {
    /// The ids of top-level columns; `None` for all.
    pub(crate) columns: Option<&'a [i32]>,
    /// The positions of rows, in ascending order; `None` for all.
    pub(crate) rows: Option<&'a [u32]>,
}

impl FileReader {
    pub(crate) async fn open(
        store: &Store,
        url: &str,
        bytes: u64,
        selection: Selection<'_>,
    ) -> Result<FileReader, Error> {
        let source = Source { store: store.clone(), url: url.to_owned(), bytes };
        let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
        let builder = ParquetRecordBatchStreamBuilder::new_with_options(source, options).await;
        let mut builder = builder.map_err(|error| failure(url, error))?;
        let ids: Option<Vec<i32>> = builder.schema().fields().iter().map(|field| field_id(field)).collect();
        let ids =
            ids.ok_or_else(|| Error::Unsupported { url: url.to_owned(), feature: "has no field ids" })?;
        let is_selected =
            |index: &usize| selection.columns.is_none_or(|columns| columns.contains(&ids[*index]));
        let mask = ProjectionMask::roots(builder.parquet_schema(), (0..ids.len()).filter(is_selected));
        let widest =
            builder.metadata().row_groups().iter().map(|group| row_bytes(group, &mask)).max().unwrap_or(0);
        if let Some(rows) = selection.rows {
            let total = builder.metadata().file_metadata().num_rows() as usize;
            let ranges = rows.iter().map(|&row| row as usize..row as usize + 1);
            builder = builder.with_row_selection(RowSelection::from_consecutive_ranges(ranges, total));
        }
        let batch_rows = (READ_BATCH_BYTES / widest.max(1)).clamp(1, BATCH_ROWS);
        let batches = builder.with_projection(mask).with_batch_size(batch_rows).build();
        Ok(FileReader { url: url.to_owned(), batches: batches.map_err(|error| failure(url, error))? })
    }

    pub(crate) async fn next(&mut self) -> Result<Option<RecordBatch>, Error> {
        self.batches.next().await.transpose().map_err(|error| failure(&self.url, error))
    }
}

/// An estimate of the decoded size of a row.
fn row_bytes(group: &RowGroupMetaData, mask: &ProjectionMask) -> usize {
    let columns = group.columns().iter().enumerate().filter(|(index, _)| mask.leaf_included(*index));
    let bytes = columns.map(|(_, chunk)| {
        chunk.num_values() * 8 + chunk.unencoded_byte_array_data_bytes().unwrap_or(chunk.uncompressed_size())
    });
    (bytes.sum::<i64>() / group.num_rows().max(1)) as usize
}

/// Separates errors of the store, which may be retriable, from invalid content.
fn failure(url: &str, error: ParquetError) -> Error {
    match error {
        ParquetError::External(cause) => {
            cause.downcast().map_or_else(|cause| Error::damaged(url, cause), |error| *error)
        }
        error => Error::damaged(url, error),
    }
}

struct Source {
    store: Store,
    url: String,
    bytes: u64,
}

impl AsyncFileReader for Source {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, ParquetError>> {
        self.get_byte_ranges(vec![range]).map(|ranges| Ok(ranges?.pop().unwrap_or_default())).boxed()
    }

    fn get_byte_ranges(
        &mut self,
        ranges: Vec<Range<u64>>,
    ) -> BoxFuture<'_, Result<Vec<Bytes>, ParquetError>> {
        async move {
            self.store
                .get_ranges(&self.url, &ranges)
                .await
                .map_err(|error| ParquetError::External(error.into()))
        }
        .boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        _: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, Result<Arc<ParquetMetaData>, ParquetError>> {
        let (reader, bytes) = (ParquetMetaDataReader::new().with_prefetch_hint(Some(64 * 1024)), self.bytes);
        async move { reader.load_and_finish(self, bytes).await.map(Arc::new) }.boxed()
    }
}
