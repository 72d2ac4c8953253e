//! The error table, which receives the records that cannot be decoded.
//!
//! Two tables cannot be committed atomically. So dead letters are first staged in a file that the commit of the main table names.
//! Any writer then copies that file to the error table, whose only offset counts the main table's sequence numbers.

mod retried;

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;
use std::sync::{Arc, LazyLock};

use arrow_array::{
    ArrayRef, Int32Array, Int64Array, LargeBinaryArray, ListArray, RecordBatch, StringArray, StructArray,
    TimestampMicrosecondArray,
};
use arrow_buffer::OffsetBuffer;
use arrow_schema::DataType;
use caudal_client::Record;
use iceberg::arrow::schema_to_arrow_schema;
use iceberg::spec::{ListType, NestedField, PrimitiveType, Schema, SchemaRef, StructType, Type};
use serde::{Deserialize, Serialize};

use crate::commit::{Draft, NewFile, Update};
use crate::conform::{Replaced, conform};
use crate::data_file::FileWriter;
use crate::error::Error;
use crate::lake::Lake;
use crate::layout::{Layout, Partition};
use crate::reader::{FileReader, Selection};
use crate::store::found;
use crate::table::{NewTable, Table};
use crate::version::Progress;
pub(crate) use retried::{retried, retried_property};

/// The property of the main table that lists the staged files.
const STAGED: &str = "caudal.dead-letters";
/// The subdirectory of the main table for staged files.
pub(crate) const STAGING: &str = "dead-letters";
/// The years 1 to 9999, which all engines can read.
const READABLE_MS: RangeInclusive<i64> = -62_135_596_800_000..=253_402_300_799_999;

static SCHEMA: LazyLock<SchemaRef> = LazyLock::new(|| {
    let header = StructType::new(vec![
        NestedField::optional(9, "key", PrimitiveType::Binary.into()).into(),
        NestedField::optional(10, "value", PrimitiveType::Binary.into()).into(),
    ]);
    let headers = ListType::new(NestedField::list_element(8, Type::Struct(header), false).into());
    let columns = [
        NestedField::required(1, "_src_partition", PrimitiveType::Int.into()),
        NestedField::required(2, "_src_offset", PrimitiveType::Long.into()),
        NestedField::required(3, "_src_time", PrimitiveType::Timestamptz.into()),
        NestedField::optional(4, "key", PrimitiveType::Binary.into()),
        NestedField::optional(5, "value", PrimitiveType::Binary.into()),
        NestedField::optional(6, "headers", Type::List(headers)),
        NestedField::required(7, "reason", PrimitiveType::String.into()),
    ];
    Arc::new(
        Schema::builder()
            .with_fields(columns.map(Arc::new))
            .build()
            .expect("invariant: names and ids are unique"),
    )
});

/// The name of a table's error table.
pub fn errors_table(table: &str) -> String {
    format!("{table}_errors")
}

/// A file of dead letters that a commit of the main table has named.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Staged {
    sequence_number: i64,
    pub(crate) url: String,
    bytes: u64,
}

impl Staged {
    /// For the next commit of the main table.
    fn new(main: &Table, new: &NewFile) -> Staged {
        Staged {
            sequence_number: main.metadata().next_sequence_number(),
            url: new.file.file_path().to_owned(),
            bytes: new.file.file_size_in_bytes(),
        }
    }
}

pub(crate) fn staged(main: &Table) -> Result<Vec<Staged>, Error> {
    main.version.property(STAGED)
}

/// Writes dead letters to the main table's directory.
pub(crate) async fn stage(main: &Table, batches: Vec<RecordBatch>) -> Result<Vec<NewFile>, Error> {
    let mut writer =
        FileWriter::new(&main.store.child(STAGING), &SCHEMA, Partition::new(0, None))?.unlimited();
    for batch in batches {
        writer.write(&batch).await?;
    }
    writer.finish().await
}

/// The error table of one table.
pub(crate) struct ErrorTable {
    pub(crate) table: Table,
}

impl ErrorTable {
    pub(crate) async fn open(lake: &Lake, main: &str) -> Result<ErrorTable, Error> {
        let new = NewTable {
            schema: SCHEMA.as_ref().clone(),
            layout: Layout::Unpartitioned,
            progress: Progress::default(),
            content: format!("the dead letters of table {main}"),
            properties: HashMap::new(),
        };
        Ok(ErrorTable { table: Table::open(lake.table(&errors_table(main))?, new).await? })
    }

    /// The staged files that are not known to be in the error table.
    fn undelivered(&self, main: &Table) -> Result<Vec<Staged>, Error> {
        // A main table that was deleted and created again counts from the beginning.
        let is_same = self.table.progress.topic_id == main.metadata().uuid().to_string();
        let delivered = if is_same { self.table.progress.offset(0) } else { 0 };
        Ok(staged(main)?.into_iter().filter(|file| file.sequence_number > delivered).collect())
    }

