//! Delayed delivery: a queue with `forward.to` writes its records to that topic when they are due (ADR 80).
//!
//! The queue reads its input topics and its waiting topic. Its only receiver is the forwarder, a task on the coordinator's broker
//! (`services/forward/`).

mod abandoned;
mod checks;
mod holds;
mod report;
mod waiting;

use std::collections::BTreeMap;

use caudal_broker_queues::{Selection, Status};
use caudal_proto::delay::{RUNGS, waiting_topic};
use futures_util::future::join_all;
use parking_lot::Mutex;

pub(crate) use self::abandoned::Abandoned;
pub(super) use self::checks::check_receiver;
pub(crate) use self::checks::{Route, is_standby, waiting_topic_flaw};
pub(crate) use self::holds::EndedHolds;
pub(super) use self::holds::Holds;
pub(super) use self::report::findings;
use crate::QueueContext;

/// The forwarder's name as a receiver.
pub(crate) const RECEIVER: &str = "(forwarder)";

/// The forwarders that run on this broker, each with its last error and the time at which that is forgotten.
#[derive(Default)]
pub(crate) struct Forwarders(pub(crate) Mutex<BTreeMap<String, (String, u64)>>);

impl Forwarders {
    pub(super) fn report(&self, status: &mut Status, context: &QueueContext) {
        if status.definition.forward_to().is_none() {
            return;
        }
        let forwarders = self.0.lock();
        let recent = forwarders.get(&status.name).filter(|it| context.now().mono_ms < it.1);
        status.forward_error = Some(recent.map(|(error, _)| error.clone()).unwrap_or_default());
    }
}

impl QueueContext {
    pub(crate) fn coordinates_queue(&self, queue: &str) -> bool {
        self.queue_coordinator(queue).is_some_and(|node| Some(node) == self.api.views().node())
    }

    /// Finds forwarding queues by their waiting topics, so that a cluster without any sends no requests. The statuses have
    /// no progress.
    pub(crate) async fn forwarding_queues(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<Status> {
        let suffix = waiting_topic("");
        let mut lookups = Vec::new();
        for topic in self.api.views().catalog().topics().filter(|topic| topic.partition_count() >= RUNGS) {
            let Some(queue) = topic.name.strip_suffix(&suffix).filter(|queue| is_wanted(queue)) else {
                continue;
            };
            lookups.push(self.forwarding_queue(queue.to_owned()));
        }
        join_all(lookups).await.into_iter().flatten().collect()
    }

    /// Uses a list, because a coordinator confirms the absence of a named queue with its replicas.
    async fn forwarding_queue(&self, name: String) -> Option<Status> {
        let home = self.api.views().catalog().coordinator_partition(&name)?.partition;
        let selection = Selection { prefix: name.clone(), limit: Some(1), ..Selection::default() };
        let (_, listed) = self.select(home, selection).await.ok()?;
        listed.statuses.into_iter().find(|it| it.name == name && it.definition.forward_to().is_some())
    }
}
