//! Buffers the rows of the partitions that a member owns, and commits them together with their offsets.
//!
//! A commit is valid only if the table's offsets are those at which its rows begin. That check alone fences a stale member.

mod append;
mod counts;
mod encodings;
mod evolve;
mod flush;
mod history;
mod upsert;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use arrow_array::RecordBatch;
use caudal_lake_decode::{Mode, Parsed, Registry, Unchanged, initial_schema};
use iceberg::spec::SchemaRef;

use crate::dead_letters::{self, ErrorTable};
use crate::deletes::DeleteCache;
use crate::error::Error;
use crate::keys::{KeyCache, KeyHash};
use crate::lake::Lake;
use crate::layout::{Layout, Partition, PartitionBy};
use crate::maintenance::{Cleaner, Retention, merge};
use crate::origins::Fingerprint;
use crate::table::{NewTable, Table};
use crate::version::{Progress, TOPIC, Version};
use encodings::KeyState;
pub use encodings::{KeyChange, Pass};

/// The memory that a commit needs for each upsert or deletion, in addition to the row.
const CHANGE_BYTES: usize = 96;

/// What a table holds.
#[derive(Debug, Clone)]
pub struct Definition {
    /// The name of the table.
    pub table: String,
    /// The name of the topic.
    pub topic: String,
    /// How records become rows.
    pub mode: Mode,
    /// The source of the schemas that stored keys refer to.
    pub registry: Option<Registry>,
    /// Where the table begins, if it does not exist yet.
    pub start: Progress,
    /// How long snapshots and orphans are kept.
    pub retention: Retention,
    /// Whether [`Writer::maintain`] does anything.
    pub maintenance: bool,
    /// How new rows are partitioned. `None` keeps the table's partitioning.
    pub partition_by: Option<PartitionBy>,
}

/// The result of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub enum Outcome {
    /// The table contains everything that was buffered.
    Committed,
    /// The buffered rows do not continue the table. Claim the partitions again, and read from the table's offsets.
    Stale,
}

/// What a writer has done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Activity {
    /// Committed records, including deletions and dead letters.
    pub records: u64,
    /// Committed dead letters.
    pub dead_letters: u64,
    /// Committed rows with a value in `_rest`.
    pub rest_rows: u64,
    /// Commits of records.
    pub commits: u64,
    /// Attempts to commit records that another writer has overtaken.
    pub conflicts: u64,
    /// Commits of merged files.
    pub merges: u64,
}

/// The rows of some consecutive records.
struct Chunk {
    batch: RecordBatch,
    /// Whether a value may be only in `_rest`.
    has_unfit: bool,
    /// The partition of the topic.
    source: i32,
    /// Orders the chunks of all partitions.
    number: u64,
    /// The [`KeyState::epoch`] in which the keys were admitted.
    epoch: u64,
    /// In an upsert table: each key in order, with its encoding, and its new row or `None` for a deletion.
    changes: Vec<(KeyHash, u32, Option<u32>)>,
    unchanged: Vec<Unchanged>,
}

/// What is buffered of one partition.
#[derive(Default)]
struct Buffer {
    /// The table's offset that the rows continue.
    from: i64,
    /// The offset after the last buffered record.
    next: i64,
    last: Option<Fingerprint>,
    chunks: Vec<Chunk>,
    dead_letters: Vec<RecordBatch>,
    gaps: Vec<String>,
    bytes: usize,
    records: u64,
    rest_rows: u64,
}

impl Buffer {
    fn at(offset: i64) -> Buffer {
        Buffer { from: offset, next: offset, ..Buffer::default() }
    }
}

/// One of the writers of a table. After an error or a cancelled call, the table is consistent and the writer is still usable.
pub struct Writer {
    lake: Lake,
    table: Table,
    errors: ErrorTable,
    is_keyed: bool,
    buffers: BTreeMap<i32, Buffer>,
    /// The records of the error table that the next commit replaces.
    retried: Option<RecordBatch>,
    /// The topic that the buffered rows come from.
    topic_id: String,
    /// The table's number of rewrites when the first buffered row was converted.
    rewrites: u64,
    keys: KeyCache,
    /// The state that this writer's ordered pass is going to commit.
    pass: Option<KeyState>,
    chunks_pushed: u64,
    deletes: DeleteCache,
    /// The columns whose old values a rewrite could not convert.
    inexact: BTreeSet<i32>,
    has_warned_of_size: bool,
    /// The names whose merge with another spelling has been logged. In lower case, so the columns bound their number.
    merged_names: HashSet<String>,
    has_declared: bool,
    /// The schema before this writer's declarations, until they have been compared with records.
    undeclared: Option<SchemaRef>,
    cleaners: [Cleaner; 2],
    maintenance: bool,
    /// The partitioning that the table receives before its next rows.
    partition_by: Option<PartitionBy>,
    activity: Activity,
}