    /// The property for the next commit of the main table, which adds the file `new`.
    pub(crate) fn property(&self, main: &Table, new: Option<&NewFile>) -> Result<(String, String), Error> {
        let mut files = self.undelivered(main)?;
        files.extend(new.map(|new| Staged::new(main, new)));
        Ok((STAGED.to_owned(), serde_json::to_string(&files)?))
    }

    /// Appends the staged files that no writer has appended yet, and deletes the records that a retry has loaded.
    pub(crate) async fn deliver(&mut self, main: &Table) -> Result<(), Error> {
        while let Some(file) = self.undelivered(main)?.into_iter().next() {
            let before = self.table.progress.clone();
            let mut draft = Draft::new(&self.table)?;
            let copy = found(self.copy(main, &file).await)?;
            let is_missing = copy.is_none();
            draft.added = copy.unwrap_or_default();
            let offsets = BTreeMap::from([(0, file.sequence_number)]);
            let after = Progress { topic_id: main.metadata().uuid().to_string(), offsets, rewrites: 0 };
            self.table.refresh().await?;
            loop {
                if self.table.progress != before || !draft.is_valid(&self.table)? {
                    draft.discard(&self.table).await;
                    break;
                }
                if draft.try_commit(&mut self.table, Update::new(after.clone())).await? {
                    if is_missing {
                        tracing::warn!(
                            "the dead letters in {} were deleted, and are not in the error table",
                            file.url
                        );
                    }
                    main.store.discard(vec![file.url]).await;
                    break;
                }
            }
        }
        self.delete_retried(main).await
    }

    async fn copy(&mut self, main: &Table, file: &Staged) -> Result<Vec<NewFile>, Error> {
        let mut reader = FileReader::open(&main.store, &file.url, file.bytes, Selection::default()).await?;
        let partition = Partition::new(Layout::Unpartitioned.ensure(&mut self.table).await?, None);
        let mut writer = FileWriter::new(&self.table.store, self.table.schema(), partition)?;
        let staged_ids = ids_in(&SCHEMA, self.table.schema());
        while let Some(batch) = reader.next().await? {
            writer.write(&conform(&batch, writer.arrow_schema(), &staged_ids)?).await?;
        }
        writer.finish().await
    }
}

/// For each field id of `schema`, that of the field with the same name in `other`. A catalog assigns the ids of an error table,
/// but staged files have those of [`SCHEMA`].
fn ids_in(other: &Schema, schema: &Schema) -> Replaced {
    let names = schema.field_id_to_name_map().iter();
    names.filter_map(|(&id, name)| Some((id, other.field_id_by_name(name)?))).collect()
}

/// For each field id of [`errors_schema`], that in an error table.
pub(crate) fn stored_ids(errors: &Table) -> Replaced {
    ids_in(errors.schema(), &SCHEMA)
}

pub(crate) fn errors_schema() -> Result<arrow_schema::SchemaRef, Error> {
    Ok(Arc::new(schema_to_arrow_schema(&SCHEMA)?))
}

pub(crate) fn stored_time_ms(record: &Record) -> i64 {
    record.timestamp_ms.clamp(*READABLE_MS.start(), *READABLE_MS.end())
}

/// The rows of the error table for these records and reasons.
pub(crate) fn to_batch<'a>(
    letters: impl Iterator<Item = (&'a Record, &'a str)> + Clone,
) -> Result<RecordBatch, Error> {
    let schema = errors_schema()?;
    let records = || letters.clone().map(|(record, _)| record);
    let headers = || records().flat_map(|record| &record.headers);
    let DataType::List(element) = schema.field(5).data_type() else {
        unreachable!("invariant: headers are a list")
    };
    let DataType::Struct(header) = element.data_type() else {
        unreachable!("invariant: a header is a struct")
    };
    let pairs: Vec<ArrayRef> = vec![
        Arc::new(headers().map(|header| Some(&header.key)).collect::<LargeBinaryArray>()),
        Arc::new(headers().map(|header| header.value.as_ref()).collect::<LargeBinaryArray>()),
    ];
    let pairs = Arc::new(StructArray::try_new(header.clone(), pairs, None)?);
    let lengths = OffsetBuffer::from_lengths(records().map(|record| record.headers.len()));
    let times = records().map(|record| stored_time_ms(record) * 1000);
    let columns: Vec<ArrayRef> = vec![
        Arc::new(Int32Array::from_iter_values(records().map(|record| record.partition))),
        Arc::new(Int64Array::from_iter_values(records().map(|record| record.offset))),
        Arc::new(TimestampMicrosecondArray::from_iter_values(times).with_timezone_utc()),
        Arc::new(records().map(|record| record.key.as_ref()).collect::<LargeBinaryArray>()),
        Arc::new(records().map(|record| record.value.as_ref()).collect::<LargeBinaryArray>()),
        Arc::new(ListArray::try_new(element.clone(), lengths, pairs, None)?),
        Arc::new(StringArray::from_iter_values(letters.clone().map(|(_, reason)| reason))),
    ];
    Ok(RecordBatch::try_new(schema, columns)?)
}
