//! Reports the usage of the budgets that all connections share.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use caudal_broker_base::usage::SharedBudget;
use caudal_broker_runtime::meters::Meters;
use caudal_broker_runtime::views::Views;

use super::permits::Permits;
use crate::limits::{INCOMPLETE_BYTES_MAX, RELAY_POLLS_MAX, REQUESTS_PER_SHARD_MAX};

const CONNECTIONS: SharedBudget = SharedBudget {
    name: "connections",
    unit: "connections of a listener and shard",
    advice: "at the limit, new connections wait; close unused ones, or raise the open-file limit",
};

const REQUESTS: SharedBudget = SharedBudget {
    name: "open_requests",
    unit: "requests and streams of a shard",
    advice: "at the limit, idle streams are closed and requests are throttled; add shards or brokers",
};

const INCOMPLETE: SharedBudget = SharedBudget {
    name: "incomplete_request_bytes",
    unit: "bytes for the incomplete requests of a shard",
    advice: "at the limit, large requests are throttled; look for slow clients",
};

const POLLS: SharedBudget = SharedBudget {
    name: "relayed_polls",
    unit: "relayed long polls",
    advice: "at the limit, further ones wait; spread the consumers over more brokers",
};

pub(crate) fn register(views: &Views, meters: Arc<Meters>, polling: Arc<Permits>) {
    views.usage.register(move |_| {
        let mut all = vec![(POLLS, RELAY_POLLS_MAX - polling.available(), RELAY_POLLS_MAX)];
        for shard in &meters.shards {
            all.push((REQUESTS, shard.open_requests.load(Relaxed), REQUESTS_PER_SHARD_MAX));
            all.push((INCOMPLETE, shard.partial_bytes.load(Relaxed), INCOMPLETE_BYTES_MAX));
            // This includes the permit that a listener holds for its next connection.
            for (free, max) in shard.listeners.lock().iter() {
                all.extend(free.upgrade().map(|free| (CONNECTIONS, max - free.available_permits(), *max)));
            }
        }
        all.into_iter().map(|(budget, used, limit)| budget.usage(used as u64, limit as u64)).collect()
    });
}
