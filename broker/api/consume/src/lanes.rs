//! Reads a member's partitions. Each leader has a *lane* with one read at a time, so a slow leader delays no other.
//!
//! Partitions without a leader, and those whose last read has failed, share a lane that retries with pauses.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use caudal_broker_api::extension::{Privileged, is_quick_to_decode, topic_ref_by_id};
use caudal_broker_api::limits::{ITEMS_PER_REQUEST_MAX, PLAIN_AT_ONCE_BYTES};
use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_proto::batch::Header;
use caudal_proto::v1;
use tokio::time::sleep;

use super::decode::{Chunk, Problem, Source, decode};
use super::delivery::overhead_bytes;
use super::job::Job;
use super::limits::{DOUBLINGS_MAX, POLL_MS, READ_PATIENCE_MS, READ_PAUSE_MS};
use super::memory::{Account, Held};
use super::positions::Positions;

/// What a read needs. It is cloned for each.
#[derive(Clone)]
pub(super) struct Reader {
    pub context: Privileged,
    pub account: Account,
    /// The largest response that the client accepts.
    pub message_bytes: usize,
}

#[derive(Default)]
pub(super) struct Lanes(VecDeque<Lane>);

struct Lane {
    /// `None` for the lane that retries.
    leader: Option<NodeId>,
    partitions: Vec<PartitionId>,
    /// The index of the partition that comes first in the next fetch.
    first: usize,
    /// The next read will probably return records, so it reserves memory. A long poll does not.
    has_backlog: bool,
    /// Consecutive reads that returned no records.
    empty_reads: u32,
    state: State,
}

enum State {
    Idle,
    Reading(Job<Outcome>),
    Ready(Buffer),
}

/// What a lane has read and not sent.
struct Buffer {
    chunks: VecDeque<Chunk>,
    sources: VecDeque<Source>,
    held: Held,
    read_micros: u64,
}

struct Outcome {
    /// `None` if there was no memory to keep it.
    buffer: Option<Buffer>,
    /// `None` if nothing was fetched, and only more was decoded.
    fetched: Option<Fetched>,
}

struct Fetched {
    has_backlog: bool,
    /// The last partition that had records.
    last: Option<PartitionId>,
}

/// One partition of a fetch.
struct Item {
    partition: PartitionId,
    from: i64,
    overhead_bytes: usize,
}

impl Lanes {
    /// Sorts the readable partitions into lanes. A lane whose partitions have changed starts again.
    pub(super) fn regroup(&mut self, context: &Privileged, positions: &Positions) {
        let mut by_leader: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (id, position) in positions.iter().filter(|(_, position)| position.readable().is_some()) {
            let leader = context.views().leader(id).0.filter(|_| !position.is_failing);
            by_leader.entry(leader).or_default().push(id);
        }
        let mut wanted = Vec::new();
        for (leader, all) in &by_leader {
            wanted.extend(all.chunks(ITEMS_PER_REQUEST_MAX).map(|partitions| (*leader, partitions)));
        }

        self.0.retain(|lane| wanted.contains(&(lane.leader, lane.partitions.as_slice())));
        for (leader, partitions) in wanted {
            if !self.0.iter().any(|lane| lane.partitions == partitions) {
                let partitions = partitions.to_vec();
                self.0.push_back(Lane {
                    leader,
                    partitions,
                    first: 0,
                    has_backlog: false,
                    empty_reads: 0,
                    state: State::Idle,
                });
            }
        }
    }

    /// Begins a read of about `bytes` in each lane that has nothing to send.
    pub(super) fn read(&mut self, reader: &Reader, positions: &Positions, bytes: usize) {
        for lane in &mut self.0 {
            lane.state = match std::mem::replace(&mut lane.state, State::Idle) {
                State::Ready(buffer) if buffer.chunks.is_empty() && !buffer.sources.is_empty() => {
                    let reader = reader.clone();
                    State::Reading(Job::spawn(Duration::ZERO, async move {
                        Outcome { buffer: reader.decode(buffer, bytes).await, fetched: None }
                    }))
                }
                State::Ready(buffer) if !buffer.chunks.is_empty() => State::Ready(buffer),
                State::Ready(_) | State::Idle => State::Reading(lane.fetch(reader, positions, bytes)),
                reading @ State::Reading(_) => reading,
            };
        }
    }

