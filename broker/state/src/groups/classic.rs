//! Classic groups, Kafka's older protocol. The members agree on a protocol whose metadata the broker does not read, and one of
//! them, the leader, makes the assignment. Frameworks and registries use it for other things than partitions too.
//!
//! A *generation* begins when every member has joined; then the leader makes the assignment. When a member is added, leaves or
//! changes its metadata, all members join again. `Watch` tells a member that a generation has begun, because its
//! [`ClassicView::epoch`] changes. The number of a generation is the group's epoch at its beginning.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::apply::Change;
use super::command::MemberUpdate;
use super::group::Group;
use super::request::{GroupKind, Joining};

mod conversion;
mod requests;
mod shared_out;
pub(super) mod wire;

/// The protocol type of groups that assign partitions.
pub const CONSUMER: &str = "consumer";

/// The state of a classic group, besides its members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Classic {
    /// The protocol type: `consumer`, `connect`, `sr`, …
    pub(super) protocol_type: Arc<str>,
    /// The protocol of the current generation.
    pub(super) protocol: Arc<str>,
    /// The group's epoch at which the newest generation began.
    pub(super) generation: i32,
    pub(super) leader: Option<Arc<str>>,
    pub(super) phase: Phase,
    pub(super) parts: BTreeMap<Arc<str>, Part>,
}

/// The phase of a classic group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// All members must join; since this epoch.
    Joining(i32),
    /// The leader must make the assignment.
    Assigning,
    /// Every member can get its assignment.
    Stable,
}

/// A member's metadata and assignment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Part {
    /// Names and metadata, the preferred protocol first. Empty if the coordinator assigned the member's partitions until now,
    /// and it has not joined again yet.
    pub(super) protocols: Vec<(Arc<str>, Bytes)>,
    pub(super) assignment: Bytes,
    /// Whether it has joined the next generation.
    pub(super) joined: bool,
}

impl Group {
    pub(super) fn part(&self, member: &str) -> Option<&Part> {
        self.classic.as_ref()?.parts.get(member)
    }

    /// The member that a joining one replaces: itself, or the holder of its instance id.
    fn predecessor(&self, joining: &Joining) -> Option<Arc<str>> {
        let holder = joining.instance.as_ref().and_then(|instance| self.instances.get(instance));
        let own = self.members.get_key_value(&joining.member).map(|(id, _)| Arc::clone(id));
        holder.map(|holder| Arc::clone(&holder.member)).or(own)
    }

    /// Whether all members must join again because of this; otherwise the joining member only gets the current view.
    fn is_news(&self, joining: &Joining) -> bool {
        let known = self.member(&joining.group, &joining.member).is_ok();
        let (Some(classic), Some(part)) = (&self.classic, self.part(&joining.member)) else { return true };
        let leads = classic.leader.as_ref() == Some(&joining.member);
        let same = known && part.protocols == joining.protocols;
        match classic.phase {
            Phase::Joining(_) => !(same && part.joined),
            Phase::Assigning => !same,
            // A leader joins again because it wants to change the assignment.
            Phase::Stable => !same || leads,
        }
    }

    fn check_joiner(&self, joining: &Joining) -> Result<(), GroupRefusal> {
        let refuse = |why: String| GroupRefusal::Inconsistent { group: joining.group.to_string(), why };
        let own = self.predecessor(joining);
        let mut others = self.members.keys().filter(|id| Some(*id) != own.as_ref()).peekable();
        if others.peek().is_none() {
            return Ok(());
        }
        let Some(classic) = &self.classic else { return Err(of_another_kind(&joining.group)) };
        if classic.protocol_type != joining.protocol_type {
            return Err(refuse(format!("the group's protocol type is {:?}", classic.protocol_type)));
        }
        let others = others.filter_map(|id| classic.parts.get(id));
        let others: Vec<&Part> = others.filter(|part| !part.is_yet_to_join()).collect();
        if !joining.protocols.iter().any(|(name, _)| others.iter().all(|part| part.knows(name))) {
            return Err(refuse("no assignment protocol is supported by all members".to_owned()));
        }
        Ok(())
    }

    fn join_classic(&mut self, joining: Joining, change: &mut Change) {
        let before = self.predecessor(&joining);
        let is_new =
            before.as_ref() != Some(&joining.member) || self.member(&joining.group, &joining.member).is_err();
        let update = update_of(&joining);
        if is_new {
            self.join(&update, change);
        }
        self.learn(&update, change);
        self.kind = GroupKind::Classic;
        let next = self.next_epoch();
        let classic = self.classic.get_or_insert_with(|| Classic::new(&joining.protocol_type, next));
        let earlier = before.and_then(|before| {
            if classic.leader.as_ref() == Some(&before) {
                classic.leader = Some(Arc::clone(&joining.member));
            }
            classic.parts.remove(&before)
        });
        classic.protocol_type = joining.protocol_type;
        if earlier.as_ref().is_some_and(Part::is_yet_to_join)
            && let Some(member) = self.members.get_mut(&joining.member)
        {
            member.subscription = None;
            member.has.clear();
        }
        let resumes = is_new
            && classic.phase == Phase::Stable
            && earlier.as_ref().is_some_and(|part| part.protocols == joining.protocols);
        let assignment = earlier.map(|part| part.assignment).unwrap_or_default();
        let part = Part { protocols: joining.protocols, assignment, joined: true };
        classic.parts.insert(Arc::clone(&joining.member), part);
        // A static member that returns continues as before, and the others notice nothing.
        if !resumes && !matches!(classic.phase, Phase::Joining(_)) {
            classic.begin_joining(next, Some(&joining.member), &mut change.told);
        }
        change.members_changed = true;
    }

