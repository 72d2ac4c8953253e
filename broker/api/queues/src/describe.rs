//! Lists and describes queues, without the topics that the caller may not see.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use caudal_broker_api::Boxed;
use caudal_broker_api::errors::{Failed, mismatched_reply};
use caudal_broker_api::extension::coordinator_partitions;
use caudal_broker_api::topics::topic_id_bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::{
    Action, Counts, Definition, Holder, Partition, Progress, Request, Status, Totals,
};
use caudal_proto::delay::waiting_topic;
use caudal_proto::v1;
use caudal_proto::v1::list_offsets_item::At;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::delays::subscription_finding;
use super::findings::findings;
use super::limits::DESCRIBE_WAIT;
use super::owner::push_host;
use super::positions::{end_of, partitions_of};
use super::ready::{self, UnreadScan};
use crate::QueueContext;

/// The offsets of the partitions whose leaders have responded, by partition and the offset from which a queue has yet to read.
pub(crate) type Logs = BTreeMap<(Partition, i64), v1::ListOffsetsResult>;

impl QueueContext {
    /// The definition of a queue.
    ///
    /// # Errors
    /// It does not exist, or the caller may describe neither it nor its settings.
    pub fn queue<'a>(&'a self, name: &'a str) -> Boxed<'a, Result<v1::Queue, Failed>> {
        Box::pin(async move {
            let by_settings = self.api.may(Right::group(Operation::DescribeConfigs, name));
            self.on_queue(if by_settings { Operation::DescribeConfigs } else { Operation::Describe }, name)?;
            Ok(self.shown_queue(name, &self.definition(name).await?))
        })
    }

