//! What a broker's runtime does around its shards: it detects silent brokers, probes its links, and runs the monitor.

use std::collections::BTreeMap;

use caudal_broker::ids::PartitionId;
use caudal_broker::limits::{PEER_SILENCE_MS, PEER_SILENCE_MS_MAX};
use caudal_broker::node::Input;
use caudal_broker::node::demotion::limits::{LARGE_PROBE_MS, PROBE_MS, PROBE_TIMEOUT_MS, STEP_MS};
use caudal_broker::node::demotion::{Assessment, Monitor, Observation, is_hung};
use caudal_broker::shard::ShardInput;

use super::connections::{Envelope, Payload, ProbeId, shard_for};
use super::simulation::SLICE_MS;
use crate::broker::{Broker, SHARDS};
use crate::hosts::node;
use crate::rng::Rng;

struct Peer {
    is_up: bool,
    heard_ms: u64,
    /// How long it may be silent.
    silence_ms: u64,
    /// For small and for large probes.
    probers: [Prober; 2],
}

struct Prober {
    /// When the next probe begins, unless a response arrives.
    due_ms: u64,
    is_connected: bool,
}

#[derive(Default)]
pub(super) struct Process {
    at: usize,
    monitor: Monitor,
    next_step_ms: u64,
    checked_ms: u64,
    listening_since_ms: u64,
    peers: BTreeMap<usize, Peer>,
    pub(super) assessment: Assessment,
    /// What has arrived, and has not been read.
    pub(super) sockets: Vec<Envelope>,
    pub(super) outgoing: Vec<Envelope>,
    pub(super) mailboxes: [Vec<ShardInput>; SHARDS as usize],
    /// Whether its shards have unfinished work.
    pub(super) is_busy: bool,
}

impl Process {
    pub(super) fn new(at: usize, hosts: usize, now_ms: u64, rng: &mut Rng) -> Process {
        let mut peers = BTreeMap::new();
        for other in (0..hosts).filter(|other| *other != at) {
            let probers = [PROBE_MS, LARGE_PROBE_MS]
                .map(|ms| Prober { due_ms: now_ms + rng.below(ms), is_connected: false });
            peers.insert(other, Peer { is_up: true, heard_ms: now_ms, silence_ms: PEER_SILENCE_MS, probers });
        }
        Process { at, peers, next_step_ms: now_ms + rng.below(STEP_MS), ..Process::default() }
    }

    pub(super) fn is_up(&self, at: usize) -> bool {
        at == self.at || self.peers[&at].is_up
    }

    pub(super) fn send(&mut self, to: usize, payload: Payload) {
        self.outgoing.push(Envelope { from: self.at, to, payload });
    }

    pub(super) fn tell_shards(&mut self, input: impl Fn() -> Input) {
        for mailbox in &mut self.mailboxes {
            mailbox.push(ShardInput::Machine(input()));
        }
    }

    /// Only shards read the connections that prove other brokers to be up.
    pub(super) fn read_sockets(&mut self, now_ms: u64, has_running_shard: bool) {
        for Envelope { from, payload, .. } in std::mem::take(&mut self.sockets) {
            match payload {
                Payload::Letter(letter) => {
                    if has_running_shard {
                        self.note_heard(from, now_ms);
                    }
                    let shard = shard_for(letter.partition());
                    self.mailboxes[shard].extend(letter.input(node(from)));
                }
                Payload::Probe(id, _) if now_ms - id.began_ms > PROBE_TIMEOUT_MS => {}
                Payload::Probe(id, report) => {
                    if !id.is_large {
                        self.monitor.hear(node(from), report);
                    } else if id.dialer == from {
                        self.monitor.note_large_probe(node(from));
                    }
                    if id.dialer == from {
                        self.send(from, Payload::Probe(id, self.monitor.report()));
                    } else {
                        self.monitor.note_round_trip(node(from), now_ms - id.began_ms, id.is_large);
                        let due_ms = now_ms + if id.is_large { LARGE_PROBE_MS } else { PROBE_MS };
                        self.peer(from).probers[usize::from(id.is_large)] =
                            Prober { due_ms, is_connected: true };
                    }
                }
            }
        }
    }

