//! Writes to topics in import mode, which keep the offsets of another cluster or of a backup.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use caudal_proto::methods;
use caudal_proto::v1::{self as wire, Reason};

use super::{Admin, owned};
use crate::client::Client;
use crate::clock;
use crate::config::{IMPORT_PATIENCE, TOPICS_PER_REQUEST};
use crate::error::{Error, ErrorKind};
use crate::group::NewOffset;
use crate::metadata::{Metadata, Topic};
use crate::offsets::{by_name, no_leader};
use crate::topic::TopicAlteration;
use crate::topic_wire::malformed;
use crate::transaction::{Attempts, is_transient, offset_to_commit};

/// The setting that creates a topic in import mode. Its value names the source of the records.
pub const IMPORT_SOURCE: &str = "import.source";

/// The committed bounds of a partition in import mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportedLog {
    /// The first offset that readers may see.
    pub log_start: i64,
    /// The offset at which the import continues.
    pub end: i64,
}

/// An offset that [`Admin::import_offsets`] did not commit.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct RejectedOffset {
    /// The topic's name.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The reason.
    pub error: Error,
}

/// Writes to one topic in import mode; see [`Admin::import_into`]. Cheap to clone.
///
/// A call changes nothing unless the partition ends at `expected_end`, and in either case returns the partition's bounds. So
/// calls may be repeated, and the caller continues at [`ImportedLog::end`]. That is below `expected_end` if a recovery has lost
/// records.
///
/// Calls are retried within the client's request timeout. They fail with [`Reason::NotImporting`] once the import is finished.
#[derive(Debug, Clone)]
pub struct TopicImport {
    client: Client,
    source: Arc<str>,
    topic: Arc<Topic>,
    leaders: Arc<Mutex<Metadata>>,
}

impl TopicImport {
    /// The bounds of a partition.
    ///
    /// # Errors
    /// See [`TopicImport`].
    pub async fn bounds(&self, partition: i32) -> Result<ImportedLog, Error> {
        self.send(partition, wire::ImportRequest::default()).await
    }

    /// Appends batches at the offsets that they carry; a busy leader may take only the first ones. They must be in order, from
    /// `expected_end` on, and have passed `caudal_proto::batch::without_producer`.
    ///
    /// # Errors
    /// `Invalid` for a batch that is not valid, in which case none is appended; see also [`TopicImport`].
    pub async fn append(
        &self,
        partition: i32,
        expected_end: i64,
        batches: &[Bytes],
    ) -> Result<ImportedLog, Error> {
        let batches = batches.to_vec();
        self.send(partition, wire::ImportRequest { expected_end, batches, ..Default::default() }).await
    }

    /// Moves the end of a partition forward, without records.
    ///
    /// # Errors
    /// See [`TopicImport`].
    pub async fn advance(&self, partition: i32, expected_end: i64, to: i64) -> Result<ImportedLog, Error> {
        self.send(partition, wire::ImportRequest { expected_end, advance_to: to, ..Default::default() }).await
    }

    /// Moves the log start of a partition forward, and its end too if that is lower. The topic may be compacted.
    ///
    /// # Errors
    /// See [`TopicImport`].
    pub async fn trim(&self, partition: i32, expected_end: i64, to: i64) -> Result<ImportedLog, Error> {
        self.send(partition, wire::ImportRequest { expected_end, trim_to: to, ..Default::default() }).await
    }

    async fn send(&self, partition: i32, request: wire::ImportRequest) -> Result<ImportedLog, Error> {
        let (topic, source) = (Some(self.topic.reference()), self.source.to_string());
        let request = wire::ImportRequest { topic, partition: Some(partition), source, ..request };
        let mut attempts = Attempts::with_patience(&self.client, IMPORT_PATIENCE);
        loop {
            let leader = self.leaders().leader(&self.topic, partition);
            let response = match leader {
                Some(leader) => attempts.call(&leader.address, methods::IMPORT, request.clone()).await,
                None => Err(no_leader(&self.topic.name, partition)),
            };
            let error = match response {
                Ok(wire::ImportResponse { log_start, end }) => return Ok(ImportedLog { log_start, end }),
                Err(error) => error,
            };
            // The broker may not know a new topic or partition yet.
            let is_new = matches!(error.reason(), Some(Reason::UnknownTopicId | Reason::UnknownPartition));
            if !is_transient(&error) && !is_new {
                return Err(error);
            }
            attempts.pause(error).await?;
            self.client.doubt_answer();
            match look_up(&self.client, &self.leaders, &self.topic.name).await {
                Ok(topic) if topic.id != self.topic.id => {
                    let why =
                        format!("topic {:?} was deleted and created again during the import", topic.name);
                    return Err(Error::new(ErrorKind::NotFound, why));
                }
                Err(error) if !is_transient(&error) => return Err(error),
                _ => {}
            }
        }
    }

