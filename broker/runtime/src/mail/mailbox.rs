//! A shard's mailbox for messages from other shards and from the peers' thread. The shard takes all of them once a pass.
//!
//! Posting never waits, so two shards cannot wait for each other. Messages from shards are few by nature: assignments of
//! partitions in the catalog, wake-ups of existing partitions, one read for each follower that is behind, and one sync for each log. Messages from
//! other brokers are counted in bytes. After each envelope with entries, the reader of the connection waits for
//! [`Mailbox::room`]. Control messages above their limit are dropped.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Waker;

use caudal_broker_config::sizing::Sizing;
use caudal_broker_log::JobDone;
use caudal_broker_node::ShardMessage;
use caudal_broker_shard::{DirectSyncDone, ShardInput};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::mail::peer_event::PeerEvent;
use crate::views::partition_view::PartitionView;

/// One message.
#[derive(Debug)]
pub enum Mail {
    /// For the state machine.
    Message(ShardMessage),
    /// For the shard: the result of a read.
    Input(Box<ShardInput>),
    /// A direct sync or a list of jobs is done.
    Disk(DiskEvent),
    /// The partition's view has changed: the shard wakes the requests that wait for it.
    Wake(Arc<PartitionView>),
    /// Tasks of this shard's thread, which another shard has outcomes for.
    WakeTasks(Vec<Waker>),
    /// From other brokers, or about them.
    Peer(PeerEvent),
    /// A connection of another broker, which this shard reads.
    Connection(ConnectionTask),
}

/// The end of work that ran alongside the rounds.
pub enum DiskEvent {
    Synced(DirectSyncDone),
    JobsDone(Vec<JobDone>),
}

impl fmt::Debug for DiskEvent {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DiskEvent::Synced(_) => out.write_str("Synced"),
            DiskEvent::JobsDone(results) => out.debug_tuple("JobsDone").field(results).finish(),
        }
    }
}

/// Reads a connection until it ends, in the runtime that spawns it.
pub struct ConnectionTask(pub(crate) Pin<Box<dyn Future<Output = ()> + Send>>);

impl fmt::Debug for ConnectionTask {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("ConnectionTask")
    }
}

#[derive(Debug, Default)]
struct Held {
    mail: Vec<Mail>,
    /// Bytes of entries and snapshots from peers.
    bytes: usize,
    /// Bytes of everything else from peers.
    control_bytes: usize,
    /// Envelopes that were dropped because there was no room.
    dropped: u64,
}

/// The messages from other brokers that a shard has not taken yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Bytes of entries and snapshots.
    pub bytes: usize,
    /// Bytes of everything else.
    pub control_bytes: usize,
    /// Envelopes that were dropped for lack of room since the start.
    pub dropped: u64,
}

/// The mail of one shard.
#[derive(Debug)]
pub struct Mailbox {
    held: Mutex<Held>,
    posted: Notify,
    taken: Notify,
    bytes_max: usize,
    control_bytes_max: usize,
}

impl Default for Mailbox {
    fn default() -> Mailbox {
        Mailbox::new(Sizing::ample(1))
    }
}

impl Mailbox {
    pub fn new(sizing: Sizing) -> Mailbox {
        Mailbox {
            held: Mutex::default(),
            posted: Notify::new(),
            taken: Notify::new(),
            bytes_max: sizing.peer_backlog_bytes(),
            control_bytes_max: sizing.peer_control_backlog_bytes(),
        }
    }

    /// Adds all messages in order, and empties `mail`. Wakes the shard once.
    pub fn post(&self, mail: &mut Vec<Mail>) {
        if mail.is_empty() {
            return;
        }
        self.held().mail.append(mail);
        self.posted.notify_one();
    }

    /// Adds an event from a peer that takes `bytes` of memory. The reader must wait for [`Mailbox::room`] before it reads on.
    pub fn post_from_peer(&self, event: PeerEvent, bytes: usize) {
        {
            let mut held = self.held();
            held.bytes += bytes;
            held.mail.push(Mail::Peer(event));
        }
        self.posted.notify_one();
    }

    /// Adds an event from a peer without waiting. Returns `false` if there are too many such bytes: then it is dropped.
    #[must_use]
    pub fn post_control_from_peer(&self, event: PeerEvent, bytes: usize) -> bool {
        {
            let mut held = self.held();
            if held.control_bytes >= self.control_bytes_max {
                held.dropped += 1;
                return false;
            }
            held.control_bytes += bytes;
            held.mail.push(Mail::Peer(event));
        }
        self.posted.notify_one();
        true
    }

    /// Takes all messages, in order.
    pub fn take(&self) -> Vec<Mail> {
        let held = {
            let mut held = self.held();
            let dropped = held.dropped;
            std::mem::replace(&mut *held, Held { dropped, ..Held::default() })
        };
        if held.bytes >= self.bytes_max {
            self.taken.notify_waiters();
        }
        held.mail
    }

    /// How much of other brokers has not been taken.
    pub fn backlog(&self) -> Backlog {
        let held = self.held();
        Backlog { bytes: held.bytes, control_bytes: held.control_bytes, dropped: held.dropped }
    }

    /// Waits for a message. One that was posted before the call counts.
    pub async fn posted(&self) {
        self.posted.notified().await;
    }

    /// Waits until the bytes from peers are below their limit.
    pub async fn room(&self) {
        loop {
            let taken = self.taken.notified();
            tokio::pin!(taken);
            // Registered before the check, so that a later `take` wakes it.
            taken.as_mut().enable();
            if self.held().bytes < self.bytes_max {
                return;
            }
            taken.await;
        }
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        self.held.lock()
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::NodeId;

    use super::*;
    use crate::limits::{PEER_BACKLOG_BYTES_MAX, PEER_CONTROL_BACKLOG_BYTES_MAX};

    #[tokio::test]
    async fn a_full_mailbox_has_room_again_when_it_is_emptied() {
        let mailbox = Arc::new(Mailbox::default());
        mailbox.post_from_peer(PeerEvent::Up(NodeId(1)), PEER_BACKLOG_BYTES_MAX - 1);
        mailbox.room().await;
        mailbox.post_from_peer(PeerEvent::Up(NodeId(2)), 1);
        let waiting = {
            let mailbox = Arc::clone(&mailbox);
            tokio::spawn(async move { mailbox.room().await })
        };
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        assert_eq!(mailbox.take().len(), 2);
        waiting.await.unwrap();
    }

    #[test]
    fn control_has_a_bound_of_its_own() {
        let mailbox = Mailbox::default();
        mailbox.post_from_peer(PeerEvent::Up(NodeId(1)), 2 * PEER_BACKLOG_BYTES_MAX);
        assert!(mailbox.post_control_from_peer(PeerEvent::Up(NodeId(2)), PEER_CONTROL_BACKLOG_BYTES_MAX));
        assert!(!mailbox.post_control_from_peer(PeerEvent::Up(NodeId(3)), 1));
        assert_eq!(mailbox.backlog().dropped, 1);
        assert_eq!(mailbox.take().len(), 2);
        assert!(mailbox.post_control_from_peer(PeerEvent::Up(NodeId(3)), 1));
    }
}
