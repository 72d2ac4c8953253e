//! Reports about partitions without a leader. Each broker reports the state of its own replicas to the leader of the control
//! partition. A replica that lost synced entries can be replaced as soon as its partition's leader is heard.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_balancer::Leader;
use caudal_broker_base::ids::{Index, NodeId, Offset, PartitionId, ReplicaId, ShardId, Term, TopicId};
use caudal_broker_state::{Catalog, Condition, Evidence, ReplicaReport};
use caudal_proto::peer;

use super::Node;
use super::event::Effect;
use super::partition::Partition;
use super::shard_message::ShardMessage;
use crate::consensus::{voters_from_peer, voters_to_peer};
use crate::limits::{ELECTION_TICKS, REPORT_TICKS, REPORTS_PER_SECOND_MAX, SECOND_TICKS, STATUS_TICKS};

/// The reports of one shard's replicas.
pub(super) type Reports = Vec<(PartitionId, ReplicaReport)>;

/// All reports, on the shard that has the control partition.
#[derive(Default)]
pub(super) struct PartitionReports {
    leaders: BTreeMap<PartitionId, LeaderStatus>,
    replicas: BTreeMap<(PartitionId, ReplicaId), (u64, ReplicaReport)>,
    /// Replicas that reported a loss before their leader's last status: a majority was alive without them.
    replaceable: BTreeSet<ReplicaId>,
    /// The reports of this broker's own shards.
    own: BTreeMap<ShardId, Reports>,
}

/// The newest status from a partition's leader.
struct LeaderStatus {
    tick: u64,
    leader: ReplicaId,
    term: Term,
    high_watermark: Offset,
    voters: Vec<u64>,
    behind: Vec<u64>,
    /// The state of its log, if entries are missing.
    missing: Option<Box<ReplicaReport>>,
}

impl PartitionReports {
    /// Returns whether the partition has a lost replica.
    pub(super) fn note_leader(
        &mut self,
        catalog: &Catalog,
        status: &peer::PartitionStatus,
        tick: u64,
    ) -> bool {
        let Some(id) = PartitionId::of_fields(&status.topic_id, status.partition) else { return false };
        if catalog.topic_by_id(id.topic).is_none_or(|topic| topic.is_control()) {
            return false;
        }
        let (leader, term) = (ReplicaId(status.leader), Term(status.term));
        let before = self.leaders.get(&id);
        if before.is_some_and(|before| before.term > term) {
            return false;
        }
        // Readers may have seen the high watermark of an earlier leader.
        let high_watermark =
            Offset(status.high_watermark).max(before.map(|before| before.high_watermark).unwrap_or_default());
        let voters = status.voters.as_ref().map(|it| it.voters.clone()).unwrap_or_default();
        let missing =
            status.missing.clone().and_then(|it| report_from_peer(*it)).map(|(_, report)| Box::new(report));
        self.leaders.insert(
            id,
            LeaderStatus {
                tick,
                leader,
                term,
                high_watermark,
                voters,
                behind: status.behind.clone(),
                missing,
            },
        );
        // Replicas that reported no leader have one now, or will report again.
        let all = (id, ReplicaId(0))..=(id, ReplicaId(u64::MAX));
        let whole = self
            .replicas
            .range(all)
            .filter(|(_, (_, report))| matches!(report.condition, Condition::Whole | Condition::Damaged));
        for key in whole.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.replicas.remove(&key);
        }
        let lost =
            self.reports_of(id).filter(|report| report.condition.is_lost() && report.replica != leader);
        let lost: Vec<ReplicaId> = lost.map(|report| report.replica).collect();
        self.replaceable.extend(&lost);
        !lost.is_empty()
    }

    /// A lost replica that can be replaced without losing further records. If another one has reported a loss since the
    /// leader's last status, either may have the best remaining log.
    pub(super) fn lost_replica(&self, catalog: &Catalog, id: PartitionId) -> Option<ReplicaId> {
        if self.replaceable.is_empty() {
            return None;
        }
        let lost =
            || self.reports_of(id).filter(|report| report.condition.is_lost()).map(|report| report.replica);
        let is_safe = lost().all(|replica| self.replaceable.contains(&replica));
        lost().find(|replica| is_safe && catalog.is_to_be_replaced(id, *replica))
    }

    /// Takes in the reports of another broker, or of this one.
    fn note(&mut self, catalog: &Catalog, from: NodeId, reports: Reports, tick: u64) {
        for (id, report) in reports {
            if is_placed(catalog, id, (from, report.replica)) {
                self.replicas.insert((id, report.replica), (tick, report));
            }
        }
    }

    /// Forgets the reports of a broker that is down: when it returns, its disk may hold something else.
    pub(super) fn forget_broker(&mut self, catalog: &Catalog, node: NodeId) {
        self.replicas.retain(|(id, replica), _| !is_placed(catalog, *id, (node, *replica)));
    }

    /// Called once a second: forgets reports that were not repeated, and those of deleted topics.
    fn forget(&mut self, catalog: &Catalog, tick: u64) {
        self.replicas.retain(|_, (said, _)| *said + REPORT_TICKS >= tick);
        self.replaceable = self
            .replicas
            .keys()
            .map(|(_, replica)| *replica)
            .filter(|it| self.replaceable.contains(it))
            .collect();
        if tick.is_multiple_of(STATUS_TICKS) {
            self.leaders.retain(|id, _| catalog.topic_by_id(id.topic).is_some());
        }
    }

    fn reports_of(&self, id: PartitionId) -> impl Iterator<Item = &ReplicaReport> {
        let all = (id, ReplicaId(0))..=(id, ReplicaId(u64::MAX));
        self.replicas.range(all).map(|(_, (_, report))| report)
    }
}