    fn leaders(&self) -> MutexGuard<'_, Metadata> {
        self.leaders.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) async fn look_up(
    client: &Client,
    known: &Mutex<Metadata>,
    topic: &str,
) -> Result<Arc<Topic>, Error> {
    let response = client.get_metadata(vec![by_name(topic)]).await?;
    let mut topics = known.lock().unwrap_or_else(PoisonError::into_inner).update(clock::now(), response);
    topics.pop().map_or_else(|| Err(malformed("no metadata for a requested topic")), |(_, topic)| topic)
}

impl Admin {
    /// Opens a topic that was created with `source` as its [`IMPORT_SOURCE`]. Writing to it requires the permissions to write the
    /// topic and to alter the cluster.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn import_into(&self, topic: &str, source: &str) -> Result<TopicImport, Error> {
        let (client, leaders) = (self.client().clone(), Arc::default());
        let topic = look_up(&client, &leaders, topic).await?;
        Ok(TopicImport { client, source: source.into(), topic, leaders })
    }

    /// Commits a group's offsets for topics in import mode, without their leader epochs. Returns those that were rejected: with
    /// [`Reason::NotImporting`], with [`Reason::OffsetOutOfRange`] beyond the end of the partition, or with
    /// [`Reason::OffsetCommitted`] if the group has an offset that was not imported.
    ///
    /// # Errors
    /// `Invalid` for more than 10,000 offsets, `Denied`, or the call failed.
    pub async fn import_offsets(
        &self,
        group: &str,
        offsets: Vec<NewOffset>,
    ) -> Result<Vec<RejectedOffset>, Error> {
        let offsets = offsets.into_iter().map(offset_to_commit).collect();
        let request = wire::ImportOffsetsRequest { group_id: group.to_owned(), offsets };
        let mut attempts = Attempts::new(self.client());
        loop {
            let response = match self.client().call(methods::IMPORT_OFFSETS, request.clone()).await {
                Err(error) if is_transient(&error) => {
                    attempts.pause(error).await?;
                    continue;
                }
                response => response?,
            };
            let rejected = response.errors.into_iter().map(|one| RejectedOffset {
                topic: one.topic,
                partition: one.partition,
                error: Error::refused(one.error.unwrap_or_default()),
            });
            let rejected: Vec<_> = rejected.collect();
            let Some(busy) = rejected.iter().find(|one| is_transient(&one.error)) else {
                return Ok(rejected);
            };
            if attempts.pause(busy.error.clone()).await.is_err() {
                return Ok(rejected);
            }
        }
    }

    /// Ends the import mode of topics for good, and waits until every broker that is up accepts producers for them. Topics that
    /// are not in import mode are left as they are.
    ///
    /// # Errors
    /// `NotFound`, `Denied`, or the call failed. Some of the topics may be finished then; the call can be repeated.
    pub async fn finish_import(&self, topics: &[&str]) -> Result<(), Error> {
        let finish = |name: &&str| TopicAlteration {
            name: (*name).to_owned(),
            unset: vec![IMPORT_SOURCE.to_owned()],
            ..TopicAlteration::default()
        };
        for topics in topics.chunks(TOPICS_PER_REQUEST) {
            let altered = self.alter_topics(topics.iter().map(finish).collect(), false).await?;
            altered.into_iter().try_for_each(|(_, changes)| changes.map(drop))?;
            let request = wire::ListImportsRequest { topics: owned(topics) };
            let mut attempts = Attempts::new(self.client());
            while let Err(error) = self.check_finished(&request, &attempts).await {
                // A broker may not know a new topic yet.
                if !is_transient(&error) && error.reason() != Some(Reason::UnknownTopic) {
                    return Err(error);
                }
                attempts.pause(error).await?;
            }
        }
        Ok(())
    }

    async fn check_finished(
        &self,
        request: &wire::ListImportsRequest,
        attempts: &Attempts,
    ) -> Result<(), Error> {
        for node in self.describe_cluster().await?.nodes.iter().filter(|node| !node.address.is_empty()) {
            // A broker that counts as down is asked too: it may only have been slow.
            let importing = match attempts.call(&node.address, methods::LIST_IMPORTS, request.clone()).await {
                Err(_) if !node.up => continue,
                response => response?.topics,
            };
            if let Some(topic) = importing.first() {
                let why =
                    format!("topic {topic:?} is still in import mode on node {}: try again", node.node_id);
                return Err(Error::new(ErrorKind::Busy, why));
            }
        }
        Ok(())
    }
}