    /// Waits until a read has finished. Safe to cancel.
    pub(super) async fn finished(&mut self) {
        poll_fn(|cx| {
            let mut finished = Poll::Pending;
            for lane in &mut self.0 {
                if let State::Reading(job) = &mut lane.state
                    && let Poll::Ready(outcome) = job.poll(cx)
                {
                    lane.finish(outcome);
                    finished = Poll::Ready(());
                }
            }
            finished
        })
        .await;
    }

    /// The chunk that is sent next. The lanes take turns with each call of [`Lanes::rotate`].
    pub(super) fn front(&mut self) -> Option<&mut Chunk> {
        self.0.iter_mut().find_map(|lane| match &mut lane.state {
            State::Ready(buffer) => buffer.chunks.front_mut(),
            State::Idle | State::Reading(_) => None,
        })
    }

    /// Removes the chunk that [`Lanes::front`] returns.
    pub(super) fn pop(&mut self) -> Option<Chunk> {
        for lane in &mut self.0 {
            let State::Ready(buffer) = &mut lane.state else { continue };
            let Some(chunk) = buffer.chunks.pop_front() else { continue };
            buffer.held.release(chunk.memory());
            return Some(chunk);
        }
        None
    }

    /// Moves the first lane with records to the end.
    pub(super) fn rotate(&mut self) {
        let is_ready = |lane: &Lane| matches!(&lane.state, State::Ready(buffer) if !buffer.chunks.is_empty());
        if let Some(at) = self.0.iter().position(is_ready) {
            self.0.rotate_left(at + 1);
        }
    }

    /// Drops what was read at or before a time, and is still waiting for the client.
    pub(super) fn drop_buffers(&mut self, until_micros: u64) {
        for lane in &mut self.0 {
            if matches!(&lane.state, State::Ready(buffer) if buffer.read_micros <= until_micros) {
                lane.state = State::Idle;
                lane.has_backlog = true;
            }
        }
    }
}

impl Lane {
    fn fetch(&self, reader: &Reader, positions: &Positions, bytes: usize) -> Job<Outcome> {
        let (later, earlier) = self.partitions.split_at(self.first);
        let mut items = Vec::with_capacity(self.partitions.len());
        for &partition in earlier.iter().chain(later) {
            let Some(position) = positions.get(partition) else { continue };
            let overhead_bytes = overhead_bytes(&position.topic);
            items.extend(position.readable().map(|from| Item { partition, from, overhead_bytes }));
        }

        let doublings = self.empty_reads.min(DOUBLINGS_MAX);
        let is_retry = self.leader.is_none();
        let pause_ms = if is_retry { READ_PAUSE_MS << doublings } else { 0 };
        let wait_ms = if is_retry || self.has_backlog { 0 } else { POLL_MS << doublings };
        let plan = Plan { items, bytes, wait_ms, reserves: self.has_backlog, is_retry };
        Job::spawn(Duration::from_millis(pause_ms.into()), reader.clone().fetch(plan))
    }

    fn finish(&mut self, outcome: Outcome) {
        if let Some(Fetched { has_backlog, last }) = outcome.fetched {
            self.has_backlog = has_backlog;
            self.empty_reads = if last.is_some() { 0 } else { self.empty_reads.saturating_add(1) };
            if let Some(Ok(at)) = last.map(|last| self.partitions.binary_search(&last)) {
                self.first = (at + 1) % self.partitions.len();
            }
        }
        self.has_backlog |= outcome.buffer.is_none();
        self.state = outcome.buffer.map_or(State::Idle, State::Ready);
    }
}

