//! Members of the classic protocol in the simulator: eager ones, which give everything back before they join, and
//! cooperative ones. One of them assigns the partitions, unless the group has members of the newer protocol.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::refusal::{GroupRefusal, Refusal};
use caudal_broker::state::classic_consumers::{consumer_metadata, conversion};
use caudal_broker::state::{
    Assignment, CONSUMER, Catalog, ClassicPhase, ClassicRequest, ClassicView, CommittedOffset, GroupKind,
    GroupReply, GroupRequest, Joining, MemberView,
};
use caudal_kafka::messages::consumer_protocol::{self, Subscription, Topic};

use crate::agreement::catalog;
use crate::members::{SESSION_TICKS, Said, group_name};
use crate::replies::{Waiting, is_passing};
use crate::rng::Rng;
use crate::sharing::Known;
use crate::world::World;

/// What the members of a group read.
const TOPICS: [&str; 2] = ["t", "u"];

/// How a member stands that speaks the classic protocol.
#[derive(Clone, Default)]
pub(crate) struct Classic {
    cooperative: bool,
    stage: Stage,
    /// What there was when it assigned the partitions, if it leads.
    assigned: Option<Vec<PartitionId>>,
}

#[derive(Clone, Default)]
enum Stage {
    #[default]
    Joins,
    /// It asks what it gets; a leader with what all get.
    Syncs(Vec<Assignment>),
    /// It asks where to begin in what it got.
    Begins(Vec<PartitionId>),
    Reads,
}

impl Classic {
    pub(crate) fn is_joining(&self) -> bool {
        matches!(self.stage, Stage::Joins)
    }

    /// What a process speaks that starts; `None` is the newer protocol.
    pub(crate) fn draw(rng: &mut Rng) -> Option<Classic> {
        let kind = rng.below(3);
        (kind > 0).then(|| Classic { cooperative: kind == 2, ..Classic::default() })
    }
}

fn all_partitions(catalog: &Catalog) -> Vec<PartitionId> {
    let topics = TOPICS.into_iter().filter_map(|name| catalog.topic(name));
    topics.flat_map(|topic| topic.placements().map(|(id, _)| id)).collect()
}

fn by_name(catalog: &Catalog, partitions: impl Iterator<Item = PartitionId>) -> Vec<Topic> {
    let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for id in partitions {
        if let Some(topic) = catalog.topic_by_id(id.topic) {
            topics.entry(topic.name.to_string()).or_default().push(id.partition);
        }
    }
    topics.into_iter().map(|(topic, partitions)| Topic { topic: topic.into(), partitions }).collect()
}

/// Shares out all partitions. What another member still has than the one that shall have it, nobody gets yet.
fn assign(catalog: &Catalog, view: &ClassicView) -> Vec<Assignment> {
    let read = |metadata: &Bytes| consumer_metadata(catalog, metadata.clone()).expect("a subscription");
    let owned: Vec<BTreeSet<PartitionId>> =
        view.members.iter().map(|(_, _, metadata)| read(metadata).owned.into_iter().collect()).collect();
    let mut given = vec![Vec::new(); view.members.len()];
    for (number, partition) in all_partitions(catalog).into_iter().enumerate() {
        let target = number % view.members.len();
        let mut others = owned.iter().enumerate().filter(|(at, _)| *at != target);
        if others.all(|(_, owned)| !owned.contains(&partition)) {
            given[target].push(partition);
        }
    }
    let write = |((member, ..), partitions): (&(Arc<str>, _, _), Vec<PartitionId>)| {
        let assigned_partitions = by_name(catalog, partitions.into_iter());
        let assignment = consumer_protocol::Assignment { assigned_partitions, user_data: None };
        (Arc::clone(member), consumer_protocol::write(&assignment))
    };
    view.members.iter().zip(given).map(write).collect()
}

impl World {
    /// Members of the classic protocol do what they do next: it takes them several requests to have a partition.
    pub(crate) fn classic_pulse(&mut self) {
        for at in 0..self.members.all.len() {
            if self.members.all[at].classic.is_some() {
                self.classic_step(at);
            }
        }
    }

