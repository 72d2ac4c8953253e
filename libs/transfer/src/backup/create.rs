//! Adds a run to a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use caudal_client::administration::storage::IMPORT_SOURCE;
use caudal_client::administration::topics::{ConfigSource, OffsetSpec, TopicId};
use caudal_client::{Admin, Client, ErrorKind};
use caudal_store::Location;
use tokio::sync::watch;

use super::damaged::Damaged;
use super::directory::Backup;
use super::groups::{self, with_retries};
use super::limits::{ITEMS_PER_REQUEST, READ_PARTITIONS};
use super::manifest::{Manifest, Topic, Warning};
use super::partition::Job;
use super::positions::{self, Blocked, Positions};
use super::restore::SOURCE_PREFIX;
use super::{Error, access, no_records, queues, schemas};
use crate::migrate::Selection;
use crate::tasks::{SMALL_REQUESTS, blocking, concurrently};
use crate::transactions::OpenTransactions;

/// The prefix of the annotations with accepted losses. A restored topic has a gap there instead.
const ACCEPTED_LOSSES: &str = "caudal.loss.";

/// The prefix of the annotations in which a migration keeps its progress.
pub(super) const MIGRATION_STATE: &str = "caudal.migrate.";

/// What a run copies.
pub struct CreateOptions {
    /// Selects the topics, including those that are created while the run begins.
    pub topics: Selection,
    /// Whether the schema registry is copied.
    pub schemas: bool,
    /// Whether users and ACLs are copied.
    pub users: bool,
    /// Whether password hashes, public keys and push URLs are copied.
    pub credentials: bool,
    /// Whether records are copied.
    pub records: bool,
    /// Whether all records are copied again, so that the run shares no files with earlier ones.
    pub full: bool,
    /// Whether group offsets and queues are copied.
    pub groups: bool,
    /// How long transactions that are open at the beginning may take.
    pub wait: Duration,
    /// Returns the current time, in milliseconds since the epoch.
    pub clock: fn() -> i64,
}

/// A run that has been added.
#[derive(Debug, Clone)]
pub struct Created {
    /// Its manifest.
    pub manifest: Manifest,
    /// What the operator should know, one line each.
    pub warnings: Vec<String>,
    /// The topics of which the cluster has lost records. The manifest's warnings say what the run has of them.
    pub damaged_topics: BTreeSet<String>,
}

/// The result of copying all partitions.
#[derive(Default)]
struct Copies {
    topics: Vec<Topic>,
    warnings: Vec<String>,
    /// What makes the run incomplete, besides damage.
    missed: Vec<Warning>,
    damaged: Vec<Damaged>,
}

/// A topic of the cluster. Its entry has no partitions yet.
struct Source {
    id: TopicId,
    entry: Topic,
    partitions: Vec<i32>,
    /// By partition; see [`queues::moved_on_to`].
    moved_on_to: Vec<i64>,
    /// Empty unless it is in import mode.
    import_source: String,
}

