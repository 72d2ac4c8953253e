//! Members of consumer groups in the simulator: they join, handle records, commit, let partitions go late, stall, crash,
//! come back with old epochs, and what they sent comes again when they are long gone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker::ids::{Offset, PartitionId, TopicId};
use caudal_broker::node::{Call, Input, Ticket};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{Beat, Commit, GroupRequest, NewOffset, Subscription};
use caudal_proto::name::GroupName;

use crate::agreement::catalog;
use crate::broker::GROUP_PARTITIONS;
use crate::classic::Classic;
use crate::replies::Waiting;
use crate::rng::Rng;
use crate::sharing::{Known, Share, Sharing};
use crate::world::World;

/// Members of each group. Those of the last one are of both protocols, and change theirs when they start anew.
const MEMBERS: [usize; 3] = [4, 2, 3];
const OF_BOTH_PROTOCOLS: usize = 2;

/// Ticks without an answer after which a member takes nothing for its own any more.
pub(crate) const SESSION_TICKS: u64 = 30;

/// Somebody who shares the partitions of the topics.
pub(crate) struct Member {
    pub(crate) group: usize,
    /// It has another one after each end of a membership: what was sent under the old one may still come.
    pub(crate) id: Arc<str>,
    pub(crate) epoch: i32,
    /// Its partitions, and the next record to handle of each.
    pub(crate) has: BTreeMap<PartitionId, i64>,
    /// What it was told to let go and still works on.
    pub(crate) finishing: BTreeSet<PartitionId>,
    /// Where it stopped in partitions that it let go: its last commit may be on its way, so that given one back it goes on
    /// from there and not from what it is told.
    pub(crate) left_off: BTreeMap<PartitionId, i64>,
    /// When the newest answered heartbeat was sent, in ticks: its session runs from there at the earliest.
    pub(crate) heard: u64,
    /// Its heartbeat that is on its way.
    pub(crate) beat: Option<Ticket>,
    /// Where it stands, if it speaks the classic protocol.
    pub(crate) classic: Option<Classic>,
    /// The step before which it does nothing.
    idle_until: u64,
}

/// What a member, or an operator, said.
#[derive(Clone)]
pub(crate) enum Said {
    /// A heartbeat, at a tick, with an epoch, and what was known to be committed then.
    Beat { tick: u64, epoch: i32, known: Known },
    /// A commit. A classic member that is rejoining sends it with the last generation that it knows.
    Commit { id: Arc<str>, offsets: Vec<(PartitionId, i64)>, rejoins_from: Option<i32> },
    /// A commit of a member that another one has taken a partition from.
    Late(PartitionId),
    /// Offsets are set from outside; the offset known before, and a member that there was.
    Seek { share: Share, before: i64, member: Option<Arc<str>> },
    /// The question what is committed, and what was known of it.
    Offsets(Known),
    /// A farewell, or something else whose answer changes nothing.
    Leave,
    /// A request of the classic protocol, at a tick, and what was known to be committed then.
    Classic { tick: u64, known: Known, is_join: bool },
    /// The question what the members of a group share out by themselves.
    Describe,
}

/// All members.
pub(crate) struct Members {
    pub(crate) all: Vec<Member>,
    pub(crate) sharing: Sharing,
    pub(crate) rng: Rng,
    /// Where clients take the coordinator of each group to be.
    pub(crate) guesses: Vec<usize>,
    named: u64,
    /// Commits of members that are gone.
    late: Vec<(Share, GroupRequest)>,
    topics: u128,
    /// The topics whose deletion was requested.
    pub(crate) deleted: Vec<TopicId>,
    /// For each group, the highest epoch at which a conversion from the classic protocol was requested.
    pub(crate) converted_at: Vec<i32>,
}

pub(crate) fn group_name(group: usize) -> GroupName {
    GroupName::new(&format!("g{group}")).expect("a name")
}

/// The partition that holds a group.
fn home_of(group: usize) -> PartitionId {
    PartitionId { topic: TopicId::GROUPS, partition: group as i32 % GROUP_PARTITIONS }
}

