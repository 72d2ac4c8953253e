//! Topics in import mode: creating them, resuming, and making them writable.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use caudal_client::administration::storage::IMPORT_SOURCE;
use caudal_client::administration::topics::{GrowthOptions, NewTopic, TopicAlteration};
use caudal_client::{Client, ErrorKind};

use super::writer::TopicWriter;
use super::{Error, Importer};
use crate::tasks::concurrently;

const KEY_INDEX: &str = "key.index";

/// How many partitions are asked for their ends at once.
const CONCURRENT_REQUESTS_MAX: usize = 64;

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

/// What the target cluster has under this name.
///
/// # Errors
/// [`Error::Client`].
pub async fn state(client: &Client, topic: &str) -> Result<TargetState, Error> {
    let described = match client.admin().describe_topics(&[topic]).await?.pop() {
        Some((_, Ok(described))) => described,
        Some((_, Err(error))) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
        _ => return Ok(TargetState::Missing),
    };
    let partitions = described.partitions.len() as i32;
    let source =
        described.configs.into_iter().find(|entry| entry.key == IMPORT_SOURCE && !entry.value.is_empty());
    Ok(source
        .map_or(TargetState::Writable, |entry| TargetState::Importing { source: entry.value, partitions }))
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

impl Target {
    /// Creates the topic, or resumes its import and adds missing partitions. An existing topic keeps its settings.
    ///
    /// # Errors
    /// [`Error::Occupied`], [`Error::OtherSource`], [`Error::Client`].
    pub async fn open(client: &Client, spec: &TargetSpec) -> Result<Target, Error> {
        let topic = || spec.name.clone();
        // Another importer may create or grow the topic at the same time, so each step is followed by another look.
        loop {
            let before = state(client, &spec.name).await?;
            match before {
                TargetState::Missing => create(client, spec).await?,
                TargetState::Writable => return Err(Error::Occupied { topic: topic() }),
                TargetState::Importing { source, .. } if source != spec.source => {
                    return Err(Error::OtherSource { topic: topic(), source_id: source });
                }
                TargetState::Importing { partitions, .. } if partitions < spec.partitions => {
                    let added = grow(client, spec, partitions).await;
                    if added.is_err() && state(client, &spec.name).await? == before {
                        added?;
                    }
                }
                TargetState::Importing { .. } => {
                    return Target::attach(client, &spec.name, &spec.source).await;
                }
            }
        }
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
        concurrently(CONCURRENT_REQUESTS_MAX, partitions.map(open).collect::<Vec<_>>()).await
    }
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

async fn create(client: &Client, spec: &TargetSpec) -> Result<(), Error> {
    match client.admin().create_topic(spec.new_topic()).await {
        Ok(_) => {}
        // The broker that described the topic had not heard of it yet.
        Err(error) if error.kind() == ErrorKind::Exists => tokio::time::sleep(STALE_METADATA_WAIT).await,
        Err(error) => return Err(error.into()),
    }
    Ok(())
}
