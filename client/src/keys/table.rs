//! The latest value of each key of a topic, in memory.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::sleep;

use super::ReadBatch;
use crate::client::Client;
use crate::config::BACKOFF_MAX;
use crate::error::{Error, ErrorKind};
use crate::record::Record;
use crate::typed::RecordDecoder;

/// The latest value of each key of a topic, which a background task loads and keeps current. Clones share the task, which ends
/// when the last one is dropped.
///
/// ```no_run
/// #[derive(Clone, serde::Deserialize)]
/// struct Position {
///     lat: f64,
///     lon: f64,
/// }
///
/// # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
/// let positions = client.table::<String, Position>("positions");
/// positions.ready().await?;
/// if let Some(position) = positions.get("car-42")? {
///     println!("{}, {}", position.lat, position.lon);
/// }
/// # Ok(())
/// # }
/// ```
///
/// Keys and values are decoded as by a [`RecordDecoder`]. A tombstone removes its key, whereas retention does not. Records
/// without a key that decodes as `K` are skipped. A lookup can lag behind the topic; [`Client::get`] cannot.
pub struct Table<K, V> {
    topic: Arc<str>,
    state: watch::Receiver<State<K, V>>,
}

struct State<K, V> {
    /// `None` until the first load is complete.
    entries: Option<Entries<K, V>>,
    is_ready: bool,
    /// Why the table has stopped.
    failure: Option<Error>,
}

/// For each key, its last record in each partition that has one.
struct Entries<K, V>(BTreeMap<K, Vec<LastRecord<V>>>);

struct LastRecord<V> {
    timestamp_ms: i64,
    partition: i32,
    /// `None` is a tombstone.
    value: Option<Result<V, Error>>,
}

impl Client {
    /// Begins to load a [`Table`] of a topic. It must be called within a Tokio runtime.
    pub fn table<K, V>(&self, topic: &str) -> Table<K, V>
    where
        K: DeserializeOwned + Ord + Send + Sync + 'static,
        V: DeserializeOwned + Send + Sync + 'static,
    {
        let topic: Arc<str> = topic.into();
        let (sender, state) = watch::channel(State { entries: None, is_ready: false, failure: None });
        let loader = Loader {
            client: self.clone(),
            decoder: self.schemas().decoder(),
            topic: Arc::clone(&topic),
            sender,
        };
        tokio::spawn(async move {
            tokio::select! {
                () = loader.run() => {}
                () = loader.sender.closed() => {}
            }
        });
        Table { topic, state }
    }
}

impl<K: Ord, V> Table<K, V> {
    /// Waits until the table has every record that was committed before it was created. It waits for transactions that were
    /// open then, and for unavailable brokers, without a time limit.
    ///
    /// # Errors
    /// The table has stopped: the topic does not exist or was deleted, its records are damaged, or a permission is missing.
    pub async fn ready(&self) -> Result<(), Error> {
        let mut receiver = self.state.clone();
        let state = receiver.wait_for(|state| state.is_ready || state.failure.is_some()).await;
        state.map_err(|_| self.closed())?.failure.clone().map_or(Ok(()), Err)
    }

    /// Whether the table is loaded and follows its topic, for a readiness probe. It is false again while the table reloads, and
    /// once the brokers have been unavailable for the request timeout. Lookups then return the last known values.
    pub fn is_ready(&self) -> bool {
        self.state.borrow().is_ready
    }

    /// Waits until the contents or the readiness have changed since this handle last waited.
    ///
    /// # Errors
    /// See [`Table::ready`].
    pub async fn changed(&mut self) -> Result<(), Error> {
        let is_closed = self.state.changed().await.is_err();
        let failure = self.state.borrow().failure.clone();
        failure.or_else(|| is_closed.then(|| self.closed())).map_or(Ok(()), Err)
    }

    /// The latest value of a key.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] until the table is first ready; `Invalid` if the key's latest record cannot be decoded; or the table
    /// has stopped.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Option<V>, Error>
    where
        K: std::borrow::Borrow<Q>,
        V: Clone,
    {
        self.with_entries(|entries| {
            entries.0.get(key).and_then(|records| newest(records)).cloned().transpose()
        })
    }

    /// A copy of all keys and values.
    ///
    /// # Errors
    /// See [`Table::get`].
    pub fn snapshot(&self) -> Result<BTreeMap<K, V>, Error>
    where
        K: Clone,
        V: Clone,
    {
        self.with_entries(|entries| {
            let values = entries.0.iter().filter_map(|(key, records)| Some((key, newest(records)?)));
            values.map(|(key, value)| Ok((key.clone(), value.clone()?))).collect()
        })
    }

    fn with_entries<T>(&self, read: impl FnOnce(&Entries<K, V>) -> Result<T, Error>) -> Result<T, Error> {
        let state = self.state.borrow();
        match (&state.failure, &state.entries) {
            (Some(failure), _) => Err(failure.clone()),
            _ if self.state.has_changed().is_err() => Err(self.closed()),
            (None, Some(entries)) => read(entries),
            (None, None) => {
                let message =
                    format!("the table of topic {} is still loading: await `ready` first", self.topic);
                Err(Error::new(ErrorKind::Busy, message))
            }
        }
    }

