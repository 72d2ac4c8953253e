//! Counters of the broker's work, for the metrics.
//!
//! Counting must cost next to nothing: one relaxed atomic operation for a batch, a round, or a request. Each shard has its own
//! counters, and the HTTP thread adds them up.

pub mod groups;
pub mod histogram;
pub mod kafka;
pub mod progress;
pub mod requests;
pub mod traffic;
pub mod workers;

use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};
use std::time::Duration;

use caudal_broker_log::journal::JournalStats;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::limits::{DIRECT_SYNCS_MAX, STALLED_CONNECTION_MS};
use crate::pacing::disk_budget::DiskBudget;
use crate::pacing::outstanding::Outstanding;
use groups::GroupsMeter;
use histogram::Histogram;
use kafka::KafkaMeter;
use progress::Progress;
use requests::{Method, Outcomes, Requests};
use workers::{CleanerMeter, UploadsMeter};

/// The counters of a broker.
#[derive(Debug)]
pub struct Meters {
    /// Those of each shard, in order.
    pub shards: Box<[Arc<ShardMeter>]>,
    /// How long each round, direct sync and list of jobs took.
    pub rounds: Histogram,
    /// Whether the disk thread gets through its round.
    pub disk_progress: Progress,
    /// The same for the job thread, and for each thread of direct syncs.
    pub job_progress: Progress,
    pub sync_progress: [Progress; DIRECT_SYNCS_MAX],
    /// It learns from the durations of syncs.
    pub disk_budget: Arc<DiskBudget>,
    /// `None` while the journal is not in use.
    pub journal: Mutex<Option<JournalStats>>,
    /// The consumer groups that this broker coordinates.
    pub groups: Arc<GroupsMeter>,
    pub cleaner: CleanerMeter,
    pub uploads: UploadsMeter,
}

/// The counters of one shard and its connections. They have their own cache lines, so that other shards do not slow them.
#[derive(Debug)]
#[repr(align(128))]
pub struct ShardMeter {
    /// Requests by method and outcome.
    pub requests: Requests,
    /// Producers' batches by outcome, from requests and from streams.
    pub batches: Outcomes,
    /// The time from a batch's arrival at its shard until it is committed.
    pub commits: Histogram,
    /// Whether the shard's thread runs.
    pub progress: Progress,
    /// Connections that are open.
    pub connections: AtomicUsize,
    /// Each listener's free connections, and its limit.
    pub listeners: Mutex<Vec<(Weak<Semaphore>, usize)>>,
    /// Connections that were ever accepted.
    pub accepted: AtomicU64,
    /// Connections whose socket accepted no bytes for too long.
    pub stuck: AtomicU64,
    /// Responses that their clients left unread for too long, and requests that they left incomplete.
    pub stalled: AtomicU64,
    /// What "too long" means for those two: `stall_timeout_ms`.
    pub stall_timeout: Duration,
    /// Bytes of the responses of all listeners that clients have not read.
    pub unread_bytes: Outstanding,
    /// Requests and streams that are open.
    pub open_requests: AtomicUsize,
    /// Bytes of incompletely received messages.
    pub partial_bytes: Outstanding,
    /// Open produce streams, and connections of Kafka producers.
    pub senders: AtomicU64,
    /// Bytes of their unanswered batches.
    pub sent_ahead_bytes: Outstanding,
    /// Batches that wait for their partition's budget. It reads as the sum of all shards.
    pub waiting_batches: Outstanding,
    /// Requests of Kafka clients.
    pub kafka: KafkaMeter,
}

impl Meters {
    /// All counters at zero, for services with these methods.
    pub fn new(shards: u32, methods: &'static [Method], stall_timeout: Duration) -> Meters {
        let waiting_batches = Arc::new(Outstanding::default());
        let shard = || ShardMeter {
            stall_timeout,
            waiting_batches: Outstanding::on_one_shard(Arc::clone(&waiting_batches)),
            ..ShardMeter::new(methods)
        };
        Meters {
            shards: (0..shards).map(|_| Arc::new(shard())).collect(),
            rounds: Histogram::default(),
            disk_progress: Progress::default(),
            job_progress: Progress::default(),
            sync_progress: std::array::from_fn(|_| Progress::default()),
            disk_budget: Arc::default(),
            journal: Mutex::default(),
            groups: Arc::default(),
            cleaner: CleanerMeter::default(),
            uploads: UploadsMeter::default(),
        }
    }
}

impl ShardMeter {
    /// All counters at zero.
    pub fn new(methods: &'static [Method]) -> ShardMeter {
        ShardMeter {
            listeners: Mutex::default(),
            requests: Requests::new(methods),
            batches: Outcomes::default(),
            commits: Histogram::default(),
            progress: Progress::default(),
            connections: AtomicUsize::new(0),
            accepted: AtomicU64::new(0),
            stuck: AtomicU64::new(0),
            stalled: AtomicU64::new(0),
            stall_timeout: Duration::from_millis(STALLED_CONNECTION_MS),
            unread_bytes: Outstanding::default(),
            open_requests: AtomicUsize::new(0),
            partial_bytes: Outstanding::default(),
            senders: AtomicU64::new(0),
            sent_ahead_bytes: Outstanding::default(),
            waiting_batches: Outstanding::default(),
            kafka: KafkaMeter::default(),
        }
    }
}