impl Node {
    /// Called once a second: sends this shard's reports to the shard with the control partition.
    pub(super) fn report(&mut self) {
        let partitions = self.partitions.iter().filter(|(id, partition)| {
            // An idle partition has a leader.
            id.topic != TopicId::CONTROL && !partition.is_idle(&self.shard)
        });
        let report =
            |(id, partition): (&PartitionId, &Partition)| Some((*id, partition.report(&self.shard.down)?));
        let reports: Reports = partitions.filter_map(report).collect();
        if reports.is_empty() && !std::mem::take(&mut self.reported) {
            return;
        }
        self.reported = !reports.is_empty();
        let shard = self.options.shard;
        let message = ShardMessage::Reports { shard, reports };
        self.shard.tell(Effect::ToShard { shard: ShardId(0), message });
    }

    /// Takes in the reports of a shard of this broker.
    pub(super) fn own_reports(&mut self, shard: ShardId, reports: Reports) {
        let (here, tick) = (self.options.identity.node, self.shard.ticks);
        if let Some(control) = &mut self.control {
            control.heard.note(&control.catalog, here, reports.clone(), tick);
            control.heard.own.insert(shard, reports);
        }
    }

    /// Called once a second: sends this broker's reports to the leader of the control partition, if that is another broker.
    pub(super) fn tell_reports(&mut self) {
        let tick = self.shard.ticks;
        let Some(control) = &mut self.control else { return };
        control.heard.forget(&control.catalog, tick);
        let reports = || control.heard.own.values().flatten();
        let count = reports().count();
        if count == 0 {
            return;
        }
        // If there are more than fit, they take turns.
        let first = (tick / SECOND_TICKS) as usize * REPORTS_PER_SECOND_MAX % count;
        let some = reports().cycle().skip(first).take(count.min(REPORTS_PER_SECOND_MAX));
        let some = some.map(|(id, report)| report_to_peer(*id, report)).collect();
        let Some((mut message, to)) = self.to_control_leader() else { return };
        message.reports = some;
        self.shard.send(to, peer::Class::Control, message);
    }

    /// Takes in the reports of another broker.
    pub(super) fn reports_from(&mut self, id: PartitionId, from: NodeId, reports: Vec<peer::ReplicaReport>) {
        let tick = self.shard.ticks;
        if let Some(control) = self.control.as_mut().filter(|_| id == PartitionId::CONTROL) {
            let reports = reports.into_iter().take(REPORTS_PER_SECOND_MAX).filter_map(report_from_peer);
            control.heard.note(&control.catalog, from, reports.collect(), tick);
        }
    }