/// Copies what the directory lacks, and writes a manifest. `records` counts the records that are copied.
///
/// # Errors
/// The directory cannot be used or written, or the cluster cannot be read. Complete data files are kept for the next attempt.
pub async fn create(
    client: &Client,
    directory: &Location,
    options: &CreateOptions,
    records: &Arc<AtomicU64>,
) -> Result<Created, Error> {
    let admin = client.admin();
    let cluster_id = admin.describe_cluster().await?.cluster_id;
    let (access, passwords) = access::export(&admin, options).await?;
    let root = directory.clone();
    let backup = blocking(move || Backup::lock(&root)).await?;
    let previous = previous_run(&backup, &cluster_id, options)?;
    let mut manifest = Manifest {
        run: previous.as_ref().map_or(1, |manifest| manifest.run + 1),
        time_ms: 0,
        no_records: !options.records,
        cluster_id,
        defaults: BTreeMap::new(),
        topics: Vec::new(),
        queues: BTreeMap::new(),
        access,
        schemas: None,
        all_topics: false,
        positions: if options.groups { Positions::Current } else { Positions::Omitted },
        warnings: Vec::new(),
    };
    let sources = read_sources(client, options, &mut manifest).await?;
    let (restoring, mut sources): (Vec<_>, Vec<_>) =
        sources.into_iter().partition(|it| it.import_source.starts_with(SOURCE_PREFIX));
    add_bounds(&admin, &mut sources).await?;
    // A restore to any later time relies on all that was read, however long that or the lock has taken.
    manifest.time_ms = (options.clock)();
    let open = OpenTransactions::list(&admin).await;

    let ((waiting, waits), selected) = (watch::channel(true), sources.len());
    let copy = copy(&admin, &backup, previous.as_ref(), sources, options, &waits, records);
    let end_wait = async {
        tokio::time::sleep(options.wait).await;
        waiting.send_replace(false);
        std::future::pending().await
    };
    let Copies { topics, mut warnings, missed, damaged } =
        tokio::select! { copied = copy => copied?, never = end_wait => never };
    manifest.all_topics &= topics.len() == selected;
    manifest.topics = topics;
    manifest.warnings.extend(missed);
    damaged.iter().try_for_each(|partition| partition.record(&backup, &mut manifest))?;
    let blocked = Blocked::all(&manifest, &damaged);
    if options.records && !blocked.is_empty() {
        let open = open.locate(&admin).await;
        manifest.warnings.extend(blocked.iter().filter_map(|partition| partition.warning(&open)));
        if manifest.groups() + manifest.queues() > 0 {
            positions::hold_back(&backup, &mut manifest, &blocked, &open)?;
        }
    }
    for source in restoring {
        keep_previous(&mut manifest, previous.as_ref(), &source.entry);
    }
    manifest.topics.sort_by(|a, b| a.name.cmp(&b.name));
    if !options.credentials {
        manifest.queues.values_mut().for_each(queues::Queue::omit_push_url);
    }
    if options.schemas {
        warnings.extend(schemas::save(client, &backup, previous.as_ref(), &mut manifest).await?);
    }
    backup.commit(&manifest, passwords.as_deref())?;
    warnings.extend(manifest.warnings.iter().map(|warning| warning.text.clone()));
    Ok(Created { manifest, warnings, damaged_topics: damaged.into_iter().map(|it| it.topic).collect() })
}

/// The run that a new one continues.
fn previous_run(
    backup: &Backup,
    cluster_id: &str,
    options: &CreateOptions,
) -> Result<Option<Manifest>, Error> {
    let path = backup.root().path().to_owned();
    match backup.manifest(None) {
        Err(Error::NoRun { .. }) => Ok(None),
        Ok(Manifest { cluster_id: theirs, .. }) if theirs != cluster_id => {
            Err(Error::OtherCluster { path, theirs, ours: cluster_id.to_owned() })
        }
        // Pruning would otherwise delete the records, and keep only the runs without them.
        Ok(manifest) if manifest.no_records == options.records => Err(Error::MixedRuns { path }),
        manifest => manifest.map(Some),
    }
}

