//! Topics in import mode: creating them, resuming, and making them writable.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use caudal_client::administration::storage::IMPORT_SOURCE;
use caudal_client::administration::topics::{
    ConfigSource, CreateOptions, GrowthOptions, NewTopic, TopicAlteration, TopicDescription, TopicId,
};
use caudal_client::{Client, ErrorKind};

use super::writer::TopicWriter;
use super::{Error, Importer};
use crate::tasks::{SMALL_REQUESTS, concurrently};
use crate::topics;

const KEY_INDEX: &str = "key.index";

const STALE_METADATA_WAIT: Duration = Duration::from_millis(100);

/// The topic that an import needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetSpec {
    /// The topic's name.
    pub name: String,
    /// The value of `import.source`, which identifies the source's topic.
    pub source: String,
    /// The least number of partitions.
    pub partitions: i32,
    /// The replication factor; `None` for the cluster's default.
    pub replicas: Option<i32>,
    /// The topic's settings.
    pub config: BTreeMap<String, String>,
}

impl TargetSpec {
    /// The topic in import mode, in which the brokers also accept what only an existing topic can have, such as a colliding name.
    pub(crate) fn new_topic(&self) -> NewTopic {
        let mut topic = NewTopic::new(&self.name).partitions(self.partitions);
        topic.replicas = self.replicas;
        topic.configs.clone_from(&self.config);
        topic.config(IMPORT_SOURCE, &self.source)
    }
}

/// What the target cluster has under a topic's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TargetState {
    /// No topic.
    Missing,
    /// A topic in import mode.
    Importing {
        /// Its `import.source`.
        source: String,
        /// Its number of partitions.
        partitions: i32,
    },
    /// An ordinary topic.
    Writable,
}

impl TargetState {
    fn of(topic: &TopicDescription) -> TargetState {
        let partitions = topic.partitions.len() as i32;
        match topic.configs.iter().find(|entry| entry.key == IMPORT_SOURCE && !entry.value.is_empty()) {
            Some(entry) => TargetState::Importing { source: entry.value.clone(), partitions },
            None => TargetState::Writable,
        }
    }
}

/// What the target cluster has under this name.
///
/// # Errors
/// [`Error::Client`].
pub async fn state(client: &Client, topic: &str) -> Result<TargetState, Error> {
    Ok(states(client, &[topic]).await?.remove(0))
}

/// What the target cluster has under each of these names.
pub(crate) async fn states(client: &Client, names: &[&str]) -> Result<Vec<TargetState>, Error> {
    let described = topics::describe(&client.admin(), names, |topic| TargetState::of(&topic)).await?;
    described.into_iter().map(|state| Ok(state?.unwrap_or(TargetState::Missing))).collect()
}

/// Makes topics writable, and returns when every live broker knows it. Repeating it has no effect.
///
/// # Errors
/// [`Error::Client`].
pub async fn finish(client: &Client, topics: &[&str]) -> Result<(), Error> {
    Ok(client.admin().finish_import(topics).await?)
}

/// A topic in import mode.
#[derive(Debug, Clone)]
pub struct Target {
    writer: TopicWriter,
}

/// A topic that [`Target::open_all`] has created or resumed.
#[derive(Debug)]
pub struct Opened {
    /// The topic.
    pub target: Target,
    pub(crate) id: TopicId,
    /// The settings whose values come from the configuration of the brokers.
    pub(crate) broker_defaults: BTreeMap<String, String>,
}

/// What is kept of the description of a topic that is being opened.
struct Found {
    state: TargetState,
    id: TopicId,
    broker_defaults: BTreeMap<String, String>,
}

impl Found {
    fn new(topic: TopicDescription) -> Found {
        let state = TargetState::of(&topic);
        let defaults = topic.configs.into_iter().filter(|entry| entry.source == ConfigSource::Broker);
        Found {
            state,
            id: topic.id,
            broker_defaults: defaults.map(|entry| (entry.key, entry.value)).collect(),
        }
    }
}

impl Target {
    /// Creates each topic, or resumes its import and adds missing partitions. An existing topic keeps its settings. Returns one
    /// result for each topic.
    ///
    /// # Errors
    /// Inner: [`Error::Occupied`], [`Error::OtherSource`], [`Error::Client`]. Outer: an entire request failed.
    pub async fn open_all(
        client: &Client,
        specs: &[TargetSpec],
    ) -> Result<Vec<Result<Opened, Error>>, Error> {
        let prepared = prepare_all(client, specs).await?;

        let requests = specs.iter().zip(prepared).map(|(spec, found)| async move {
            let opened = async {
                let Found { id, broker_defaults, .. } = found?;
                Ok(Opened {
                    target: Target::attach(client, &spec.name, &spec.source).await?,
                    id,
                    broker_defaults,
                })
            };
            unless_unavailable(opened.await)
        });
        concurrently(SMALL_REQUESTS, requests).await
    }

    /// Resumes the import into an existing topic. Its importers fail unless its `import.source` is `source`.
    ///
    /// # Errors
    /// [`Error::Client`].
    pub async fn attach(client: &Client, topic: &str, source: &str) -> Result<Target, Error> {
        Ok(Target { writer: TopicWriter::open(client, topic, source).await? })
    }

    /// An importer for each of these partitions, in their order.
    ///
    /// # Errors
    /// [`Error::Client`].
    pub async fn importers(&self, partitions: Range<i32>) -> Result<Vec<Importer>, Error> {
        let open = |partition| Importer::open(self.writer.clone(), partition);
        concurrently(SMALL_REQUESTS, partitions.map(open).collect::<Vec<_>>()).await
    }
}

