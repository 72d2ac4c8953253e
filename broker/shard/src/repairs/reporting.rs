//! Tells operators about damage: in the health report, and in the broker's log.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_log::{Built, OffsetRange, Stretch};

use super::Repairs;
use super::state::Waiting;
use super::verdict::Wait;
use crate::limits::REPAIR_RETRY_TICKS;
use crate::{OpenLog, Shard, ShardEffect};

/// How many ranges of offsets a message lists.
const RANGES_TOLD: usize = 3;

impl Repairs {
    /// Makes the next report of a log count as a change.
    pub(crate) fn report_again(&mut self, partition: PartitionId) {
        if let Some(text) = &mut self.state(partition).reported {
            text.clear();
        }
    }
}

impl Shard {
    /// Reports the damage of a log, if it has changed.
    pub(crate) fn tell_damage(&mut self, partition: PartitionId) {
        if self.repairs.is_reopening(partition) {
            return;
        }
        let open = self.logs.get(&partition);
        let state = self.repairs.state(partition);
        state.wait.take_if(|wait| open.is_none_or(|open| !open.log.has_damage_near(wait.index)));
        if let Some(open) = open {
            open.log.set_awaits_recovery(state.wait.is_some_and(|wait| wait.reason == Wait::Missing));
        }

        let text = open.and_then(|open| self.describe_damage(partition, open));
        let state = self.repairs.state(partition);
        if state.reported == text {
            return;
        }

        state.reported.clone_from(&text);
        self.effects.push_back(ShardEffect::Damage { partition, text });
    }

    fn describe_damage(&self, partition: PartitionId, open: &OpenLog) -> Option<String> {
        let log = &open.log;
        if !log.is_damaged() && !log.has_damaged_clean_files() {
            return self.describe_past_damage(partition, open);
        }
        if !log.is_quarantined() && is_settled_alone(partition, open) {
            return describe_loss(partition, open, &self.discarded_advice(partition));
        }
        let reader = log.reader();
        let (damaged, lost) = reader.damaged_and_lost();
        if (open.meta.is_alone() || open.is_compacted()) && !log.is_quarantined() && !reader.awaits_recovery()
        {
            // Only its own files could repair a sole voter. The cleaner reports what clean files lack.
            if let Some(range) = lost.first().filter(|_| open.meta.is_alone() || !log.is_damaged()) {
                let effect = if reader.lost_at(range.first).is_some() {
                    "reads of them are rejected"
                } else {
                    "consumers wait for them"
                };
                return Some(format!(
                    "{} are damaged, and no reachable replica has a copy: {effect}; the repair is retried when another broker \
                     returns, and every ten minutes",
                    offsets(&lost)
                ));
            }
        }

        let uploaded_to = reader.head().unwrap_or_default().link.end;
        let is_uploaded = damaged.last().is_some_and(|range| range.last < uploaded_to);
        let damaged = offsets(&damaged);
        let state = self.repairs.get(partition);
        // A short wait is normal while the other replicas are being opened or repaired.
        let is_lasting = |wait: &Waiting| {
            matches!(wait.reason, Wait::Missing | Wait::BrokerDown)
                || self.ticks >= wait.since + REPAIR_RETRY_TICKS
        };
        let effect = match (log.is_quarantined(), is_uploaded) {
            (true, _) => "the replica cannot vote or lead",
            (false, true) => "the remote store serves them, so only a new replica would wait",
            (false, false) => "consumers wait for them",
        };

        Some(if state.is_some_and(|state| state.is_irreparable) {
            format!(
                "{damaged} on this disk are damaged: the replica is being replaced with a copy of the intact ones"
            )
        } else if let Some(failure) = self.repairs.failure(partition) {
            format!("{damaged} on this disk are damaged, and {}", failure.describe())
        } else if let Some(wait) = state.and_then(|state| state.wait).filter(is_lasting) {
            let (cause, remedy) = self.describe_wait(partition, open, wait.reason);
            format!("{damaged} on this disk are damaged, and {cause}: {effect}; {remedy}")
        } else if log.is_quarantined() {
            format!(
                "{damaged} on this disk are damaged: the replica cannot vote or lead until it has fetched them from other replicas"
            )
        } else {
            format!(
                "{damaged} on this disk are damaged: fetching them from other replicas while consumers wait"
            )
        })
    }

    /// Why a repair waits, and what ends the wait.
    fn describe_wait(&self, partition: PartitionId, open: &OpenLog, reason: Wait) -> (String, String) {
        let unreachable = "no reachable replica has a copy of all of them".to_owned();
        match reason {
            Wait::Missing if !self.node.repair_peers(partition).is_any_down => {
                let command = open.accept_loss_command(partition);
                let remedy = format!(
                    "check the disks, and give them up with {command}{}",
                    self.discarded_advice(partition)
                );
                ("some or all of them are missing on every replica".to_owned(), remedy)
            }
            Wait::Silent(replica) | Wait::Deleted(replica) => {
                let node = self.node.home_of(partition, replica).unwrap_or_default();
                // A successor asks every running broker, because a second recovery would delete what they have set aside.
                let remedy = if self.may_give_up(partition, &open.meta, &open.log) {
                    format!("fix that broker, or stop it and run {}", open.recover_command(partition))
                } else {
                    self.advice(partition, open)
                };
                (format!("{unreachable}, unless node {node} has one that it cannot send"), remedy)
            }
            Wait::Stalled => {
                ("no write is committed until a follower has them".to_owned(), self.advice(partition, open))
            }
            Wait::Missing | Wait::BrokerDown | Wait::Uncommitted => {
                (unreachable, self.advice(partition, open))
            }
        }
    }