impl Writer {
    /// Opens a table and its error table, and creates them if necessary.
    ///
    /// # Errors
    /// [`Error::Occupied`] if one of them holds something else; errors of loading a table.
    pub async fn open(lake: &Lake, definition: Definition) -> Result<Writer, Error> {
        let Definition { table: name, topic, mode, registry, start, retention, maintenance, partition_by } =
            definition;
        let (layout, mode_name) = match mode {
            Mode::Append if partition_by.as_ref().is_some_and(PartitionBy::is_none) => {
                (Layout::Unpartitioned, "append")
            }
            Mode::Append => (Layout::Day, "append"),
            Mode::Upsert => (Layout::Source, "upsert"),
            Mode::Debezium => (Layout::Source, "debezium"),
        };
        let content = format!("topic {topic} in {mode_name} mode");
        let properties = HashMap::from([(TOPIC.to_owned(), topic)]);
        let new = NewTable { schema: initial_schema(), layout, progress: start, content, properties };
        let table = Table::open(lake.table(&name)?, new).await?;
        let mut writer = Writer {
            lake: lake.clone(),
            errors: ErrorTable::open(lake, &name).await?,
            is_keyed: layout == Layout::Source,
            buffers: BTreeMap::new(),
            retried: None,
            topic_id: table.progress.topic_id.clone(),
            rewrites: table.progress.rewrites,
            undeclared: Some(table.schema().clone()),
            table,
            keys: KeyCache::new(lake.cached_keys.clone(), mode, registry),
            pass: None,
            chunks_pushed: 0,
            deletes: DeleteCache::default(),
            inexact: BTreeSet::new(),
            has_warned_of_size: false,
            merged_names: HashSet::new(),
            has_declared: false,
            cleaners: [Cleaner::new(retention), Cleaner::new(retention)],
            maintenance,
            partition_by,
            activity: Activity::default(),
        };
        writer.survey_keys(mode).await?;
        Ok(writer)
    }

    /// The newest version that this writer has seen.
    pub fn version(&self) -> &Version {
        &self.table.version
    }

    /// The records that this version contains.
    pub fn progress(&self) -> &Progress {
        &self.table.progress
    }

    /// Whether rows are identified by their keys.
    pub fn is_keyed(&self) -> bool {
        self.is_keyed
    }

    /// The claimed partitions, each with the offset after its last buffered record.
    pub fn positions(&self) -> BTreeMap<i32, i64> {
        self.buffers.iter().map(|(&partition, buffer)| (partition, buffer.next)).collect()
    }

    /// Whether the record at this offset of a claimed partition is committed or buffered.
    pub fn contains(&self, partition: i32, offset: i64) -> bool {
        self.buffers.get(&partition).is_some_and(|buffer| offset < buffer.next)
    }

    /// The memory that the buffered rows use.
    pub fn buffered_bytes(&self) -> usize {
        self.buffers.values().map(|buffer| buffer.bytes).sum()
    }

    /// Whether there is anything to commit.
    pub fn has_progress(&self) -> bool {
        self.retried.is_some()
            || self.pass.is_some()
            || self.buffers.values().any(|buffer| buffer.next > buffer.from)
    }

    /// What has been done since the last call.
    pub fn take_activity(&mut self) -> Activity {
        std::mem::take(&mut self.activity)
    }

    /// Loads the newest version, and finishes what a writer that crashed has left undone.
    ///
    /// # Errors
    /// Errors of loading a table or of committing to it.
    pub async fn refresh(&mut self) -> Result<(), Error> {
        self.table.repair_hint().await?;
        self.errors.table.repair_hint().await?;
        self.errors.deliver(&self.table).await
    }

    /// Starts to buffer a partition, or starts again. Returns the offset to read from.
    pub fn claim(&mut self, partition: i32) -> i64 {
        let offset = self.progress().offset(partition);
        self.buffers.insert(partition, Buffer::at(offset));
        if !self.has_progress() {
            self.rewrites = self.progress().rewrites;
        }
        offset
    }

    /// Drops a partition and its buffered rows.
    pub fn release(&mut self, partition: i32) {
        self.buffers.remove(&partition);
    }