impl Members {
    pub(crate) fn new(seed: u64) -> Members {
        let groups = MEMBERS.iter().enumerate().flat_map(|(group, count)| vec![group; *count]);
        let member = |group| Member {
            group,
            id: "".into(),
            epoch: 0,
            has: BTreeMap::new(),
            finishing: BTreeSet::new(),
            left_off: BTreeMap::new(),
            heard: 0,
            beat: None,
            classic: None,
            idle_until: 0,
        };
        Members {
            all: groups.map(member).collect(),
            sharing: Sharing::default(),
            rng: Rng::new(seed, "members"),
            guesses: vec![0; MEMBERS.len()],
            named: 0,
            late: Vec::new(),
            topics: 0,
            deleted: Vec::new(),
            converted_at: vec![0; MEMBERS.len()],
        }
    }
}

impl Members {
    /// A membership begins.
    pub(crate) fn name(&mut self, at: usize) {
        self.named += 1;
        self.all[at].left_off.clear();
        self.all[at].id = format!("m{}", self.named).into();
    }
}

impl Member {
    /// Whether it takes itself for a member still.
    pub(crate) fn lives(&self, tick: u64) -> bool {
        self.epoch > 0 && tick.saturating_sub(self.heard) < SESSION_TICKS
    }

    /// Whether it works on a partition.
    pub(crate) fn holds(&self, partition: PartitionId, tick: u64) -> bool {
        self.lives(tick) && (self.has.contains_key(&partition) || self.finishing.contains(&partition))
    }

    /// It has nothing any more.
    pub(crate) fn drop_all(&mut self) {
        self.left_off.append(&mut self.has);
        self.finishing.clear();
    }

    fn offsets(&self) -> Vec<(PartitionId, i64)> {
        self.has.iter().map(|(partition, next)| (*partition, *next)).collect()
    }

    fn commit(&self, offsets: &[(PartitionId, i64)]) -> GroupRequest {
        let new = |(partition, next): &(PartitionId, i64)| NewOffset {
            partition: *partition,
            offset: Offset(*next),
            leader_epoch: -1,
            metadata: "".into(),
        };
        GroupRequest::Commit(Commit {
            group: group_name(self.group),
            member: Some((Arc::clone(&self.id), self.epoch)),
            offsets: offsets.iter().map(new).collect(),
        })
    }
}

impl World {
    /// One member does something, or something happens to it.
    pub(crate) fn member_step(&mut self) {
        let at = self.members.rng.below(self.members.all.len() as u64) as usize;
        if self.members.all[at].idle_until > self.steps {
            return;
        }
        match self.members.rng.below(200) {
            0..100 => self.beat(at),
            100..140 => self.handle(at),
            140..180 => self.commit(at),
            180..184 => self.idle(at, 400),
            184..187 => self.end_membership(at),
            187..189 => self.leave(at),
            189..193 => self.come_late(),
            193..195 => self.seek(),
            195..197 => self.change_topics(),
            197..200 => self.ask_offsets(),
            _ => {}
        }
    }

    /// Everybody does what a member does, and nothing else.
    pub(crate) fn members_pulse(&mut self) {
        for at in 0..self.members.all.len() {
            self.members.all[at].idle_until = 0;
            self.beat(at);
            self.handle(at);
            self.commit(at);
        }
    }

    /// Says something to the coordinator of a group; `None` where nobody listens.
    pub(crate) fn say(
        &mut self,
        group: usize,
        member: usize,
        said: Said,
        request: GroupRequest,
    ) -> Option<Ticket> {
        let host = self.members.guesses[group];
        if self.hosts[host].broker.is_none() || self.hosts[host].paused {
            self.guess_coordinator(group);
            return None;
        }
        let (ticket, partition) = (self.ticket(host, Waiting::Member { member, said }), home_of(group));
        tracing::info!("group {group}: request {ticket} to host {host}: {request:?}");
        self.input(
            host,
            partition,
            ShardInput::Machine(Input::Call(ticket, Call::Group { partition, request })),
        );
        Some(ticket)
    }

    /// Looks for the coordinator somewhere else.
    pub(crate) fn guess_coordinator(&mut self, group: usize) {
        self.members.guesses[group] = self.members.rng.below(self.hosts.len() as u64) as usize;
    }