impl Buffer {
    fn count(&mut self) {
        let chunks: usize = self.chunks.iter().map(Chunk::memory).sum();
        let sources: usize = self.sources.iter().map(Source::memory).sum();
        self.held.set(chunks + sources);
    }
}

struct Plan {
    items: Vec<Item>,
    bytes: usize,
    wait_ms: u32,
    reserves: bool,
    is_retry: bool,
}

impl Reader {
    async fn fetch(self, plan: Plan) -> Outcome {
        let held = if plan.reserves { self.account.reserve(plan.bytes).await } else { self.account.hold(0) };
        let began_micros = self.context.clock().micros();
        let items = plan.items.iter().map(Item::request).collect();
        let waits = (plan.wait_ms, Duration::from_millis(READ_PATIENCE_MS));
        // Boxed, so that its memory is free during the pause before it and the decoding after it.
        let results =
            Box::pin(self.context.fetch_once(items, v1::Isolation::Committed, plan.bytes, waits)).await;

        let mut fetched = Fetched { has_backlog: false, last: None };
        let mut sources = VecDeque::new();
        for (at, result) in results {
            let item = &plan.items[at];
            if let Some(Ok(header)) = result.batches.last().map(|batch| Header::parse(batch)) {
                fetched.has_backlog |= header.last_offset() + 1 < result.last_stable_offset;
                fetched.last = Some(item.partition);
            }
            // In the lane that retries, an empty result shows that the partition has recovered.
            if plan.is_retry
                || !result.batches.is_empty()
                || result.next_offset.is_some()
                || result.error.is_some()
            {
                sources.push_back(item.source(result));
            }
        }

        // A leader that shuts down does not hold a long poll.
        let pause = Duration::from_millis(READ_PAUSE_MS.into());
        let elapsed = Duration::from_micros(self.context.clock().micros() - began_micros);
        if sources.is_empty() && plan.wait_ms > 0 && elapsed < pause {
            sleep(pause).await;
        }

        let mut buffer = Buffer { chunks: VecDeque::new(), sources, held, read_micros: 0 };
        buffer.count();
        let buffer =
            if buffer.sources.is_empty() { Some(buffer) } else { self.decode(buffer, plan.bytes).await };
        Outcome { buffer, fetched: Some(fetched) }
    }

    /// Decodes the next `bytes`, on the reader pool unless that is quick. Returns `None` if there is no memory for them.
    async fn decode(&self, mut buffer: Buffer, bytes: usize) -> Option<Buffer> {
        if !buffer.held.fits() {
            return None;
        }
        let mut batch_bytes = 0;
        let is_quick = buffer.sources.iter_mut().all(|source| {
            batch_bytes += source.batches.iter().map(|batch| batch.len()).sum::<usize>();
            batch_bytes <= PLAIN_AT_ONCE_BYTES
                && source.records.is_none()
                && is_quick_to_decode(source.batches.make_contiguous())
        });

        let message_bytes = self.message_bytes;
        let clock = self.context.clock();
        let work = move || {
            // Other batches may have been decompressed while this waited for a thread.
            if !buffer.held.fits() {
                return None;
            }
            buffer.chunks = decode(&mut buffer.sources, bytes, message_bytes);
            buffer.count();
            if buffer.read_micros == 0 {
                buffer.read_micros = clock.micros();
            }
            Some(buffer)
        };
        if is_quick {
            work()
        } else {
            self.context.offload(work).await.expect("invariant: decoding does not panic")
        }
    }
}

impl Item {
    fn request(&self) -> v1::FetchItem {
        v1::FetchItem {
            topic: Some(topic_ref_by_id(self.partition.topic)),
            partition: Some(self.partition.partition),
            offset: self.from,
            leader_epoch: None,
            max_bytes: 0,
        }
    }

    fn source(&self, result: v1::FetchResult) -> Source {
        Source {
            partition: self.partition,
            from: self.from,
            batches: result.batches.into(),
            records: None,
            gap_end: result.next_offset,
            problem: result.error.map(|error| Problem::Fetch(Box::new(error))),
            overhead_bytes: self.overhead_bytes,
        }
    }
}
