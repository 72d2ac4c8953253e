//! When retention deletes a queue's dead letters, and how many it has deleted. Both follow from the progress of redrives.

use caudal_broker_queues::Status;
use caudal_display::counted::counted;
use caudal_display::escape::shell_word;
use caudal_display::time::show_time;
use caudal_proto::v1;

use super::describe::Logs;
use crate::QueueContext;

impl QueueContext {
    /// The limits of the dead letter topic by age and by size; `None` if retention does not apply to it.
    fn dead_letter_retention(&self, status: &Status) -> Option<(Option<i64>, Option<u64>)> {
        let topic =
            self.api.views().topic_by_id(self.api.topic_id(&status.definition.rules.dead_letter_topic)?)?;
        let is_held =
            status.definition.keeps_jobs(&status.name) && topic.config.yields_to_queues(&topic.name);
        topic
            .config
            .deletes
            .then_some((topic.config.retention_ms.filter(|_| !is_held), topic.config.retention_bytes))
    }

    /// The time from which retention may delete the oldest letter that waits.
    pub(super) fn dead_letters_expire_ms(&self, status: &Status, logs: &Logs) -> Option<i64> {
        self.dead_letters(status, logs).filter(|waiting| *waiting > 0)?;
        let retention_ms = self.dead_letter_retention(status)?.0?;
        let (positions, _) = self.redrive_positions(status)?;
        let appended = positions.iter().filter_map(|position| Some(logs.get(position)?.append_time_ms));
        appended.filter(|ms| *ms >= 0).min()?.checked_add(retention_ms)
    }

    /// The letters that were deleted while they waited. It is an estimate if others write to the same topic.
    pub(super) fn dead_letters_expired(&self, status: &Status, logs: &Logs) -> Option<u64> {
        let (positions, progress) = self.redrive_positions(status)?;
        let mut expired = 0;
        let mut known = 0;
        for (partition, first) in positions {
            let from = progress.position(partition.number);
            let to = logs.get(&(partition, first))?.log_start.max(from);
            let handled = progress.retried.range((partition.number, from)..(partition.number, to)).count();
            expired += to.abs_diff(from) - handled as u64;
            known += self.memory.letters.count(&status.name, partition, &(from..to), &progress).0;
        }
        // The topic may have lost records before this queue wrote to it. The totals lack the letters from before a restore,
        // so those count only if this broker has read them.
        let gone = status.totals.dead_lettered.saturating_sub(self.dead_letters(status, logs)?);
        Some(expired.min(gone).max(known))
    }

    pub(super) fn expiry_findings(
        &self,
        status: &Status,
        description: &v1::QueueDescription,
    ) -> Vec<v1::QueueFinding> {
        let topic = &status.definition.rules.dead_letter_topic;
        let keep = format!(
            "`caudal topic alter {} --set retention.ms=-1 --set retention.bytes=-1`",
            shell_word(topic)
        );
        let mut findings = Vec::new();
        if let Some(expired @ 1..) = description.dead_letters_expired {
            let message = format!(
                "Retention or a trim has deleted up to {} from topic {topic} before a redrive. {keep} keeps future ones. \
                 The next `caudal queue redrive {}` clears this report.",
                counted(expired, "dead letter"),
                shell_word(&status.name)
            );
            findings.push(v1::QueueFinding {
                kind: "dead_letters_expired".to_owned(),
                message,
                is_problem: true,
            });
        }
        let mut limits = Vec::new();
        if let Some(expire_ms) = description.dead_letters_expire_ms {
            limits.push(format!("after {}", show_time(expire_ms)));
        }
        if let Some((_, Some(bytes))) = self.dead_letter_retention(status) {
            limits.push(format!("when its partition exceeds {bytes} bytes"));
        }
        if !limits.is_empty() && description.dead_letters.is_some_and(|waiting| waiting > 0) {
            let message = format!(
                "Retention deletes the oldest dead letter {}. {keep} keeps it.",
                limits.join(", or ")
            );
            findings.push(v1::QueueFinding {
                kind: "dead_letters_expiring".to_owned(),
                message,
                is_problem: false,
            });
        }
        findings
    }
}