    /// Sends the probes that are due.
    pub(super) fn probe(&mut self, now_ms: u64, can_connect: impl Fn(usize) -> bool) {
        for (&to, peer) in &mut self.peers {
            for (prober, is_large) in peer.probers.iter_mut().zip([false, true]) {
                if now_ms < prober.due_ms {
                    continue;
                }
                prober.due_ms = now_ms + PROBE_MS;
                if std::mem::take(&mut prober.is_connected) || can_connect(to) {
                    prober.due_ms += PROBE_TIMEOUT_MS;
                    let id = ProbeId { dialer: self.at, is_large, began_ms: now_ms };
                    self.outgoing.push(Envelope {
                        from: self.at,
                        to,
                        payload: Payload::Probe(id, self.monitor.report()),
                    });
                }
            }
        }
    }

    /// Called when another broker's process has exited.
    pub(super) fn reset_connections(&mut self, other: usize, now_ms: u64) {
        for prober in &mut self.peer(other).probers {
            *prober =
                Prober { due_ms: prober.due_ms.min(now_ms + LARGE_PROBE_MS) + PROBE_MS, is_connected: false };
        }
    }

    pub(super) fn detect_failures(&mut self, now_ms: u64) {
        if now_ms - std::mem::replace(&mut self.checked_ms, now_ms) > SLICE_MS {
            self.listening_since_ms = now_ms;
        }
        for other in 0..=self.peers.len() {
            let Some(peer) = self.peers.get(&other).filter(|peer| peer.is_up) else { continue };
            if now_ms - peer.heard_ms.max(self.listening_since_ms) > peer.silence_ms || self.is_hung(other) {
                self.peer(other).is_up = false;
                self.tell_shards(|| Input::PeerDown(node(other)));
            }
        }
    }

    /// Takes the monitor's step if it is due. `given` has what the simulation decides.
    pub(super) fn step_monitor(&mut self, now_ms: u64, broker: &Broker, given: Observation) {
        if now_ms < self.next_step_ms {
            return;
        }
        self.next_step_ms = now_ms + STEP_MS;
        let control = broker.views.get(&PartitionId::CONTROL).and_then(|view| view.published.as_ref());
        let voters = broker.voters(PartitionId::CONTROL).map(|it| it.voters).unwrap_or_default();
        let down = voters.iter().filter(|id| !self.is_up(**id as usize - 1)).count();
        let observed = Observation {
            node: node(self.at),
            peers: self.peers.keys().copied().map(node).collect(),
            shards: broker.shards.iter().map(|shard| shard.node().symptoms()).collect(),
            controller: control.and_then(|view| view.leader).filter(|id| self.is_up(id.0 as usize - 1)),
            revision: broker.catalog.as_ref().map_or(0, |catalog| catalog.revision()),
            is_isolated: down > 0 && 2 * down >= voters.len(),
            ..given
        };
        let assessment = self.monitor.step(&observed);
        if assessment.verdict != self.assessment.verdict {
            self.tell_shards(|| Input::Verdict(Box::new(assessment.verdict.clone())));
        }
        self.assessment = assessment;
    }

    fn note_heard(&mut self, from: usize, now_ms: u64) {
        let is_hung = self.is_hung(from);
        let peer = self.peer(from);
        let silent_ms = now_ms - std::mem::replace(&mut peer.heard_ms, now_ms);
        if !peer.is_up && !is_hung {
            if (peer.silence_ms..PEER_SILENCE_MS_MAX).contains(&silent_ms) {
                peer.silence_ms *= 2;
            }
            peer.is_up = true;
            self.tell_shards(|| Input::PeerUp(node(from)));
        }
    }

    fn is_hung(&self, other: usize) -> bool {
        self.assessment.others.get(&node(other)).is_some_and(|standing| is_hung(*standing))
    }

    fn peer(&mut self, other: usize) -> &mut Peer {
        self.peers.get_mut(&other).expect("another broker")
    }
}
