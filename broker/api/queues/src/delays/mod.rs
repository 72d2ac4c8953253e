//! A queue with delays: an ordinary queue and its timer, a forwarding queue, which requests treat as one (ADR 91).
//!
//! `lifecycle.rs` creates and deletes the pair, because that also changes topics.

mod changes;
mod plan;
mod report;
mod subscriptions;

use caudal_broker_api::errors::shown;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_queues::limits::FILTER_BYTES_MAX;
use caudal_broker_queues::settings::keys;
use caudal_broker_queues::{Definition, Filter};
use caudal_proto::delay::is_deliver_at;
use caudal_proto::timer::{due_topic, queue_filter, user_filter};

pub(crate) use self::plan::Plan;
pub(super) use self::subscriptions::{Subscriptions, finding as subscription_finding};

/// The names of the topics that producers write to.
fn inputs(name: &str, definition: &Definition) -> Vec<String> {
    let due = due_topic(name);
    definition.topics.iter().map(|topic| topic.name.clone()).filter(|topic| *topic != due).collect()
}

/// Checks the filter of a request, and returns the user's part of it. A client may send back the stored filter.
fn checked_filter(text: &str) -> Result<&str, Refusal> {
    let filter = user_filter(text);
    let reject =
        |why| Refusal::InvalidConfigValue { key: keys::FILTER.to_owned(), value: shown(filter), why };

    // Parsed alone, it cannot close the parenthesis around it.
    let parsed = Filter::parse(filter).map_err(reject)?;
    if tests_time(&parsed) {
        return Err(reject(
            "a queue with delays cannot filter by the delivery time, which due jobs no longer have".into(),
        ));
    }

    let bytes = queue_filter(filter).len();
    if bytes > FILTER_BYTES_MAX {
        let limit = FILTER_BYTES_MAX - (bytes - filter.trim().len());
        return Err(reject(format!("the filter of a queue with delays has at most {limit} bytes")));
    }
    Ok(filter)
}

fn tests_time(filter: &Filter) -> bool {
    match filter {
        Filter::Has(key) | Filter::Equals(key, _) | Filter::HasPrefix(key, _) => is_deliver_at(key),
        Filter::Not(filter) => tests_time(filter),
        Filter::All(filters) | Filter::Any(filters) => filters.iter().any(tests_time),
    }
}
