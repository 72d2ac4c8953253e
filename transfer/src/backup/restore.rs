//! Restores a run: checks the backup and the cluster, imports records, group offsets, queues and users, and makes the topics writable.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use caudal_client::{Client, ConfigSource, NewOffset, NewTopic, Reason, TopicAlteration};
use tokio::sync::Semaphore;

use super::Error;
use super::access::Missing;
use super::directory::Backup;
use super::files::Files;
use super::limits::{ITEMS_PER_REQUEST, RESTORE_BYTES, RESTORE_PARTITIONS};
use super::manifest::{Manifest, Topic};
use super::queues::{self, PlannedQueue};
use super::replay::Replay;
use super::rewind::TopicState;
use crate::import::{self, Target, TargetSpec, TargetState};
use crate::tasks::concurrently;

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// Which queues are restored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Queues {
    /// Those of the restored topics, and share groups that have no topic yet.
    All,
    /// Those of the restored topics.
    OfTopics,
    /// None.
    #[default]
    None,
}

/// What to restore.
#[derive(Debug, Clone, Default)]
pub struct RestoreOptions {
    /// The topics: for each name in the backup, its name in the cluster.
    pub topics: BTreeMap<String, String>,
    /// Ends each partition before its first record with a later timestamp.
    pub until_ms: Option<i64>,
    /// The replication factor; by default the original one, as far as the cluster has brokers.
    pub replicas: Option<i32>,
    /// Which queues to restore.
    pub queues: Queues,
    /// Whether to create the users and ACLs that the cluster lacks.
    pub users: bool,
    /// Whether a topic that exists is left alone instead of being an error.
    pub skip_existing: bool,
    /// The offsets to leave unused at the end of each partition.
    pub skip_offsets: u32,
}

/// What a restore does.
#[derive(Debug, Clone, Default, serde::Serialize)]
pub struct Summary {
    /// The topics that it creates or resumes.
    pub topics: Vec<RestoredTopic>,
    /// The queues that it creates, or to which it adds restored topics.
    pub queues: Vec<String>,
    /// The users that it creates.
    pub users: usize,
    /// The ACLs that it adds.
    pub acls: usize,
    /// What the operator should know, one line each.
    pub warnings: Vec<String>,
}

/// A topic of a restore.
#[derive(Debug, Clone, serde::Serialize)]
pub struct RestoredTopic {
    /// Its name in the cluster.
    pub name: String,
    /// The number of its partitions.
    pub partitions: i32,
    /// Its replication factor.
    pub replicas: i32,
    /// The number of groups with offsets for it.
    pub groups: usize,
    /// The size of its data files.
    pub bytes: u64,
}

/// A restore that has been checked, and has not changed anything yet.
pub struct Restore<'a> {
    client: &'a Client,
    backup: &'a Backup,
    manifest: &'a Manifest,
    options: &'a RestoreOptions,
    topics: Vec<Planned<'a>>,
    queues: Vec<PlannedQueue<'a>>,
    missing: Missing,
    summary: Summary,
}

struct Planned<'a> {
    topic: &'a Topic,
    spec: TargetSpec,
    state: TopicState,
}

