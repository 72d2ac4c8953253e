//! A topic, a store, and members that load the one into the other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow_array::Array;
use arrow_cast::display::array_value_to_string;
use bytes::Bytes;
use caudal_client::Record;
use caudal_lake_decode::{DecodeOptions, Decoder, Mode};
use futures::TryStreamExt;
use iceberg::TableIdent;
use iceberg::expr::Predicate;
use iceberg::io::FileIO;
use iceberg::table::StaticTable;
use object_store::memory::InMemory;
use object_store::path::Path;
use serde_json::Value;

use super::faulty::Faulty;
use super::mock_catalog::MockCatalog;
use crate::manifests::{LiveManifest, read_list};
use crate::store::Store;
use crate::version::url_of;
use crate::{Definition, Error, Lake, Outcome, Progress, Retention, Version, Writer};

const URL: &str = "memory://lake";

/// Keeps nothing that may be deleted.
pub(super) const EAGER: Retention = Retention {
    snapshot_age_min: Duration::ZERO,
    snapshot_age_max: Duration::ZERO,
    snapshots_max: 1,
    orphan_age: Duration::ZERO,
};

/// The columns of a row that are not null.
pub(super) type Row = BTreeMap<String, String>;

/// A store with the table `t`.
#[derive(Clone)]
pub(super) struct World {
    url: String,
    objects: Arc<InMemory>,
    pub(super) mode: Mode,
    pub(super) retention: Retention,
    pub(super) maintenance: bool,
    pub(super) partition_by: Option<&'static str>,
    /// Whether members commit through a catalog, which keeps its state in the same store.
    pub(super) has_catalog: bool,
}

/// A writer with its decoder.
pub(super) struct Member {
    pub(super) writer: Writer,
    pub(super) connection: Faulty,
    decoder: Decoder,
}

pub(super) fn record(partition: i32, offset: i64, key: &str, value: Option<&str>) -> Record {
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    let mut record = Record::default();
    (record.topic, record.partition, record.offset) = ("t".into(), partition, offset);
    (record.key, record.value) = (Some(bytes(key)), value.map(bytes));
    record
}

impl World {
    pub(super) fn new(mode: Mode) -> World {
        World::at(URL, InMemory::new(), mode)
    }

    pub(super) fn at(url: &str, objects: InMemory, mode: Mode) -> World {
        World {
            url: url.to_owned(),
            objects: Arc::new(objects),
            mode,
            retention: Retention::default(),
            maintenance: true,
            partition_by: None,
            has_catalog: false,
        }
    }

    /// An independent copy.
    pub(super) fn fork(&self) -> World {
        World { objects: Arc::new(self.objects.fork()), ..self.clone() }
    }

    /// The same store, for members that delete files at once.
    pub(super) fn eager(&self) -> World {
        World { retention: EAGER, ..self.clone() }
    }

    pub(super) fn connect(&self) -> (Lake, Faulty) {
        let connection = Faulty::new(self.objects.clone());
        let lake = Lake::at(Store::new(Arc::new(connection.clone()), Path::default(), &self.url));
        if !self.has_catalog {
            return (lake, connection);
        }
        (lake.with_catalog(self.catalog().serve(connection.clone())).unwrap(), connection)
    }

    /// The same store, for members that use its catalog.
    pub(super) fn in_catalog(&self) -> World {
        World { has_catalog: true, ..self.clone() }
    }

    pub(super) fn catalog(&self) -> MockCatalog {
        MockCatalog::new(self.root())
    }

    pub(super) fn root(&self) -> Store {
        Store::new(self.objects.clone(), Path::default(), &self.url)
    }

    pub(super) fn store(&self, table: &str) -> Store {
        self.root().child("caudal").child(table)
    }

    pub(super) fn definition(&self, table: &str) -> Definition {
        let start = Progress { topic_id: "id".to_owned(), ..Progress::default() };
        Definition {
            table: table.to_owned(),
            topic: table.to_owned(),
            mode: self.mode,
            registry: None,
            start,
            retention: self.retention,
            maintenance: self.maintenance,
            partition_by: self.partition_by.map(|text| text.parse().unwrap()),
        }
    }

    /// A new member that has claimed these partitions.
    pub(super) async fn member(&self, partitions: &[i32]) -> Member {
        let (lake, connection) = self.connect();
        self.member_of(&lake, connection, partitions).await
    }

    pub(super) async fn member_of(&self, lake: &Lake, connection: Faulty, partitions: &[i32]) -> Member {
        let mut writer = Writer::open(lake, self.definition("t")).await.unwrap();
        partitions.iter().for_each(|&partition| _ = writer.claim(partition));
        Member {
            writer,
            connection,
            decoder: Decoder::new(DecodeOptions { mode: self.mode, ..DecodeOptions::default() }),
        }
    }

    pub(super) async fn version(&self, table: &str) -> Version {
        if self.has_catalog {
            return self.catalog().get(table).await.unwrap();
        }
        Version::latest(&self.store(table)).await.unwrap().unwrap()
    }

    /// The URLs of a table's files that end with `suffix`.
    pub(super) async fn files(&self, table: &str, suffix: &str) -> Vec<String> {
        let files = self.store(table).list().await.unwrap().into_iter();
        files.map(|file| file.url).filter(|url| url.ends_with(suffix)).collect()
    }