/// Reads the positions, and then the topics: a consumer may have written its results to a topic or a partition that was just added.
async fn read_sources(
    client: &Client,
    options: &CreateOptions,
    manifest: &mut Manifest,
) -> Result<Vec<Source>, Error> {
    let (admin, mut offsets) = (client.admin(), BTreeMap::new());
    if options.groups {
        let earlier = admin.list_topics(false).await?;
        let selected: BTreeMap<_, _> =
            earlier.into_iter().filter(|it| (options.topics)(&it.name)).map(|it| (it.id, it.name)).collect();
        let failed = |cause| Error::Groups { cause };
        offsets = with_retries(client, || groups::export(&admin)).await.map_err(failed)?;
        let (queues, warnings) =
            with_retries(client, || queues::export(&admin, &selected)).await.map_err(failed)?;
        manifest.queues = queues;
        warnings.into_iter().for_each(|text| manifest.warn(None, text));
    }
    let listed = admin.list_topics(false).await?;
    let names: Vec<_> = listed.iter().map(|it| it.name.as_str()).filter(|it| (options.topics)(it)).collect();
    let mut sources = describe(&admin, &names, &mut manifest.defaults).await?;
    manifest.all_topics = sources.len() == listed.len();
    for Source { id, entry, partitions, moved_on_to, import_source } in &mut sources {
        if !import_source.is_empty() && !import_source.starts_with(SOURCE_PREFIX) {
            let name = &entry.name;
            manifest.warn(
                Some(name),
                format!("topic {name:?} has only the records imported so far from {import_source}"),
            );
        }
        moved_on_to.extend(partitions.iter().map(|it| queues::moved_on_to(&manifest.queues, entry, *it)));
        entry.groups = offsets.remove(id).unwrap_or_default();
        for offsets in entry.groups.values_mut() {
            offsets.retain(|partition, _| partitions.binary_search(partition).is_ok());
        }
    }
    Ok(sources)
}

/// Gives a run the previous run's topic in place of one that is partly restored.
fn keep_previous(manifest: &mut Manifest, previous: Option<&Manifest>, partial: &Topic) {
    let name = &partial.name;
    let found = previous.and_then(|run| Some((run, run.topics.iter().find(|it| it.name == *name)?)));
    let Some((previous, topic)) = found else {
        manifest.all_topics = false;
        return manifest
            .warn(Some(name), format!("topic {name:?} is left out, because its restore is unfinished"));
    };
    let mut topic = topic.clone();
    match manifest.positions {
        Positions::Omitted => topic.groups.clear(),
        _ => queues::keep_previous(&mut manifest.queues, &previous.queues, &topic.id, &partial.id),
    }
    manifest.topics.push(topic);
    let run = previous.run;
    manifest.warn(
        Some(name),
        format!("topic {name:?} is kept as in run {run}, because its restore is unfinished"),
    );
}

/// `None` if a topic or a group has been deleted since it was listed.
pub(super) fn unless_deleted<T>(
    result: Result<T, caudal_client::Error>,
) -> Result<Option<T>, caudal_client::Error> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

async fn describe(
    admin: &Admin,
    names: &[&str],
    defaults: &mut BTreeMap<String, String>,
) -> Result<Vec<Source>, Error> {
    let (mut sources, mut annotations) = (Vec::new(), admin.topic_annotations().await?);
    for names in names.chunks(ITEMS_PER_REQUEST) {
        for (_, described) in admin.describe_topics(names).await? {
            let Some(topic) = unless_deleted(described)? else { continue };
            let import_source = topic.configs.iter().find(|config| config.key == IMPORT_SOURCE);
            let import_source = import_source.map(|config| config.value.clone()).unwrap_or_default();
            let mut settings = BTreeMap::new();
            for config in topic.configs.into_iter().filter(|config| config.key != IMPORT_SOURCE) {
                // That is the default of a topic that was created with a key index, and of no other.
                let keeps_records = config.key == "retention.ms" && config.value == "-1";
                let is_default = config.source == ConfigSource::Default
                    && !keeps_records
                    && *defaults.entry(config.key.clone()).or_insert_with(|| config.value.clone())
                        == config.value;
                if !is_default {
                    settings.insert(config.key, config.value);
                }
            }
            let mut annotations = annotations.remove(&topic.name).unwrap_or_default();
            annotations
                .retain(|name, _| !name.starts_with(MIGRATION_STATE) && !name.starts_with(ACCEPTED_LOSSES));
            // A topic is marked as forwarded again only if its queue is restored.
            annotations.retain(|name, _| caudal_proto::delay::forwarder_of(name).is_none());
            let entry = Topic {
                annotations,
                name: topic.name,
                id: topic.id.to_string(),
                replicas: topic.replicas,
                settings,
                partitions: Vec::new(),
                high_watermarks: Vec::new(),
                log_starts: Vec::new(),
                groups: BTreeMap::new(),
            };
            let partitions = (0..).take(topic.partitions.len()).collect();
            sources.push(Source { id: topic.id, entry, partitions, moved_on_to: Vec::new(), import_source });
        }
    }
    Ok(sources)
}