impl<'a> Restore<'a> {
    /// Checks that the run's files exist with the right sizes, and that the topics can be created or resumed.
    ///
    /// # Errors
    /// Either check fails, or the cluster cannot be read.
    pub async fn plan(
        client: &'a Client,
        backup: &'a Backup,
        manifest: &'a Manifest,
        options: &'a RestoreOptions,
    ) -> Result<Restore<'a>, Error> {
        let admin = client.admin();
        let brokers = admin.describe_cluster().await?.brokers.len();
        let earlier = options.until_ms.map(|ms| TopicState::run_before(backup, manifest, ms)).transpose()?;
        let earlier_topics = earlier.as_ref().map(Manifest::by_id);
        let (mut topics, mut summary) = (Vec::new(), Summary::default());
        for topic in &manifest.topics {
            let Some(name) = options.topics.get(&topic.name) else { continue };
            let mut spec = TargetSpec {
                name: name.clone(),
                source: source(manifest, topic, options),
                partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
                replicas: options.replicas,
                config: topic.settings.clone(),
            };
            if !is_wanted(client, &spec, options.skip_existing).await? {
                summary.warnings.push(format!("topic {name:?} already exists, and is left as it is"));
                continue;
            }
            for (partition, entry) in (0..).zip(&topic.partitions) {
                Files::of(&backup.partition(&topic.id, partition), entry)?;
            }
            let replicas = fit(&mut spec, topic.replicas, brokers, &mut summary.warnings);
            validate(client, &spec).await?;
            let state = match earlier.as_ref().zip(earlier_topics.as_ref()) {
                Some((run, topics)) => TopicState::rewound(
                    topic,
                    run.run,
                    topics.get(topic.id.as_str()).copied(),
                    &mut summary.warnings,
                ),
                None => TopicState::latest(topic),
            };
            summary.topics.push(RestoredTopic {
                name: name.clone(),
                partitions: spec.partitions,
                replicas,
                groups: state.groups.len(),
                bytes: topic.partitions.iter().map(|partition| partition.bytes).sum(),
            });
            topics.push(Planned { topic, spec, state });
        }
        let names = topics.iter().map(|it| (&*it.topic.id, &*options.topics[&it.topic.name])).collect();
        let warnings = &mut summary.warnings;
        let queues =
            queues::plan(&admin, manifest, earlier.as_ref(), &names, options.queues, warnings).await?;
        summary.queues = queues.iter().map(|queue| queue.name.to_owned()).collect();
        let missing = match manifest.access.as_ref().filter(|_| options.users) {
            Some(access) => Missing::find(&admin, access, backup.passwords(manifest)?, warnings).await?,
            None => Missing::default(),
        };
        (summary.users, summary.acls) = (missing.users.len(), missing.acls.len());
        Ok(Restore { client, backup, manifest, options, topics, queues, missing, summary })
    }

    /// What [`Restore::run`] will do.
    pub fn summary(&self) -> &Summary {
        &self.summary
    }

    /// Restores. The topics reject producers until everything is restored. `records` counts the imported records.
    ///
    /// # Errors
    /// A file is damaged, or the cluster rejects a request. The same restore continues where this one stopped.
    pub async fn run(&self, records: &Arc<AtomicU64>) -> Result<(), Error> {
        let memory = Arc::new(Semaphore::new(RESTORE_BYTES as usize));
        let mut tasks = Vec::new();
        for Planned { topic, spec, state } in &self.topics {
            let target = Target::open(self.client, spec).await?;
            self.undo_broker_defaults(spec).await?;
            if !topic.annotations.is_empty() {
                self.client.admin().annotate_topic(&spec.name, &topic.annotations).await?;
            }
            let importers = target.importers(0..spec.partitions).await?;
            for ((importer, &entry), &start) in
                importers.into_iter().zip(&topic.partitions).zip(&state.starts)
            {
                let replay = Replay {
                    directory: self.backup.partition(&topic.id, importer.partition()),
                    entry,
                    start,
                    until_ms: self.options.until_ms,
                    skip: self.options.skip_offsets.into(),
                    memory: Arc::clone(&memory),
                    records: Arc::clone(records),
                };
                tasks.push((replay, importer));
            }
        }
        let tasks = tasks.into_iter().map(|(replay, importer)| replay.run(importer));
        let ends = concurrently(RESTORE_PARTITIONS, tasks).await?;
        let (mut rest, mut by_topic) = (&ends[..], BTreeMap::new());
        for Planned { topic, spec, .. } in &self.topics {
            by_topic.insert(spec.name.as_str(), &rest[..topic.partitions.len()]);
            rest = &rest[topic.partitions.len()..];
        }
        self.commit_offsets(&by_topic).await?;
        for queue in &self.queues {
            queue.restore(&self.client.admin(), &by_topic).await?;
        }
        self.missing.restore(&self.client.admin()).await?;
        let names: Vec<&str> = self.topics.iter().map(|planned| planned.spec.name.as_str()).collect();
        Ok(import::finish(self.client, &names).await?)
    }

    /// The cluster may have other defaults for new topics than the original one had, such as a shorter retention.
    async fn undo_broker_defaults(&self, spec: &TargetSpec) -> Result<(), Error> {
        let admin = self.client.admin();
        let mut alteration = TopicAlteration::new(&spec.name);
        for (_, described) in admin.describe_topics(&[&spec.name]).await? {
            for config in
                described?.configs.into_iter().filter(|config| config.source == ConfigSource::Broker)
            {
                if let Some(original) =
                    self.manifest.defaults.get(&config.key).filter(|it| **it != config.value)
                {
                    alteration.set.insert(config.key, original.clone());
                }
            }
        }
        if !alteration.set.is_empty() {
            admin
                .alter_topics(vec![alteration], false)
                .await?
                .into_iter()
                .try_for_each(|(_, it)| it.map(drop))?;
        }
        Ok(())
    }

    /// No group continues beyond the restored records.
    async fn commit_offsets(&self, ends: &BTreeMap<&str, &[i64]>) -> Result<(), Error> {
        let mut groups: BTreeMap<&str, Vec<NewOffset>> = BTreeMap::new();
        for Planned { spec, state, .. } in &self.topics {
            let ends = ends[spec.name.as_str()];
            for (group, offsets) in &state.groups {
                groups.entry(group).or_default().extend(offsets.iter().map(|(&partition, committed)| {
                    let offset = committed.offset.min(ends[partition.unsigned_abs() as usize]);
                    NewOffset {
                        metadata: committed.metadata.clone(),
                        ..NewOffset::new(&spec.name, partition, offset)
                    }
                }));
            }
        }
        for (group, offsets) in groups {
            for offsets in offsets.chunks(ITEMS_PER_REQUEST) {
                let rejected = self.client.admin().import_offsets(group, offsets.to_vec()).await?;
                // A consumer that already reads the restored topic keeps its own position.
                let mut errors = rejected.into_iter().map(|rejected| rejected.error);
                if let Some(error) = errors.find(|error| error.reason() != Some(Reason::OffsetCommitted)) {
                    return Err(error.into());
                }
            }
        }
        Ok(())
    }
}

