//! Plans a new cluster from the surviving brokers of one whose control partition has lost its quorum (ADR 24).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, Offset, PartitionId, ReplicaId, Term, TopicId};
use caudal_broker_log::Head;

use super::Catalog;
use super::bounds::REPLICA_COUNTS;
use super::rebuild::keep_records;
use crate::rebuild::{
    BrokerReport, LogReport, PartitionWithoutQuorum, PlanError, RebuildPlan, RebuildSummary, RedirectedMove,
    new_cluster_id,
};
use crate::recovery::is_majority;
use crate::topic::{PartitionPlacement, Topic};

/// The survivors' logs of one partition.
type Logs<'a> = [(NodeId, &'a LogReport)];

impl RebuildPlan {
    /// Merges the reports of all survivors. Every other broker counts as lost.
    ///
    /// # Errors
    /// The reports contradict each other, have no metadata, or show that no rebuild is needed.
    pub fn new(reports: &[BrokerReport]) -> Result<(RebuildPlan, RebuildSummary), PlanError> {
        let controls = || reports.iter().filter_map(|report| Some((report, report.control.as_ref()?)));
        let newest = controls().max_by_key(|(report, control)| (control.position(), report.node));
        let (source, control) = newest.ok_or(PlanError::NoMetadata)?;
        let mut catalog = Catalog::restore(&source.catalog)?;
        let nodes = check_members(reports, &source.cluster, &catalog)?;
        if is_majority(&control.voters, |id| controls().any(|(_, log)| log.replica == id && log.intact)) {
            return Err(PlanError::QuorumIntact);
        }
        let mut logs: BTreeMap<PartitionId, Vec<(NodeId, &LogReport)>> = BTreeMap::new();
        for report in reports {
            for log in &report.logs {
                let id = PartitionId::of_fields(&log.topic_id, log.partition).ok_or(PlanError::Corrupt)?;
                logs.entry(id).or_default().push((NodeId(report.node), log));
            }
        }
        logs.values_mut().for_each(|logs| logs.sort_by_key(|(node, _)| *node));

        let first_unknown = catalog.next_replica.0;
        let highest = logs.values().flatten().map(|(_, log)| log.replica).max().unwrap_or_default();
        let time_ms = reports.iter().map(|report| report.time_ms).max().unwrap_or_default();
        catalog.skip_ids(highest.saturating_add(1), time_ms);
        for member in Arc::make_mut(&mut catalog.members).values_mut() {
            member.removing = !nodes.contains(&member.id);
            member.replaced_by = None;
        }
        let (lost, survivors) = catalog.members().cloned().partition(|member| member.removing);
        let (unnamed_topics, without_quorum, redirected) = Default::default();
        let summary = RebuildSummary {
            source: NodeId(source.node),
            survivors,
            lost,
            unnamed_topics,
            without_quorum,
            redirected,
        };
        let mut planner = Planner { catalog, summary, first_unknown };
        planner.adopt_topics(&logs);
        let Planner { mut catalog, summary, .. } = planner;
        let last_term = |id| logs.get(&id).into_iter().flatten().map(|(_, log)| Term(log.last_term)).max();
        catalog.raise_term_floors(|id| last_term(id).unwrap_or_default(), time_ms);
        // These ids come last: a broker reports every replica with a lower id as lost, unless it has its log.
        for survivor in &summary.survivors {
            catalog.replace_control(survivor.control, &mut Vec::new());
        }
        let (old_cluster, new_cluster) = (source.cluster.clone(), new_cluster_id(reports).to_string());
        Ok((
            RebuildPlan { old_cluster, new_cluster, source: control.clone(), catalog: catalog.snapshot() },
            summary,
        ))
    }
}

/// The survivors' node ids.
fn check_members(
    reports: &[BrokerReport],
    cluster: &str,
    catalog: &Catalog,
) -> Result<BTreeSet<NodeId>, PlanError> {
    let mut nodes = BTreeSet::new();
    for report in reports {
        let node = NodeId(report.node);
        if report.cluster != cluster {
            return Err(PlanError::OtherCluster {
                first: cluster.to_owned(),
                second: report.cluster.clone(),
            });
        }
        if catalog.member(node).is_none_or(|member| member.uuid.to_string() != report.node_uuid) {
            return Err(PlanError::NotAMember { node });
        }
        if !nodes.insert(node) {
            return Err(PlanError::Duplicate { node });
        }
    }
    Ok(nodes)
}