/// Runs `work` with a new importer for each partition of these topics, which come with their numbers of partitions. Returns the
/// results by topic and partition.
pub(crate) async fn each_partition<T>(
    topics: &[(Target, i32)],
    work: impl AsyncFn(Importer) -> Result<T, Error>,
) -> Result<Vec<Vec<T>>, Error> {
    let work = &work;
    let partitions = topics.iter().flat_map(|(target, count)| (0..*count).map(move |index| (target, index)));
    let requests = partitions.map(|(target, index)| async move {
        work(Importer::open(target.writer.clone(), index).await?).await
    });

    let mut results = concurrently(SMALL_REQUESTS, requests).await?.into_iter();
    Ok(topics
        .iter()
        .map(|(_, count)| results.by_ref().take(count.unsigned_abs() as usize).collect())
        .collect())
}

/// Creates and grows topics until each one is as specified, or has an error.
async fn prepare_all(client: &Client, specs: &[TargetSpec]) -> Result<Vec<Result<Found, Error>>, Error> {
    let mut results = BTreeMap::new();
    // Another importer may create or grow a topic at the same time, so each step is followed by another look.
    while results.len() < specs.len() {
        let pending: Vec<_> = specs.iter().enumerate().filter(|(at, _)| !results.contains_key(at)).collect();
        let names: Vec<&str> = pending.iter().map(|(_, spec)| spec.name.as_str()).collect();
        let described = topics::describe(&client.admin(), &names, Found::new).await?;

        let mut missing = Vec::new();
        let mut growing = Vec::new();
        for ((at, spec), found) in pending.into_iter().zip(described) {
            let Some(found) = found.transpose() else {
                missing.push((at, spec));
                continue;
            };
            let result = match found {
                Err(error) => Err(error.into()),
                Ok(Found { state: TargetState::Missing | TargetState::Writable, .. }) => {
                    Err(Error::Occupied { topic: spec.name.clone() })
                }
                Ok(Found { state: TargetState::Importing { source, .. }, .. }) if source != spec.source => {
                    Err(Error::OtherSource { topic: spec.name.clone(), source_id: source })
                }
                Ok(Found { state: TargetState::Importing { partitions, .. }, .. })
                    if partitions < spec.partitions =>
                {
                    growing.push(async move {
                        unless_unavailable(ensure_grown(client, spec, partitions).await)
                            .map(|result| (at, result))
                    });
                    continue;
                }
                Ok(found) => Ok(found),
            };
            results.insert(at, result);
        }

        let created = create(client, missing.iter().map(|(_, spec)| spec.new_topic()).collect()).await?;
        let grown = concurrently(SMALL_REQUESTS, growing).await?;
        for (at, result) in missing.into_iter().map(|(at, _)| at).zip(created).chain(grown) {
            results.extend(result.err().map(|error| (at, Err(error))));
        }
    }
    Ok(results.into_values().collect())
}

/// Makes it the outer error if the cluster does not respond, so that the remaining topics do not time out one after another.
fn unless_unavailable<T>(result: Result<T, Error>) -> Result<Result<T, Error>, Error> {
    match result {
        Err(Error::Client(error)) if matches!(error.kind(), ErrorKind::Unreachable | ErrorKind::TimedOut) => {
            Err(error.into())
        }
        result => Ok(result),
    }
}

/// A failure to grow counts only if nobody else has changed the topic meanwhile.
async fn ensure_grown(client: &Client, spec: &TargetSpec, partitions: i32) -> Result<(), Error> {
    let before = TargetState::Importing { source: spec.source.clone(), partitions };
    let added = grow(client, spec, partitions).await;
    if added.is_err() && state(client, &spec.name).await? == before {
        added?;
    }
    Ok(())
}

/// Adds the missing partitions. The source can have added them only while its key index was off, so the copy does the same.
async fn grow(client: &Client, spec: &TargetSpec, partitions: i32) -> Result<(), caudal_client::Error> {
    let admin = client.admin();
    let set_index = async |value: &str| {
        let mut alteration = TopicAlteration::new(&spec.name);
        alteration.set.insert(KEY_INDEX.to_owned(), value.to_owned());
        admin.alter_topics(vec![alteration], false).await?.into_iter().try_for_each(|(_, it)| it.map(drop))
    };

    let mut was_indexed = false;
    for (_, copy) in admin.describe_topics(&[&spec.name]).await? {
        was_indexed = copy?.configs.iter().any(|config| config.key == KEY_INDEX && config.value == "true");
    }
    if was_indexed {
        set_index("false").await?;
    }

    admin
        .add_partitions(&spec.name, spec.partitions - partitions, GrowthOptions::expecting(partitions))
        .await?;
    if was_indexed && spec.config.get(KEY_INDEX).is_some_and(|value| value == "true") {
        set_index("true").await?;
    }
    Ok(())
}

/// A topic that exists already is no error.
async fn create(client: &Client, new: Vec<NewTopic>) -> Result<Vec<Result<(), Error>>, Error> {
    let results = topics::create(&client.admin(), &new, CreateOptions::default()).await?;
    let exists = |result: &Result<(), caudal_client::Error>| {
        result.as_ref().is_err_and(|it| it.kind() == ErrorKind::Exists)
    };

    // The broker that described the topic had not heard of it yet.
    if results.iter().any(exists) {
        tokio::time::sleep(STALE_METADATA_WAIT).await;
    }
    Ok(results.into_iter().map(|result| if exists(&result) { Ok(()) } else { Ok(result?) }).collect())
}