    pub(crate) fn classic_step(&mut self, at: usize) {
        let tick = self.ticks;
        let Some(catalog) = catalog(&self.hosts) else { return };
        let member = &self.members.all[at];
        if member.beat.is_some() && !self.members.rng.once_in(8) {
            return;
        }
        let Some(mut classic) = self.members.all[at].classic.clone() else { return };
        if !self.members.all[at].lives(tick) {
            self.members.all[at].drop_all();
            classic.stage = Stage::Joins;
        }
        if matches!(classic.stage, Stage::Reads) {
            let member = &mut self.members.all[at];
            let has_let_go = !member.finishing.is_empty() && self.members.rng.once_in(2);
            let grew = classic.assigned.as_ref().is_some_and(|seen| *seen != all_partitions(&catalog));
            if has_let_go || grew {
                classic.stage = Stage::Joins;
            }
            if has_let_go {
                self.members.all[at].finishing.clear();
            }
        }
        let request = self.classic_request(at, &catalog, &classic);
        let is_join = matches!(classic.stage, Stage::Joins);
        self.members.all[at].classic = Some(classic);
        let (group, known) = (self.members.all[at].group, self.members.sharing.known());
        let ticket = self.say(group, at, Said::Classic { tick, known, is_join }, request);
        self.members.all[at].beat = ticket;
    }

    pub(crate) fn has_pending_join(&self, at: usize) -> bool {
        self.waiting.values().any(|(_, waiting)| match waiting {
            Waiting::Member { member, said: Said::Classic { is_join, .. } } => *member == at && *is_join,
            _ => false,
        })
    }

    fn classic_request(&mut self, at: usize, catalog: &Catalog, classic: &Classic) -> GroupRequest {
        let member = &mut self.members.all[at];
        let (group, id, generation) = (group_name(member.group), Arc::clone(&member.id), member.epoch);
        match &classic.stage {
            Stage::Joins => {
                if !classic.cooperative {
                    member.drop_all();
                }
                if member.id.is_empty() {
                    self.members.name(at);
                }
                self.classic_joins(at, catalog)
            }
            Stage::Syncs(assignments) => GroupRequest::Classic(ClassicRequest::Sync {
                group,
                member: id,
                generation,
                assignments: assignments.clone(),
            }),
            Stage::Begins(partitions) => GroupRequest::Offsets { group, partitions: partitions.clone() },
            Stage::Reads => GroupRequest::Classic(ClassicRequest::Beat { group, member: id, generation }),
        }
    }

    fn classic_joins(&self, at: usize, catalog: &Catalog) -> GroupRequest {
        let member = &self.members.all[at];
        let owned = member.has.keys().chain(&member.finishing).copied();
        let said = Subscription {
            topics: TOPICS.iter().map(|topic| (*topic).into()).collect(),
            owned_partitions: by_name(catalog, owned),
            generation_id: if member.epoch > 0 { member.epoch } else { -1 },
            ..Subscription::default()
        };
        let metadata = consumer_protocol::write(&said);
        let joining = Joining {
            group: group_name(member.group),
            member: Arc::clone(&member.id),
            instance: None,
            client: "sim".into(),
            host: "sim".into(),
            session_timeout_ms: SESSION_TICKS as u32 * 100,
            rebalance_timeout_ms: 3_600_000,
            protocol_type: CONSUMER.into(),
            protocols: vec![("p".into(), metadata.clone())],
        };
        GroupRequest::Classic(ClassicRequest::Join { joining, reads: consumer_metadata(catalog, metadata) })
    }

    /// The answer to a request that was sent at a tick.
    pub(crate) fn classic_told(
        &mut self,
        at: usize,
        tick: u64,
        known: &Known,
        answer: Result<GroupReply, Refusal>,
    ) {
        match answer {
            Ok(GroupReply::Classic(view)) => {
                self.members.all[at].heard = tick;
                self.classic_view(at, &view);
            }
            Ok(GroupReply::Offsets(offsets)) => self.classic_begins(at, &offsets, known),
            Err(Refusal::Group(
                refusal @ (GroupRefusal::UnknownMember { .. } | GroupRefusal::FencedEpoch { .. }),
            )) => {
                let member = &mut self.members.all[at];
                if member.lives(self.ticks) {
                    self.wrong.push(format!("a classic member that lives is put out: {refusal}"));
                }
                member.drop_all();
                (member.epoch, member.id) = (0, "".into());
                member.classic =
                    member.classic.take().map(|classic| Classic { stage: Stage::Joins, ..classic });
            }
            Err(Refusal::Group(GroupRefusal::NotCoordinator { .. } | GroupRefusal::Inconsistent { .. })) => {}
            Err(refusal) if is_passing(&refusal) => {}
            other => self.wrong.push(format!("a classic member is answered with {other:?}")),
        }
    }