    /// The broker and the last status of a partition's leader, if it still leads as far as is known here.
    pub(super) fn live_leader(&self, id: PartitionId) -> Option<(NodeId, Leader<'_>)> {
        let control = self.control.as_ref()?;
        let status = control.heard.leaders.get(&id)?;
        let (node, _) =
            control.catalog.placement_of(id)?.all().find(|(_, replica)| *replica == status.leader)?;
        let is_recent = status.tick + STATUS_TICKS + 2 * ELECTION_TICKS as u64 >= self.shard.ticks;
        // A leader that now reports to have no leader does not lead any more.
        let leads = control.heard.reports_of(id).all(|report| report.replica != status.leader);
        let leader = Leader { voters: &status.voters, behind: &status.behind };
        (is_recent && leads && !self.shard.down.contains(&node)).then_some((node, leader))
    }

    /// Everything that is known here of a partition's replicas.
    pub(super) fn evidence(&self, id: PartitionId) -> Evidence {
        let down = self.shard.down.iter().copied().collect();
        let Some(control) = &self.control else { return Evidence { down, ..Evidence::default() } };
        Evidence {
            leader: self.live_leader(id).map(|(node, _)| node),
            told: control.heard.leaders.get(&id).map(|status| (status.term, status.high_watermark)),
            reports: control.heard.reports_of(id).cloned().collect(),
            missing: control.heard.leaders.get(&id).and_then(|status| status.missing.as_deref().cloned()),
            down,
            conflict: None,
        }
    }
}

fn is_placed(catalog: &Catalog, id: PartitionId, seat: (NodeId, ReplicaId)) -> bool {
    catalog.placement_of(id).is_some_and(|placement| placement.all().any(|known| known == seat))
}

pub(super) fn report_to_peer(id: PartitionId, report: &ReplicaReport) -> peer::ReplicaReport {
    let condition = match report.condition {
        Condition::Whole | Condition::Damaged => peer::Condition::Whole,
        Condition::LostEnd => peer::Condition::LostEnd,
        Condition::LostLog => peer::Condition::LostLog,
        Condition::Closed => peer::Condition::Closed,
    };
    peer::ReplicaReport {
        has_damage: report.has_damage,
        held: report.is_held,
        certain_end: report.is_end_certain,
        topic_id: bytes::Bytes::copy_from_slice(id.topic.as_bytes()),
        partition: id.partition,
        replica: report.replica.0,
        condition: condition.into(),
        damaged: report.condition == Condition::Damaged,
        term: report.term.0,
        last_index: report.last_index.0,
        last_term: report.last_term.0,
        log_start: report.log_start.0,
        next_offset: report.next_offset.0,
        missing_entries: report.missing_entries,
        missing_offsets: report.missing_offsets,
        voters: Some(voters_to_peer(&report.voters)),
    }
}

/// The report of another broker's replica; `None` if it is malformed.
fn report_from_peer(report: peer::ReplicaReport) -> Option<(PartitionId, ReplicaReport)> {
    let id = PartitionId::of_fields(&report.topic_id, report.partition)?;
    let condition = match report.condition() {
        peer::Condition::Whole if report.damaged => Condition::Damaged,
        peer::Condition::Whole => Condition::Whole,
        peer::Condition::LostEnd => Condition::LostEnd,
        peer::Condition::LostLog => Condition::LostLog,
        peer::Condition::Closed | peer::Condition::Unspecified => Condition::Closed,
    };
    let told = ReplicaReport {
        has_damage: report.has_damage,
        is_held: report.held,
        is_end_certain: report.certain_end,
        replica: ReplicaId(report.replica),
        condition,
        term: Term(report.term),
        last_index: Index(report.last_index),
        last_term: Term(report.last_term),
        log_start: Offset(report.log_start),
        next_offset: Offset(report.next_offset),
        missing_entries: report.missing_entries,
        missing_offsets: report.missing_offsets,
        voters: report.voters.map(voters_from_peer).unwrap_or_default(),
    };
    Some((id, told))
}
