//! Restores a run: checks the backup and the cluster, imports records, group offsets, queues and users, and makes the topics writable.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use caudal_client::Client;
use caudal_client::administration::topics::TopicAlteration;
use tokio::sync::Semaphore;

use super::Error;
use super::access::Missing;
use super::directory::Backup;
use super::extent::Extent;
use super::groups::{self, PlannedGroup};
use super::history::History;
use super::limits::{CONSUMERS, RESTORE_BYTES};
use super::no_records::{self, Recovered};
use super::queues::{self, PlannedQueue};
use super::replay::Replay;
use super::rewind::{self, TopicState};
use super::schemas::PlannedSchemas;
use crate::import::{self, Opened, Target, TargetSpec, TargetState};
use crate::queues::with_timers;
use crate::schemas::omit_settings;
use crate::tasks::{SMALL_REQUESTS, concurrently};
use crate::{tiering, topics};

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
        let (mut specs, mut warnings) = (Vec::new(), history.warnings(&options.topics, options.all_topics));
        let (recovered, mut topics) = Recovered::find(client, backup, history, &options.topics).await?;
        let originals = options.topics.keys().filter(|original| !recovered.originals.contains(*original));
        for (spec, state) in
            plan_topics(client, backup, history, options, originals.collect(), &mut warnings).await?
        {
            topics.insert(spec.name.clone(), state);
            specs.push(spec);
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
        let importers =
            import::each_partition(&self.open_topics().await?, async |importer| Ok(importer)).await?;
        for (spec, importers) in self.specs.iter().zip(importers) {
            let state = &self.topics[&spec.name];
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
        concurrently(CONSUMERS, self.groups.iter().map(|group| group.restore(self.client))).await?;

        // Users own queues.
        let admin = &self.client.admin();
        self.missing.restore(admin).await?;
        let queues = with_timers(&self.queues, |queue| &queue.name).into_iter().map(|related| async move {
            for queue in related {
                queue.restore(admin, &self.topics).await?;
            }
            Ok::<_, Error>(())
        });
        concurrently(CONSUMERS, queues).await?;

        let names: Vec<&str> = self.specs.iter().map(|spec| spec.name.as_str()).collect();
        Ok(import::finish(self.client, &names).await?)
    }

    /// Creates or resumes the topics, with their settings and annotations. Returns each with its number of partitions.
    async fn open_topics(&self) -> Result<Vec<(Target, i32)>, Error> {
        let admin = self.client.admin();
        let mut targets = Vec::new();
        let mut alterations = Vec::new();
        for (spec, opened) in self.specs.iter().zip(Target::open_all(self.client, &self.specs).await?) {
            let Opened { target, broker_defaults, .. } = opened?;
            targets.push((target, spec.partitions));
            alterations.extend(self.undo_broker_defaults(&spec.name, broker_defaults));
        }
        topics::alter(&admin, &alterations).await?.into_iter().collect::<Result<(), _>>()?;

        let annotated = self.specs.iter().map(|spec| (&spec.name, &self.topics[&spec.name].annotations));
        let requests =
            annotated.filter(|(_, it)| !it.is_empty()).map(|(name, it)| admin.annotate_topic(name, it));
        concurrently(SMALL_REQUESTS, requests).await?;
        Ok(targets)
    }

    /// The cluster may have other defaults for new topics than the original one had, such as a shorter retention.
    fn undo_broker_defaults(
        &self,
        topic: &str,
        defaults: BTreeMap<String, String>,
    ) -> Option<TopicAlteration> {
        let mut alteration = TopicAlteration::new(topic);
        for (key, value) in defaults {
            if let Some(original) = self.topics[topic].defaults().get(&key).filter(|it| **it != value)
                && !tiering::is_setting(&key)
            {
                alteration.set.insert(key, original.clone());
            }
        }
        (!alteration.set.is_empty()).then_some(alteration)
    }
}

/// Checks these topics of the backup, and returns those that the restore creates or resumes.
async fn plan_topics(
    client: &Client,
    backup: &Backup,
    history: &History,
    options: &RestoreOptions,
    originals: Vec<&String>,
    warnings: &mut Vec<String>,
) -> Result<Vec<(TargetSpec, TopicState)>, Error> {
    let names: Vec<&str> = originals.iter().map(|original| options.topics[*original].as_str()).collect();
    let mut wanted = Vec::new();
    for ((original, name), state) in
        originals.into_iter().zip(&names).zip(import::states(client, &names).await?)
    {
        match state {
            TargetState::Missing => wanted.push((original, *name, None)),
            TargetState::Importing { source, .. } => wanted.push((original, *name, Some(source))),
            TargetState::Writable if options.skip_existing => {
                warnings.push(format!("topic {name:?} already exists, and is left as it is"));
            }
            TargetState::Writable => return Err(Error::Exists { topic: (*name).to_owned() }),
        }
    }

    let brokers = client.admin().broker_addresses().await?.len();
    let found =
        TopicState::find_all(backup, history, wanted.iter().map(|(original, ..)| original.as_str())).await?;
    let mut planned = Vec::new();
    for ((_, name, unfinished), (state, own_warnings)) in wanted.into_iter().zip(found) {
        warnings.extend(own_warnings);
        let Some(mut state) = state else { continue };
        let mut spec = specify(history, options, name, &mut state, unfinished, warnings)?;
        fit(&mut spec, state.topic().replicas, brokers, warnings)?;
        planned.push((spec, state));
    }

    let new: Vec<_> = planned.iter().map(|(spec, _)| spec.new_topic()).collect();
    topics::validate(&client.admin(), &new).await?.into_iter().collect::<Result<(), _>>()?;
    Ok(planned)
}

/// The topic that a restore needs. `unfinished` is its `import.source`, if it exists in import mode.
fn specify(
    history: &History,
    options: &RestoreOptions,
    name: &str,
    state: &mut TopicState,
    unfinished: Option<String>,
    warnings: &mut Vec<String>,
) -> Result<TargetSpec, Error> {
    if history.latest.no_records {
        no_records::skip_records(state, warnings);
    }
    let mut spec = TargetSpec {
        name: name.to_owned(),
        source: source(history, state),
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
    Ok(spec)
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
