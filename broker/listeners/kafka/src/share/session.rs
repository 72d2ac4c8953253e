//! The share session of a connection: the partitions that its member fetches, and those in which it may hold records.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::topics::PartitionId;
use caudal_kafka::ErrorCode;
use caudal_proto::v1;
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::ShareError;
use super::budget::Reservation;
use crate::Kafka;
use crate::limits::{ITEMS_PER_REQUEST_MAX, SHARE_RELEASE_AT_SHUTDOWN_MS};

/// The epochs that open and close a session.
pub(super) const OPEN: i32 = 0;
pub(super) const CLOSE: i32 = -1;

/// The memory of one partition of a session.
const PARTITION_BYTES: usize = 128;

/// Never contended, since a connection handles one request at a time. The session outlives a request that is cancelled.
#[derive(Default)]
pub(crate) struct ShareSession(pub(super) Mutex<Option<Box<Session>>>);

pub(super) struct Session {
    pub(super) group: String,
    pub(super) member: String,
    pub(super) partitions: BTreeMap<PartitionId, Partition>,
    /// The queue's lease duration as last seen; 0 before the first request.
    pub(super) lock_ms: u32,
    next_epoch: i32,
    memory: Reservation,
}

#[derive(Default)]
pub(super) struct Partition {
    /// Cleared when the client forgets the partition. It may still acknowledge its records.
    pub(super) is_fetched: bool,
    /// Whether the records that the member acquired in other sessions have been released.
    pub(super) is_taken_over: bool,
    /// Settles what this session has delivered, but not what a later session of the member has.
    pub(super) delivered: Option<Bytes>,
}

impl Session {
    pub(super) fn new(kafka: &Kafka, group: &str, member: &str) -> Session {
        Session {
            group: group.to_owned(),
            member: member.to_owned(),
            partitions: BTreeMap::new(),
            lock_ms: 0,
            next_epoch: OPEN,
            memory: kafka.share_groups.budget.reserve(kafka.context.address()),
        }
    }

    /// Accepts the epoch of the next request.
    pub(super) fn advance(&mut self, epoch: i32) -> Result<(), ShareError> {
        if epoch != self.next_epoch && epoch != CLOSE {
            let why = format!("the share session expects epoch {}, not {epoch}", self.next_epoch);
            return Err(ShareError::new(ErrorCode::INVALID_SHARE_SESSION_EPOCH, why));
        }
        self.next_epoch = self.next_epoch.checked_add(1).unwrap_or(1);
        Ok(())
    }

    pub(super) fn add(&mut self, id: PartitionId) -> Result<(), ShareError> {
        let count = self.partitions.len() + usize::from(!self.partitions.contains_key(&id));
        if count > ITEMS_PER_REQUEST_MAX || !self.memory.resize(count * PARTITION_BYTES) {
            let why = format!(
                "the share session exceeds {ITEMS_PER_REQUEST_MAX} partitions, or the memory limit of share \
                 consumers; subscribe to fewer topics"
            );
            return Err(ShareError::new(ErrorCode::SHARE_SESSION_LIMIT_REACHED, why));
        }
        self.partitions.entry(id).or_default().is_fetched = true;
        Ok(())
    }

    pub(super) fn forget(&mut self, id: PartitionId) {
        match self.partitions.get_mut(&id) {
            Some(partition) if partition.delivered.is_some() => partition.is_fetched = false,
            _ => _ = self.partitions.remove(&id),
        }
    }

    pub(super) fn settle_request(&self, settlements: Vec<v1::Settlement>) -> v1::SettleRequest {
        v1::SettleRequest { queue: self.group.clone(), receiver: self.member.clone(), settlements }
    }
}

/// Releases all records of a token. There is no backoff, because no application has failed on them.
pub(super) fn release(token: Bytes) -> v1::Settlement {
    let outcome = v1::Outcome::Release.into();
    v1::Settlement {
        token,
        first_offset: 0,
        last_offset: i64::MAX,
        outcome,
        duration_ms: Some(0),
        reason: String::new(),
    }
}

/// Ends a session and releases its records.
pub(super) async fn close(kafka: &Kafka, slot: &mut Option<Box<Session>>) {
    let Some(session) = slot else { return };
    let held: Vec<_> =
        session.partitions.values().filter_map(|it| it.delivered.clone().map(release)).collect();
    if !held.is_empty()
        && let Err(failed) = kafka.queues().settle(session.settle_request(held)).await
    {
        let why = failed.error().message;
        tracing::debug!(
            group = session.group,
            "the records of a closed share session stay locked until they expire: {why}"
        );
    }
    *slot = None;
}

pub(crate) async fn release_on_disconnect(kafka: &Kafka) {
    let mut slot = kafka.share_session.0.lock().await;
    let shutdown = async {
        kafka.context.stopping().await;
        sleep(Duration::from_millis(SHARE_RELEASE_AT_SHUTDOWN_MS)).await;
    };
    tokio::select! {
        biased;
        () = close(kafka, &mut slot) => {}
        () = shutdown => {}
    }
}
