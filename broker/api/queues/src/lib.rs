//! Queues. The coordinator leases offsets; the broker that serves a client checks its permissions and reads the records.
//!
//! Every call works on any broker, retries through elections, and needs the same permissions whatever its listener has said.

mod admin;
mod backlogs;
mod chunks;
mod coordinator;
mod dead_letter_count;
mod dead_letter_expiry;
mod dead_letter_validation;
pub(crate) mod dead_letters;
pub(crate) mod delays;
mod describe;
mod early_records;
mod feeder;
mod findings;
pub(crate) mod forward;
pub(crate) mod health;
mod idle_partitions;
mod input_marks;
pub(crate) mod limits;
mod owner;
mod pages;
pub(crate) mod positions;
mod reading;
mod reasons;
mod receive;
mod redrive;
mod scanner;
mod settle;
mod shared_reads;
mod skipped;
mod unmatched_filter;

use std::collections::BTreeMap;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::Definition;
pub use caudal_broker_queues::Selection;
pub use caudal_broker_queues::settings::keys;
use caudal_proto::v1;

pub use self::dead_letters::headers;
pub use self::owner::PUSH_ENDPOINT;
pub use self::receive::Received;
pub use self::redrive::{DeadLetterTopic, RedriveRequest};
pub use self::settle::{receiver_token, receiver_token_up_to};
use crate::RequestContext;
use crate::groups::coordinator::group;

/// What a broker keeps in memory for queues. Losing it loses nothing.
#[derive(Default)]
pub(crate) struct QueueMemory {
    definitions: coordinator::Definitions,
    backlogs: backlogs::Backlogs,
    pub(crate) chunks: chunks::Cache,
    fetches: shared_reads::Fetches,
    unreadable: reading::Unreadable,
    feeders: feeder::Feeders,
    early: early_records::EarlyRecords,
    pub(crate) ended_holds: forward::EndedHolds,
    pub(crate) forwarders: forward::Forwarders,
    pub(crate) movers: dead_letters::Movers,
    letters: dead_letter_count::LetterIndex,
    pub(crate) reasons: reasons::Reasons,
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

impl RequestContext {
    /// Checks a permission on a queue, and its name.
    fn on_queue(&self, operation: Operation, name: &str) -> Result<(), Refusal> {
        self.check(Right::group(operation, name))?;
        group(name).map(drop)
    }

    /// The handle with which the broker works for a caller whose permissions it has checked. It can outlive the request.
    pub(crate) fn for_queues(&self) -> RequestContext {
        RequestContext { slot: None, ..self.as_broker() }
    }
}