    /// What an operator can do for a replica that waits for the others.
    fn advice(&self, partition: PartitionId, open: &OpenLog) -> String {
        let command = open.recover_command(partition);
        if self.node.repair_peers(partition).is_any_down {
            format!("start the brokers that are down; if they are lost, run {command}")
        } else {
            format!("if that persists, run {command}")
        }
    }

    /// What remains to be said about a log that has been repaired.
    fn describe_past_damage(&self, partition: PartitionId, open: &OpenLog) -> Option<String> {
        if open.meta.doubtful_tail {
            return Some(format!(
                "the replica was damaged, and may have lost the end of its log: it cannot vote until it has heard from a leader, \
                 or from all other replicas; {}",
                self.advice(partition, open)
            ));
        }
        describe_loss(partition, open, &self.discarded_advice(partition))
    }

    /// No responding replica has the damaged entries of a stretch, but another one may.
    pub(super) fn tell_unavailable(&mut self, partition: PartitionId, stretch: &Stretch) {
        let Some(open) = self.logs.get(&partition).filter(|open| open.log.note_unavailable(stretch)) else {
            return;
        };
        let place = format!("{}:{}", open.topic, partition.partition);
        let damaged = offsets(&open.log.unavailable());
        tracing::error!(partition = %place, "{damaged} are damaged, and no reachable replica has a copy: the repair waits for the other replicas");
        // Uploaded records can be read from the remote store meanwhile.
        self.effects.push_back(ShardEffect::Mended { partition });
    }

    pub(super) fn tell_lost(&mut self, partition: PartitionId, lost: &[OffsetRange]) {
        let Some(open) = self.logs.get(&partition).filter(|_| !lost.is_empty()) else { return };
        let place = format!("{}:{}", open.topic, partition.partition);
        for OffsetRange { first, last } in lost {
            tracing::error!(partition = %place, %first, %last, "stored records are damaged, and no reachable replica has a copy: reads of them are rejected");
        }
        self.effects.push_back(ShardEffect::Mended { partition });
    }

    pub(super) fn tell_installed(&mut self, partition: PartitionId, stretch: &Stretch, built: &Built) {
        let Some(open) = self.logs.get(&partition) else { return };
        let place = format!("{}:{}", open.topic, partition.partition);
        let (first, next) = stretch.offsets();
        let segment = stretch.sequence();
        let mut lost = built.lost.clone();
        lost.retain(|range| range.last >= open.log.start().log_start);
        if lost.is_empty() {
            return tracing::info!(partition = %place, segment, %first, %next, "repaired a damaged segment");
        }
        tracing::warn!(partition = %place, segment, %first, %next, "rebuilt a damaged segment without the records that no replica has");
        self.tell_lost(partition, &lost);
    }
}

/// Whether a sole voter has no repair to wait for. It keeps its damaged files, even after their loss is accepted.
fn is_settled_alone(partition: PartitionId, open: &OpenLog) -> bool {
    if !open.meta.is_alone() || partition.topic.holds_state() || open.is_compacted() {
        return false;
    }
    let reader = open.log.reader();
    let unaccepted = reader.unaccepted_damage();
    // After a restart, the repair looks at accepted damage again, in case the file has been restored.
    if unaccepted.is_empty() && !reader.damage().is_empty() {
        return true;
    }

    let is_lost =
        |range: &OffsetRange| reader.lost_at(range.first).is_some_and(|lost| lost.last >= range.last);
    open.log.is_all_damage_given_up() && unaccepted.iter().all(is_lost)
}

/// The lost records that an operator has yet to accept.
fn describe_loss(partition: PartitionId, open: &OpenLog, advice: &str) -> Option<String> {
    if !open.log.may_have_losses() || open.is_compacted() {
        return None;
    }
    let lost = open.log.reader().losses().current;
    if lost.is_empty() {
        return None;
    }

    let lost = offsets(&lost);
    let command = open.accept_loss_command(partition);
    let effect = "Kafka consumers, queues and backups stop there";
    Some(if open.log.is_damaged() {
        format!(
            "{lost} are damaged, and there is no other replica: {effect}; restore the file (see the runbook \"Records are \
             lost\"), or give the records up with {command}{advice}"
        )
    } else {
        format!(
            "{lost} were damaged and are lost, because no replica has a copy that can be verified: {effect}; check the disks, \
             and let them continue with {command}{advice}"
        )
    })
}

pub(crate) fn offsets(ranges: &[OffsetRange]) -> String {
    let told: Vec<String> =
        ranges.iter().take(RANGES_TOLD).map(|range| format!("{} to {}", range.first, range.last)).collect();
    match (told.is_empty(), ranges.len().saturating_sub(RANGES_TOLD)) {
        (true, _) => "log entries".to_owned(),
        (false, 0) => format!("offsets {}", told.join(", ")),
        (false, more) => format!("offsets {} and {more} more ranges", told.join(", ")),
    }
}
