//! Decides which cluster a broker with an empty folder belongs to: one that it founds with the other seeds, or one that it
//! joins.
//!
//! The decision is a function of the seeds' answers, so that all of them decide the same. Founding needs every seed: each
//! computes the same cluster id from the same list. A broker that is not in that list, because its folder was emptied since,
//! counts as a new one and joins. A broker tells others only what is on its disk: its identity from the start, and its place in
//! the cluster before its first message.
//!
//! The seeds answer one after the other, and one of them may get an empty folder in between. Two brokers would then see
//! different seeds. So each broker asks all seeds twice, and acts only if both rounds agree: then all answers were true at one
//! moment between them.

mod asking;
mod duplicates;
mod moved;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use caudal_proto::peer::Me;
use uuid::Uuid;

use crate::ids::{NodeId, ReplicaId};
use crate::log::Home;
use crate::state::{FIRST_CONTROL_REPLICA, FIRST_NODE};

pub(super) use asking::{Seeker, Unformed, seeds_agree};
pub(super) use duplicates::check_duplicate_node;
pub(super) use moved::find_moved;

/// The result of asking a seed.
#[derive(Debug, Clone)]
pub(super) enum SeedAnswer {
    /// No answer, and why.
    Silence(String),
    /// Its answer.
    Said(Me),
}

/// What a broker does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    /// Ask again later. The text says what is missing.
    Wait(Vec<String>),
    /// Ask again at once: the second round must agree.
    Confirm,
    /// The cluster exists, or begins now, and this broker is one of its founders.
    Found(Home),
    /// Ask this seed to join its cluster.
    Join(String),
}

/// A broker's search for its cluster.
pub(super) struct Search {
    own: Uuid,
    /// The result of the previous round.
    found: Option<Home>,
}

impl Search {
    /// Begins a search for the broker with the identity `own`.
    pub(super) fn new(own: Uuid) -> Search {
        Search { own, found: None }
    }

    /// Decides by one round of answers, by the seeds' addresses. Every seed must have been asked after the previous call.
    pub(super) fn hear(&mut self, heard: &BTreeMap<String, SeedAnswer>) -> Decision {
        match decide(self.own, heard) {
            Decision::Found(home) if self.found.as_ref() != Some(&home) => {
                self.found = Some(home);
                Decision::Confirm
            }
            Decision::Found(home) => Decision::Found(home),
            other => {
                self.found = None;
                other
            }
        }
    }
}

/// The decision that follows from one round alone.
fn decide(own: Uuid, heard: &BTreeMap<String, SeedAnswer>) -> Decision {
    let said: Vec<(&String, &Me)> = heard
        .iter()
        .filter_map(|(seed, heard)| match heard {
            SeedAnswer::Said(me) => Some((seed, me)),
            SeedAnswer::Silence(_) => None,
        })
        .collect();
    let nonsense = said.iter().filter(|(_, me)| !matches!(me.cluster_id.len(), 0 | 16));
    let nonsense: Vec<String> =
        nonsense.map(|(seed, _)| format!("{seed} did not report which cluster it belongs to")).collect();
    if !nonsense.is_empty() {
        return Decision::Wait(nonsense);
    }
    let clusters: BTreeMap<Uuid, &String> =
        said.iter().filter_map(|(seed, me)| Some((Uuid::from_slice(&me.cluster_id).ok()?, *seed))).collect();
    if clusters.len() > 1 {
        let places = clusters.iter().map(|(cluster, seed)| format!("{seed} to cluster {cluster}"));
        let places = places.collect::<Vec<_>>().join(", ");
        return Decision::Wait(vec![format!(
            "the seeds belong to different clusters ({places}): correct cluster.seeds"
        )]);
    }
    if let Some((cluster, seed)) = clusters.into_iter().next() {
        let founders = said.iter().find_map(|(_, me)| founders_of(me, cluster));
        return match founders.and_then(|founders| founder_home(own, founders)) {
            Some(home) => Decision::Found(home),
            None => Decision::Join(seed.clone()),
        };
    }
    match founders_among(own, heard) {
        Ok(founders) => founder_home(own, founders).map_or(Decision::Wait(Vec::new()), Decision::Found),
        Err(missing) => Decision::Wait(missing),
    }
}