    /// Whether the buffered rows do not continue the newest version that this writer has seen.
    pub fn is_stale(&self) -> bool {
        let progress = self.progress();
        // The rows that a retry appends do not depend on later records.
        let needs_offsets = self.retried.is_none() || self.is_keyed;
        progress.topic_id != self.topic_id
            || progress.rewrites != self.rewrites
            || self.is_fenced()
            || (needs_offsets
                && self.buffers.iter().any(|(&partition, buffer)| buffer.from != progress.offset(partition)))
    }

    /// Buffers the next records of a claimed partition, which end before the offset `next`. If they need other columns, the
    /// schema is committed first.
    ///
    /// # Errors
    /// Errors of committing the schema. The records are then not buffered.
    pub async fn push(&mut self, partition: i32, parsed: &Parsed, next: i64) -> Result<(), Error> {
        let KeyState { epoch, rules, .. } = self.key_state()?;
        self.keys.set_rules(rules);
        let rows = self.rows(parsed).await?;
        self.warn_of_merges(&rows);
        let Some(buffer) = self.buffers.get_mut(&partition) else { return Ok(()) };
        if !parsed.dead_letters.is_empty() {
            let letters = parsed.dead_letters.iter().map(|letter| (&letter.record, letter.reason.as_str()));
            let batch = dead_letters::to_batch(letters)?;
            buffer.bytes += batch.get_array_memory_size();
            buffer.dead_letters.push(batch);
        }
        let changes = parsed.changes.iter().map(|change| {
            (
                self.keys.hash(&change.decoded, &change.key),
                change.decoded.encoding.id,
                change.row.map(|row| row as u32),
            )
        });
        let unchanged = rows.unchanged;
        buffer.bytes += rows.batch.get_array_memory_size() + CHANGE_BYTES * (changes.len() + unchanged.len());
        if let Some(KeyState { pass: Some(offsets), .. }) = &mut self.pass {
            offsets.insert(partition, next);
        }
        // An ordered pass repeats records that have been counted.
        if self.pass.is_none() || next > buffer.next {
            buffer.next = next;
            buffer.records += (parsed.row_count().max(changes.len()) + parsed.dead_letters.len()) as u64;
            buffer.rest_rows += rows.rest_rows as u64;
        }
        self.chunks_pushed += 1;
        let (changes, number) = (changes.collect(), self.chunks_pushed);
        buffer.chunks.push(Chunk {
            batch: rows.batch,
            has_unfit: rows.has_unfit,
            source: partition,
            number,
            epoch,
            changes,
            unchanged,
        });
        Ok(())
    }

    /// Moves a claimed partition forward to `next` without rows. If records are missed, `gap` describes them for the table.
    pub fn skip(&mut self, partition: i32, next: i64, gap: Option<String>) {
        if let Some(buffer) = self.buffers.get_mut(&partition).filter(|buffer| buffer.next < next) {
            buffer.next = next;
            buffer.gaps.extend(gap);
        }
    }

    /// Does one step of maintenance, and returns whether another may be needed. The `leader` maintains everything except the
    /// files of an upsert table, which belong to the owners of their partitions. Several leaders only waste work.
    ///
    /// # Errors
    /// Errors of the store, and files that cannot be read. Rows can still be committed.
    pub async fn maintain(&mut self, leader: bool) -> Result<bool, Error> {
        if !self.maintenance {
            return Ok(false);
        }
        let owned: BTreeSet<i32> = self.buffers.keys().copied().collect();
        let is_keyed = self.is_keyed;
        let is_mine = move |partition: &Partition| {
            if is_keyed { partition.value().is_some_and(|source| owned.contains(&source)) } else { leader }
        };
        let merged = merge(&self.lake, &mut self.table, &mut self.deletes, is_mine).await;
        self.trim_caches();
        let mut merges = 0;
        if leader {
            self.cleaners[0].clean(&mut self.table).await?;
            merges += u64::from(
                merge(&self.lake, &mut self.errors.table, &mut DeleteCache::default(), |_| true).await?,
            );
            self.cleaners[1].clean(&mut self.errors.table).await?;
        }
        // A file that cannot be merged must not prevent the expiry of snapshots.
        merges += u64::from(merged?);
        self.activity.merges += merges;
        Ok(merges > 0)
    }

    /// Forgets the files that are gone or that belong to other writers.
    fn trim_caches(&mut self) {
        let needs_all = !self.is_keyed || (self.keys_have_moved() && !self.buffers.is_empty());
        let is_mine = |partition: &Partition| {
            needs_all || partition.value().is_some_and(|source| self.buffers.contains_key(&source))
        };
        let urls: HashSet<&str> = self
            .table
            .files()
            .filter(|file| is_mine(&file.partition))
            .map(|file| file.url.as_str())
            .collect();
        self.keys.retain(&urls);
        self.deletes.retain(&urls);
    }
}