    /// Called at the end of a round: forgets removed members, and begins a generation if all others have joined.
    pub(super) fn finish_classic_round(&mut self, next: i32, told: &mut BTreeSet<Arc<str>>) {
        let Some(classic) = &mut self.classic else { return };
        if self.kind != GroupKind::Classic {
            self.classic = None;
            return;
        }
        let before = classic.parts.len();
        classic.parts.retain(|id, _| self.members.contains_key(id));
        if classic.parts.is_empty() {
            (classic.leader, classic.phase) = (None, Phase::Joining(next));
            return;
        }
        if classic.parts.len() < before && !matches!(classic.phase, Phase::Joining(_)) {
            classic.begin_joining(next, None, told);
        }
        let here = |id: &Arc<str>| self.members.get(id).is_some_and(|member| !member.away);
        let all = classic.parts.iter().all(|(id, part)| part.joined || !here(id));
        if matches!(classic.phase, Phase::Joining(_)) && all && classic.parts.keys().any(here) {
            classic.begin_generation(next, here);
            told.extend(classic.parts.keys().cloned());
        }
    }
}

impl Classic {
    fn new(protocol_type: &Arc<str>, epoch: i32) -> Classic {
        Classic {
            protocol_type: Arc::clone(protocol_type),
            protocol: Arc::default(),
            generation: 0,
            leader: None,
            phase: Phase::Joining(epoch),
            parts: BTreeMap::new(),
        }
    }

    /// Makes all members join again; `joined` has done so already.
    fn begin_joining(&mut self, epoch: i32, joined: Option<&Arc<str>>, told: &mut BTreeSet<Arc<str>>) {
        self.phase = Phase::Joining(epoch);
        for (id, part) in &mut self.parts {
            part.joined = Some(id) == joined;
        }
        told.extend(self.parts.keys().cloned());
    }

    fn begin_generation(&mut self, epoch: i32, here: impl Fn(&Arc<str>) -> bool) {
        self.generation = epoch;
        self.phase = Phase::Assigning;
        self.protocol = self.agreed();
        if self.leader.as_ref().is_none_or(|leader| !self.parts.contains_key(leader) || !here(leader)) {
            self.leader = self.parts.keys().find(|id| here(id)).cloned();
        }
    }

    /// The protocol that all members support and most prefer; among equals the first by name.
    fn agreed(&self) -> Arc<str> {
        // Computed once, because there may be thousands of members.
        let mut common: BTreeSet<&Arc<str>> = self.parts.values().take(1).flat_map(Part::names).collect();
        common.retain(|name| self.parts.values().all(|part| part.knows(name)));
        let mut votes: BTreeMap<&Arc<str>, usize> = BTreeMap::new();
        for part in self.parts.values() {
            if let Some(name) = part.names().find(|name| common.contains(name)) {
                *votes.entry(name).or_default() += 1;
            }
        }
        let most = votes.iter().rev().max_by_key(|(_, votes)| **votes);
        most.map(|(name, _)| Arc::clone(name)).unwrap_or_default()
    }

    /// A member's metadata for the generation's protocol; if it does not support that one, for its preferred protocol.
    pub(super) fn metadata(&self, member: &str) -> Bytes {
        let protocols = self.parts.get(member).map_or(&[][..], |part| &part.protocols);
        let agreed = protocols.iter().find(|(name, _)| *name == self.protocol).or(protocols.first());
        agreed.map(|(_, metadata)| metadata.clone()).unwrap_or_default()
    }

    /// Since which epoch the group waits for a member to join or to make the assignment.
    pub(super) fn waits_for(&self, member: &str) -> Option<i32> {
        let part = self.parts.get(member)?;
        match self.phase {
            Phase::Joining(since) => (!part.joined).then_some(since),
            Phase::Assigning => (self.leader.as_deref() == Some(member)).then_some(self.generation),
            Phase::Stable => None,
        }
    }

    /// Its size in a snapshot, at most.
    pub(super) fn bytes(&self) -> usize {
        let of_protocol = |(name, metadata): &(Arc<str>, Bytes)| name.len() + metadata.len() + 16;
        let of_part = |(id, part): (&Arc<str>, &Part)| {
            32 + id.len() + part.assignment.len() + part.protocols.iter().map(of_protocol).sum::<usize>()
        };
        let leader = self.leader.as_ref().map_or(0, |leader| leader.len());
        let texts = self.protocol_type.len() + self.protocol.len() + leader;
        64 + texts + self.parts.iter().map(of_part).sum::<usize>()
    }
}

impl Part {
    /// Whether the coordinator assigned the member's partitions until now, and it has not joined again yet.
    fn is_yet_to_join(&self) -> bool {
        self.protocols.is_empty()
    }

    /// The names of its protocols, the preferred one first.
    fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.protocols.iter().map(|(name, _)| name)
    }

    fn knows(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|(name, _)| &**name == protocol)
    }
}

fn of_another_kind(group: &GroupName) -> GroupRefusal {
    let why = "members that use broker-side assignment cannot be mixed with members that use client-side assignment";
    GroupRefusal::Inconsistent { group: group.to_string(), why: why.to_owned() }
}

/// What is stored of every member, in groups of any kind.
fn update_of(joining: &Joining) -> MemberUpdate {
    MemberUpdate {
        group: joining.group.clone(),
        member: Arc::clone(&joining.member),
        epoch: 0,
        instance: joining.instance.clone(),
        rack: None,
        client: Arc::clone(&joining.client),
        host: Arc::clone(&joining.host),
        subscription: None,
        resolution: None,
        assignor: None,
        released: Vec::new(),
        session_timeout_ms: Some(joining.session_timeout_ms),
        rebalance_timeout_ms: Some(joining.rebalance_timeout_ms),
        classic: false,
    }
}
