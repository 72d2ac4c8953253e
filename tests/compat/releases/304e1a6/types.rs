//! The fields of every new struct with their types, and the variants of the new enums.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use caudal_client::*;

/// Takes each struct apart: it does not compile if a field is missing or has another type.
macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty),* $(,)? })*) => { $($(
        const _: fn($name) -> $type = |value| value.$field;
    )*)* };
}

structs! {
    Credential {
        user: String, mechanism: String, iterations: u32, salt: Vec<u8>, stored_key: Vec<u8>,
        server_key: Vec<u8>,
    }
    ExportedBatches {
        batches: Vec<Bytes>, next_offset: i64, log_start: i64, last_stable_offset: i64, high_watermark: i64,
        tombstones_to: i64,
    }
    ImportedLog { log_start: i64, end: i64 }
    PartitionCompaction {
        clean_end: i64, clean_bytes: u64, dirty_bytes: u64, last_cleaned_ms: Option<i64>,
        stuck: Option<String>,
    }
    PartitionUsage { state: PartitionState, bytes: u64, move_bytes_per_second: Option<u64> }
    Queue {
        name: String, topics: Vec<QueueTopic>, settings: BTreeMap<String, String>,
        defaults: BTreeMap<String, String>, annotations: BTreeMap<String, String>, share_group: bool,
        revision: u64, created_ms: i64,
    }
    QueueCounts { ready: u64, leased: u64, delayed: u64, dead: u64, parked_keys: u64 }
    QueueDescription {
        queue: Queue, coordinator: i32, lag: Option<i64>, counts: QueueCounts, totals: QueueTotals,
        partitions: Vec<QueuePartition>, receivers: Vec<QueueHolder>, findings: Vec<QueueFinding>,
    }
    QueueFinding { kind: String, message: String, is_problem: bool }
    QueueHolder { receiver: String, records: u64, held_ms: u64 }
    QueueList { queues: Vec<QueueDescription>, errors: Vec<Error> }
    QueueOffset { topic: String, partition: i32, offset: i64, finished: Vec<RangeInclusive<i64>> }
    QueuePartition {
        topic_id: TopicId, topic: String, partition: i32, start_offset: i64, next_offset: i64,
        end_offset: Option<i64>, lag: Option<i64>, finished: Vec<RangeInclusive<i64>>,
    }
    QueueTopic { topic_id: TopicId, topic: String, deleted: bool }
    QueueTotals {
        delivered: u64, accepted: u64, released: u64, expired: u64, dead_lettered: u64, dropped: u64,
        removed: u64,
    }
    RecoveryDetails { plan: RecoveryPlan, missing_offsets: BTreeMap<u64, u64> }
    Redriven { dead_letter_topic: String, records: u64, skipped: u64 }
    RejectedOffset { topic: String, partition: i32, error: Error }
    TopicDetails { description: TopicDescription, compaction: BTreeMap<i32, PartitionCompaction> }
    TransactionDescription {
        id: String, state: TransactionState, producer_id: i64, producer_epoch: i32, timeout: Duration,
        started_ms: Option<i64>, coordinator: i32, partitions: Vec<TopicPartitions>,
    }
    TransactionList { transactions: Vec<TransactionDescription>, errors: Vec<Error> }
    UserKey { user: String, id: String, kind: String, public_key: Vec<u8>, created_ms: i64 }
}

// Programs can construct these, so they must not become `non_exhaustive`.
const _: fn(Credential) -> Credential = |other| Credential { iterations: 4096, ..other };
const _: fn(UserKey) -> UserKey = |other| UserKey { created_ms: 0, ..other };

const _: [TransactionState; 7] = {
    use TransactionState::*;
    [Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort, Unknown]
};

/// Programs move these to other tasks, and share some of them.
const _: () = {
    const fn is_sent<T: Send + 'static>() {}
    const fn is_shared<T: Send + Sync + 'static>() {}
    is_sent::<(Confirmation, OutputRecord, Processor, QueueMessage, TransactionalProducer)>();
    is_shared::<(QueueReceiver, Secret, TopicExport, TopicImport)>();
};
