//! Restores a run: checks the backup and the cluster, imports records, group offsets, queues and users, and makes the topics writable.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use caudal_client::Client;
use caudal_client::administration::topics::{ConfigSource, TopicAlteration};
use tokio::sync::Semaphore;

use super::Error;
use super::access::Missing;
use super::directory::Backup;
use super::extent::Extent;
use super::groups::{self, PlannedGroup};
use super::history::History;
use super::limits::RESTORE_BYTES;
use super::no_records::{self, Recovered};
use super::queues::{self, PlannedQueue};
use super::replay::Replay;
use super::rewind::{self, TopicState};
use super::schemas::PlannedSchemas;
use crate::import::{self, Target, TargetSpec, TargetState};
use crate::schemas::omit_settings;
use crate::tasks::concurrently;
use crate::tiering;

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// How the `import.source` of a topic begins while it is being restored.
pub(super) const SOURCE_PREFIX: &str = "backup=";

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
    /// Whether the user asked for all topics, rather than naming some.
    pub all_topics: bool,
    /// The replication factor; by default the original one.
    pub replicas: Option<i32>,
    /// Whether topics that had tiered storage get it again.
    pub tiered_storage: bool,
    /// Which queues to restore.
    pub queues: Queues,
    /// Whether to create the users and ACLs that the cluster lacks.
    pub users: bool,
    /// Whether to restore schemas, and the topic settings that need them.
    pub schemas: bool,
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
    /// The schemas that it adds.
    pub schemas: u32,
    /// Whether the run lacks records or positions of the topics. The warnings say which.
    pub incomplete: bool,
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

impl RestoredTopic {
    fn new(spec: &TargetSpec, state: &TopicState) -> RestoredTopic {
        RestoredTopic {
            name: spec.name.clone(),
            partitions: spec.partitions,
            replicas: spec.replicas.unwrap_or(state.topic().replicas),
            groups: state.groups.len(),
            bytes: state.partitions.iter().map(Extent::bytes).sum(),
        }
    }
}

/// A restore that has been checked, and has not changed anything yet.
pub struct Restore<'a> {
    client: &'a Client,
    backup: &'a Backup,
    options: &'a RestoreOptions,
    specs: Vec<TargetSpec>,
    /// By their names in the cluster.
    topics: BTreeMap<String, TopicState>,
    groups: Vec<PlannedGroup>,
    queues: Vec<PlannedQueue>,
    missing: Missing,
    schemas: PlannedSchemas,
    revived: Vec<String>,
    summary: Summary,
}

