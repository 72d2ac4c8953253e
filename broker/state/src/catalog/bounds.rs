//! Limits for the numbers of partitions and replicas.

use std::sync::Arc;

use caudal_broker_base::ids::NodeId;
use caudal_broker_base::refusal::Refusal;

use super::Catalog;
use crate::command::NewPartitions;
use crate::limits::{PARTITIONS_PER_TOPIC_MAX, REPLICAS_PER_BROKER_MAX};
use crate::member::Member;
use crate::placement::{Site, place};

/// Allowed numbers of replicas. An even number costs one more replica without surviving more failures.
pub(super) const REPLICA_COUNTS: [i32; 3] = [1, 3, 5];

/// How many replicas a broker can hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaLimit {
    /// The number.
    pub most: u64,
    /// What sets it, as text; empty for the release's own limit.
    pub because: Arc<str>,
}

impl Default for ReplicaLimit {
    fn default() -> ReplicaLimit {
        ReplicaLimit { most: REPLICAS_PER_BROKER_MAX, because: Arc::from("") }
    }
}

/// The brokers that can get new replicas.
#[derive(Debug, Clone, Default)]
pub struct Takers {
    /// Those that are up and may lead.
    pub up: Vec<NodeId>,
    /// Those that are down or draining: they get replicas only if there are too few others.
    pub spare: Vec<NodeId>,
    /// How many replicas each can hold, assuming that all have this broker's limit.
    pub limit: ReplicaLimit,
}

/// The current numbers, with what the request has added so far.
pub(super) struct Room<'a> {
    pub(super) partitions: u64,
    pub(super) replicas: u64,
    /// The brokers; those that are up come first.
    pub(super) sites: Vec<Site<'a>>,
    up: usize,
    limit: ReplicaLimit,
}

impl Catalog {
    /// The brokers that can get new replicas; `answers` tells which are up.
    pub fn takers(&self, answers: impl Fn(NodeId) -> bool) -> Takers {
        let staying = self.members.values().filter(|member| !member.is_leaving());
        let (up, spare): (Vec<_>, Vec<_>) =
            staying.partition(|member| member.takes_replicas() && answers(member.id));
        let ids = |members: Vec<&Member>| members.iter().map(|member| member.id).collect();
        Takers { up: ids(up), spare: ids(spare), limit: ReplicaLimit::default() }
    }

    pub(super) fn room(&self, takers: &Takers) -> Room<'_> {
        let sites = self.sites(&[&takers.up[..], &takers.spare].concat());
        let (partitions, replicas, limit) = (self.partitions, self.replicas, takers.limit.clone());
        Room { partitions, replicas, sites, up: takers.up.len(), limit }
    }
}

impl Room<'_> {
    /// Places partitions on brokers if there is room: on the `chosen` ones, or spread evenly.
    pub(super) fn take(
        &mut self,
        partitions: i32,
        replicas: i32,
        chosen: NewPartitions,
    ) -> Result<NewPartitions, Refusal> {
        let new = u64::from(partitions.unsigned_abs()) * u64::from(replicas.unsigned_abs());
        check_room(self.replicas, new, i64::from(partitions), self.sites.len(), &self.limit)?;
        let each = replicas.unsigned_abs() as usize;
        // A partition with one replica on a broker that is down would wait for it, although it has no records there yet.
        let sites = if each <= self.up { &mut self.sites[..self.up] } else { &mut self.sites[..] };
        let placed = match chosen.is_empty() {
            true => place(partitions, each, sites, self.partitions),
            false => chosen,
        };
        self.partitions += u64::from(partitions.unsigned_abs());
        self.replicas += new;
        Ok(placed)
    }
}

/// Checks the number of partitions of a new topic.
pub(super) fn check_partitions(asked: i32) -> Result<i32, Refusal> {
    if (1..=PARTITIONS_PER_TOPIC_MAX).contains(&asked) {
        return Ok(asked);
    }
    let why = format!("a topic must have 1 to {PARTITIONS_PER_TOPIC_MAX} partitions");
    Err(Refusal::InvalidPartitions { asked: i64::from(asked), why })
}

/// Checks the number of replicas; if it is absent, returns the default.
pub(super) fn check_replicas(asked: Option<i32>, brokers: usize) -> Result<i32, Refusal> {
    let brokers = i32::try_from(brokers).unwrap_or(i32::MAX);
    if brokers == 0 {
        let why =
            "all brokers are being removed, so none accepts replicas: add a broker, or wait for the removal \
             to finish"
                .to_owned();
        return Err(Refusal::InvalidReplicas { asked: asked.unwrap_or(1), why });
    }
    let Some(asked) = asked else { return Ok(if brokers >= 3 { 3 } else { 1 }) };
    let possible = REPLICA_COUNTS.into_iter().filter(|count| *count <= brokers);
    // If two numbers are equally near, the larger one is suggested: it is safer.
    let nearest = possible.min_by_key(|count| (count.abs_diff(asked), -count)).unwrap_or(1);
    if asked == nearest {
        return Ok(asked);
    }
    let why = if REPLICA_COUNTS.contains(&asked) {
        format!(
            "it is larger than the number of available brokers ({brokers}); the nearest valid value is {nearest}"
        )
    } else {
        format!("it must be 1, 3 or 5, because writes need a majority; the nearest valid value is {nearest}")
    };
    Err(Refusal::InvalidReplicas { asked, why })
}

/// Refuses more replicas than all brokers together may have. `partitions` is the requested number, for the message.
pub(super) fn check_room(
    there: u64,
    new: u64,
    partitions: i64,
    brokers: usize,
    limit: &ReplicaLimit,
) -> Result<(), Refusal> {
    let most = limit.most.saturating_mul(brokers.max(1) as u64);
    if there.saturating_add(new) <= most {
        return Ok(());
    }
    let because = &limit.because;
    let why = format!(
        "the brokers ({brokers}) can hold at most {most} replicas and already have {there}, so {new} more do \
         not fit{because}"
    );
    Err(Refusal::InvalidPartitions { asked: partitions, why })
}

/// Refuses to add `more` partitions to `there` if the topic would have too many, if none are added, or if `known`, the number
/// that the client assumes, is wrong.
pub(super) fn check_growth(there: i32, more: i64, known: Option<i32>) -> Result<(), Refusal> {
    let why = if more < 1 {
        "at least one partition must be added".to_owned()
    } else if known.is_some_and(|known| known != there) {
        format!("the topic's partition count has changed to {there}")
    } else if i64::from(there).saturating_add(more) > i64::from(PARTITIONS_PER_TOPIC_MAX) {
        format!(
            "a topic can have at most {PARTITIONS_PER_TOPIC_MAX} partitions, and this one already has {there}"
        )
    } else {
        return Ok(());
    };
    Err(Refusal::InvalidPartitions { asked: more, why })
}