/// A deleted topic gets zeros here, and is left out when it is fetched.
async fn add_bounds(admin: &Admin, sources: &mut [Source]) -> Result<(), Error> {
    let requests = sources.iter_mut().map(|Source { entry, partitions, .. }| async move {
        for (spec, offsets) in
            [(OffsetSpec::Start, &mut entry.log_starts), (OffsetSpec::End, &mut entry.high_watermarks)]
        {
            let listed = unless_deleted(admin.list_offsets(&entry.name, partitions, spec).await)?;
            for (partition, found) in listed.into_iter().flatten() {
                let failed = |cause| Error::Fetch { topic: entry.name.clone(), partition, cause };
                offsets.push(unless_deleted(found).map_err(failed)?.and_then(|it| it.offset).unwrap_or(0));
            }
            offsets.resize(partitions.len(), 0);
        }
        Ok(())
    });
    concurrently(SMALL_REQUESTS, requests).await.map(drop)
}

/// Copies all partitions.
async fn copy(
    admin: &Admin,
    backup: &Backup,
    previous: Option<&Manifest>,
    sources: Vec<Source>,
    options: &CreateOptions,
    waits: &watch::Receiver<bool>,
    records: &Arc<AtomicU64>,
) -> Result<Copies, Error> {
    if !options.records {
        let (topics, warnings) =
            no_records::entries(sources.into_iter().map(|source| source.entry).collect());
        return Ok(Copies { topics, warnings, ..Copies::default() });
    }
    let previous = previous.map(Manifest::by_id).unwrap_or_default();
    let ids: Vec<_> = sources.iter().map(|source| (source.entry.name.as_str(), source.id)).collect();
    let mut jobs = Vec::new();
    for (Source { entry, moved_on_to, .. }, export) in sources.iter().zip(admin.export_from_each(&ids).await?)
    {
        let mut before = previous.get(entry.id.as_str()).into_iter().flat_map(|topic| &topic.partitions);
        jobs.extend((0..).zip(&entry.high_watermarks).map(|(partition, target): (i32, _)| Job {
            export: export.clone(),
            topic: entry.name.clone(),
            partition,
            directory: backup.partition(&entry.id, partition),
            previous: before.next().copied(),
            log_start: entry.log_starts[partition.unsigned_abs() as usize],
            target: *target,
            moved_on_to: moved_on_to[partition.unsigned_abs() as usize],
            is_compacted: entry.is_compacted(),
            full: options.full,
            waits: waits.clone(),
            records: Arc::clone(records),
        }));
    }
    let tasks = jobs.into_iter().map(|job| async move {
        match job.run().await {
            Err(Error::Fetch { cause, .. }) if cause.kind() == ErrorKind::NotFound => Ok(None),
            copied => copied.map(Some),
        }
    });
    let mut results = concurrently(READ_PARTITIONS, tasks).await?.into_iter();
    let Copies { mut topics, mut warnings, mut missed, mut damaged } = Copies::default();
    for Source { mut entry, partitions, .. } in sources {
        let copied: Vec<_> = results.by_ref().take(partitions.len()).flatten().collect();
        if copied.len() < partitions.len() {
            warnings
                .push(format!("topic {:?} was deleted during the run, and is not part of it", entry.name));
            continue;
        }
        for (partition, copy) in partitions.into_iter().zip(copied) {
            entry.partitions.push(copy.entry);
            warnings.extend(copy.warnings);
            missed.extend(
                copy.missed.into_iter().map(|text| Warning { topic: Some(entry.name.clone()), text }),
            );
            damaged.extend(copy.damage.map(|cause| Damaged { topic: entry.name.clone(), partition, cause }));
        }
        topics.push(entry);
    }
    Ok(Copies { topics, warnings, missed, damaged })
}