impl<'a> Restore<'a> {
    /// Checks that the files exist with the right sizes, that the topics can be created or resumed, and that their consumers
    /// are stopped.
    ///
    /// # Errors
    /// A check fails, or the cluster cannot be read.
    pub async fn plan(
        client: &'a Client,
        backup: &'a Backup,
        history: &History,
        options: &'a RestoreOptions,
    ) -> Result<Restore<'a>, Error> {
        let (admin, latest) = (client.admin(), &history.latest);
        let cluster = admin.describe_cluster().await?;
        let brokers = admin.broker_addresses().await?.len();
        let (mut specs, mut warnings) = (Vec::new(), history.warnings(&options.topics, options.all_topics));
        let (recovered, mut topics) = Recovered::find(client, backup, history, &options.topics).await?;
        for (original, name) in
            options.topics.iter().filter(|(original, _)| !recovered.originals.contains(*original))
        {
            let planned = plan_topic(client, backup, history, options, original, brokers, &mut warnings);
            let Some((spec, state)) = planned.await? else { continue };
            specs.push(spec);
            topics.insert(name.clone(), state);
        }
        let mut saved = rewind::positions(history, &mut topics, &mut warnings);
        if history.until.is_some() && options.queues != Queues::None {
            queues::finish_moved_records(history, &topics, &mut saved, &mut warnings).await?;
        }
        recovered.keep_positions(client, &mut topics, &mut saved, &mut warnings).await?;
        recovered.skip_gaps(client, &mut topics, &mut warnings).await;
        let groups = groups::plan(client, &topics, &mut warnings).await?;
        let names = topics.iter().map(|(name, state)| (state.topic().id.as_str(), name.as_str())).collect();
        let originals = history.names_by_id();
        let queues = queues::plan(client, saved, &originals, &names, options.queues, &mut warnings).await?;
        let missing = match latest.access.as_ref().filter(|_| options.users) {
            Some(access) => Missing::find(&admin, access, backup.passwords(latest)?, &mut warnings).await?,
            None => Missing::default(),
        };
        // A cluster that was restored from this backup has another id, but some of its users or topics.
        let is_own = cluster.cluster_id == latest.cluster_id
            || missing.has_others
            || topics.len() < options.topics.len();
        let revived = if is_own { missing.warnings() } else { Vec::new() };
        warnings.extend_from_slice(&revived);
        let schemas = PlannedSchemas::new(client, backup, history, options, &mut warnings).await?;
        schemas.rebind(&mut specs, options);
        let summary = Summary {
            topics: specs
                .iter()
                .map(|spec| RestoredTopic::new(spec, &topics[&spec.name]))
                .chain(recovered.summary(&topics))
                .collect(),
            queues: queues.iter().map(|queue| queue.name.clone()).collect(),
            users: missing.users.len(),
            acls: missing.acls.len(),
            schemas: schemas.missing,
            incomplete: !history.gaps(&options.topics, options.all_topics).is_empty(),
            warnings,
        };
        Ok(Restore {
            client,
            backup,
            options,
            specs,
            topics,
            groups,
            queues,
            missing,
            schemas,
            revived,
            summary,
        })
    }

    /// The warnings that name a user or an ACL which may have been removed from this cluster on purpose.
    pub fn revived(&self) -> &[String] {
        &self.revived
    }

    /// What [`Restore::run`] will do.
    pub fn summary(&self) -> &Summary {
        &self.summary
    }

    /// Restores. The topics reject producers until everything is restored. `records` counts the imported records.
    ///
    /// # Errors
    /// A file is damaged, a consumer has started, or the cluster rejects a request. The same restore continues where this
    /// one stopped.
    pub async fn run(&self, records: &Arc<AtomicU64>) -> Result<(), Error> {
        self.schemas.import(self.client, false).await?;
        let memory = Arc::new(Semaphore::new(RESTORE_BYTES as usize));
        let mut tasks = Vec::new();
        for spec in &self.specs {
            let (target, state) = (Target::open(self.client, spec).await?, &self.topics[&spec.name]);
            self.undo_broker_defaults(spec).await?;
            if !state.annotations.is_empty() {
                self.client.admin().annotate_topic(&spec.name, &state.annotations).await?;
            }
            let importers = target.importers(0..spec.partitions).await?;
            for (importer, extent) in importers.into_iter().zip(&state.partitions) {
                // Release 0.3 chose other records for the same run and time.
                if importer.start() > extent.start {
                    return Err(Error::OtherStart { topic: spec.name.clone() });
                }
                let replay = Replay {
                    extent: extent.clone(),
                    skip: self.options.skip_offsets.into(),
                    memory: Arc::clone(&memory),
                    records: Arc::clone(records),
                };
                tasks.push((replay, importer));
            }
        }
        let tasks = tasks.into_iter().map(|(replay, importer)| replay.run(importer));
        concurrently(self.backup.restore_partitions(), tasks).await?;
        for group in &self.groups {
            group.restore(self.client).await?;
        }
        // Users own queues.
        self.missing.restore(&self.client.admin()).await?;
        for queue in &self.queues {
            queue.restore(&self.client.admin(), &self.topics).await?;
        }
        let names: Vec<&str> = self.specs.iter().map(|spec| spec.name.as_str()).collect();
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
                    self.topics[&spec.name].defaults().get(&config.key).filter(|it| **it != config.value)
                    && !tiering::is_setting(&config.key)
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
}