    /// Describes a queue without its timer, whose coordinator it therefore does not need.
    ///
    /// # Errors
    /// The queue does not exist, or the caller may not describe it.
    pub fn describe_one_queue(
        &self,
        request: v1::DescribeQueueRequest,
    ) -> Boxed<'_, Result<v1::QueueDescription, Failed>> {
        Box::pin(async move {
            self.on_queue(Operation::Describe, &request.queue)?;
            let _turn = self.api.turn_to_describe().await;
            let status = self.status(&request.queue, request.with_finished).await?;
            let logs = self.logs_of(slice::from_ref(&status)).await;
            let mut description = self.queue_description(&status, &logs);
            // Backups and standbys need only the positions.
            if !request.with_finished {
                UnreadScan::new(self, &logs)
                    .narrow(slice::from_mut(&mut description), slice::from_ref(&status))
                    .await;
            }
            description.findings =
                findings(&status, &description, &logs, |topic| self.api.topic_id(topic).is_some());
            // These follow the other problems, and precede "No lag."
            let mut unnoticed = self.compaction_findings(&status);
            unnoticed
                .extend(description.queue.as_ref().and_then(|queue| subscription_finding(&status, queue)));
            unnoticed.extend(self.expiry_findings(&status, &description));
            unnoticed.extend(self.unmatched_filter(&status, &logs).await);
            let problems = description.findings.iter().take_while(|finding| finding.is_problem).count();
            description.findings.splice(problems..problems, unnoticed);
            Ok(description)
        })
    }

    /// The queues that the caller may describe, and which coordinators did not respond.
    ///
    /// # Errors
    /// The cluster has no coordinator partitions yet.
    pub fn list_queues(
        &self,
        request: v1::ListQueuesRequest,
    ) -> Boxed<'_, Result<v1::ListQueuesResponse, Failed>> {
        Box::pin(async move {
            let _turn = self.api.turn_to_describe().await;
            if coordinator_partitions(self.api.views()).is_empty() {
                return Err(Refusal::LeaderNotReady.into());
            }
            let (mut statuses, errors) = self.all_statuses().await;
            let (mut queues, logs) = self.summarize(&mut statuses, request.with_lag).await;

            UnreadScan::new(self, &logs).narrow(&mut queues, &statuses).await;

            let mut response = v1::ListQueuesResponse { queues, errors };
            self.add_delays(&mut response);
            Ok(response)
        })
    }

    /// All queues, whatever the caller may see, and an error for each coordinator that did not respond.
    pub(crate) async fn all_statuses(&self) -> (Vec<Status>, Vec<v1::PartitionError>) {
        let mut listing = JoinSet::new();
        for home in coordinator_partitions(self.api.views()) {
            let (context, request) = (self.clone(), Request::new("", Action::List(home.partition)));
            listing
                .spawn(async move { (home, timeout(DESCRIBE_WAIT, context.at_coordinator(request)).await) });
        }

        let (mut statuses, mut errors) = (Vec::new(), Vec::new());
        for (home, listed) in listing.join_all().await {
            match listed.unwrap_or(Err(Refusal::LeaderNotReady.into())).map_err(|failed| failed.error()) {
                Ok(listed) => statuses.extend(listed.statuses),
                Err(error) => {
                    let message =
                        format!("the queues of __groups:{} are missing: {}", home.partition, error.message);
                    errors.push(v1::PartitionError { message, ..error });
                }
            }
        }
        (statuses, errors)
    }

    /// The queues that this broker coordinates and the caller may describe.
    pub fn local_queues(&self, with_lag: bool) -> Boxed<'_, Vec<v1::QueueDescription>> {
        Box::pin(async move { self.summaries(self.local_statuses().await.0, with_lag).await })
    }

    /// The queues that this broker coordinates, and whether all its coordinators have responded.
    pub(crate) async fn local_statuses(&self) -> (Vec<Status>, bool) {
        let context = self.for_queues();
        let mut statuses = Vec::new();
        let mut is_complete = true;
        for home in self.local_homes() {
            match context.coordinate_here(Request::new("", Action::List(home))).await {
                Ok(listed) => statuses.extend(listed.statuses),
                Err(_) => is_complete = false,
            }
        }
        (statuses, is_complete)
    }

    /// The coordinator partitions that this broker leads.
    pub(crate) fn local_homes(&self) -> Vec<i32> {
        let all = coordinator_partitions(self.api.views()).into_iter();
        all.filter(|home| self.api.views().leader(*home).0 == self.api.views().node())
            .map(|home| home.partition)
            .collect()
    }

    pub(crate) async fn status(&self, name: &str, with_finished: bool) -> Result<Status, Failed> {
        let mut response = self.at_coordinator(Request::new(name, Action::Describe(with_finished))).await?;
        Ok(response.statuses.pop().ok_or_else(mismatched_reply)?)
    }

    pub(super) fn shown_queue(&self, name: &str, definition: &Definition) -> v1::Queue {
        let topics = definition.topics.iter().filter(|topic| self.may_see(name, &topic.name));
        let topics = topics.map(|topic| v1::QueueTopic {
            topic_id: topic_id_bytes(topic.id.into()),
            topic: topic.name.clone(),
            deleted: self.api.is_deleted(topic.id.into()),
        });
        v1::Queue {
            name: name.to_owned(),
            topics: topics.collect(),
            settings: definition.settings.clone().into_iter().collect(),
            defaults: definition.defaults().into_iter().collect(),
            annotations: definition.annotations.clone().into_iter().collect(),
            share_group: definition.share_group,
            revision: definition.revision,
            created_ms: definition.created_ms,
            owner: self.owner_name(&definition.owner),
            ..Default::default()
        }
    }

    pub(crate) async fn summaries(
        &self,
        mut statuses: Vec<Status>,
        with_lag: bool,
    ) -> Vec<v1::QueueDescription> {
        self.summarize(&mut statuses, with_lag).await.0
    }

    /// Leaves in `statuses` the queues that the caller may describe, in the order of their summaries.
    async fn summarize(
        &self,
        statuses: &mut Vec<Status>,
        with_lag: bool,
    ) -> (Vec<v1::QueueDescription>, Logs) {
        statuses.retain(|status| self.api.may(Right::group(Operation::Describe, &status.name)));
        statuses.sort_by(|one, other| one.name.cmp(&other.name));
        let logs = if with_lag { self.logs_of(statuses).await } else { Logs::new() };
        let summary =
            |status| v1::QueueDescription { partitions: Vec::new(), ..self.queue_description(status, &logs) };
        let summaries = self.api.steps().map(&*statuses, summary).await;
        (summaries, logs)
    }

    /// Also reads the dead letters that [`QueueContext::dead_letters`] counts.
    pub(crate) async fn logs_of(&self, statuses: &[Status]) -> Logs {
        let mut all = BTreeSet::new();
        for status in statuses {
            let next: BTreeMap<_, _> =
                status.partitions.iter().map(|it| (it.position.partition, it.next)).collect();
            let partitions = partitions_of(&self.live_topics(&status.definition)).into_iter();
            all.extend(partitions.map(|partition| (partition, next.get(&partition).copied().unwrap_or(0))));
            all.extend(self.redrive_positions(status).into_iter().flat_map(|(positions, _)| positions));
            if status.definition.forward_to().is_some() {
                // The first unfinished records show how late the queue is.
                all.extend(status.partitions.iter().map(|it| (it.position.partition, it.position.offset)));
            }
        }
        let lookups: Vec<_> = all.iter().map(|&(partition, next)| (partition, At::Offset(next))).collect();
        let logs = self.logs(&lookups, DESCRIBE_WAIT).await;
        let logs: Logs = all.into_iter().zip(logs).filter(|(_, log)| log.error.is_none()).collect();
        Box::pin(self.index_dead_letters(statuses, &logs)).await;
        logs
    }

    fn queue_description(&self, status: &Status, logs: &Logs) -> v1::QueueDescription {
        let known: BTreeMap<_, _> = status.partitions.iter().map(|it| (it.position.partition, it)).collect();
        let mut partitions = Vec::new();
        let mut topics = self.live_topics(&status.definition);
        topics.retain(|topic| self.may_see(&status.name, &topic.name));
        let mut uncounted = 0;
        for (topic, id) in topics.iter().flat_map(|topic| topic.placements().map(move |(id, _)| (topic, id)))
        {
            let unread = Progress::unread(id.into());
            let progress = known.get(&id.into()).copied().unwrap_or(&unread);
            let log = logs.get(&(id.into(), progress.next));
            let finished = progress.position.finished.iter();
            let (removed_open, removed_unread) = log.map_or((0, 0), |log| progress.removed(log.log_start));
            uncounted += (removed_open + removed_unread).unsigned_abs();
            partitions.push(v1::QueuePartition {
                topic_id: topic_id_bytes(id.topic),
                topic: topic.name.to_string(),
                partition: id.partition,
                start_offset: progress.position.offset,
                next_offset: progress.next,
                end_offset: log.map(|log| end_of(&status.definition, log)),
                lag: log.map(|log| {
                    progress.lag(log.log_start..end_of(&status.definition, log), &log.sparse()) - removed_open
                }),
                finished: finished
                    .map(|it| v1::OffsetSpan { first_offset: it.first, last_offset: it.last })
                    .collect(),
            });
        }
        let Counts { ready, leased, delayed, dead, parked_keys } = status.counts;
        let Totals { delivered, accepted, released, expired, dead_lettered, dropped, removed } =
            status.totals;
        let holder = |Holder { receiver, records, held_ms }| v1::QueueHolder { receiver, records, held_ms };
        let description = v1::QueueDescription {
            queue: Some(self.shown_queue(&status.name, &status.definition)),
            coordinator: self.queue_coordinator(&status.name).map_or(0, |node| node.0),
            lag: partitions.iter().map(|partition| partition.lag).sum(),
            counts: Some(v1::QueueCounts { ready, leased, delayed, dead, parked_keys }),
            totals: Some(v1::QueueTotals {
                delivered,
                accepted,
                released,
                expired,
                dead_lettered,
                dropped,
                removed: removed.saturating_add(uncounted),
            }),
            partitions,
            receivers: status.holders.iter().cloned().map(holder).collect(),
            findings: Vec::new(),
            dead_letters: self.dead_letters(status, logs),
            dead_letters_expire_ms: self.dead_letters_expire_ms(status, logs),
            dead_letters_expired: self.dead_letters_expired(status, logs),
            push_host: push_host(&status.definition).unwrap_or_default(),
            owner_problem: self.owner_problem(&status.name, &status.definition).unwrap_or_default(),
            ..Default::default()
        };
        let mut description = self.with_forwarding(description, status, logs);
        description.lag = description.lag.filter(|_| !self.omits_input(status));
        ready::set_bounds(&mut description, status);
        description
    }

    /// Whether the caller may not see a topic whose records count as lag.
    fn omits_input(&self, status: &Status) -> bool {
        let waiting = status.definition.forward_to().map(|_| waiting_topic(&status.name));
        let topics = self.live_topics(&status.definition);
        let mut inputs = topics.iter().filter(|topic| waiting.as_deref() != Some(&*topic.name));
        inputs.any(|topic| !self.may_see(&status.name, &topic.name))
    }
}