    fn closed(&self) -> Error {
        let message =
            format!("the task of the table of topic {} has ended: create another table", self.topic);
        Error::new(ErrorKind::Closed, message)
    }
}

impl<K, V> Clone for Table<K, V> {
    fn clone(&self) -> Self {
        Table { topic: Arc::clone(&self.topic), state: self.state.clone() }
    }
}

impl<K, V> fmt::Debug for Table<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Table").field("topic", &self.topic).finish_non_exhaustive()
    }
}

/// Chooses among partitions as the broker does for a `Get`.
fn newest<V>(records: &[LastRecord<V>]) -> Option<&Result<V, Error>> {
    records.iter().max_by_key(|record| (record.timestamp_ms, record.partition))?.value.as_ref()
}

fn has_value<V>(records: &[LastRecord<V>]) -> bool {
    records.iter().any(|record| record.value.is_some())
}

impl<K: Ord, V> Entries<K, V> {
    /// While loading, a tombstone is kept, because an older value of its key may still arrive from another partition.
    fn apply(&mut self, changes: Vec<(K, LastRecord<V>)>, keeps_tombstones: bool) {
        for (key, change) in changes {
            let mut records = self.0.remove(&key).unwrap_or_default();
            records.retain(|record| record.partition != change.partition);
            records.reserve_exact(1);
            records.push(change);
            if keeps_tombstones || has_value(&records) {
                self.0.insert(key, records);
            }
        }
    }
}

/// The background task.
struct Loader<K, V> {
    client: Client,
    decoder: RecordDecoder,
    topic: Arc<str>,
    sender: watch::Sender<State<K, V>>,
}

/// How far the task has come.
struct Progress<K, V> {
    /// The position after the records that are applied.
    cursor: String,
    /// The entries of a load that has not caught up yet.
    loading: Option<Entries<K, V>>,
}

impl<K, V> Default for Progress<K, V> {
    fn default() -> Self {
        Progress { cursor: String::new(), loading: Some(Entries(BTreeMap::new())) }
    }
}

impl<K: DeserializeOwned + Ord, V: DeserializeOwned> Loader<K, V> {
    async fn run(&self) {
        let mut progress = Progress::default();
        loop {
            let error = self.follow(&mut progress).await;
            self.sender.send_if_modified(|state| std::mem::take(&mut state.is_ready));
            match error.kind() {
                ErrorKind::OutOfRange => progress = Progress::default(),
                _ if error.is_retriable() => {}
                _ => return self.sender.send_modify(|state| state.failure = Some(error)),
            }
            tracing::warn!(
                topic = &*self.topic,
                "a table is not current, and reads its topic again: {error}"
            );
            sleep(BACKOFF_MAX).await;
        }
    }

    /// Applies records until an error. [`ErrorKind::OutOfRange`] means that some were missed.
    async fn follow(&self, progress: &mut Progress<K, V>) -> Error {
        let mut reader = self.client.topic_reader(&self.topic).follow().cursor(&progress.cursor).build();
        loop {
            let applied = match reader.next_batch().await {
                Ok(Some(batch)) => self.apply(batch, progress).await,
                Ok(None) => Err(Error::new(ErrorKind::Internal, "a read that follows its topic has ended")),
                Err(error) => Err(error),
            };
            if let Err(error) = applied {
                return error;
            }
        }
    }

    async fn apply(&self, batch: ReadBatch, progress: &mut Progress<K, V>) -> Result<(), Error> {
        if batch.missed_tombstones {
            return Err(Error::new(ErrorKind::OutOfRange, "compaction has removed unread tombstones"));
        }
        let mut changes = Vec::with_capacity(batch.records.len());
        for versioned in &batch.records {
            changes.extend(self.decode(&versioned.record).await?);
        }
        progress.cursor = batch.cursor;

        // A load becomes visible only when it is complete.
        if let Some(loading) = &mut progress.loading {
            loading.apply(std::mem::take(&mut changes), true);
        }
        let mut loaded = progress.loading.take_if(|_| batch.caught_up);
        loaded.iter_mut().for_each(|entries| entries.0.retain(|_, records| has_value(records)));

        self.sender.send_if_modified(|state| {
            let is_modified = !changes.is_empty() || state.is_ready != batch.caught_up;
            state.is_ready = batch.caught_up;
            if loaded.is_some() {
                state.entries = loaded;
            }
            if let Some(entries) = &mut state.entries {
                entries.apply(changes, false);
            }
            is_modified
        });
        Ok(())
    }

    /// A value that cannot be decoded is an error of its key only, so that one bad record does not stop the table.
    async fn decode(&self, record: &Record) -> Result<Option<(K, LastRecord<V>)>, Error> {
        if record.key.is_none() {
            return Ok(None);
        }
        let key = match self.decoder.key(record).await {
            Ok(key) => key,
            Err(error) if error.kind() == ErrorKind::Invalid => {
                tracing::warn!(topic = &*self.topic, "a table skips a record: {error}");
                return Ok(None);
            }
            Err(error) => return Err(error),
        };

        let value = match &record.value {
            None => None,
            Some(_) => match self.decoder.value(record).await {
                Err(error) if error.kind() != ErrorKind::Invalid => return Err(error),
                decoded => Some(decoded),
            },
        };
        Ok(Some((key, LastRecord { timestamp_ms: record.timestamp_ms, partition: record.partition, value })))
    }
}
