//! TCP connections between brokers: each delivers in order, so a lost packet delays everything behind it.

use std::collections::BTreeMap;

use caudal_broker::ids::PartitionId;
use caudal_broker::limits::PEER_UNACKED_MS;
use caudal_broker::node::demotion::HealthReport;
use caudal_broker::node::demotion::limits::LARGE_PROBE_BYTES;
use caudal_broker::node::shard_of;
use caudal_proto::peer;
use prost::Message as _;
use raft::eraftpb::MessageType;

use super::faults::Fault;
use crate::broker::SHARDS;
use crate::network::Letter;
use crate::rng::Rng;

const PACKET_BYTES: u64 = 1400;

/// The first retransmission timeout. Each further loss doubles it.
const RETRANSMISSION_MS: u64 = 200;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ProbeId {
    pub(super) dialer: usize,
    pub(super) is_large: bool,
    pub(super) began_ms: u64,
}

#[derive(Clone)]
pub(super) enum Payload {
    Letter(Letter),
    /// A probe or its response.
    Probe(ProbeId, Option<HealthReport>),
}

#[derive(Clone)]
pub(super) struct Envelope {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) payload: Payload,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Channel {
    Control(usize),
    Entries(usize),
    Probe(ProbeId),
}

#[derive(Default)]
struct Connection {
    /// When its last envelope arrives.
    busy_until_ms: u64,
    /// The bytes since it was last idle, which share packets.
    bytes: u64,
    /// Everything is lost until it times out.
    stuck_until_ms: u64,
}

type Filter = Box<dyn Fn(usize, &peer::Message) -> bool>;

pub(super) struct Connections {
    rng: Rng,
    open: BTreeMap<(usize, usize, Channel), Connection>,
    /// By the time of arrival.
    in_flight: BTreeMap<u64, Vec<Envelope>>,
    /// Selects messages, by their receiver and content, that go into `intercepted` instead.
    pub(super) intercepts: Filter,
    pub(super) intercepted: Vec<Envelope>,
}

pub(super) fn shard_for(partition: PartitionId) -> usize {
    shard_of(partition, SHARDS).0 as usize
}

pub(super) fn replicates(message: &peer::Message) -> bool {
    message.r#type == MessageType::MsgAppend as i32 || message.snapshot.is_some()
}

impl Envelope {
    fn channel_and_bytes(&self) -> (Channel, usize) {
        match &self.payload {
            Payload::Letter(letter @ Letter::Message(message)) => {
                let channel = if replicates(message) { Channel::Entries } else { Channel::Control };
                (channel(shard_for(letter.partition())), message.encoded_len())
            }
            Payload::Letter(letter) => (Channel::Control(shard_for(letter.partition())), 30),
            Payload::Probe(id, _) if id.is_large && id.dialer == self.from => {
                (Channel::Probe(*id), LARGE_PROBE_BYTES)
            }
            Payload::Probe(id, _) => (Channel::Probe(*id), 50),
        }
    }
}

impl Connections {
    pub(super) fn new(seed: u64) -> Connections {
        Connections {
            rng: Rng::new(seed, "connections"),
            open: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            intercepts: Box::new(|_, _| false),
            intercepted: Vec::new(),
        }
    }

    pub(super) fn send(&mut self, now_ms: u64, faults: &[Fault], envelope: Envelope) {
        if let Payload::Letter(Letter::Message(message)) = &envelope.payload
            && (self.intercepts)(envelope.to, message)
        {
            self.intercepted.push(envelope);
        } else if let Some(due_ms) = self.arrival_ms(now_ms, faults, &envelope) {
            self.deliver_at(due_ms, envelope);
        }
    }

    pub(super) fn deliver_at(&mut self, due_ms: u64, envelope: Envelope) {
        self.in_flight.entry(due_ms).or_default().push(envelope);
    }

    pub(super) fn arrivals(&mut self, now_ms: u64) -> Vec<Envelope> {
        let mut arrived = Vec::new();
        while let Some(due) = self.in_flight.first_entry().filter(|due| *due.key() <= now_ms) {
            arrived.append(&mut due.remove());
        }
        arrived
    }

    /// `None` if the envelope is lost.
    fn arrival_ms(&mut self, now_ms: u64, faults: &[Fault], envelope: &Envelope) -> Option<u64> {
        if faults.is_empty() {
            return Some(now_ms);
        }
        let Envelope { from, to, .. } = *envelope;
        let (channel, bytes) = envelope.channel_and_bytes();
        let bytes = bytes as u64;
        let dialer = if let Channel::Probe(id) = channel { id.dialer } else { from };
        let connection = self.open.entry((from, to, channel)).or_default();
        if connection.busy_until_ms < now_ms {
            connection.bytes = 0;
        }
        let packets =
            (connection.bytes + bytes).div_ceil(PACKET_BYTES) - connection.bytes.div_ceil(PACKET_BYTES);
        connection.bytes += bytes;

        let mut due_ms = connection.busy_until_ms.max(now_ms);
        for fault in faults {
            match *fault {
                _ if fault.cuts(from, to, dialer) || now_ms < connection.stuck_until_ms => return None,
                Fault::DropsLarge(at) if (at == from || at == to) && bytes > PACKET_BYTES => {
                    connection.stuck_until_ms = now_ms + u64::from(PEER_UNACKED_MS);
                    return None;
                }
                Fault::Throttled(at) if at == from => due_ms += bytes / 4,
                Fault::Congested(at) if at == from && matches!(channel, Channel::Entries(_)) => {
                    due_ms = now_ms + 5000
                }
                Fault::Lossy(at) if at == from || at == to => {
                    for _ in 0..packets {
                        let losses = (0..5).take_while(|_| self.rng.once_in(4)).count();
                        due_ms += (RETRANSMISSION_MS << losses) - RETRANSMISSION_MS;
                    }
                }
                _ => {}
            }
        }
        connection.busy_until_ms = due_ms;
        Some(due_ms)
    }
}