    /// Commits a change of the metadata as another engine would.
    pub(super) async fn edit(&self, change: impl FnOnce(&mut Value)) {
        let (store, version) = (self.store("t"), self.version("t").await);
        let mut metadata = serde_json::to_value(&version.metadata).unwrap();
        change(&mut metadata);
        if self.has_catalog {
            return drop(self.catalog().put("t", metadata).await);
        }
        assert!(
            store
                .create(&url_of(store.url(), version.number + 1), metadata.to_string().into())
                .await
                .unwrap()
        );
    }

    /// The values of some columns in each row, separated by spaces, sorted. Null is `-`.
    pub(super) async fn select(&self, table: &str, columns: &[&str]) -> Vec<String> {
        let line = |row: &Row| {
            columns
                .iter()
                .map(|column| row.get(*column).map_or("-", String::as_str))
                .collect::<Vec<_>>()
                .join(" ")
        };
        let mut lines: Vec<String> = self.scan(table, Predicate::AlwaysTrue).await.iter().map(line).collect();
        lines.sort();
        lines
    }

    pub(super) async fn scan(&self, table: &str, filter: Predicate) -> Vec<Row> {
        let (store, memory) = (self.root(), FileIO::new_with_memory());
        for url in store.list().await.unwrap().into_iter().map(|file| file.url) {
            memory.new_output(&url).unwrap().write(store.get(&url).await.unwrap()).await.unwrap();
        }
        let name = TableIdent::from_strs(["caudal", table]).unwrap();
        let table =
            StaticTable::from_metadata(self.version(table).await.metadata, name, memory).await.unwrap();
        let mut batches = table.scan().with_filter(filter).build().unwrap().to_arrow().await.unwrap();
        let mut rows = Vec::new();
        while let Some(batch) = batches.try_next().await.unwrap() {
            let cells = |row| {
                let columns = batch.schema_ref().fields().iter().zip(batch.columns());
                let values =
                    columns.filter(|(field, values)| field.name() != "_src_time" && values.is_valid(row));
                values
                    .map(|(field, values)| {
                        (field.name().clone(), array_value_to_string(values, row).unwrap())
                    })
                    .collect()
            };
            rows.extend((0..batch.num_rows()).map(cells));
        }
        rows
    }

    /// The files that a table's snapshots refer to, sorted. Fails if one of them does not exist.
    pub(super) async fn referenced(&self, table: &str) -> Vec<String> {
        let (store, mut urls) = (self.root(), Vec::new());
        for snapshot in self.version(table).await.metadata.snapshots() {
            urls.push(snapshot.manifest_list().to_owned());
            for listed in read_list(&store, snapshot.manifest_list()).await.unwrap() {
                if !urls.contains(&listed.manifest_path) {
                    urls.push(listed.manifest_path.clone());
                    urls.extend(
                        LiveManifest::read(&store, listed)
                            .await
                            .unwrap()
                            .files
                            .iter()
                            .map(|file| file.url.clone()),
                    );
                }
            }
        }
        urls.sort();
        urls.dedup();
        for url in &urls {
            assert!(store.size(url).await.unwrap().is_some(), "{url} is missing");
        }
        urls
    }
}

impl Member {
    /// Starts as `--column` does.
    pub(super) async fn declare(&mut self, columns: &[&str]) {
        let columns = columns.iter().map(|column| column.parse().unwrap()).collect();
        let decoder = Decoder::new(DecodeOptions { columns, ..DecodeOptions::default() });
        self.writer.declare(&decoder.parse(&[]).await).await.unwrap();
    }

    /// Buffers the records of claimed partitions that follow their positions.
    pub(super) async fn push(&mut self, topic: &[Record]) -> Result<(), Error> {
        for (partition, position) in self.writer.positions() {
            let new =
                topic.iter().filter(|record| record.partition == partition && record.offset >= position);
            let new: Vec<Record> = new.cloned().collect();
            if let Some(last) = new.last() {
                self.writer.push(partition, &self.decoder.parse(&new).await, last.offset + 1).await?;
            }
        }
        Ok(())
    }

    /// Commits these records, and reads them again whenever that is necessary.
    pub(super) async fn load(&mut self, topic: &[Record]) -> Result<(), Error> {
        loop {
            self.push(topic).await?;
            if self.writer.commit().await? == Outcome::Committed {
                return Ok(());
            }
            self.writer.positions().into_keys().for_each(|partition| _ = self.writer.claim(partition));
        }
    }

    /// The next records of partition 0, with these keys and values.
    pub(super) fn next(&self, records: &[(&str, Option<&str>)]) -> Vec<Record> {
        let offsets = self.writer.positions()[&0]..;
        records.iter().zip(offsets).map(|((key, value), offset)| record(0, offset, key, *value)).collect()
    }

    /// Commits one record in partition 0.
    pub(super) async fn put(&mut self, key: &str, value: &str) {
        self.load(&self.next(&[(key, Some(value))])).await.unwrap();
    }

    pub(super) async fn maintain(&mut self) -> Result<(), Error> {
        while self.writer.maintain(true).await? {}
        Ok(())
    }
}