/// Checks a topic that the restore creates or resumes; `None` if it is left out.
async fn plan_topic(
    client: &Client,
    backup: &Backup,
    history: &History,
    options: &RestoreOptions,
    original: &str,
    brokers: usize,
    warnings: &mut Vec<String>,
) -> Result<Option<(TargetSpec, TopicState)>, Error> {
    let name = &options.topics[original];
    let unfinished = match import::state(client, name).await? {
        TargetState::Missing => None,
        TargetState::Importing { source, .. } => Some(source),
        TargetState::Writable if options.skip_existing => {
            warnings.push(format!("topic {name:?} already exists, and is left as it is"));
            return Ok(None);
        }
        TargetState::Writable => return Err(Error::Exists { topic: name.clone() }),
    };
    let Some(mut state) = TopicState::find(backup, history, original, warnings).await? else {
        return Ok(None);
    };
    if history.latest.no_records {
        no_records::skip_records(&mut state, warnings);
    }
    let mut spec = TargetSpec {
        name: name.clone(),
        source: source(history, &state),
        partitions: i32::try_from(state.partitions.len()).unwrap_or(i32::MAX),
        replicas: options.replicas,
        config: state.settings(),
    };
    if let Some(theirs) = unfinished.filter(|source| *source != spec.source) {
        return Err(Error::OtherImport {
            topic: spec.name,
            resume: resume(&theirs),
            theirs,
            ours: spec.source,
        });
    }
    if !options.schemas {
        warnings.extend(omit_settings(&mut spec.config).iter().map(|it| format!("topic {name:?}: {it}")));
    }
    let omitted = tiering::select(&mut spec.config, options.tiered_storage);
    warnings.extend(omitted.map(|warning| format!("topic {name:?}: {warning}")));
    fit(&mut spec, state.topic().replicas, brokers, warnings)?;
    validate(client, &spec).await?;
    Ok(Some((spec, state)))
}

/// The value of `import.source`. It names everything that decides the restored records, so that two restores never mix.
fn source(history: &History, state: &TopicState) -> String {
    let until = history.until.map(|it| format!(",until={}", it.time_ms)).unwrap_or_default();
    format!("{SOURCE_PREFIX}{},run={}{until}", state.topic().id, history.run())
}

/// How the import with this `import.source` is resumed.
pub(super) fn resume(source: &str) -> String {
    match source.strip_prefix(SOURCE_PREFIX).and_then(|rest| rest.split_once(",run=")) {
        Some((_, flags)) => format!("--run {}", flags.replace(",until=", " --until ")),
        None => "the command that began it".to_owned(),
    }
}

/// Asks the cluster whether it accepts the topic's name, replication factor and settings.
async fn validate(client: &Client, spec: &TargetSpec) -> Result<(), caudal_client::Error> {
    let options = caudal_client::administration::topics::CreateOptions::default()
        .validate_only(true)
        .if_not_exists(true);
    let results = client.admin().create_topics(vec![spec.new_topic()], options).await?;
    results.into_iter().try_for_each(|(_, result)| result.map(drop))
}

/// Gives a topic its replication factor. Only the user may lower it.
fn fit(
    spec: &mut TargetSpec,
    original: i32,
    brokers: usize,
    warnings: &mut Vec<String>,
) -> Result<(), Error> {
    let name = &spec.name;
    if spec.replicas.is_none() && original.unsigned_abs() as usize > brokers {
        let fitting = if brokers >= 3 { 3 } else { 1 };
        return Err(Error::TooFewBrokers { topic: name.clone(), original, fitting });
    }

    let replicas = *spec.replicas.get_or_insert(original);
    let required = spec.config.get(MIN_INSYNC_REPLICAS).and_then(|value| value.parse::<i32>().ok());
    if required.is_some_and(|required| required > replicas / 2 + 1) {
        spec.config.remove(MIN_INSYNC_REPLICAS);
        warnings.push(format!(
            "topic {name:?}: {MIN_INSYNC_REPLICAS} is omitted, because it needs more replicas"
        ));
    }
    Ok(())
}
