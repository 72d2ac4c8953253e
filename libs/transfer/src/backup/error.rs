//! Why a backup cannot be created, read or restored.

use std::io;
use std::path::{Path, PathBuf};

use super::manifest::FORMAT;
use crate::import;

/// Why a backup cannot be created, read or restored.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum Error {
    #[error(transparent)]
    Client(#[from] caudal_client::Error),
    #[error(transparent)]
    Import(#[from] import::Error),
    #[error("cannot back up partition {partition} of topic {topic:?}: {cause}")]
    Fetch { topic: String, partition: i32, cause: caudal_client::Error },
    #[error("cannot read group offsets and queues: {cause}; pass --no-groups to omit them")]
    Groups { cause: caudal_client::Error },
    #[error("cannot restore queue {queue:?}: {cause}; pass --no-queues to omit queues")]
    Queue { queue: String, cause: caudal_client::Error },
    #[error(
        "queue {queue:?} needs its dead letter topic {topic:?}: restore or create that topic too, or pass --no-queues"
    )]
    DeadLetterTopic { queue: String, topic: String },
    #[error(
        "queue {queue:?} forwards delayed records, and needs topic {topic:?}: restore that topic too, under its own name, or \
         pass --no-queues"
    )]
    ForwardingTopic { queue: String, topic: String },
    #[error(
        "the cluster has too few brokers for the replication factor {original} of topic {topic:?}: start more brokers, or \
         pass --replicas {fitting}"
    )]
    TooFewBrokers { topic: String, original: i32, fitting: i32 },
    #[error("cannot copy users and ACLs: {cause}; pass --no-users to omit them")]
    Users { cause: caudal_client::Error },
    #[error("cannot copy schemas (pass --no-schemas to continue without them): {cause}")]
    Schemas { cause: caudal_client::Error },
    #[error("cannot export password hashes: {cause}; pass --no-credentials to omit them")]
    Credentials { cause: caudal_client::Error },
    #[error("cannot read {}: {cause}", path.display())]
    Read { path: PathBuf, cause: io::Error },
    #[error("cannot write {}: {cause}; earlier runs are intact, and the same command resumes this one", path.display())]
    Write { path: PathBuf, cause: io::Error },
    #[error("cannot back up to {}: {cause}, or back up to a directory and copy that", path.display())]
    UnsupportedStore { path: PathBuf, cause: io::Error },
    #[error("cannot prune {}: {cause}; the remaining runs are intact, and the same command resumes", path.display())]
    Prune { path: PathBuf, cause: io::Error },
    #[error(
        "nothing was pruned, because {cause}; replace the file, or add a run and keep only intact ones with --keep-runs"
    )]
    NotPruned { cause: Box<Error> },
    #[error("nothing was pruned, because no kept run has the topics {topics:?}")]
    LastCopies { topics: Vec<String> },
    #[error("{} is damaged: {damage}", path.display())]
    Damaged { path: PathBuf, damage: Damage },
    #[error("{} has format version {format}, and this release reads up to version {FORMAT}: upgrade caudal", path.display())]
    Format { path: PathBuf, format: u32 },
    #[error("runs with and without --no-records cannot share {}: choose another directory", path.display())]
    MixedRuns { path: PathBuf },
    #[error(
        "the backup has no records, and topic {topic:?} has not been recovered: run `caudal remote recover` in a new \
         cluster first, or pass --exclude"
    )]
    NotRecovered { topic: String },
    #[error(
        "topic {topic:?} was deleted and recreated after this backup, so its saved positions do not apply: \
         pass --exclude {topic}"
    )]
    RecreatedAfterBackup { topic: String },
    #[error(
        "the backup has no records, so --until cannot restore a point in time: pass --run for earlier positions"
    )]
    UntilWithoutRecords,
    #[error("{} is not a backup, because it has no manifests: use the location that `backup create` was given", path.display())]
    NotBackup { path: PathBuf },
    #[error("{} is neither empty nor a backup: choose another directory", path.display())]
    NotEmpty { path: PathBuf },
    #[error("{} has no complete run: run `caudal backup create` again to finish the first one", path.display())]
    NoRun { path: PathBuf },
    #[error("{} has no run {run}: `caudal backup list` shows its runs", path.display())]
    UnknownRun { path: PathBuf, run: u64 },
    #[error("another `caudal backup create` or `prune` is writing to {}: wait until it exits", path.display())]
    Locked { path: PathBuf },
    #[error("{} is a backup of cluster {theirs}, not of cluster {ours}: choose a new directory", path.display())]
    OtherCluster { path: PathBuf, theirs: String, ours: String },
    #[error(
        "compaction removes tombstones from partition {partition} of topic {topic:?} before they can be copied: \
         increase the topic's delete.retention.ms"
    )]
    Outpaced { topic: String, partition: i32 },
    #[error(
        "partition {partition} of topic {topic:?} returns no records at offset {offset}: see `caudal cluster health`"
    )]
    Stalled { topic: String, partition: i32, offset: i64 },
    #[error("the broker sent a corrupt batch for {}: {cause}; run the command again", path.display())]
    CorruptResponse { path: PathBuf, cause: caudal_proto::batch::Error },
    #[error(
        "topic {topic:?} already exists, and a restore never overwrites a topic: delete it, choose another name with \
         --as, or pass --skip-existing --no-users"
    )]
    Exists { topic: String },
    #[error(
        "consumers of group {groups} are running, and would not continue at the restored offsets: stop them until the \
         restore is done"
    )]
    Consuming { groups: String },
    #[error(
        "an earlier attempt began topic {topic:?} at a later offset than this restore: delete the topic first"
    )]
    OtherStart { topic: String },
    #[error(
        "topic {topic:?} holds an unfinished import of {theirs}, not of {ours}: resume it with {resume}, \
         or delete the topic"
    )]
    OtherImport { topic: String, resume: String, theirs: String, ours: String },
}

/// What is wrong with a file or a directory of a backup.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum Damage {
    #[error("it has {actual} bytes instead of {expected}")]
    Size { actual: u64, expected: u64 },
    #[error("its checksum does not match")]
    Checksum,
    #[error("it is not valid JSON of this format: {0}")]
    Json(serde_json::Error),
    #[error("it has an invalid {0}")]
    Field(&'static str),
    #[error("the file for offset {offset} is missing")]
    Missing { offset: i64 },
    #[error("its files are not those that the manifest lists")]
    OtherFiles,
    #[error("the batch at byte {position} is invalid: {cause}")]
    Batch { position: u64, cause: caudal_proto::batch::Error },
    #[error("a batch cannot be decoded: {0}")]
    Records(caudal_proto::batch::Error),
    #[error("the batch at byte {position} has an impossible offset or size")]
    Misplaced { position: u64 },
}

impl Damage {
    pub(super) fn of(self, path: &Path) -> Error {
        Error::Damaged { path: path.to_owned(), damage: self }
    }
}

pub(super) fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |cause| Error::Read { path: path.to_owned(), cause }
}

pub(super) fn unwritable(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |cause| Error::Write { path: path.to_owned(), cause }
}