    fn beat(&mut self, at: usize) {
        if self.members.all[at].classic.is_some() {
            return self.classic_step(at);
        }
        let tick = self.ticks;
        let members = &mut self.members;
        let member = &mut members.all[at];
        if member.beat.is_some() && !members.rng.once_in(4) {
            return;
        }
        if !member.lives(tick) {
            member.drop_all();
        }
        if members.rng.once_in(2) {
            for partition in std::mem::take(&mut member.finishing) {
                members.late.push(((member.group, partition), member.commit(&[(partition, 0)])));
            }
        }
        if member.epoch == 0 {
            members.name(at);
        }
        let member = &mut members.all[at];
        let subscription =
            Subscription { topics: ["t", "u"].map(Arc::from).into_iter().collect(), ..Default::default() };
        let says = member.epoch == 0 || members.rng.once_in(8);
        let beat = Beat {
            group: group_name(member.group),
            member: Arc::clone(&member.id),
            epoch: member.epoch,
            instance: None,
            rack: None,
            client: "sim".into(),
            host: "sim".into(),
            subscription: says.then_some(subscription),
            assignor: None,
            owned: Some(member.has.keys().chain(&member.finishing).copied().collect()),
            session_timeout_ms: Some(SESSION_TICKS as u32 * 100),
            rebalance_timeout_ms: Some(3_600_000),
            polled_ms_ago: None,
        };
        let (group, epoch, known) = (member.group, member.epoch, members.sharing.known());
        let ticket = self.say(group, at, Said::Beat { tick, epoch, known }, GroupRequest::Beat(beat));
        self.members.all[at].beat = ticket;
    }

    /// Handles some records of a partition that it has.
    fn handle(&mut self, at: usize) {
        let (tick, most) = (self.ticks, 1 + self.members.rng.below(40) as i64);
        let member = &self.members.all[at];
        if !member.lives(tick) {
            return;
        }
        for (partition, next) in member.offsets() {
            let Some((log_start, end)) = self.ends(partition) else { continue };
            let from = next.max(log_start);
            let most = if self.network.faulty { most } else { i64::MAX - from };
            let to = end.min(from + most).max(from);
            if let Err(why) =
                self.members.sharing.handle((self.members.all[at].group, partition), from, to, log_start)
            {
                self.wrong.push(why);
            }
            self.members.all[at].has.insert(partition, to);
        }
    }

    fn commit(&mut self, at: usize) {
        let member = &self.members.all[at];
        let offsets = member.offsets();
        if member.lives(self.ticks) && !offsets.is_empty() {
            let (group, id, request) = (member.group, Arc::clone(&member.id), member.commit(&offsets));
            let rejoins_from =
                member.classic.as_ref().is_some_and(Classic::is_joining).then_some(member.epoch);
            self.say(group, at, Said::Commit { id, offsets, rejoins_from }, request);
        }
    }

    fn idle(&mut self, at: usize, most: u64) {
        self.members.all[at].idle_until = self.steps + self.members.rng.below(most);
    }

    /// The process of a member dies; another one comes later. What it sent last may come later still.
    fn end_membership(&mut self, at: usize) {
        let members = &mut self.members;
        let member = &mut members.all[at];
        for offset in member.offsets() {
            members.late.push(((member.group, offset.0), member.commit(&[offset])));
        }
        member.drop_all();
        (member.epoch, member.beat, member.id) = (0, None, "".into());
        if member.group == OF_BOTH_PROTOCOLS {
            member.classic = Classic::draw(&mut members.rng);
        }
        self.idle(at, 200);
    }

    fn leave(&mut self, at: usize) {
        let member = &self.members.all[at];
        if member.epoch > 0 {
            let (group, id) = (member.group, Arc::clone(&member.id));
            let request = GroupRequest::Leave { group: group_name(group), member: id, returns: false };
            self.end_membership(at);
            self.say(group, at, Said::Leave, request);
        }
    }

    /// What a member sent that is long gone arrives, when another one has its partition.
    fn come_late(&mut self) {
        let members = &mut self.members;
        let taken = |(share, _): &&(Share, GroupRequest)| {
            members.all.iter().any(|member| member.group == share.0 && member.holds(share.1, self.ticks))
        };
        let Some((share, request)) = members.late.iter().rev().find(taken).cloned() else { return };
        self.say(share.0, 0, Said::Late(share.1), request);
    }

