//! Knows which brokers are up, and reports each change once to every shard.
//!
//! A broker is down in two cases. Either its process has ended: its last control connection in either direction ended, or it
//! has none and refuses new ones. Or it is silent: no envelope arrived on any connection for [`limits::PEER_SILENCE_MS`]. After
//! a false alarm that time is longer, because each alarm makes thousands of partitions elect, which would slow the broker even
//! more. If one connection ends while others remain, that means nothing: an address has changed, or a thread has restarted.
//!
//! A boot id identifies a process. Two live processes with the same identity use copies of one data folder: the second one is
//! refused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::NodeId;
use caudal_proto::peer::Class;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use uuid::Uuid;

use super::hello::HelloRefusal;
use crate::limits;
use crate::mail::mailbox::{Mail, Mailbox};
use crate::mail::peer_event::PeerEvent;

/// What is known of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerState {
    /// No message has arrived yet, and none is overdue.
    Unknown,
    Up,
    Down,
}

#[derive(Debug)]
struct Peer {
    state: PeerState,
    /// When it was last heard, or when listening for it began.
    heard_ms: u64,
    /// How long it may be silent.
    silence_ms: u64,
    /// When that time last changed.
    changed_ms: u64,
    /// The boot id of its process.
    boot: Option<Uuid>,
    /// HOST:PORT of that process's peer listener, according to itself.
    address: String,
    /// Open control connections in both directions, by process.
    streams: BTreeMap<Uuid, usize>,
}

#[derive(Debug, Default)]
struct Table {
    peers: BTreeMap<NodeId, Peer>,
    /// Brokers that stay down whatever they send.
    hung: BTreeSet<NodeId>,
    /// When silent brokers were last looked for.
    checked_ms: u64,
    /// Silence before this does not count: this process itself stood still.
    listening_since_ms: u64,
}

/// Proof that a process lives; kept as long as its connection.
#[derive(Debug)]
pub(super) struct Stream {
    liveness: Arc<Liveness>,
    node: NodeId,
    boot: Uuid,
    counts: bool,
}

impl Drop for Stream {
    fn drop(&mut self) {
        if self.counts {
            self.liveness.ended(self.node, self.boot);
        }
    }
}

/// The state of all other brokers.
#[derive(Debug)]
pub(super) struct Liveness {
    table: Mutex<Table>,
    mailboxes: Arc<[Mailbox]>,
    /// The last broker that came up.
    came_up: watch::Sender<Option<NodeId>>,
}

impl Liveness {
    /// Begins without known brokers. Every shard's mailbox gets the changes.
    pub(super) fn new(mailboxes: Arc<[Mailbox]>) -> Liveness {
        Liveness { table: Mutex::default(), mailboxes, came_up: watch::Sender::new(None) }
    }

    /// From now on the broker counts as silent if nothing arrives from it.
    pub(super) fn expect(&self, node: NodeId, now_ms: u64) {
        self.table().peer(node, now_ms);
    }

    /// Forgets brokers that are no longer members.
    pub(super) fn retain(&self, member: impl Fn(NodeId) -> bool) {
        let mut table = self.table();
        let gone: Vec<NodeId> = table.peers.keys().copied().filter(|node| !member(*node)).collect();
        for node in gone {
            self.down(&mut table, node, "it is no longer a member");
            table.peers.remove(&node);
        }
    }

    /// Adds a connection of a process. The result must be kept as long as the connection is open.
    ///
    /// # Errors
    /// Another process of the broker is alive.
    pub(super) fn enter(
        self: &Arc<Self>,
        node: NodeId,
        boot: Uuid,
        class: Class,
        address: &str,
        now_ms: u64,
    ) -> Result<Stream, HelloRefusal> {
        let counts = class == Class::Control;
        let mut table = self.table();
        self.not_a_twin(&table, node, boot, now_ms)?;
        let peer = table.peer(node, now_ms);
        if peer.boot != Some(boot) {
            peer.boot = Some(boot);
            peer.heard_ms = now_ms;
            peer.silence_ms = limits::PEER_SILENCE_MS;
        }
        address.clone_into(&mut peer.address);
        if counts {
            *peer.streams.entry(boot).or_default() += 1;
        }
        Ok(Stream { liveness: Arc::clone(self), node, boot, counts })
    }

    /// Checks that no other process of the broker is alive.
    pub(super) fn check_twin(&self, node: NodeId, boot: Uuid, now_ms: u64) -> Result<(), HelloRefusal> {
        self.not_a_twin(&self.table(), node, boot, now_ms)
    }

    fn not_a_twin(&self, table: &Table, node: NodeId, boot: Uuid, now_ms: u64) -> Result<(), HelloRefusal> {
        let Some(peer) = table.peers.get(&node) else { return Ok(()) };
        let lives = |first| {
            first != boot
                && peer.streams.contains_key(&first)
                && now_ms - peer.heard_ms.min(now_ms) < limits::PEER_TWIN_MS
        };
        if peer.boot.is_some_and(lives) {
            return Err(HelloRefusal::Twin { who: format!("node {node}"), address: peer.address.clone() });
        }
        Ok(())
    }

