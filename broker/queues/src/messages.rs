//! Requests to a coordinator and its responses. They are Protobuf messages, because they are stored in its log and travel
//! between brokers. Field numbers are never reused.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{PartitionId, TopicId};
use uuid::Uuid;

/// Declares messages, with each field as `name: Type = number (encoding)`.
macro_rules! messages {
    ($($(#[$meta:meta])* $name:ident {
        $($(#[$doc:meta])* $field:ident: $head:ident $(<$($inner:ident),*>)? = $tag:tt ($($encoding:tt)*),)*
    })*) => {$(
        $(#[$meta])*
        #[derive(Clone, PartialEq, Eq, prost::Message)]
        pub struct $name {
            $($(#[$doc])* #[prost($($encoding)*, tag = $tag)] pub $field: $head $(<$($inner),*>)?,)*
        }
    )*};
}
pub(crate) use messages;

messages! {
    /// A request as it is replicated.
    Command {
        /// The queue clock. It only counts time during which the partition had a leader, and no wall clock affects it.
        clock_ms: u64 = 1 (uint64),
        request: Request = 2 (message, required),
        /// From this command on, the coordinator partition follows the rules of format level 4 (ADR 34).
        enables_fairness: bool = 3 (bool),
    }

    #[derive(Copy, PartialOrd, Ord)]
    TopicKey {
        high: u64 = 1 (fixed64),
        low: u64 = 2 (fixed64),
    }

    #[derive(Copy, PartialOrd, Ord)]
    Partition {
        topic: TopicKey = 1 (message, required),
        number: i32 = 2 (int32),
    }

    /// Both offsets are included.
    #[derive(Copy)]
    Span {
        first: i64 = 1 (int64),
        last: i64 = 2 (int64),
    }

    Definition {
        /// The coordinator assigns it.
        revision: u64 = 1 (uint64),
        topics: Vec<Topic> = 2 (message, repeated),
        settings: BTreeMap<String, String> = 3 (btree_map = "string, string"),
        annotations: BTreeMap<String, String> = 4 (btree_map = "string, string"),
        share_group: bool = 5 (bool),
        created_ms: i64 = 6 (int64),
        /// The caller with whose permissions dead letters are written and records are pushed.
        owner: String = 7 (string),
        rules: Rules = 8 (message, required),
    }

    Topic {
        id: TopicKey = 1 (message, required),
        name: String = 2 (string),
    }

    /// The settings with their defaults resolved, so that applying a command depends on no default.
    Rules {
        lease_ms: u32 = 1 (uint32),
        /// 0 means no limit.
        attempts: u32 = 2 (uint32),
        backoff_min_ms: u32 = 3 (uint32),
        backoff_max_ms: u32 = 4 (uint32),
        ordered: bool = 5 (bool),
        late_acks: bool = 6 (bool),
        read_uncommitted: bool = 7 (bool),
        filter: String = 8 (string),
        dead_letter_topic: String = 9 (string),
        open_records_max: u32 = 10 (uint32),
        key_records_max: u32 = 11 (uint32),
        lost_spans_max: u32 = 12 (uint32),
    }

    Configure {
        definition: Definition = 1 (message, required),
        /// For the partitions of new topics. A partition without a position starts at offset 0.
        positions: Vec<Position> = 2 (message, repeated),
    }

    Seek {
        positions: Vec<Position> = 1 (message, repeated),
    }

    Position {
        partition: Partition = 1 (message, required),
        offset: i64 = 2 (int64),
        /// Later records that are not admitted. Ascending and disjoint.
        finished: Vec<Span> = 3 (message, repeated),
    }

    Admit {
        /// The seek mark when the scans began.
        mark: u64 = 1 (uint64),
        scans: Vec<Scan> = 2 (message, repeated),
    }

    /// All records for the queue at the offsets `from..to`.
    Scan {
        partition: Partition = 1 (message, required),
        from: i64 = 2 (int64),
        to: i64 = 3 (int64),
        /// For each record, the distance from the one before it, or from `from`.
        steps: Vec<u64> = 4 (uint64, repeated),
        sizes: Vec<u32> = 5 (uint32, repeated),
        /// The hash of each key, or 0 for none. Empty in an unordered queue.
        keys: Vec<u64> = 6 (fixed64, repeated),
        /// The log starts at `to`.
        removed: bool = 7 (bool),
    }

    /// Settles records, and then leases others.
    Exchange {
        receiver: String = 1 (string),
        settlements: Vec<Settlement> = 2 (message, repeated),
        lease: Option<Lease> = 3 (message, optional),
    }

    Lease {
        records: u32 = 1 (uint32),
        bytes: u32 = 2 (uint32),
        duration_ms: u32 = 3 (uint32),
        /// What the receiver may hold; 0 means no limit.
        outstanding_records: u32 = 4 (uint32),
        outstanding_bytes: u64 = 5 (uint64),
        /// Sorted. Empty means all.
        partitions: Vec<Partition> = 6 (message, repeated),
        /// How long the leader keeps a request without settlements that finds nothing.
        wait_ms: u32 = 7 (uint32),
        /// Sorted. The serving broker cannot read these at the moment.
        excluded: Vec<Partition> = 8 (message, repeated),
    }

    Settlement {
        /// 0 means whichever lease the receiver has.
        lease: u64 = 1 (uint64),
        partition: Partition = 2 (message, required),
        span: Span = 3 (message, required),
        outcome: i32 = 4 (enumeration = "Outcome"),
        duration_ms: Option<u32> = 5 (uint32, optional),
        /// With lease 0: the receiver's leases after this one are not meant.
        newest: Option<u64> = 6 (uint64, optional),
        /// Never stored: the coordinator's broker removes it before it proposes the request.
        reason: String = 7 (string),
    }

    /// Dead records, in ascending order.
    DeadRecords {
        mark: u64 = 1 (uint64),
        records: Vec<DeadRecord> = 2 (message, repeated),
    }

    #[derive(Copy)]
    DeadRecord {
        partition: Partition = 1 (message, required),
        offset: i64 = 2 (int64),
        deliveries: u32 = 3 (uint32),
        rejected: bool = 4 (bool),
        bytes: u32 = 5 (uint32),
    }

    /// The scans that a queue needs.
    Demand {
        revision: u64 = 1 (uint64),
        mark: u64 = 2 (uint64),
        scans: Vec<WantedScan> = 3 (message, repeated),
    }

    #[derive(Copy)]
    WantedScan {
        partition: Partition = 1 (message, required),
        from: i64 = 2 (int64),
        records: u64 = 3 (uint64),
    }

    /// A part of a list of queues. An empty field selects all.
    Selection {
        /// Names begin and end with these, and sort after `after`.
        prefix: String = 1 (string),
        suffix: String = 2 (string),
        after: String = 3 (string),
        topic: Option<TopicKey> = 4 (message, optional),
        /// The name of an annotation that the queues have.
        annotation: String = 5 (string),
        limit: Option<u32> = 6 (uint32, optional),
    }

    /// Has the fields that its request's action names.
    Response {
        /// Nothing was done, because the queue has another revision. `definition` is the current one.
        outdated: bool = 1 (bool),
        definition: Option<Definition> = 2 (message, optional),
        lease: u64 = 3 (uint64),
        leased: Vec<Leased> = 4 (message, repeated),
        failures: Vec<Failure> = 5 (message, repeated),
        statuses: Vec<Status> = 6 (message, repeated),
        demand: Option<Demand> = 7 (message, optional),
        dead: Option<DeadRecords> = 8 (message, optional),
        names: Vec<String> = 9 (string, repeated),
        /// More queues are selected than `statuses` has.
        has_more: bool = 40 (bool),
    }

    /// Consecutive records of a lease. A response has them in ascending order.
    #[derive(Copy)]
    Leased {
        partition: Partition = 1 (message, required),
        span: Span = 2 (message, required),
        deliveries: u32 = 3 (uint32),
        bytes: u64 = 4 (uint64),
    }

    Failure {
        settlement: u32 = 1 (uint32),
        span: Span = 2 (message, required),
        error: i32 = 3 (enumeration = "SettleError"),
    }

    Status {
        name: String = 1 (string),
        definition: Definition = 2 (message, required),
        counts: Counts = 3 (message, required),
        totals: Totals = 4 (message, required),
        partitions: Vec<Progress> = 5 (message, repeated),
        holders: Vec<Holder> = 6 (message, repeated),
        /// Admission has paused at a limit.
        is_full: bool = 7 (bool),
        /// The number of the queue's latest seek or eviction, and that of the latest command.
        mark: u64 = 12 (uint64),
        version: u64 = 13 (uint64),
        /// The coordinator's broker adds the remaining fields, from its memory.
        has_receivers: bool = 8 (bool),
        scan_error: String = 9 (string),
        dead_letter_error: String = 10 (string),
        /// Why finished records count as unfinished; empty if none do.
        inexact: String = 11 (string),
        /// The recent error of a forwarding queue, or empty. Absent from release 0.6.0, which forwards nothing.
        forward_error: Option<String> = 30 (string, optional),
        /// Only for a queue with delays: those of its topics to which a share consumer subscribes.
        subscribed_topics: Vec<String> = 40 (string, repeated),
        early: Option<Early> = 31 (message, optional),
    }

    /// The records that a queue without delays has admitted before their delivery time, and the last of them.
    #[derive(Copy)]
    Early {
        records: u64 = 1 (uint64),
        partition: Partition = 2 (message, required),
        offset: i64 = 3 (int64),
    }

    #[derive(Copy)]
    Counts {
        ready: u64 = 1 (uint64),
        leased: u64 = 2 (uint64),
        delayed: u64 = 3 (uint64),
        dead: u64 = 4 (uint64),
        parked_keys: u64 = 5 (uint64),
    }

    #[derive(Copy)]
    Totals {
        delivered: u64 = 1 (uint64),
        accepted: u64 = 2 (uint64),
        released: u64 = 3 (uint64),
        expired: u64 = 4 (uint64),
        dead_lettered: u64 = 5 (uint64),
        dropped: u64 = 6 (uint64),
        removed: u64 = 7 (uint64),
    }

    Progress {
        /// The first unfinished offset.
        position: Position = 1 (message, required),
        /// Before this offset, it is known which records are finished.
        next: i64 = 2 (int64),
        /// The unfinished records before `next`, less the finished offsets after it.
        unfinished: i64 = 3 (sint64),
        /// The deliveries of the first unfinished record, and its receiver if it is leased.
        deliveries: u32 = 4 (uint32),
        receiver: String = 5 (string),
        /// The finished offsets after `next`. Absent from release 0.3.0.
        skipped: Option<Spans> = 6 (message, optional),
        /// `position` lacks finished spans, because they were not requested or exceed the limit.
        is_truncated: bool = 7 (bool),
        /// The coordinator's broker takes it out; see [`Backlog`](crate::Backlog).
        parked: Option<Parked> = 8 (message, optional),
    }

    /// Ascending and disjoint.
    Spans {
        spans: Vec<Span> = 1 (message, repeated),
    }

    /// The state of a partition that has parked keys.
    Parked {
        /// The offset from which the records of each key are not admitted.
        keys: BTreeMap<u64, i64> = 1 (btree_map = "fixed64, int64"),
        /// All open records, in ascending order.
        open: Vec<i64> = 2 (int64, repeated),
        /// The first offset that no scan has covered.
        scanned_to: i64 = 3 (int64),
    }

    Holder {
        receiver: String = 1 (string),
        records: u64 = 2 (uint64),
        held_ms: u64 = 3 (uint64),
    }
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Request {
    #[prost(string, tag = 1)]
    pub queue: String,
    /// The revision against which the sender has checked the request. 0 creates a queue, and otherwise means any.
    #[prost(uint64, tag = 2)]
    pub revision: u64,
    /// A random number, by which a repeated `Configure`, `Seek` or lease is recognized.
    #[prost(fixed64, tag = 3)]
    pub nonce: u64,
    #[prost(oneof = "Action", tags = "4, 5, 6, 7, 8, 9, 10, 11, 20, 21, 22, 23, 24, 25, 26")]
    pub action: Option<Action>,
    /// With this, `List` returns only the names and definitions of these queues. Release 0.3.0 ignores it.
    #[prost(message, optional, boxed, tag = 40)]
    pub selection: Option<Box<Selection>>,
}

/// Those below 20 change the state, and are replicated.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Action {
    /// Returns `definition`.
    #[prost(message, boxed, tag = 4)]
    Configure(Box<Configure>),
    #[prost(message, tag = 5)]
    Delete(()),
    #[prost(message, tag = 6)]
    Seek(Seek),
    #[prost(message, tag = 7)]
    Admit(Admit),
    /// Returns `failures`, `lease` and `leased`.
    #[prost(message, tag = 8)]
    Exchange(Exchange),
    /// Ends the lease request with this nonce, and takes back what it has leased.
    #[prost(message, tag = 9)]
    Abandon(()),
    /// The dead letters of these records are acknowledged by their topic.
    #[prost(message, tag = 10)]
    DeadLettered(DeadRecords),
    /// Only advances the clock.
    #[prost(message, tag = 11)]
    Advance(()),
    /// Returns `definition`.
    #[prost(message, tag = 20)]
    Get(()),
    /// Returns one of `statuses`; with the finished spans if `true`.
    #[prost(bool, tag = 21)]
    Describe(bool),
    /// Returns the `statuses` of all queues of the coordinator partition with this number.
    #[prost(int32, tag = 22)]
    List(i32),
    /// Returns the `names` of its queues that have dead records.
    #[prost(int32, tag = 23)]
    ListDead(i32),
    /// Returns `definition`, and the `dead` records after this one.
    #[prost(message, tag = 24)]
    Dead(DeadRecord),
    /// Returns `demand` when it differs from this one, or after a while.
    #[prost(message, tag = 25)]
    Demand(Demand),
    /// Ends the wait of the lease request with this nonce.
    #[prost(message, tag = 26)]
    Cancel(()),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
pub enum Outcome {
    Return = 0,
    Accept = 1,
    Release = 2,
    Reject = 3,
    Extend = 4,
    /// The log no longer has the record.
    Gone = 5,
    /// The record's delivery time has not come, so no receiver has seen it. From format level 5.
    Postpone = 6,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
pub enum SettleError {
    Stale = 0,
    Unknown = 1,
    Waiting = 2,
}

impl Request {
    pub fn new(queue: &str, action: Action) -> Request {
        Request { queue: queue.to_owned(), revision: 0, nonce: 0, action: Some(action), selection: None }
    }

    /// Whether it has a settlement with [`Outcome::Postpone`], which earlier releases would take for a return.
    pub fn postpones(&self) -> bool {
        let Some(Action::Exchange(exchange)) = &self.action else { return false };
        exchange.settlements.iter().any(|settlement| settlement.outcome() == Outcome::Postpone)
    }

    /// Its size in an entry.
    pub fn bytes(&self) -> usize {
        prost::Message::encoded_len(self)
    }
}

impl Definition {
    pub fn topic(&self, id: TopicKey) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.id == id)
    }
}

impl Span {
    pub fn of(offset: i64) -> Span {
        Span { first: offset, last: offset }
    }
}

impl From<TopicId> for TopicKey {
    fn from(id: TopicId) -> TopicKey {
        let (high, low) = id.0.as_u64_pair();
        TopicKey { high, low }
    }
}

impl From<TopicKey> for TopicId {
    fn from(key: TopicKey) -> TopicId {
        TopicId(Uuid::from_u64_pair(key.high, key.low))
    }
}

impl From<PartitionId> for Partition {
    fn from(id: PartitionId) -> Partition {
        Partition { topic: id.topic.into(), number: id.partition }
    }
}

impl From<Partition> for PartitionId {
    fn from(partition: Partition) -> PartitionId {
        PartitionId { topic: partition.topic.into(), partition: partition.number }
    }
}