    /// Somebody sets an offset from outside: only a group without members may be told so.
    fn seek(&mut self) {
        let group = self.members.rng.below(MEMBERS.len() as u64) as usize;
        let share = (group, crate::world::partition_id(self.members.rng.below(3) as u32));
        let offset = self.members.rng.below(self.members.sharing.handled(share).max(1) as u64) as i64;
        let tick = self.ticks;
        let members = self.members.all.iter().filter(|member| member.group == group && member.lives(tick));
        let member = members.map(|member| Arc::clone(&member.id)).next();
        let new =
            NewOffset { partition: share.1, offset: Offset(offset), leader_epoch: -1, metadata: "".into() };
        let request =
            GroupRequest::Seek { group: group_name(group), offsets: vec![new], validate_only: false };
        let before = self.members.sharing.seek(share, offset);
        if self.say(group, 0, Said::Seek { share, before, member }, request).is_none() {
            self.members.sharing.committed(share, before);
        }
    }

    fn ask_offsets(&mut self) {
        let group = self.members.rng.below(MEMBERS.len() as u64) as usize;
        let member = self.members.all.iter().position(|member| member.group == group).unwrap_or(0);
        let request = GroupRequest::Offsets { group: group_name(group), partitions: Vec::new() };
        let known = self.members.sharing.known();
        self.say(group, member, Said::Offsets(known), request);
    }

    /// A second topic comes, grows and goes.
    pub(crate) fn change_topics(&mut self) {
        use caudal_broker::state::{NewTopic, Request};
        let Some(catalog) = catalog(&self.hosts) else { return };
        let request = match catalog.topic("u").map(|topic| topic.partition_count()) {
            None => {
                self.members.topics += 1;
                let topic = NewTopic {
                    id: TopicId(uuid::Uuid::from_u128(0xca0d_b100 + self.members.topics)),
                    name: "u".into(),
                    partitions: Some(1),
                    replicas: Some(1),
                    chosen: vec![],
                    configs: BTreeMap::new(),
                };
                Request::CreateTopics { topics: vec![topic], if_not_exists: true, validate_only: false }
            }
            Some(count) if count < 3 => Request::AddPartitions {
                name: "u".into(),
                count: 1,
                from: None,
                chosen: vec![],
                validate_only: false,
            },
            Some(_) => {
                self.members.deleted.extend(catalog.topic("u").map(|topic| topic.id));
                Request::DeleteTopics { names: vec!["u".into()], validate_only: false }
            }
        };
        self.ask_control(Waiting::Other, request);
    }

    /// Why not every partition is some member's yet, or not all records are handled.
    pub(crate) fn unshared(&self) -> Option<String> {
        let catalog = catalog(&self.hosts)?;
        let topics = ["t", "u"].into_iter().filter_map(|name| catalog.topic(name));
        let partitions: Vec<PartitionId> =
            topics.flat_map(|topic| topic.placements().map(|(id, _)| id)).collect();
        for group in 0..MEMBERS.len() {
            for partition in &partitions {
                let members = self.members.all.iter().filter(|member| member.group == group);
                let owners = members.filter(|member| member.holds(*partition, self.ticks)).count();
                if owners != 1 {
                    return Some(format!("partition {partition} has {owners} owners in group {group}"));
                }
                let (share, end) = ((group, *partition), self.ends(*partition).map(|(_, end)| end));
                if end.is_some_and(|end| self.members.sharing.handled(share) < end) {
                    let handled = self.members.sharing.handled(share);
                    return Some(format!("{share:?} is handled up to {handled}, and ends at {end:?}"));
                }
            }
        }
        None
    }

    /// Where a partition's log begins and ends for readers, by the word of one that leads it.
    fn ends(&self, partition: PartitionId) -> Option<(i64, i64)> {
        let view = |host: &crate::hosts::Host| {
            let broker = host.broker.as_ref().filter(|_| !host.paused)?;
            let published = broker.views.get(&partition)?.published.as_ref()?;
            published.ready.then_some((published.log_start.0, published.high_watermark.0))
        };
        self.hosts.iter().filter_map(view).max_by_key(|(_, end)| *end)
    }
}