    /// Whether a process is the newest accepted one of its broker.
    pub(super) fn is_current(&self, node: NodeId, boot: Uuid) -> bool {
        self.table().peers.get(&node).is_some_and(|peer| peer.boot == Some(boot))
    }

    /// Notes an envelope from a process. Returns `false` if another process of its broker has replaced it.
    pub(super) fn heard(&self, node: NodeId, boot: Uuid, now_ms: u64) -> bool {
        let mut table = self.table();
        let is_hung = table.hung.contains(&node);
        let Some(peer) = table.peers.get_mut(&node).filter(|peer| peer.boot == Some(boot)) else {
            return false;
        };
        let silent_ms = now_ms - peer.heard_ms.min(now_ms);
        peer.heard_ms = now_ms;
        let only_slow = peer.silence_ms..limits::PEER_SILENCE_MS_MAX;
        if peer.state == PeerState::Down && only_slow.contains(&silent_ms) {
            // It was only slow. A process that has just started was down, and not silent since then.
            (peer.silence_ms, peer.changed_ms) =
                ((2 * peer.silence_ms).min(limits::PEER_SILENCE_MS_MAX), now_ms);
        }
        if peer.state != PeerState::Up && !is_hung {
            peer.state = PeerState::Up;
            tracing::info!(%node, "the broker is up");
            self.tell(&PeerEvent::Up(node));
            self.came_up.send_replace(Some(node));
        }
        true
    }

    pub(super) fn set_hung(&self, nodes: BTreeSet<NodeId>) {
        let mut table = self.table();
        for node in &nodes {
            self.down(&mut table, *node, "it reports a hung disk");
        }
        table.hung = nodes;
    }

    /// Called when a broker's address refuses connections. Returns whether that means that its process has exited.
    pub(super) fn refused(&self, node: NodeId) -> bool {
        let mut table = self.table();
        let has_exited = table.peers.get(&node).is_some_and(|peer| peer.streams.is_empty());
        if has_exited {
            self.down(&mut table, node, "it refuses connections");
        }
        has_exited
    }

    fn ended(&self, node: NodeId, boot: Uuid) {
        let mut table = self.table();
        let Some(peer) = table.peers.get_mut(&node) else { return };
        let Some(open) = peer.streams.get_mut(&boot) else { return };
        *open -= 1;
        if *open == 0 {
            peer.streams.remove(&boot);
            if peer.boot == Some(boot) {
                self.down(&mut table, node, "its connections were closed");
            }
        }
    }

    /// Looks for silent brokers; to be called every [`limits::PEER_CHECK_MS`]. If a call is late, this process itself stood
    /// still: then every broker gets the full time again.
    pub(super) fn check(&self, now_ms: u64) {
        let mut table = self.table();
        if now_ms - table.checked_ms.min(now_ms) > limits::PEER_SILENCE_MS / 2 {
            table.listening_since_ms = now_ms;
        }
        table.checked_ms = now_ms;
        let listening_since = table.listening_since_ms;
        for peer in table.peers.values_mut().filter(|peer| peer.silence_ms > limits::PEER_SILENCE_MS) {
            if now_ms - peer.changed_ms.min(now_ms) > limits::PEER_CALM_MS {
                (peer.silence_ms, peer.changed_ms) = (peer.silence_ms / 2, now_ms);
            }
        }
        let silent = |peer: &Peer| {
            let since = peer.heard_ms.max(listening_since);
            peer.state != PeerState::Down && now_ms - since.min(now_ms) > peer.silence_ms
        };
        let silent: Vec<NodeId> =
            table.peers.iter().filter(|(_, peer)| silent(peer)).map(|(node, _)| *node).collect();
        for node in silent {
            self.down(&mut table, node, "it has stopped responding");
        }
    }

    /// Waits until a broker that is down now comes up. Does not return for one that is up already.
    pub(super) async fn comes_up(&self, node: NodeId) {
        let mut came_up = self.came_up.subscribe();
        // The sender lives as long as `self`, so the wait cannot end in an error.
        while came_up.changed().await.is_ok() {
            if *came_up.borrow_and_update() == Some(node) {
                return;
            }
        }
    }

    fn down(&self, table: &mut Table, node: NodeId, why: &str) {
        let Some(peer) = table.peers.get_mut(&node) else { return };
        if peer.state != PeerState::Down {
            peer.state = PeerState::Down;
            tracing::warn!(%node, "the broker is down: {why}");
            self.tell(&PeerEvent::Down(node));
        }
    }

    /// Called under the table's lock, so that all shards get the changes in order.
    fn tell(&self, event: &PeerEvent) {
        for mailbox in self.mailboxes.iter() {
            mailbox.post(&mut vec![Mail::Peer(event.clone())]);
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock()
    }
}

impl Table {
    fn peer(&mut self, node: NodeId, now_ms: u64) -> &mut Peer {
        self.peers.entry(node).or_insert_with(|| Peer {
            state: PeerState::Unknown,
            heard_ms: now_ms,
            silence_ms: limits::PEER_SILENCE_MS,
            changed_ms: now_ms,
            boot: None,
            address: String::new(),
            streams: BTreeMap::new(),
        })
    }
}
