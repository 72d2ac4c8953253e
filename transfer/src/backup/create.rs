//! Adds a run to a backup.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use caudal_client::{Admin, Client, ConfigSource, ErrorKind, IMPORT_SOURCE, OffsetSpec, TopicId};
use tokio::sync::watch;

use super::directory::Backup;
use super::limits::{ITEMS_PER_REQUEST, POLL, READ_PARTITIONS};
use super::manifest::{GroupOffset, Manifest, Topic};
use super::partition::Job;
use super::queues::{self, Queue};
use super::{Error, access};
use crate::tasks::concurrently;

/// What a run copies about users.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Users {
    /// Users, their password hashes, and ACLs.
    All,
    /// Users and ACLs.
    WithoutCredentials,
    /// Nothing.
    None,
}

/// What a run copies.
#[derive(Debug, Clone)]
pub struct CreateOptions {
    /// The names of the topics.
    pub topics: Vec<String>,
    /// What is copied about users.
    pub users: Users,
    /// Whether group offsets and queues are copied.
    pub groups: bool,
    /// How long transactions that are open at the beginning may take.
    pub wait: Duration,
    /// The current time, in milliseconds since the epoch.
    pub now_ms: i64,
}

/// A complete run.
#[derive(Debug, Clone)]
pub struct Created {
    /// Its manifest.
    pub manifest: Manifest,
    /// What the operator should know, one line each.
    pub warnings: Vec<String>,
}

/// A topic of the cluster. Its entry has no partitions yet.
struct Source {
    id: TopicId,
    entry: Topic,
    partitions: Vec<i32>,
    ends: Vec<i64>,
}

/// Copies what the directory lacks, and writes a manifest. `records` counts the records that are copied.
///
/// # Errors
/// The directory cannot be used or written, or the cluster cannot be read. Complete data files are kept for the next attempt.
pub async fn create(
    client: &Client,
    directory: &Path,
    options: &CreateOptions,
    records: &Arc<AtomicU64>,
) -> Result<Created, Error> {
    let admin = client.admin();
    let cluster_id = admin.describe_cluster().await?.cluster_id;
    let (access, passwords) = access::export(&admin, options.users).await?;
    let (backup, _lock) = Backup::lock(directory)?;
    let previous = match backup.manifest(None) {
        Err(Error::NoRun { .. }) => None,
        Ok(Manifest { cluster_id: theirs, .. }) if theirs != cluster_id => {
            return Err(Error::OtherCluster { path: directory.to_owned(), theirs, ours: cluster_id });
        }
        manifest => Some(manifest?),
    };
    let run = previous.as_ref().map_or(1, |manifest| manifest.run + 1);
    let mut defaults = BTreeMap::new();
    let mut sources = describe(&admin, &options.topics, &mut defaults).await?;
    // Progress is read before the ends, so that the backup has every record that was processed, and every dead letter.
    let queues = match options.groups {
        true => read_progress(client, &mut sources).await.map_err(|cause| Error::Groups { cause })?,
        false => BTreeMap::new(),
    };
    add_ends(&admin, &mut sources).await?;

    let (waiting, waits) = watch::channel(true);
    let copy = copy(&admin, &backup, previous.as_ref(), sources, &waits, records);
    let end_wait = async {
        tokio::time::sleep(options.wait).await;
        waiting.send_replace(false);
        std::future::pending().await
    };
    let (topics, warnings) = tokio::select! { copied = copy => copied?, never = end_wait => never };
    let manifest = Manifest { run, time_ms: options.now_ms, cluster_id, defaults, topics, queues, access };
    backup.commit(&manifest, passwords.as_deref())?;
    Ok(Created { manifest, warnings })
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
    names: &[String],
    defaults: &mut BTreeMap<String, String>,
) -> Result<Vec<Source>, Error> {
    let (mut sources, mut annotations) = (Vec::new(), admin.topic_annotations().await?);
    for names in names.chunks(ITEMS_PER_REQUEST) {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        for (_, described) in admin.describe_topics(&names).await? {
            let Some(topic) = unless_deleted(described)? else { continue };
            let mut settings = BTreeMap::new();
            for config in topic.configs.into_iter().filter(|config| config.key != IMPORT_SOURCE) {
                let is_default = config.source == ConfigSource::Default
                    && *defaults.entry(config.key.clone()).or_insert_with(|| config.value.clone())
                        == config.value;
                if !is_default {
                    settings.insert(config.key, config.value);
                }
            }
            let entry = Topic {
                annotations: annotations.remove(&topic.name).unwrap_or_default(),
                name: topic.name,
                id: topic.id.to_string(),
                replicas: topic.replicas,
                settings,
                partitions: Vec::new(),
                groups: BTreeMap::new(),
            };
            let partitions = (0..).take(topic.partitions.len()).collect();
            sources.push(Source { id: topic.id, entry, partitions, ends: Vec::new() });
        }
    }
    sources.sort_by(|a, b| a.entry.name.cmp(&b.entry.name));
    Ok(sources)
}