    fn classic_view(&mut self, at: usize, view: &ClassicView) {
        let Some(catalog) = catalog(&self.hosts) else { return };
        let member = &mut self.members.all[at];
        let Some(classic) = &mut member.classic else { return };
        let is_its_own = view.generation == member.epoch;
        let leads = view.phase == ClassicPhase::Assigning && !view.members.is_empty();
        classic.stage = match std::mem::take(&mut classic.stage) {
            Stage::Joins if view.partitions.is_some() || view.phase != ClassicPhase::Joining => {
                member.epoch = view.generation;
                classic.assigned = leads.then(|| all_partitions(&catalog));
                Stage::Syncs(if leads { assign(&catalog, view) } else { Vec::new() })
            }
            Stage::Syncs(_) if !is_its_own => Stage::Joins,
            Stage::Syncs(assignments) => match (&view.partitions, view.phase) {
                (Some(partitions), _) => Stage::Begins(partitions.clone()),
                (None, ClassicPhase::Stable) => {
                    let given =
                        consumer_protocol::read::<consumer_protocol::Assignment>(view.assignment.clone());
                    let given = given.map(|given| given.assigned_partitions).unwrap_or_default();
                    let known =
                        given.iter().filter_map(|topic| Some((catalog.topic(&topic.topic)?.id, topic)));
                    let ids = known.flat_map(|(id, topic)| {
                        topic
                            .partitions
                            .iter()
                            .map(move |partition| PartitionId { topic: id, partition: *partition })
                    });
                    Stage::Begins(ids.collect())
                }
                (None, ClassicPhase::Assigning) => Stage::Syncs(assignments),
                (None, ClassicPhase::Joining) => Stage::Joins,
            },
            Stage::Reads if !is_its_own || view.phase == ClassicPhase::Joining => Stage::Joins,
            stage => stage,
        };
    }

    /// It takes what it was given, and goes on where that is committed.
    fn classic_begins(&mut self, at: usize, offsets: &[(PartitionId, CommittedOffset)], known: &Known) {
        let (tick, member) = (self.ticks, &mut self.members.all[at]);
        let lives = member.lives(tick);
        let Some(classic) = &mut member.classic else { return };
        let Stage::Begins(partitions) = std::mem::take(&mut classic.stage) else { return };
        if !lives {
            return;
        }
        classic.stage = Stage::Reads;
        let committed: BTreeMap<PartitionId, Offset> =
            offsets.iter().map(|(id, at)| (*id, at.offset)).collect();
        let with = |id: PartitionId| {
            let at = committed.get(&id).map(|offset| CommittedOffset {
                imported: false,
                offset: *offset,
                leader_epoch: -1,
                metadata: Arc::default(),
                committed_ms: 0,
            });
            (id, at)
        };
        let partitions = partitions.into_iter().map(with).collect();
        let (id, epoch) = (Arc::clone(&member.id), member.epoch);
        self.take(at, &MemberView { member: id, epoch, heartbeat_ms: 0, partitions }, known);
    }

    /// A member of the newer protocol finds classic ones: what these have is asked for.
    pub(crate) fn describe_group(&mut self, at: usize) {
        let group = self.members.all[at].group;
        self.say(group, at, Said::Describe, GroupRequest::Describe(group_name(group)));
    }

    /// What they have is told to the coordinator, which shares it out from now on.
    pub(crate) fn convert(&mut self, at: usize, answer: Result<GroupReply, Refusal>) {
        let Ok(GroupReply::Group(told)) = answer else { return };
        let Some(catalog) = catalog(&self.hosts).filter(|_| told.summary.kind == GroupKind::Classic) else {
            return;
        };
        match conversion(&catalog, *told) {
            Ok(conversion) => {
                let group = self.members.all[at].group;
                self.members.converted_at[group] = self.members.converted_at[group].max(conversion.epoch);
                self.say(group, at, Said::Leave, GroupRequest::Convert(conversion));
            }
            Err(refusal) => {
                self.wrong.push(format!("a group of consumers cannot change its protocol: {refusal}"))
            }
        }
    }
}