/// Reconciles the catalog with the survivors' logs. Either may be older than the other.
struct Planner {
    catalog: Catalog,
    summary: RebuildSummary,
    /// Replicas from this id on were created by commands that are lost.
    first_unknown: u64,
}

impl Planner {
    fn adopt_topics(&mut self, logs: &BTreeMap<PartitionId, Vec<(NodeId, &LogReport)>>) {
        let mut counts: BTreeMap<TopicId, i32> =
            self.catalog.topics().map(|topic| (topic.id, topic.partition_count())).collect();
        for (id, _) in logs.iter().filter(|(_, logs)| logs.iter().any(|(_, log)| !log.removed)) {
            let count = counts.entry(id.topic).or_default();
            *count = id.partition.saturating_add(1).max(*count);
        }
        counts.retain(|id, _| *id != TopicId::CONTROL && !self.catalog.is_gone(*id));
        for (id, count) in counts {
            let mut topic = self.topic(id);
            while topic.partition_count() < count {
                let placement = self.unknown_placement(&topic);
                topic.partitions.push(placement);
            }
            for (partition, placement) in (0..).zip(&mut topic.partitions) {
                let logs = logs.get(&PartitionId { topic: id, partition }).map_or(&[][..], Vec::as_slice);
                self.adopt_partition((&topic.name, partition), placement, logs);
            }
            for partition in 0..count {
                let logs = logs.get(&PartitionId { topic: id, partition }).into_iter().flatten();
                for head in logs.filter_map(|(_, log)| Head::decode(&log.head)) {
                    self.catalog.restore_epoch(&mut topic, partition as usize, head.link.object.epoch);
                }
            }
            self.catalog.put(Arc::new(topic));
        }
    }

    fn topic(&mut self, id: TopicId) -> Topic {
        if let Some(known) = self.catalog.topic_by_id(id) {
            return Topic::clone(known);
        }
        let mut topic = self.catalog.nameless(id);
        if !topic.internal {
            keep_records(&mut topic);
            self.summary.unnamed_topics.push(topic.name.to_string());
        }
        topic
    }

    /// Replicas without logs, for a partition that the catalog does not list.
    fn unknown_placement(&mut self, topic: &Topic) -> PartitionPlacement {
        let wanted = topic.partitions.first().map_or(3, |first| first.wanted().len());
        let members = self.summary.survivors.iter().chain(&self.summary.lost);
        let nodes = members.take(replica_count(wanted.min(self.catalog.members().len())));
        PartitionPlacement::new(nodes.map(|member| (member.id, self.catalog.new_replica())).collect())
    }

    fn adopt_partition(
        &mut self,
        (topic, partition): (&str, i32),
        placement: &mut PartitionPlacement,
        logs: &Logs<'_>,
    ) {
        let readable =
            logs.iter().filter(|(node, log)| log.last_index > 0 && !self.is_fenced(placement, *node, log));
        let newest =
            readable.max_by_key(|(node, log)| (log.position(), is_placed(placement, *node, log))).copied();
        let before = placement.clone();
        for (node, log) in logs {
            if let Some(replica) = self.replica_for(placement, (*node, log), newest.map(|(_, log)| log)) {
                assign(placement, *node, replica);
            }
        }
        if *placement != before {
            // The move ends when the leader has made the voters match. Until then no other move can replace these replicas.
            (placement.moving, placement.moved) = (Some(placement.wanted().to_vec()), true);
        }
        let votes = |id| {
            logs.iter().any(|(node, log)| log.replica == id && log.intact && is_placed(placement, *node, log))
        };
        let topic = topic.to_owned();
        if !newest.is_some_and(|(_, log)| is_majority(&log.voters, votes)) {
            let newest = newest.map(|(node, log)| (node, Offset(log.next_offset)));
            self.summary.without_quorum.push(PartitionWithoutQuorum { topic, partition, newest });
        } else if placement.moving.iter().flatten().any(|(node, _)| self.is_lost(*node)) {
            self.redirect(placement, logs);
            let to = placement.wanted().iter().map(|(node, _)| *node).collect();
            self.summary.redirected.push(RedirectedMove { topic, partition, to });
        }
    }