/// The value of `import.source`. It names everything that decides the restored records, so that two restores never mix.
fn source(manifest: &Manifest, topic: &Topic, options: &RestoreOptions) -> String {
    let until = options.until_ms.map(|ms| format!(",until={ms}")).unwrap_or_default();
    format!("backup={},run={}{until}", topic.id, manifest.run)
}

/// Whether the topic is created or resumed.
async fn is_wanted(client: &Client, spec: &TargetSpec, skip_existing: bool) -> Result<bool, Error> {
    let topic = spec.name.clone();
    match import::state(client, &topic).await? {
        TargetState::Missing => Ok(true),
        TargetState::Importing { source, .. } if source == spec.source => Ok(true),
        TargetState::Importing { source, .. } => {
            Err(Error::OtherImport { topic, theirs: source, ours: spec.source.clone() })
        }
        TargetState::Writable if skip_existing => Ok(false),
        TargetState::Writable => Err(Error::Exists { topic }),
    }
}

/// Asks the cluster whether it accepts the topic's name, replication factor and settings.
async fn validate(client: &Client, spec: &TargetSpec) -> Result<(), caudal_client::Error> {
    let TargetSpec { name, partitions, replicas, config, .. } = spec.clone();
    let topic = NewTopic { name, partitions: Some(partitions), replicas, configs: config };
    let options = caudal_client::CreateOptions { validate_only: true, if_not_exists: true };
    let results = client.admin().create_topics(vec![topic], options).await?;
    results.into_iter().try_for_each(|(_, result)| result.map(drop))
}

/// Fits a topic to the size of the cluster, and returns its replication factor.
fn fit(spec: &mut TargetSpec, original: i32, brokers: usize, warnings: &mut Vec<String>) -> i32 {
    let name = &spec.name;
    let replicas = *spec.replicas.get_or_insert_with(|| {
        let fitting = [5, 3].into_iter().find(|&it| it <= original && it as usize <= brokers).unwrap_or(1);
        if fitting < original {
            warnings.push(format!(
                "topic {name:?}: too few brokers for replication factor {original}; using {fitting}"
            ));
        }
        fitting
    });
    let required = spec.config.get(MIN_INSYNC_REPLICAS).and_then(|value| value.parse::<i32>().ok());
    if required.is_some_and(|required| required > replicas / 2 + 1) {
        spec.config.remove(MIN_INSYNC_REPLICAS);
        warnings.push(format!(
            "topic {name:?}: {MIN_INSYNC_REPLICAS} is omitted, because it needs more replicas"
        ));
    }
    replicas
}
