//! Position deletes. Files never change, so a cache by URL is never out of date.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Arc, LazyLock};

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use iceberg::arrow::schema_to_arrow_schema;
use iceberg::metadata_columns::{delete_file_path_field, delete_file_pos_field};
use iceberg::spec::{DataContentType, Schema, SchemaRef};

use crate::commit::NewFile;
use crate::conform::{Replaced, conform};
use crate::data_file::FileWriter;
use crate::error::Error;
use crate::layout::Partition;
use crate::limits::BATCH_ROWS;
use crate::manifests::LiveFile;
use crate::reader::{FileReader, Selection};
use crate::store::Store;
use crate::table::Table;

static SCHEMA: LazyLock<SchemaRef> = LazyLock::new(|| {
    let fields = [delete_file_path_field().clone(), delete_file_pos_field().clone()];
    Arc::new(
        Schema::builder()
            .with_fields(fields)
            .build()
            .expect("invariant: the schema of delete files is valid"),
    )
});

/// The deleted rows of each data file.
pub(crate) type Positions = BTreeMap<String, Vec<u32>>;

/// The content of delete files.
#[derive(Default)]
pub(crate) struct DeleteCache {
    files: HashMap<String, Arc<Positions>>,
}

/// Some delete files, with their content. Each list of rows is sorted.
#[derive(Default)]
pub(crate) struct Deletes {
    pub(crate) files: Vec<(LiveFile, Arc<Positions>)>,
}

impl DeleteCache {
    /// The position deletes in a partition of the table.
    pub(crate) async fn load(&mut self, table: &Table, partition: &Partition) -> Result<Deletes, Error> {
        let mut deletes = Deletes::default();
        let is_wanted = |file: &&LiveFile| {
            file.content == DataContentType::PositionDeletes && file.partition == *partition
        };
        for file in table.files().filter(is_wanted).cloned().collect::<Vec<_>>() {
            if !self.files.contains_key(&file.url) {
                self.files
                    .insert(file.url.clone(), Arc::new(read(&table.store, &file.url, file.bytes).await?));
            }
            let positions = self.files[&file.url].clone();
            deletes.files.push((file, positions));
        }
        Ok(deletes)
    }

    pub(crate) fn retain(&mut self, urls: &HashSet<&str>) {
        self.files.retain(|url, _| urls.contains(url.as_str()));
    }
}

impl Deletes {
    /// The lists of deleted rows for one data file.
    pub(crate) fn lists(&self, url: &str) -> Vec<&[u32]> {
        self.files.iter().filter_map(|(_, positions)| positions.get(url).map(Vec::as_slice)).collect()
    }

    pub(crate) fn count(&self, url: &str) -> u64 {
        self.lists(url).iter().map(|rows| rows.len() as u64).sum()
    }
}

pub(crate) async fn read(store: &Store, file_url: &str, bytes: u64) -> Result<Positions, Error> {
    let schema = Arc::new(schema_to_arrow_schema(&SCHEMA)?);
    let mut reader = FileReader::open(store, file_url, bytes, Selection::default()).await?;
    let mut positions = Positions::new();
    while let Some(batch) = reader.next().await? {
        let batch = conform(&batch, &schema, &Replaced::new())?;
        let (urls, rows) = (batch.column(0).as_string::<i32>(), batch.column(1).as_primitive::<Int64Type>());
        for (url, &row) in urls.iter().flatten().zip(rows.values()) {
            let row = u32::try_from(row)
                .map_err(|_| Error::damaged(file_url, format!("position {row} is out of range")))?;
            match positions.get_mut(url) {
                Some(rows) => rows.push(row),
                None => drop(positions.insert(url.to_owned(), vec![row])),
            }
        }
    }
    for rows in positions.values_mut() {
        rows.sort_unstable();
        rows.shrink_to_fit();
    }
    Ok(positions)
}

/// Writes delete files, sorted by path and position as the specification requires.
pub(crate) async fn write_deletes(
    store: &Store,
    partition: &Partition,
    positions: Positions,
) -> Result<Vec<NewFile>, Error> {
    let mut writer = FileWriter::new(store, &SCHEMA, partition.clone())?.of_deletes();
    for (url, mut rows) in positions {
        rows.sort_unstable();
        rows.dedup();
        for rows in rows.chunks(BATCH_ROWS) {
            let urls: ArrayRef =
                Arc::new(StringArray::from_iter_values(std::iter::repeat_n(&url, rows.len())));
            let rows = Arc::new(Int64Array::from_iter_values(rows.iter().map(|&row| i64::from(row))));
            writer.write(&RecordBatch::try_new(writer.arrow_schema().clone(), vec![urls, rows])?).await?;
        }
    }
    writer.finish().await
}
