//! Lost records: gives the logs what an operator has accepted, and reports the rest (ADR 85).

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_log::{Acceptance, Log};
use caudal_broker_node::{LogEvent, Now, ShardMessage};

use crate::repairs::offsets;
use crate::{OpenLog, Shard, ShardEffect};

/// Only partitions with a loss have entries here.
#[derive(Default)]
pub(super) struct Losses {
    /// As the catalog has them. They outlast the log, which may be replaced or opened again.
    accepted: BTreeMap<PartitionId, Acceptance>,
    /// The last reported warning about losses from before the upgrade.
    warnings: BTreeMap<PartitionId, String>,
}

impl OpenLog {
    /// Whether the cleaner reports the losses of this log. The log itself learns that only from its first order.
    pub(super) fn is_compacted(&self) -> bool {
        self.config.compacts || self.log.has_clean_range() || self.log.reader().is_compacted()
    }

    /// The command that recovers this partition without the replicas that do not respond.
    pub(super) fn recover_command(&self, partition: PartitionId) -> String {
        format!("`caudal cluster recover {}:{} --accept-loss`", self.topic, partition.partition)
    }

    /// The command that accepts a loss in this log.
    pub(super) fn accept_loss_command(&self, partition: PartitionId) -> String {
        format!("`caudal cluster accept-loss {}:{}`", self.topic, partition.partition)
    }
}

impl Shard {
    /// Called for every message from another shard, before the state machine gets it.
    pub(super) fn note_accepted_losses(&mut self, message: &ShardMessage) {
        let nothing = Acceptance::default();
        let (partition, accepted) = match message {
            ShardMessage::Assign { partition, accepted_losses, .. } => (*partition, accepted_losses),
            ShardMessage::Delete { partition, .. } => (*partition, &nothing),
            _ => return,
        };
        if self.losses.accepted.get(&partition).unwrap_or(&nothing) == accepted {
            return;
        }

        if *accepted == nothing {
            self.losses.accepted.remove(&partition);
        } else {
            self.losses.accepted.insert(partition, accepted.clone());
        }

        if let Some(open) = self.logs.get(&partition) {
            open.log.set_acceptance(accepted);
            self.tell_damage(partition);
            self.report_earlier_loss(partition);
        }
    }

    /// Called for every log that has been opened, before it is read.
    pub(super) fn restore_losses(&mut self, partition: PartitionId, log: &Log) {
        log.note_kept_damage();
        if let Some(accepted) = self.losses.accepted.get(&partition) {
            log.set_acceptance(accepted);
        }

        // The reports of a replica that this one replaces were removed with it, and its successor may have the same.
        self.repairs.report_again(partition);
        if let Some(warning) = self.losses.warnings.get_mut(&partition) {
            warning.clear();
        }
    }

    /// Called once a second. A follower receives loss entries like any others, and reads find losses too.
    pub(super) fn look_for_losses(&mut self, now: Now) {
        let mut all: Vec<PartitionId> = self.losses.warnings.keys().copied().collect();
        for (partition, open) in self.logs.iter().filter(|(_, open)| open.log.may_have_losses()) {
            if open.is_compacted() {
                open.log.note_replaced_as_missing();
            }
            all.push(*partition);
        }

        for partition in all {
            self.tell_damage(partition);
            self.report_earlier_loss(partition);
            if let Some(accepted) = self.losses.accepted.get(&partition)
                && let Some(range) = accepted.ranges.last()
            {
                let event = LogEvent::LossAccepted(range.last, Arc::clone(&accepted.decisions));
                self.log_event(now, partition, event);
            }
        }
    }

    fn report_earlier_loss(&mut self, partition: PartitionId) {
        let text = self.logs.get(&partition).and_then(|open| describe_earlier_loss(partition, open));
        if self.losses.warnings.get(&partition) == text.as_ref() {
            return;
        }

        match &text {
            Some(text) => self.losses.warnings.insert(partition, text.clone()),
            None => self.losses.warnings.remove(&partition),
        };
        self.effects.push_back(ShardEffect::EarlierLoss { partition, text });
    }
}

fn describe_earlier_loss(partition: PartitionId, open: &OpenLog) -> Option<String> {
    let earlier = open.log.reader().losses().earlier;
    if earlier.is_empty() || open.is_compacted() {
        return None;
    }
    Some(format!(
        "{} were lost under an earlier release, and Kafka consumers, queues and backups stop there: to let them continue, \
         run {}",
        offsets(&earlier),
        open.accept_loss_command(partition)
    ))
}
