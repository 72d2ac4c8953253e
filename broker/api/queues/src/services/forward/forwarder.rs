//! Leases the records of a forwarding queue, and copies them. A record is accepted only after its own copy is acknowledged.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api::errors::{mismatched_reply, partition_error};
use caudal_broker_queues::{Action, Definition, Partition, Request};
use caudal_broker_state::{Quota, Topic};
use caudal_proto::v1::{self, Outcome, Reason};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::jobs::{Destination, Job};
use crate::QueueContext;
use crate::dead_letters::{encode, size};
use crate::forward::{RECEIVER, Route};
use crate::limits::{
    FORWARD_INTERVAL, FORWARD_LEASES_MAX, FORWARD_TICK_MS, FORWARD_WAIT, FORWARD_WRITES_MAX, LEASE_BYTES_MAX,
    LEASE_RECORDS_MAX,
};
use crate::positions::{END, topic_of};

/// A topic that rejects a record for one of these reasons would always do so.
const PERMANENT: [Reason; 4] =
    [Reason::MessageTooLarge, Reason::BatchInflatesTooLarge, Reason::KeyRequired, Reason::SchemaViolation];

/// Returns when the queue is deleted, or has another coordinator.
pub(super) async fn run(context: &QueueContext, queue: &str) {
    // Each destination has its own task, so that a partition without a leader does not delay the others.
    let mut writes = JoinSet::new();
    let mut lease = Vec::new();
    let mut turn = 0_u16;
    // The route is found after the wait for a lease, during which the queue, its topics and the permissions may change.
    while let Some(definition) = local_definition(context, queue).await {
        let Ok(route) = context.forward_route(queue, &definition).map(Arc::new) else {
            // Descriptions and the health check report the cause.
            give_back(context, queue, std::mem::take(&mut lease)).await;
            sleep(FORWARD_INTERVAL).await;
            continue;
        };
        let pauses = is_small(&lease);
        turn = turn.wrapping_add(1);
        for (destination, jobs) in route.sort(std::mem::take(&mut lease), turn) {
            while writes.len() >= FORWARD_WRITES_MAX {
                writes.join_next().await;
            }
            writes.spawn(Arc::clone(&route).deliver(destination, jobs));
        }
        if pauses {
            sleep(Duration::from_millis(FORWARD_TICK_MS / 2)).await;
        }
        while writes.try_join_next().is_some() {}
        match route.owner.receive(lease_request(queue)).await {
            Ok(received) => {
                lease = received.response.leased;
                // A receiver above its quota gets no error, only no records.
                if lease.is_empty() && route.owner.api.quota_delay(Quota::FetchBytes).is_some() {
                    context.note_forward_error(
                        queue,
                        "its owner is above the quota of fetched bytes".to_owned(),
                    );
                }
            }
            Err(failed) => {
                if ![Reason::UnknownQueue, Reason::ShuttingDown].contains(&failed.error().reason()) {
                    context.note_forward_error(queue, failed.error().message);
                }
                sleep(FORWARD_INTERVAL).await;
            }
        }
    }
    give_back(context, queue, lease).await;
    writes.join_all().await;
}

/// Returns unused records to the queue, so that they need not wait for their lease to expire.
async fn give_back(context: &QueueContext, queue: &str, lease: Vec<v1::LeasedRecords>) {
    let mut unused = Vec::new();
    for leased in lease {
        for span in &leased.spans {
            let first = settlement(&leased.token, span.first_offset, Outcome::Return);
            unused.push(v1::Settlement { last_offset: span.last_offset, ..first });
        }
    }
    settle(context, queue, unused).await;
}

async fn local_definition(context: &QueueContext, queue: &str) -> Option<Definition> {
    let response = context.coordinate_here(Request::new(queue, Action::Get(()))).await.ok()?;
    response.definition.filter(|it| it.forward_to().is_some() && context.coordinates_queue(queue))
}

/// Whether to let records gather before the next lease, which can cost a write to every rung.
fn is_small(lease: &[v1::LeasedRecords]) -> bool {
    let records = || lease.iter().flat_map(|leased| &leased.records).filter_map(|it| it.record.as_ref());
    records().count() < LEASE_RECORDS_MAX as usize / 10
        && records().map(size).sum::<usize>() < LEASE_BYTES_MAX as usize / 10
}

fn lease_request(queue: &str) -> v1::ReceiveRequest {
    v1::ReceiveRequest {
        queue: queue.to_owned(),
        receiver: RECEIVER.to_owned(),
        max_wait_ms: FORWARD_WAIT.as_millis() as u32,
        max_outstanding_records: FORWARD_LEASES_MAX * LEASE_RECORDS_MAX,
        max_outstanding_bytes: (FORWARD_LEASES_MAX * LEASE_BYTES_MAX).into(),
        format: v1::FetchFormat::Records.into(),
        ..Default::default()
    }
}

