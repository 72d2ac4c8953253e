//! Reads log entries for replicas that catch up from this broker's disk. Two limits keep it from slowing replicas in step.
//!
//! * Memory: entries count until they have been sent to the other broker.
//! * Bytes a second, for replicas that do not vote yet: their reads run one at a time. A voter has no such limit: if more is
//!   written than it allows, the voter would lag for ever, and the next broker that fails would stop the partition.
//!   A move can have a limit of its own as well, and Kafka's throttles. These rates limit only the backlog: see [`caudal_broker_shard::write_credit`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::PartitionId;
use caudal_broker_log::Entry;
use caudal_broker_node::{Input, LogEvent};
use caudal_broker_shard::{LogRead, ShardInput};
use caudal_broker_state::Throttle;
use tokio::sync::{Mutex, MutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::time::sleep;

use super::readers::{NotRead, Readers};
use crate::clock::Clock;
use crate::limits::MOVE_RATE_CHECK_MS;
use crate::pacing::rate_limit::RateLimit;
use crate::views::Views;

/// Shared by the shards of a broker.
pub struct CatchUpReader {
    readers: Readers,
    clock: Clock,
    /// For [`Views::move_rate`].
    rate: Mutex<RateLimit>,
    moves: Mutex<MoveLimits>,
    /// For `leader.replication.throttled.rate`.
    leader_rate: Mutex<RateLimit>,
    /// The throttled moves as of a revision of the catalog.
    throttled: parking_lot::Mutex<(u64, BTreeMap<PartitionId, Throttle>)>,
    room: Arc<Semaphore>,
}

/// The limits of one move, in bytes per second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Rates {
    own: Option<u64>,
    /// For all throttled moves that this broker leads.
    shared: Option<u64>,
    /// For all moves that this broker leads.
    total: u64,
}

/// Permission for one read, with the limits that are to be charged for it.
struct Turn<'a> {
    /// When the move's own limit allowed the read.
    began_ms: u64,
    shared: Option<MutexGuard<'a, RateLimit>>,
    total: MutexGuard<'a, RateLimit>,
}

impl CatchUpReader {
    /// Nothing is read yet.
    pub fn new(readers: Readers, clock: Clock, reads_at_once: usize) -> CatchUpReader {
        let rate = Mutex::default();
        let room = Arc::new(Semaphore::new(reads_at_once));
        let (moves, leader_rate, throttled) = Default::default();
        CatchUpReader { readers, clock, rate, moves, leader_rate, throttled, room }
    }

    /// Works on a log's files. Reads for other replicas first wait for memory, and perhaps for their turn.
    ///
    /// # Errors
    /// [`NotRead`].
    pub async fn run(&self, mut read: LogRead, views: &Views) -> Result<ShardInput, NotRead> {
        let Some(can_wait) = read.catch_up_can_wait() else {
            return self.readers.run(move || read.run()).await;
        };
        if !can_wait {
            return Ok(self.read(read).await?.0);
        }
        let partition = read.partition;
        let credit = Arc::clone(&read.write_credit);
        let has_credit = || credit.covers_read(self.clock.now().mono_ms);
        let (rates, Turn { began_ms, shared, mut total }) = loop {
            if has_credit() {
                let (input, bytes) = self.read(read).await?;
                credit.spend(bytes, new_replicas(partition, views));
                return Ok(input);
            }
            let rates = self.rates(partition, views);
            let changed = async {
                while self.rates(partition, views) == rates && !has_credit() {
                    sleep(Duration::from_millis(MOVE_RATE_CHECK_MS)).await;
                }
            };
            tokio::select! {
                turn = self.wait_for_turn(partition, rates) => break (rates, turn),
                () = changed => {}
            }
        };
        read.move_rate = rates.own.into_iter().chain(rates.shared).min();
        let (input, bytes) = self.read(read).await?;
        total.bytes += bytes;
        if let Some(mut shared) = shared {
            shared.bytes += bytes;
        }
        if let Some(own) = rates.own {
            self.moves.lock().await.charge((partition, own), began_ms, bytes);
        }
        Ok(input)
    }

    fn rates(&self, partition: PartitionId, views: &Views) -> Rates {
        let (mut throttled, catalog) = (self.throttled.lock(), views.catalog());
        if let Some(node) = views.node().filter(|_| throttled.0 != catalog.revision()) {
            *throttled = (catalog.revision(), catalog.throttled_moves(node));
        }
        let Throttle { leader, follower } = throttled.1.get(&partition).copied().unwrap_or_default();
        let own =
            catalog.placement_of(partition).and_then(|it| it.move_rate).into_iter().chain(follower).min();
        let total = views.move_rate.current();
        Rates { own: own.map(|rate| rate.max(1)), shared: leader.map(|rate| rate.max(1)), total }
    }

