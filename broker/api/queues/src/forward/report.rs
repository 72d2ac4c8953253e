//! How many records wait, how late they are, and why. This is derived from the logs, so it holds even if no forwarder runs.

use caudal_broker_base::ids::TopicId;
use caudal_broker_queues::ladder::hold_ms;
use caudal_broker_queues::{Partition, Status};
use caudal_proto::delay::waiting_topic;
use caudal_proto::v1;

use super::checks::{is_standby, waiting_topic_flaw};
use crate::QueueContext;
use crate::describe::Logs;
use crate::limits::{FORWARD_CLOCK_MARGIN_MS, FORWARD_LATE_MS};

impl QueueContext {
    /// Completes the description of a forwarding queue, whose waiting records are not lag.
    pub(crate) fn with_forwarding(
        &self,
        mut description: v1::QueueDescription,
        status: &Status,
        logs: &Logs,
    ) -> v1::QueueDescription {
        let Some(target) = status.definition.forward_to() else { return description };
        let waiting = waiting_topic(&status.name);
        let (rungs, inputs): (Vec<_>, Vec<_>) =
            description.partitions.iter().partition(|it| it.topic == waiting);
        let mut forwarding = v1::QueueForwarding { target: target.to_owned(), ..Default::default() };
        if !rungs.is_empty() {
            forwarding.waiting = rungs.iter().map(|rung| rung.lag).sum();
        }
        if !is_standby(&status.definition) {
            let now_ms = self.now().wall_ms;
            let of_rungs = rungs.iter().map(|it| overdue_ms(it, logs, now_ms, hold_ms(it.partition)));
            let of_inputs = inputs.iter().map(|it| overdue_ms(it, logs, now_ms, 0));
            let all: Vec<_> = of_rungs.chain(of_inputs).collect();
            // A partition without a leader must not hide that others are late.
            let latest = all.iter().flatten().max().copied();
            forwarding.late_ms = latest.filter(|ms| *ms > 0 || !all.contains(&None));
            forwarding.problem = self.forward_problem(status, forwarding.late_ms).unwrap_or_default();
            // The queue itself counts deleted records only when it reads on.
            let lost: i64 = description.partitions.iter().filter_map(|it| deleted_unread(it, logs)).sum();
            if lost > 0 && !forwarding.problem.is_empty() {
                forwarding.problem += &format!(" Offsets deleted before they were forwarded: {lost}.");
            }
        }
        description.lag = inputs.iter().map(|input| input.lag).sum();
        description.forwarding = Some(forwarding);
        description
    }

    fn forward_problem(&self, status: &Status, late_ms: Option<i64>) -> Option<String> {
        let route = match self.forward_route(&status.name, &status.definition) {
            Ok(route) => route,
            Err(problem) => return Some(problem),
        };
        // Errors during an election pass before records are that late.
        let error = status.forward_error.as_deref().unwrap_or_default();
        if !error.is_empty() && late_ms >= Some(FORWARD_LATE_MS) {
            return Some(format!("The queue cannot forward some records, and keeps trying: {error}."));
        }
        let flaw = waiting_topic_flaw(&route.waiting.config)?;
        Some(format!("Waiting records can be lost. Configure topic {} with {flaw}.", route.waiting.name))
    }
}

fn deleted_unread(progress: &v1::QueuePartition, logs: &Logs) -> Option<i64> {
    Some(
        (logs.get(&(partition_of(progress)?, progress.next_offset))?.log_start - progress.next_offset).max(0),
    )
}

fn partition_of(progress: &v1::QueuePartition) -> Option<Partition> {
    Some(Partition { topic: TopicId::from_slice(&progress.topic_id)?.into(), number: progress.partition })
}

/// How much longer than `hold_ms` the first unfinished record of a partition has been there; `None` if that is unknown.
fn overdue_ms(progress: &v1::QueuePartition, logs: &Logs, now_ms: i64, hold_ms: i64) -> Option<i64> {
    let appended_ms = logs.get(&(partition_of(progress)?, progress.start_offset))?.append_time_ms;
    if progress.lag? == 0 || appended_ms < 0 {
        return Some(0);
    }
    // A time from a clock that was ahead says nothing about this record, or about those behind it.
    (appended_ms <= now_ms + FORWARD_CLOCK_MARGIN_MS).then(|| (now_ms - hold_ms - appended_ms).max(0))
}

/// These replace the findings about receivers and deliveries.
pub(crate) fn findings(status: &Status, description: &v1::QueueDescription) -> Vec<v1::QueueFinding> {
    let Some(v1::QueueForwarding { target, waiting, late_ms, problem }) = &description.forwarding else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    let mut add = |kind: &str, is_problem, message| {
        findings.push(v1::QueueFinding { kind: kind.to_owned(), message, is_problem });
    };
    if !problem.is_empty() && *problem != description.owner_problem {
        add("forwarder_blocked", true, problem.clone());
    }
    if let Some(late_ms) = late_ms.filter(|ms| *ms >= FORWARD_LATE_MS) {
        let message = format!(
            "Records are up to {} s late. If this grows, run `caudal cluster health`.",
            late_ms / 1000
        );
        add("forwarder_late", true, message);
    }
    let waiting = waiting.map_or_else(|| "unknown".to_owned(), |count| count.to_string());
    let mut message = format!("Records that wait for delivery to topic {target}: {waiting}.");
    if is_standby(&status.definition) {
        message += " This standby forwards nothing until the failover.";
    }
    add("waiting", false, message);
    findings
}