fn settlement(token: &bytes::Bytes, offset: i64, outcome: Outcome) -> v1::Settlement {
    let token = token.clone();
    v1::Settlement {
        token,
        first_offset: offset,
        last_offset: offset,
        outcome: outcome.into(),
        ..Default::default()
    }
}

/// If this fails, the leases expire, and the records are copied again.
async fn settle(context: &QueueContext, queue: &str, settlements: Vec<v1::Settlement>) {
    if settlements.is_empty() {
        return;
    }
    let request = v1::SettleRequest { queue: queue.to_owned(), settlements, ..Default::default() };
    if let Err(failed) = context.for_queues().settle(request).await {
        context.note_forward_error(queue, failed.error().message);
    }
}

impl Route {
    /// Writes and settles jobs. A rejected batch is halved until the records that are at fault are alone.
    async fn deliver(self: Arc<Self>, destination: Destination, jobs: Vec<Job>) {
        let mut pending = vec![(destination, &jobs[..])];
        while let Some((destination, jobs)) = pending.pop() {
            let (topic, partition) = match &destination {
                Destination::Target(partition) => (&self.target, *partition),
                Destination::Rung(rung) => (&self.waiting, *rung),
                Destination::DeadLetters(reason) => {
                    self.finish(jobs, Outcome::Reject, reason).await;
                    continue;
                }
            };
            match self.write(topic, partition, jobs).await {
                Ok(()) => self.finish(jobs, Outcome::Accept, "").await,
                Err(error) if !PERMANENT.contains(&error.reason()) => {
                    let error = format!("{}:{partition}: {}", topic.name, error.message);
                    self.owner.note_forward_error(&self.queue, error);
                    self.finish(jobs, Outcome::Release, "").await;
                }
                Err(_) if jobs.len() > 1 => {
                    let (first, second) = jobs.split_at(jobs.len() / 2);
                    pending.extend([(destination.clone(), second), (destination, first)]);
                }
                // A redrive returns a dead letter to its partition, so it must not come from a rung that holds it for days.
                Err(_) if topic.id == self.target.id && jobs[0].rung > Some(0) => {
                    pending.push((Destination::Rung(0), jobs));
                }
                Err(error) => {
                    let reason = format!("topic {} rejected the record: {}", topic.name, error.message);
                    pending.push((Destination::DeadLetters(reason), jobs));
                }
            }
        }
    }

    /// Records that wait for a leader would use up the leases that other partitions need. A write with a short timeout could
    /// repeat them, so a lookup decides in doubt.
    async fn check_leader(&self, partition: Partition) -> Result<(), v1::PartitionError> {
        if self.owner.api.views().leader(partition.into()).0.is_some_and(|node| self.owner.api.is_up(node)) {
            return Ok(());
        }
        let mut logs = self.owner.logs(&[(partition, END)], Duration::from_millis(FORWARD_TICK_MS)).await;
        logs.pop().and_then(|log| log.error).map_or(Ok(()), Err)
    }

    async fn write(&self, topic: &Topic, number: i32, jobs: &[Job]) -> Result<(), v1::PartitionError> {
        let partition = Partition { topic: topic.id.into(), number };
        self.check_leader(partition).await?;
        let records = jobs.iter().map(|job| job.record.clone()).collect();
        let data = encode(&self.owner, records, topic.config.max_message_bytes).await;
        let item = v1::ProduceItem {
            topic: topic_of(partition),
            partition: Some(number),
            data: Some(data.map_err(|refusal| partition_error(&refusal))?),
        };
        let request = v1::ProduceRequest { acks: v1::Acks::All.into(), items: vec![item] };
        let response = self.owner.api.relay_produce(request, FORWARD_WAIT).await;
        match response.map_err(|refusal| partition_error(&refusal))?.results.pop().and_then(|it| it.result) {
            Some(v1::produce_result::Result::Receipt(_)) => Ok(()),
            Some(v1::produce_result::Result::Error(error)) => Err(error),
            None => Err(partition_error(&mismatched_reply())),
        }
    }

    async fn finish(&self, jobs: &[Job], outcome: Outcome, reason: &str) {
        let mut settlements = Vec::new();
        for span in jobs.chunk_by(|one, next| one.offset + 1 == next.offset && one.token == next.token) {
            settlements.push(v1::Settlement {
                last_offset: span[span.len() - 1].offset,
                reason: reason.to_owned(),
                ..settlement(&span[0].token, span[0].offset, outcome)
            });
        }
        settle(&self.owner, &self.queue, settlements).await;
    }
}