    async fn wait_for_turn(&self, partition: PartitionId, rates: Rates) -> Turn<'_> {
        let mut due_ms = self.clock.now().mono_ms;
        if let Some(own) = rates.own {
            let wait = self.moves.lock().await.wait_ms((partition, own), due_ms);
            sleep(Duration::from_millis(wait)).await;
            due_ms += wait;
        }
        let shared = match rates.shared {
            Some(rate) => Some(self.wait_for_limit(&self.leader_rate, rate).await),
            None => None,
        };
        let total = self.wait_for_limit(&self.rate, rates.total).await;
        Turn { began_ms: due_ms, shared, total }
    }

    async fn wait_for_limit<'a>(&self, limit: &'a Mutex<RateLimit>, rate: u64) -> MutexGuard<'a, RateLimit> {
        let mut limit = limit.lock().await;
        sleep(Duration::from_millis(limit.wait_ms(self.clock.now().mono_ms, rate))).await;
        limit
    }

    async fn read(&self, read: LogRead) -> Result<(ShardInput, u64), NotRead> {
        // Before it takes memory that a voter may need.
        let read = self.readers.load_for_follower(read).await?;
        let room = Arc::clone(&self.room).acquire_owned().await.map_err(|_| NotRead)?;
        let mut input = self.readers.run(move || read.run()).await?;
        let bytes = match &mut input {
            ShardInput::Machine(Input::Log(_, LogEvent::EntriesRead { entries, .. })) => hold(entries, room),
            ShardInput::Machine(Input::Log(_, LogEvent::CleanRead { range, .. })) => {
                let bytes = std::mem::take(&mut range.batches);
                range.batches = Bytes::from_owner(Held { bytes, _room: Arc::new(room) });
                range.batches.len() as u64
            }
            _ => 0,
        };
        Ok((input, bytes))
    }
}

/// How many replicas the partition's move creates.
fn new_replicas(partition: PartitionId, views: &Views) -> usize {
    let catalog = views.catalog();
    let Some(placement) = catalog.placement_of(partition) else { return 0 };
    placement.wanted().iter().filter(|replica| !placement.replicas.contains(replica)).count()
}

/// A partition and the rate limit of its move, in bytes per second.
type LimitedMove = (PartitionId, u64);

/// When each move with a rate limit may read again, and at which rate. A move that may read now has no entry.
#[derive(Debug, Default)]
struct MoveLimits(BTreeMap<PartitionId, (u64, u64)>);

impl MoveLimits {
    /// If the rate has changed, the remaining bytes count at the new one.
    fn wait_ms(&mut self, (partition, rate): LimitedMove, now_ms: u64) -> u64 {
        let Some((next_ms, before)) = self.0.get_mut(&partition) else { return 0 };
        let wait = next_ms.saturating_sub(now_ms).saturating_mul(*before) / rate;
        (*next_ms, *before) = (now_ms + wait, rate);
        wait
    }

    /// Counts a read that began at `began_ms`.
    fn charge(&mut self, (partition, rate): LimitedMove, began_ms: u64, bytes: u64) {
        self.0.retain(|_, (next_ms, _)| *next_ms > began_ms);
        self.0.entry(partition).or_insert((began_ms, rate)).0 += bytes * 1000 / rate;
    }
}

/// Bytes that keep their permit for as long as anything refers to them.
struct Held {
    bytes: Bytes,
    _room: Arc<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Makes entries hold their permit. Returns their size.
fn hold(entries: &mut [Entry], room: OwnedSemaphorePermit) -> u64 {
    let (room, mut sum) = (Arc::new(room), 0);
    for entry in entries {
        let bytes = std::mem::take(&mut entry.payload);
        sum += bytes.len() as u64;
        entry.payload = Bytes::from_owner(Held { bytes, _room: Arc::clone(&room) });
    }
    sum
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::{Index, Offset, Term};
    use caudal_broker_log::Kind;

    use super::*;

    #[test]
    fn each_move_waits_only_for_its_own_bytes() {
        let limited = |partition| (PartitionId { partition, ..PartitionId::CONTROL }, 5000);
        let mut limits = MoveLimits::default();
        limits.charge(limited(1), 100, 10_000);
        limits.charge(limited(1), 100, 5_000);
        assert_eq!((limits.wait_ms(limited(1), 600), limits.wait_ms(limited(2), 600)), (2500, 0));
        // Unused time is not saved up, and a move that has ended is forgotten.
        limits.charge(limited(2), 9000, 5_000);
        assert_eq!((limits.wait_ms(limited(2), 9000), limits.0.len()), (1000, 1));
        assert_eq!(limits.wait_ms((limited(2).0, 25_000), 9500), 100, "a new rate applies at once");
    }

    #[test]
    fn what_was_read_takes_room_until_the_last_of_it_is_gone() {
        let room = Arc::new(Semaphore::new(1));
        let entry = |index, payload: &'static [u8]| Entry {
            index: Index(index),
            term: Term(1),
            kind: Kind::Batch,
            base_offset: Offset(0),
            count: 1,
            max_timestamp: 0,
            append_time: 0,
            payload: Bytes::from_static(payload),
        };
        let mut entries = vec![entry(1, b"one"), entry(2, b"three")];
        assert_eq!(hold(&mut entries, Arc::clone(&room).try_acquire_owned().unwrap()), 8);
        let on_its_way = entries[1].payload.slice(1..);
        drop(entries);
        assert_eq!((room.available_permits(), &on_its_way[..]), (0, &b"hree"[..]));
        drop(on_its_way);
        assert_eq!(room.available_permits(), 1);
    }
}
