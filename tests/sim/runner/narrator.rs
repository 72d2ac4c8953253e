//! Logs each change in the state of a replica, for the trace of a replay.

use std::collections::BTreeMap;

use caudal_broker::ids::PartitionId;

use crate::agreement::partitions;
use crate::world::World;

/// The last description of each replica, by host.
#[derive(Default)]
pub(super) struct Narrator(BTreeMap<(usize, PartitionId), String>);

impl Narrator {
    pub(super) fn report(&mut self, world: &World) {
        if !tracing::enabled!(tracing::Level::INFO) {
            return;
        }
        for id in partitions() {
            for at in 0..world.hosts.len() {
                let state = describe(world, at, id);
                if self.0.get(&(at, id)) != Some(&state) {
                    tracing::info!("{} ms: {id} on host {at}: {state}", world.now.mono_ms);
                    self.0.insert((at, id), state);
                }
            }
        }
    }
}

fn describe(world: &World, at: usize, id: PartitionId) -> String {
    let Some(broker) = &world.hosts[at].broker else { return "down".into() };
    let view = broker.views.get(&id).and_then(|view| view.published.as_ref());
    let Some(probe) = broker.probe(id) else {
        return format!("takes no part: {:?}", view.and_then(|view| view.closed.as_ref()));
    };
    let role = match (probe.ready, probe.leads) {
        (true, _) => "leader",
        (false, true) => "elected",
        (false, false) => "follower",
    };
    let mut text = format!(
        "replica {} {role} term {} entries {}..={} synced {} commit {}",
        probe.replica, probe.term, probe.first, probe.last, probe.persisted, probe.commit
    );
    if let Some(view) = view {
        text += &format!(" offsets {}..{} stable {}", view.log_start, view.high_watermark, view.last_stable);
    }
    if let Some(all) = broker.voters(id) {
        text += &format!(" voters {:?} {:?} learners {:?}", all.voters, all.voters_outgoing, all.learners);
    }
    if let Some(Some(damage)) = broker.damage.get(&id) {
        text += &format!(" damage: {damage}");
    }
    text
}