    /// Whether this was the only voter of a tiered partition, and a recovery has given it up. It would elect itself in the
    /// epoch of that recovery without an adoption, and delete the objects of its successor as orphans.
    fn is_fenced(&self, placement: &PartitionPlacement, node: NodeId, log: &LogReport) -> bool {
        let revision = Head::decode(&log.head).map(|head| head.link.object.epoch.revision);
        placement.remote_revision > 0
            && revision != Some(placement.remote_revision)
            && log.replica < self.first_unknown
            && log.voters.voters == [log.replica]
            && !is_placed(placement, node, log)
    }

    /// The id that a broker's replica must have in the placement; `None` if the catalog is right about it.
    fn replica_for(
        &mut self,
        placement: &PartitionPlacement,
        (node, log): (NodeId, &LogReport),
        newest: Option<&LogReport>,
    ) -> Option<ReplicaId> {
        let listed = placement.replica_on(node);
        if log.removed {
            return listed.filter(|listed| listed.0 <= log.replica).map(|_| self.catalog.new_replica());
        }
        let is_newer = |log: &LogReport| log.replica >= self.first_unknown;
        if is_placed(placement, node, log) {
            // After a recovery that the catalog has missed, the replaced replicas could elect a second leader.
            let excludes = |newest: &LogReport| {
                is_newer(newest)
                    && !newest.voters.has(log.replica)
                    && !newest.voters.learners.contains(&log.replica)
            };
            return newest.is_some_and(excludes).then(|| self.catalog.new_replica());
        }
        // A replica that has moved away is still needed if no survivor has more.
        let is_needed = newest.is_some_and(|newest| newest.replica == log.replica);
        let replaces = listed.is_some_and(|listed| listed.0 < log.replica);
        (is_newer(log) || is_needed || replaces).then_some(ReplicaId(log.replica))
    }

    /// Gives a move a target among the survivors, because it would wait for a lost broker forever.
    fn redirect(&mut self, placement: &mut PartitionPlacement, logs: &Logs<'_>) {
        let mut nodes: Vec<NodeId> = self.summary.survivors.iter().map(|member| member.id).collect();
        nodes.sort_by_key(|node| {
            let has_log =
                logs.iter().any(|(home, log)| home == node && log.intact && is_placed(placement, *node, log));
            (!has_log, placement.wanted().iter().all(|(home, _)| home != node))
        });
        nodes.truncate(replica_count(placement.wanted().len().min(nodes.len())));
        let replica = |node| (node, placement.replica_on(node).unwrap_or_else(|| self.catalog.new_replica()));
        let target: Vec<_> = nodes.into_iter().map(replica).collect();
        let is_other = |replica: &(NodeId, ReplicaId)| {
            !target.contains(replica) && !placement.replicas.contains(replica)
        };
        placement.cancelled = placement.all().filter(is_other).collect();
        placement.moving = Some(target);
    }

    fn is_lost(&self, node: NodeId) -> bool {
        self.catalog.member(node).is_none_or(|member| member.removing)
    }
}

/// Whether the broker's replica in the placement has this log, or is about to take it over.
fn is_placed(placement: &PartitionPlacement, node: NodeId, log: &LogReport) -> bool {
    let (listed, own) = (placement.replica_on(node), Some(ReplicaId(log.replica)));
    listed == own || placement.successor.is_some_and(|it| listed == Some(it.replica) && it.of == own)
}

/// Sets the id of a broker's replica. A replica that was not listed may vote, and stays until the partition's move ends.
fn assign(placement: &mut PartitionPlacement, node: NodeId, replica: ReplicaId) {
    if placement.replica_on(node).is_none() {
        placement.cancelled.push((node, replica));
    }
    let PartitionPlacement { replicas, moving, cancelled, .. } = placement;
    let all = replicas.iter_mut().chain(moving.iter_mut().flatten()).chain(cancelled);
    all.filter(|(home, _)| *home == node).for_each(|(_, listed)| *listed = replica);
}

/// The highest valid replication factor up to `limit`.
fn replica_count(limit: usize) -> usize {
    REPLICA_COUNTS.iter().map(|count| *count as usize).filter(|count| *count <= limit).max().unwrap_or(1)
}
