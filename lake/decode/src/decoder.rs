//! Turns records into rows, deletions and dead letters.

use bytes::Bytes;
use caudal_client::{Client, Record};
use tokio::sync::watch;

use crate::column::Column;
use crate::debezium::{self, Event};
use crate::key::{self, KeyReader};
use crate::limits::{CHUNK_BYTES_MAX, CHUNK_RECORDS_MAX};
use crate::names::Name;
use crate::parsed::{Change, Parsed, Row};
use crate::payloads::Payloads;
use crate::registry::{Part, Registry, TopicSubjects};
use crate::shape::{Decoded, Shape};
use crate::source::Source;
use crate::undecodable::Undecodable;
use crate::value::Value;

/// The column of a value that has no fields, such as a number or a list.
const VALUE_COLUMN: &str = "value";

/// How records change a table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    /// Every record is a row.
    #[default]
    Append,
    /// A record replaces the row with its key, and a tombstone deletes it.
    Upsert,
    /// Records are Debezium's change events.
    Debezium,
}

/// How the records of one topic are decoded.
#[derive(Debug, Clone, Default)]
pub struct DecodeOptions {
    /// How records change the table.
    pub mode: Mode,
    /// Columns with a declared type.
    pub columns: Vec<Column>,
    /// The source of the schemas that records refer to.
    pub registry: Option<Registry>,
}

/// Decodes the records of one topic.
#[derive(Debug, Clone)]
pub struct Decoder {
    options: DecodeOptions,
    subjects: Option<TopicSubjects>,
}

/// Splits records into the chunks that [`Decoder::parse`] takes, so that the memory for one call is bounded.
pub fn chunks(mut records: &[Record]) -> impl Iterator<Item = &[Record]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting = records.iter().take(CHUNK_RECORDS_MAX).take_while(|record| {
            bytes += record.key.iter().chain(&record.value).map(Bytes::len).sum::<usize>();
            bytes <= CHUNK_BYTES_MAX
        });
        records.split_off(..fitting.count().max(1))
    })
}

impl Decoder {
    /// Creates a decoder. It does not contact the registry until a record refers to a schema.
    pub fn new(options: DecodeOptions) -> Decoder {
        Decoder { options, subjects: None }
    }

    /// Unless the options name a registry, uses that of the cluster once the topic has a subject there.
    pub fn use_cluster(&mut self, client: &Client, topic: &str) {
        self.subjects = self.options.registry.is_none().then(|| TopicSubjects::new(client, topic));
    }

    /// Decides how keys are decoded. Call it before opening a table, whose stored keys must be decoded in the same way.
    pub async fn prepare(&self) {
        if let Some(subjects) = &self.subjects {
            subjects.prepare(self.options.mode != Mode::Append).await;
        }
    }

    /// Whether the keys of these records need a subject that has appeared since [`Decoder::prepare`].
    pub async fn has_new_key_subject(&self, records: &[Record]) -> bool {
        let Some(subjects) = &self.subjects else { return false };
        if self.options.mode == Mode::Append
            || subjects.decodes_keys()
            || !records.iter().any(key::has_schema_id)
        {
            return false;
        }
        subjects.read_settings().await;
        subjects.has_subject(Part::Key).await
    }

    /// The source of the schemas that keys refer to.
    pub fn registry(&self) -> Option<Registry> {
        match &self.subjects {
            Some(subjects) => subjects.decodes_keys().then(|| subjects.registry.clone()),
            None => self.options.registry.clone(),
        }
    }

    /// Reports why the registry keeps failing this decoder's requests. Other decoders with the same registry do not count.
    pub fn watch_registry(&mut self) -> watch::Receiver<Option<String>> {
        let (sender, receiver) = watch::channel(None);
        let of_cluster = self.subjects.as_mut().map(|subjects| &mut subjects.registry);
        if let Some(registry) = self.options.registry.as_mut().or(of_cluster) {
            registry.outage = sender;
        }
        receiver
    }

    /// A reader for the keys alone.
    pub fn key_reader(&self) -> KeyReader {
        KeyReader::new(self.options.mode, self.registry())
    }

    /// Decodes one of the [`chunks`] of a partition. While the registry is unavailable it waits, without a time limit.
    /// It is cancel-safe.
    pub async fn parse(&self, records: &[Record]) -> Parsed {
        let mut chunk = Chunk {
            options: &self.options,
            keys: self.key_reader(),
            values: Payloads::new(self.options.registry.as_ref(), self.subjects.as_ref()),
            parsed: Parsed { declared: self.options.columns.clone(), ..Parsed::default() },
        };
        for record in records {
            if let Err(reason) = chunk.add(record).await {
                chunk.parsed.dead_letters.push(reason.into_dead_letter(record));
            }
            if chunk.parsed.truncated_at.is_some() {
                break;
            }
        }
        chunk.parsed
    }
}

/// The state of one call of [`Decoder::parse`].
struct Chunk<'a> {
    options: &'a DecodeOptions,
    keys: KeyReader,
    values: Payloads<'a>,
    parsed: Parsed,
}

impl Chunk<'_> {
    async fn add(&mut self, record: &Record) -> Result<(), Undecodable> {
        let mut row = self.values.decode(record).await?;
        let mut key = record.key.clone();
        if self.options.mode == Mode::Debezium {
            let Event::Row(after) = debezium::event(row)? else {
                self.parsed.truncated_at = Some(record.offset);
                return Ok(());
            };
            row = after;
        }
        if self.options.mode != Mode::Append {
            let position = row.value.is_some().then_some(self.parsed.rows.len());
            let (decoded, stored) = self.keys.read(record).await.ok_or(Undecodable::NoKey)?;
            let Record { offset, timestamp_ms, .. } = *record;
            key = Some(stored.clone());
            self.parsed.changes.push(Change { key: stored, decoded, offset, timestamp_ms, row: position });
            if position.is_none() {
                return Ok(());
            }
        }
        self.add_row(record, key, row);
        Ok(())
    }

    fn add_row(&mut self, record: &Record, key: Option<Bytes>, row: Decoded) {
        let (members, shape) = match (row.value.unwrap_or(Value::Null), row.shape) {
            (Value::Object(members), shape @ (None | Some(Shape::Struct(_)))) => (members, shape),
            (Value::Null, shape @ (None | Some(Shape::Struct(_)))) => (Vec::new(), shape),
            (value, shape) => {
                let name = Name::plain(VALUE_COLUMN);
                (vec![(name.clone(), value)], shape.map(|shape| Shape::of_fields(vec![(name, shape)])))
            }
        };
        let has_shape = shape.is_some();
        if shape.as_ref() != self.parsed.shapes.last() {
            self.parsed.shapes.extend(shape);
        }
        let is_keyed = self.options.mode != Mode::Append;
        let unchanged = members.iter().filter(|(_, value)| is_keyed && debezium::is_placeholder(value));
        let unchanged = unchanged.map(|(name, _)| name.clone()).collect();
        let Record { partition, offset, timestamp_ms, .. } = *record;
        let source = Source { partition, offset, timestamp_ms, key, headers: record.headers.clone() };
        self.parsed.rows.push(Row {
            source,
            members,
            shape: has_shape.then(|| self.parsed.shapes.len() - 1),
            bytes: record.value.as_ref().map_or(0, Bytes::len),
            unchanged,
            merges: Vec::new(),
        });
    }
}