/// The founders that a member names, if they fit its cluster's id.
fn founders_of(me: &Me, cluster: Uuid) -> Option<Vec<(Uuid, String)>> {
    let founders = me
        .founders
        .iter()
        .map(|founder| Some((Uuid::from_slice(&founder.node_uuid).ok()?, founder.peer_address.clone())));
    let founders: Vec<(Uuid, String)> = founders.collect::<Option<_>>()?;
    (cluster_id(&founders) == cluster).then_some(founders)
}

/// All seeds as founders, in the order of their addresses. Errors: what is missing.
fn founders_among(
    own: Uuid,
    heard: &BTreeMap<String, SeedAnswer>,
) -> Result<Vec<(Uuid, String)>, Vec<String>> {
    let (mut founders, mut missing) = (Vec::new(), Vec::new());
    let seeds: BTreeSet<&String> = heard.keys().collect();
    for (seed, heard) in heard {
        match heard {
            SeedAnswer::Silence(why) => missing.push(format!("{seed}: {why}")),
            SeedAnswer::Said(me) => {
                match Uuid::from_slice(&me.node_uuid) {
                    Ok(_) if me.seeds.iter().collect::<BTreeSet<_>>() != seeds => {
                        let theirs = me.seeds.join(", ");
                        missing.push(format!("{seed} has different seeds ({theirs}): cluster.seeds must be the same on all of them"));
                    }
                    Ok(uuid) => founders.push((uuid, seed.clone())),
                    Err(_) => missing.push(format!("{seed} did not report its identity")),
                }
            }
        }
    }
    if missing.is_empty() && !founders.iter().any(|(uuid, _)| *uuid == own) {
        missing.push(
            "this broker is not one of the seeds: add its peer address to cluster.seeds, or start the other \
             brokers"
                .into(),
        );
    }
    let different: BTreeSet<&Uuid> = founders.iter().map(|(uuid, _)| uuid).collect();
    if missing.is_empty() && different.len() < founders.len() {
        missing.push("two of the seeds are the same broker: list each broker once".to_owned());
    }
    if missing.is_empty() { Ok(founders) } else { Err(missing) }
}

/// A founder's place: its position in the list gives its node id and its replica of the control partition.
fn founder_home(own: Uuid, founders: Vec<(Uuid, String)>) -> Option<Home> {
    let place = founders.iter().position(|(uuid, _)| *uuid == own)?;
    Some(Home {
        cluster_id: cluster_id(&founders),
        node_id: NodeId(FIRST_NODE.0 + i32::try_from(place).ok()?),
        control: ReplicaId(FIRST_CONTROL_REPLICA.0 + place as u64),
        founders,
        contacts: Vec::new(),
    })
}

/// The place of a broker that is a cluster alone.
pub(super) fn alone(own: Uuid, peer_address: String) -> Home {
    Home {
        cluster_id: Uuid::new_v4(),
        node_id: FIRST_NODE,
        control: FIRST_CONTROL_REPLICA,
        founders: vec![(own, peer_address)],
        contacts: Vec::new(),
    }
}

/// The id of the cluster that these brokers found; each of them computes the same. It is a 128-bit FNV-1a hash of identities
/// and addresses. The identities are random, so no two clusters have the same id.
fn cluster_id(founders: &[(Uuid, String)]) -> Uuid {
    const OFFSET: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    const PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;
    let bytes = founders.iter().flat_map(|(uuid, address)| {
        let address = address.as_bytes().iter().copied().chain([0]);
        uuid.as_bytes().iter().copied().chain(address).collect::<Vec<u8>>()
    });
    let hash = bytes.fold(OFFSET, |hash, byte| (hash ^ u128::from(byte)).wrapping_mul(PRIME));
    uuid::Builder::from_bytes(hash.to_be_bytes()).with_variant(uuid::Variant::RFC4122).into_uuid()
}
