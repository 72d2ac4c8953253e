//! Adds the state of its timer to the description of a queue with delays.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_api::Boxed;
use caudal_broker_api::errors::Failed;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::Status;
use caudal_display::escape::shell_word;
use caudal_proto::delay::waiting_topic;
use caudal_proto::timer::{
    DELAYS_ANNOTATION, due_topic, queue_filter, timer_filter, timer_name, user_filter,
};
use caudal_proto::v1::{self, Reason};
use futures_util::future::join_all;
use tokio::time::timeout;

use super::inputs;
use crate::limits::DESCRIBE_WAIT;
use crate::{QueueContext, keys, setting};

const NO_TIMER: &str = "The queue's timer is missing, so it skips all jobs that have a delivery time. Run \
                        `caudal queue create` with --delays again, which schedules those that the topics still have.";

const NO_MARK: &str = "The queue's setup is incomplete, so its topics reject jobs that have a delivery time. Run \
                       `caudal queue create` with --delays again.";

/// The findings of a timer that the queue's own do not cover.
const TIMER_FINDINGS: [&str; 4] = ["forwarder_late", "unreadable", "dead_letters_blocked", "removed"];

fn with_delays(description: &v1::QueueDescription) -> Option<&v1::Queue> {
    description.queue.as_ref().filter(|queue| queue.annotations.contains_key(DELAYS_ANNOTATION))
}

fn finding(kind: &str, is_problem: bool, message: String) -> v1::QueueFinding {
    v1::QueueFinding { kind: kind.to_owned(), message, is_problem }
}

impl QueueContext {
    /// Describes a queue with its timer. The permission to describe a queue with delays covers the state of its timer.
    ///
    /// # Errors
    /// The queue does not exist, or the caller may not describe it.
    pub fn describe_queue(
        &self,
        request: v1::DescribeQueueRequest,
    ) -> Boxed<'_, Result<v1::QueueDescription, Failed>> {
        Box::pin(async move {
            // Backups and standbys copy the two queues one by one.
            let is_for_copy = request.with_finished;
            let mut description = self.describe_one_queue(request).await?;
            let Some(queue) = with_delays(&description).filter(|_| !is_for_copy).cloned() else {
                return Ok(description);
            };
            let status = self.status(&queue.name, false).await?;

            let mut delays = v1::QueueForwarding { target: due_topic(&queue.name), ..Default::default() };
            let mut unscheduled = 0;
            let mut added = Vec::new();
            let request = v1::DescribeQueueRequest { queue: timer_name(&queue.name), with_finished: false };
            match self.for_queues().describe_one_queue(request).await {
                Ok(timer) if timer.forwarding.as_ref().is_some_and(|it| it.target == delays.target) => {
                    delays = timer.forwarding.clone().unwrap_or_default();
                    unscheduled = timer.lag.unwrap_or(0);
                    if delays.problem.is_empty() {
                        delays.problem = mismatch(&status, &timer).unwrap_or_default();
                    }
                    if delays.problem.is_empty()
                        && !self.unmarked_inputs(&queue.name, &status.definition).is_empty()
                    {
                        NO_MARK.clone_into(&mut delays.problem);
                    }
                    // These can name topics.
                    if queue.topics.len() == status.definition.topics.len() {
                        added.extend(
                            timer.findings.into_iter().filter(|it| TIMER_FINDINGS.contains(&&*it.kind)),
                        );
                    }
                }
                Err(failed) if failed.error().reason() != Reason::UnknownQueue => {
                    delays.problem =
                        format!("The state of the queue's timer is unknown: {}.", failed.error().message);
                }
                _ => NO_TIMER.clone_into(&mut delays.problem),
            }
            if !delays.problem.is_empty() {
                added.push(finding("forwarder_blocked", true, delays.problem.clone()));
            }
            added.push(waiting_finding(&queue.name, delays.waiting, unscheduled));

            // The stored filter also skips the jobs that the timer takes.
            if user_filter(setting(&queue, keys::FILTER)).is_empty() || delays.waiting != Some(0) {
                description.findings.retain(|it| it.kind != "filter_matches_nothing");
            }
            description.findings.extend(added);
            description.findings.sort_by_key(|it| !it.is_problem);
            description.delays = Some(delays);
            Ok(description)
        })
    }

    /// Completes the queues with delays in a list. Their timers stay in it, because backups need them.
    pub(crate) fn add_delays(&self, response: &mut v1::ListQueuesResponse) {
        let mut timers = BTreeMap::new();
        for description in &response.queues {
            if let (Some(queue), Some(forwarding)) = (&description.queue, &description.forwarding) {
                timers.insert(queue.name.clone(), forwarding.clone());
            }
        }

        let is_complete = response.errors.is_empty();
        for description in &mut response.queues {
            let Some(queue) = with_delays(description) else { continue };
            let timer = timer_name(&queue.name);
            let mut absent = v1::QueueForwarding { target: due_topic(&queue.name), ..Default::default() };
            if is_complete && self.api.may(Right::group(Operation::Describe, &timer)) {
                NO_TIMER.clone_into(&mut absent.problem);
            }
            description.delays = Some(timers.remove(&timer).unwrap_or(absent));
        }
    }

    /// The health warnings for those of these queues whose timers are missing, by queue.
    pub(crate) async fn queues_without_timer(
        &self,
        queues: &[v1::QueueDescription],
    ) -> Vec<(String, String)> {
        let mut lookups = Vec::new();
        for queue in queues.iter().filter_map(with_delays) {
            lookups.push(async move {
                let timer = timeout(DESCRIBE_WAIT, self.find_queue(&timer_name(&queue.name))).await;
                matches!(timer, Ok(Ok(None))).then(|| (queue.name.clone(), NO_TIMER.to_owned()))
            });
        }
        join_all(lookups).await.into_iter().flatten().collect()
    }
}

/// An interrupted change reaches only one of the two queues.
fn mismatch(status: &Status, timer: &v1::QueueDescription) -> Option<String> {
    let timer = timer.queue.as_ref()?;
    let waiting = waiting_topic(&timer.name);
    let theirs: BTreeSet<_> =
        timer.topics.iter().map(|it| it.topic.clone()).filter(|it| *it != waiting).collect();
    let filter = user_filter(&status.definition.rules.filter);
    let is_same = BTreeSet::from_iter(inputs(&status.name, &status.definition)) == theirs
        && status.definition.rules.filter == queue_filter(filter)
        && setting(timer, keys::FILTER) == timer_filter(filter);
    (!is_same).then(|| {
        "The queue and its timer have different topics or filters, so delayed jobs can be skipped. Repeat the last \
         `caudal queue alter`."
            .to_owned()
    })
}

fn waiting_finding(queue: &str, waiting: Option<i64>, unscheduled: i64) -> v1::QueueFinding {
    let count = waiting.map_or_else(|| "unknown".to_owned(), |count| count.to_string());
    let mut message = format!("Jobs that wait for their time: {count}.");
    if unscheduled > 0 {
        message +=
            &format!(" Records that the timer has not read yet, which can be such jobs too: {unscheduled}.");
    }
    if waiting > Some(0) || unscheduled > 0 {
        message += &format!(" `caudal queue waiting {}` lists them.", shell_word(queue));
    }
    finding("waiting", false, message)
}
