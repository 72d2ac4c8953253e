//! The workload of transactions: their clients, zombies, plain writers and committed readers.

use std::collections::BTreeMap;

use caudal_broker::ids::{Offset, PartitionId, Term};
use caudal_broker::log::ReadError;
use caudal_broker::node::Published;

use super::client::{Client, GROUPS, Shared};
use super::cluster::Cluster;
use super::session::group_home;
use crate::agreement::partitions;
use crate::broker::SHARDS;
use crate::replies::Slot;
use crate::rng::Rng;
use crate::runner::Workload;
use crate::runner::healing::Healing;
use crate::world::{PARTITIONS, partition_id};

/// The transactional ids, on both coordinators.
pub(super) const IDS: [&str; 3] = ["a", "b", "d"];

pub(crate) struct Chaos {
    cluster: Cluster,
    shared: Shared,
    /// One for each id, and one that was replaced and does not know it yet.
    clients: Vec<Client>,
    offset_requests: Vec<(Slot, Vec<usize>)>,
    /// The highest last stable offset that a reader has seen, and the leader's term.
    stable: BTreeMap<PartitionId, (Term, Offset)>,
}

impl Workload for Chaos {
    fn cluster(&mut self) -> &mut dyn Healing {
        &mut self.cluster
    }

    fn step(&mut self, at: usize) {
        let world = &mut self.cluster.world;
        let rng = &mut self.shared.rng;
        let runs = !world.hosts[at].paused;
        match rng.below(200) {
            0..8 => world.produce(),
            8..12 => world.repeat(),
            12..32 if runs => world.pass(at, rng.below(u64::from(SHARDS)) as usize),
            32..42 if runs => world.sync(at),
            42..62 if runs => world.round_trip(at),
            62..76 => self.read(),
            76..80 => self.request_offsets(),
            80..92 => self.deliver_late_request(),
            92..102 => self.deliver_late_message(),
            102..104 => self.disturb_client(),
            104..107 if world.allows_trims => world.trim(),
            // A coordinator or a participant is replaced without a crash.
            107..109 => world.transfer_leadership(rng.pick(&partitions()[1..]), at),
            _ => self.cluster.pulses(1),
        }
        self.cluster.world.deliver();
    }

    fn observe(&mut self) {
        self.step_clients();
        self.cluster.world.wrong.append(&mut self.cluster.ledger.wrong);
    }
}

impl Chaos {
    pub(crate) fn new(cluster: Cluster) -> Chaos {
        let mut rng = Rng::new(cluster.world.seed, "transactions");
        let clients = IDS.iter().map(|id| Client::new(id, &mut rng)).collect();
        let shared = Shared { rng, late: Vec::new(), owners: BTreeMap::new() };
        Chaos { cluster, shared, clients, offset_requests: Vec::new(), stable: BTreeMap::new() }
    }

    fn step_clients(&mut self) {
        for (at, client) in self.clients.iter_mut().enumerate() {
            if client.is_fenced && at < IDS.len() {
                *client = Client::new(IDS[at], &mut self.shared.rng);
            }
            if !client.is_fenced && client.sleeps_until_ms <= self.cluster.world.now.mono_ms {
                client.step(&mut self.cluster, &mut self.shared);
            }
        }
    }

    /// A client stalls, and perhaps another one takes its id over.
    fn disturb_client(&mut self) {
        let rng = &mut self.shared.rng;
        let at = rng.below(IDS.len() as u64) as usize;
        self.clients[at].sleeps_until_ms = self.cluster.world.now.mono_ms + rng.below(2000);
        if rng.once_in(2) {
            let zombie = std::mem::replace(&mut self.clients[at], Client::new(IDS[at], rng));
            self.clients.truncate(IDS.len());
            self.clients.push(zombie);
        }
    }

    /// A request on a connection can only reach the process that accepted it. Others are also repeated to a later leader.
    fn deliver_late_request(&mut self) {
        let Shared { rng, late, .. } = &mut self.shared;
        if late.is_empty() {
            return;
        }
        let (mut request, at, lives) =
            late.remove(late.len() - 1 - rng.below(late.len().min(6) as u64) as usize);
        let to = match request.1.accepted_micros() {
            Some(_) => Some(at).filter(|at| self.cluster.world.hosts[*at].lives == lives),
            None => self.cluster.leaders(request.0).pop(),
        };
        if let Some(to) = to {
            self.cluster.send(to, &request);
            self.cluster.count("late requests");
        }
    }

    fn deliver_late_message(&mut self) {
        let age = self.shared.rng.below(120) as usize;
        let message = self.cluster.messages.borrow().iter().nth_back(age).cloned();
        if let Some(message) = message {
            self.cluster.replay(&message);
            self.cluster.count("late messages");
        }
    }

    /// Reads on every broker that considers itself the leader, and with follower fetching on the others too.
    fn read(&mut self) {
        let (cluster, rng) = (&mut self.cluster, &mut self.shared.rng);
        let id = partition_id(rng.below(PARTITIONS as u64) as u32);
        let followers = if cluster.world.follower_fetching { cluster.world.hosts.len() } else { 0 };
        for at in 0..followers {
            let serves = |view: &Published| {
                !view.ready && view.current && view.closed.is_none() && view.last_stable <= view.committed
            };
            // After an error, the consumer returns to the leader.
            if let Some(view) = cluster.published(at, id).filter(serves)
                && cluster.read(at, id, view.last_stable.0 - 40).is_ok()
            {
                cluster.count("reads of followers");
            }
        }
        for at in cluster.leaders(id) {
            let Some(view) = cluster.published(at, id).filter(|view| view.ready) else { continue };
            let highest = self.stable.entry(id).or_insert((view.epoch, view.last_stable));
            if view.epoch >= highest.0 && view.last_stable < highest.1 {
                cluster
                    .ledger
                    .wrong
                    .push(format!("the last stable offset of {id} falls from {highest:?}: {view:?}"));
            }
            *highest = (view.epoch, view.last_stable).max(*highest);
            let from = if rng.once_in(4) { 0 } else { view.last_stable.0 - rng.below(40) as i64 };
            match cluster.read(at, id, from) {
                Ok(_) => cluster.count("reads"),
                // The records are being repaired or fetched; after healing all must be there.
                Err(ReadError::Damaged { .. }) if cluster.world.founders > 1 => {}
                Err(_) if cluster.world.hosts[at].planned => {}
                Err(error) => cluster.ledger.wrong.push(format!("broker {at} cannot read {id}: {error}")),
            }
        }
    }

    fn request_offsets(&mut self) {
        for request in std::mem::take(&mut self.offset_requests) {
            self.cluster.receive_offsets(&request);
        }
        let group = self.shared.rng.below(GROUPS as u64) as usize;
        for at in self.cluster.leaders(group_home(group)) {
            self.offset_requests.push(self.cluster.request_offsets(at, group));
        }
    }
}