/// Adds the group offsets, and returns the queues. Waits for coordinators that are being elected, within the request timeout.
async fn read_progress(
    client: &Client,
    sources: &mut [Source],
) -> Result<BTreeMap<String, Queue>, caudal_client::Error> {
    use ErrorKind::{Busy, TimedOut, UnknownOutcome, Unreachable};
    let mut timeout = std::pin::pin!(tokio::time::sleep(client.config().request_timeout));
    let (admin, ids) = (client.admin(), sources.iter().map(|source| source.id).collect());
    loop {
        let attempt = async {
            try_add_groups(&admin, sources).await?;
            queues::export(&admin, &ids).await
        };
        match attempt.await {
            Err(error) if matches!(error.kind(), Busy | TimedOut | UnknownOutcome | Unreachable) => {
                if tokio::time::timeout(POLL, &mut timeout).await.is_ok() {
                    return Err(error);
                }
            }
            result => return result,
        }
    }
}

async fn try_add_groups(admin: &Admin, sources: &mut [Source]) -> Result<(), caudal_client::Error> {
    let mut list = admin.list_groups().await?;
    if let Some(error) = list.errors.pop() {
        return Err(error);
    }
    let mut by_id: BTreeMap<TopicId, &mut Source> = sources.iter_mut().map(|it| (it.id, it)).collect();
    for group in list.groups {
        let Some(described) = unless_deleted(admin.describe_group(&group.name).await)? else { continue };
        for partition in described.partitions {
            if let Some(source) = by_id.get_mut(&partition.topic_id)
                && source.partitions.binary_search(&partition.partition).is_ok()
                && let Some(offset) = partition.committed.filter(|offset| *offset >= 0)
            {
                let offsets = source.entry.groups.entry(group.name.clone()).or_default();
                offsets.insert(partition.partition, GroupOffset { offset, metadata: partition.metadata });
            }
        }
    }
    Ok(())
}

/// Lists the high watermarks. A deleted topic gets zeros here, and is left out when it is fetched.
async fn add_ends(admin: &Admin, sources: &mut [Source]) -> Result<(), Error> {
    for Source { entry, partitions, ends, .. } in sources {
        let listed = unless_deleted(admin.list_offsets(&entry.name, partitions, OffsetSpec::End).await)?;
        for (partition, end) in listed.into_iter().flatten() {
            let failed = |cause| Error::Fetch { topic: entry.name.clone(), partition, cause };
            ends.push(unless_deleted(end).map_err(failed)?.and_then(|end| end.offset).unwrap_or(0));
        }
        ends.resize(partitions.len(), 0);
    }
    Ok(())
}

/// Copies all partitions. Returns the topics' entries, and warnings.
async fn copy(
    admin: &Admin,
    backup: &Backup,
    previous: Option<&Manifest>,
    sources: Vec<Source>,
    waits: &watch::Receiver<bool>,
    records: &Arc<AtomicU64>,
) -> Result<(Vec<Topic>, Vec<String>), Error> {
    let previous = previous.map(Manifest::by_id).unwrap_or_default();
    let mut jobs = Vec::new();
    for Source { id, entry, ends, .. } in &sources {
        let export = admin.export_from(&entry.name, *id);
        let mut before = previous.get(entry.id.as_str()).into_iter().flat_map(|topic| &topic.partitions);
        jobs.extend((0..).zip(ends).map(|(partition, target)| Job {
            export: export.clone(),
            topic: entry.name.clone(),
            partition,
            directory: backup.partition(&entry.id, partition),
            previous: before.next().copied(),
            target: *target,
            is_compacted: entry.settings.get("cleanup.policy").is_some_and(|it| it.contains("compact")),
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
    let (mut topics, mut warnings) = (Vec::new(), Vec::new());
    for Source { mut entry, ends, .. } in sources {
        let copied: Vec<_> = results.by_ref().take(ends.len()).flatten().collect();
        if copied.len() < ends.len() {
            warnings
                .push(format!("topic {:?} was deleted during the run, and is not part of it", entry.name));
            continue;
        }
        for partition in copied {
            entry.partitions.push(partition.entry);
            warnings.extend(partition.warnings);
        }
        topics.push(entry);
    }
    Ok((topics, warnings))
}
