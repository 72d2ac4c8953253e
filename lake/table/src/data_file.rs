//! Writes Parquet files. Each is built in memory and uploaded with one request.

use std::sync::Arc;

use arrow_array::RecordBatch;
use bytes::Bytes;
use iceberg::arrow::schema_to_arrow_schema;
use iceberg::spec::{DataContentType, DataFileBuilder, DataFileFormat, SchemaRef};
use object_store::PutPayload;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::basic::{Compression, ZstdLevel};
use parquet::file::properties::WriterProperties;

use crate::commit::NewFile;
use crate::conform::{Replaced, conform};
use crate::error::Error;
use crate::layout::Partition;
use crate::limits::{ENCODER_BYTES, FILE_BYTES, ROW_GROUP_BYTES, ZSTD_COLUMNS_MAX};
use crate::statistics::describe;
use crate::store::Store;

/// Writes rows to as many files as they need, in one partition of a table.
pub(crate) struct FileWriter {
    store: Store,
    schema: SchemaRef,
    arrow: arrow_schema::SchemaRef,
    content: DataContentType,
    partition: Partition,
    file_bytes: u64,
    open: Option<ArrowWriter<Vec<u8>>>,
    /// The finished row groups of the open file. One growing vector would need twice the memory.
    chunks: Vec<Bytes>,
    files: Vec<NewFile>,
}

impl FileWriter {
    pub(crate) fn new(store: &Store, schema: &SchemaRef, partition: Partition) -> Result<FileWriter, Error> {
        Ok(FileWriter {
            store: store.clone(),
            schema: schema.clone(),
            arrow: Arc::new(schema_to_arrow_schema(schema)?),
            content: DataContentType::Data,
            partition,
            file_bytes: FILE_BYTES,
            open: None,
            chunks: Vec::new(),
            files: Vec::new(),
        })
    }

    pub(crate) fn of_deletes(self) -> FileWriter {
        FileWriter { content: DataContentType::PositionDeletes, ..self }
    }

    /// Puts all rows into one file.
    pub(crate) fn unlimited(self) -> FileWriter {
        FileWriter { file_bytes: u64::MAX, ..self }
    }

    pub(crate) fn arrow_schema(&self) -> &arrow_schema::SchemaRef {
        &self.arrow
    }

    /// Writes rows of this schema or of an earlier one.
    pub(crate) async fn write(&mut self, batch: &RecordBatch) -> Result<(), Error> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let mut writer = self.open.take().map_or_else(|| self.begin(), Ok)?;
        writer.write(&conform(batch, &self.arrow, &Replaced::new())?)?;
        if writer.in_progress_size() >= ROW_GROUP_BYTES || writer.memory_size() >= ENCODER_BYTES {
            writer.flush()?;
            self.take_output(&mut writer);
        }
        if writer.bytes_written() as u64 >= self.file_bytes {
            return self.upload(writer).await;
        }
        self.open = Some(writer);
        // Encoding never waits, and other tasks need the thread too.
        tokio::task::yield_now().await;
        Ok(())
    }

    pub(crate) async fn finish(mut self) -> Result<Vec<NewFile>, Error> {
        if let Some(writer) = self.open.take() {
            self.upload(writer).await?;
        }
        Ok(self.files)
    }

    fn begin(&self) -> Result<ArrowWriter<Vec<u8>>, Error> {
        let is_wide = self.schema.field_id_to_fields().len() > ZSTD_COLUMNS_MAX;
        let mut properties = WriterProperties::builder()
            .set_compression(if is_wide {
                Compression::SNAPPY
            } else {
                Compression::ZSTD(ZstdLevel::default())
            })
            .set_column_dictionary_enabled("_src_offset".into(), false);
        if self.content == DataContentType::PositionDeletes {
            // Readers use the bounds of the paths to find the deletes of a data file.
            properties = properties.set_statistics_truncate_length(None);
        }
        let options =
            ArrowWriterOptions::new().with_properties(properties.build()).with_skip_arrow_metadata(true);
        Ok(ArrowWriter::try_new_with_options(Vec::new(), self.arrow.clone(), options)?)
    }

    fn take_output(&mut self, writer: &mut ArrowWriter<Vec<u8>>) {
        self.chunks.push(std::mem::take(writer.inner_mut()).into_boxed_slice().into());
    }

    async fn upload(&mut self, mut writer: ArrowWriter<Vec<u8>>) -> Result<(), Error> {
        let parquet = writer.finish()?;
        writer.sync().map_err(parquet::errors::ParquetError::from)?;
        self.take_output(&mut writer);
        let content: PutPayload = self.chunks.drain(..).collect();
        let suffix = if self.content == DataContentType::Data { "" } else { "-deletes" };
        let url = self.store.new_data_file(&format!("{suffix}.parquet"));
        let mut file = DataFileBuilder::default();
        file.content(self.content)
            .file_path(url.clone())
            .file_format(DataFileFormat::Parquet)
            .partition(self.partition.values.clone())
            .partition_spec_id(self.partition.spec_id)
            .record_count(parquet.file_metadata().num_rows() as u64)
            .file_size_in_bytes(content.content_length() as u64)
            .split_offsets(Some(
                parquet.row_groups().iter().filter_map(|group| group.file_offset()).collect(),
            ));
        describe(&mut file, &parquet, &self.schema);
        let file = file.build().expect("invariant: all required fields are set");
        self.store.put(&url, content).await?;
        self.files.push(NewFile { partition: self.partition.clone(), file });
        Ok(())
    }
}
