//! Queues. The coordinator leases offsets; the broker that serves a client checks its permissions and reads the records.
//!
//! Every call works on any broker, retries through elections, and needs the same permissions whatever its listener has said.
//! A listener makes its calls through a [`QueueContext`]. The state of a queue and its decisions are in `caudal-broker-queues`.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod admin;
mod backlogs;
mod chunks;
mod context;
mod coordinator;
mod dead_letter_count;
mod dead_letter_expiry;
mod dead_letters;
mod delays;
mod describe;
mod early_records;
mod feeder;
mod findings;
mod forward;
mod health;
mod idle_partitions;
mod input_marks;
mod lifecycle;
mod limits;
mod own_topics;
mod owner;
mod pages;
mod positions;
mod read_ahead;
mod reading;
mod ready;
mod reasons;
mod receive;
mod redrive;
mod scanner;
pub mod server;
mod services;
mod settle;
mod shared_reads;
mod skipped;
mod topic_needs;
mod unmatched_filter;

use std::collections::BTreeMap;

pub use caudal_broker_queues::settings::{PUBSUB_SNAPSHOT_SUFFIX, keys};
pub use caudal_broker_queues::{Definition, Selection, Topic};
use caudal_proto::v1;

pub use self::context::QueueContext;
pub use self::dead_letters::headers;
pub use self::lifecycle::INTERNAL_TO;
pub use self::limits::{DELAYS_ATTEMPTS, DELAYS_BACKOFF_MAX_MS, DELAYS_BACKOFF_MIN_MS};
pub use self::owner::PUSH_ENDPOINT;
pub use self::receive::Received;
pub use self::redrive::{DeadLetterTopic, RedriveRequest};
pub use self::settle::{receiver_token, receiver_token_up_to};

/// What a broker keeps in memory for queues. Losing it loses nothing.
#[derive(Default)]
struct QueueMemory {
    definitions: coordinator::Definitions,
    backlogs: backlogs::Backlogs,
    chunks: chunks::Cache,
    fetches: shared_reads::Fetches,
    unreadable: reading::Unreadable,
    feeders: feeder::Feeders,
    early: early_records::EarlyRecords,
    ended_holds: forward::EndedHolds,
    forwarders: forward::Forwarders,
    movers: dead_letters::Movers,
    letters: dead_letter_count::LetterIndex,
    reasons: reasons::Reasons,
    redrives: redrive::Redrives,
    subscriptions: delays::Subscriptions,
}

/// The value of a setting, whether it is set or not.
pub fn setting<'a>(queue: &'a v1::Queue, key: &str) -> &'a str {
    queue.settings.get(key).or_else(|| queue.defaults.get(key)).map_or("", String::as_str)
}

/// All settings of a queue for which none is set.
pub fn defaults(share_group: bool) -> BTreeMap<String, String> {
    Definition { share_group, ..Definition::default() }.defaults()
}
