//! A world with transactions: it sends their requests, reads as a committed reader, and reports both to the ledger.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::log::{ReadError, ReadLimit, Visibility};
use caudal_broker::node::{Acks, Call, Input, Published, Reply};
use caudal_broker::refusal::{Refusal, TransactionRefusal};
use caudal_broker::shard::ShardInput;
use caudal_broker::shard::cleaner::KeyMapConfig;
use caudal_broker::state::{GroupReply, GroupRequest, TransactionReply, TransactionRequest};
use caudal_harness::history::RecordId;
use caudal_proto::peer;

use super::ledger::Ledger;
use super::plain::PlainRecords;
use super::session::{Addressed, Request, Session, group_home, group_name};
use crate::hosts::node;
use crate::network::Letter;
use crate::replies::{Slot, Waiting};
use crate::tiering::tiers::Tiers;
use crate::world::World;
use crate::writer::records_of;

pub(crate) type Response = Result<TransactionReply, Refusal>;

pub(crate) struct Cluster {
    pub(crate) world: World,
    pub(crate) ledger: Ledger,
    plain: PlainRecords,
    /// Every message about a transaction that was sent to another broker, even if it was lost.
    pub(super) messages: Rc<RefCell<Vec<peer::Message>>>,
    /// How many snapshots of topics and coordinators were sent.
    pub(crate) snapshots: Rc<Cell<u64>>,
    /// `None` unless the topic is tiered.
    pub(crate) tiers: Option<Tiers>,
}

impl Cluster {
    /// Starts the brokers and configures the topic. The network works afterwards.
    pub(crate) fn new(mut world: World, settings: &[(&str, &str)]) -> Cluster {
        world.found();
        world.network.faulty = false;
        let mut cluster = Cluster {
            world,
            ledger: Ledger::default(),
            plain: PlainRecords::default(),
            messages: Rc::default(),
            snapshots: Rc::default(),
            tiers: None,
        };
        cluster.lose(|_| false);
        // The first request may only bring a level into use.
        for (key, value) in settings.iter().cycle().take(3 * settings.len()) {
            cluster.world.ask_to_alter(key, value);
            cluster.pulses(3);
        }
        cluster
    }

    pub(crate) fn count(&mut self, event: &'static str) {
        self.world.coverage.counts.add(event, 1);
    }

    /// From now on the network loses these messages.
    pub(super) fn lose(&mut self, is_lost: impl Fn(&peer::Message) -> bool + 'static) {
        let (messages, snapshots) = (Rc::clone(&self.messages), Rc::clone(&self.snapshots));
        self.world.network.drops = Box::new(move |letter| {
            let Letter::Message(message) = letter else { return false };
            if message.transaction.is_some() {
                messages.borrow_mut().push((**message).clone());
            }
            let is_control = message.topic_id == PartitionId::CONTROL.topic.as_bytes()[..];
            snapshots.set(snapshots.get() + u64::from(message.snapshot.is_some() && !is_control));
            is_lost(message)
        });
    }

    /// Delivers an earlier message to every broker.
    pub(super) fn replay(&mut self, message: &peer::Message) {
        let partition = PartitionId::of_fields(&message.topic_id, message.partition).expect("a partition");
        let hosts = self.world.hosts.len();
        for at in 0..hosts {
            if !self.world.hosts[at].paused {
                let input = Input::Peer { from: node((at + 1) % hosts), message: Box::new(message.clone()) };
                self.world.input(at, partition, ShardInput::Machine(input));
            }
        }
    }

    /// Tenths of a second for the brokers that are not paused, and for their cleaners.
    pub(crate) fn pulses(&mut self, count: usize) {
        let (world, key_map) = (&mut self.world, KeyMapConfig { bytes: 1 << 14, secret: [7; 16] });
        for _ in 0..count {
            world.pulse_unpaused(4);
            for at in world.unpaused() {
                let now = world.now_at(at);
                for _ in 0..8 {
                    world.hosts[at].broker.as_mut().and_then(|broker| broker.clean(now, &key_map));
                }
                world.take_replies(at);
            }
            self.tiers.iter_mut().for_each(|tiers| tiers.pulse(world));
        }
    }

    /// The running brokers that consider themselves the leader, the newest term last.
    pub(crate) fn leaders(&self, partition: PartitionId) -> Vec<usize> {
        let probes =
            (0..self.world.hosts.len()).filter_map(|at| Some((self.world.probe(at, partition)?, at)));
        let mut ready: Vec<_> =
            probes.filter(|(probe, at)| probe.ready && !self.world.hosts[*at].paused).collect();
        ready.sort_by_key(|(probe, _)| probe.term);
        ready.into_iter().map(|(_, at)| at).collect()
    }

    /// The time at which a new connection is accepted.
    pub(super) fn connect(&mut self) -> u64 {
        self.world.now.mono_ms += 1;
        self.world.now.mono_ms * 1000
    }

    pub(super) fn send(&mut self, at: usize, (partition, request): &Addressed) -> Slot {
        let (partition, slot) = (*partition, Slot::default());
        let call = match request.clone() {
            Request::Coordinator(request) | Request::Offsets(_, _, request) => {
                Call::Group { partition, request: GroupRequest::Transaction(request) }
            }
            // Whatever a client asks for, the batch must be committed before it is acknowledged.
            Request::Produce(batch, records) => Call::Produce {
                partition,
                batch,
                acks: if records[0] % 3 == 2 { Acks::Leader } else { Acks::All },
            },
        };
        if self.world.hosts[at].broker.is_some() && !self.world.hosts[at].paused {
            let ticket = self.world.ticket(at, Waiting::Slot(Rc::clone(&slot)));
            self.world.input(at, partition, ShardInput::Machine(Input::Call(ticket, call)));
        }
        slot
    }

    /// A batch of new records for a session's transaction. Without a key, each record has its own.
    pub(crate) fn batch(
        &mut self,
        session: &mut Session,
        partition: PartitionId,
        keys: &[Option<u64>],
    ) -> Addressed {
        let ids = self.world.records..;
        let records: Vec<_> = ids.zip(keys).map(|(id, key)| (id, key.unwrap_or(id))).collect();
        self.world.records += keys.len() as u64;
        records.iter().for_each(|(record, _)| self.ledger.sent(session.transaction, *record));
        session.batch(partition, &records, self.world.now.wall_ms)
    }

    /// Takes the response to a request of a transaction, if it has arrived, and notes what it says.
    pub(crate) fn receive(
        &mut self,
        slot: &Slot,
        transaction: usize,
        request: &Addressed,
    ) -> Option<Response> {
        let response = match (slot.take()?, &request.1) {
            (Reply::Produced(result), Request::Produce(_, records)) => result.map(|receipt| {
                for (record, offset) in records.iter().zip(receipt.base_offset.0..) {
                    self.ledger.placed(*record, (request.0, offset));
                }
                TransactionReply::Done
            }),
            (Reply::Group(Ok(GroupReply::Transaction(reply))), _) => Ok(reply),
            (Reply::Group(Err(refusal)), _) => Err(refusal),
            (reply, _) => panic!("unexpected response {reply:?}"),
        };
        match (&request.1, response.as_ref().map_err(Refusal::transaction)) {
            (Request::Offsets(group, transaction, _), Ok(_)) => {
                self.ledger.offset_acknowledged(*transaction, *group)
            }
            (Request::Coordinator(TransactionRequest::End { commit, .. }), Ok(_)) => {
                self.ledger
                    .evidence(transaction, *commit, || format!("the end with commit={commit} succeeded"));
            }
            (_, Err(Some(TransactionRefusal::Aborted { .. }))) => {
                self.ledger
                    .evidence(transaction, false, || "its producer was told that it is aborted".into());
            }
            _ => {}
        }
        Some(response)
    }

    pub(crate) fn published(&self, at: usize, partition: PartitionId) -> Option<Published> {
        self.world.probe(at, partition)?;
        self.world.hosts[at].broker.as_ref()?.views.get(&partition)?.published.clone()
    }

    /// The committed records of a replica from an offset to its last stable offset, which a reader must reach.
    pub(crate) fn read(
        &mut self,
        at: usize,
        partition: PartitionId,
        from: i64,
    ) -> Result<Vec<(i64, RecordId)>, ReadError> {
        let absent = || std::io::Error::other("the replica is not open");
        let (reader, view) =
            self.world.reader_at(at, partition).zip(self.published(at, partition)).ok_or_else(absent)?;
        let (from, mut records) = (from.max(view.log_start.0), Vec::new());
        let mut next = Offset(from);
        while next < view.last_stable {
            let limit = ReadLimit::About(1 << self.world.rng.below(16));
            let (range, visibility) = ((next, view.last_stable), Visibility::COMMITTED_RECORDS);
            let read = match (reader.read_visible(range, limit, true, visibility), &self.tiers) {
                (Err(ReadError::Remote { .. }), Some(tiers)) => {
                    match tiers.read(&reader, range, limit, visibility)? {
                        Some(read) => read,
                        None => break,
                    }
                }
                (read, _) => read?,
            };
            if read.next_offset <= next {
                self.ledger
                    .wrong
                    .push(format!("a reader of {partition} on broker {at} is stuck at {next}: {view:?}"));
                break;
            }
            let found = read.batches.iter().flat_map(|batch| records_of(batch).expect("records of a writer"));
            records.extend(found.filter(|(offset, _)| *offset >= next.0));
            next = read.next_offset;
        }
        self.ledger.read(partition, (from, next.0), &records);
        self.ledger.wrong.extend(self.plain.check_read(&self.world, partition, from..next.0, &records).err());
        Ok(records)
    }

    /// Requests a group's stable offsets. Returns the transactions that the response must account for.
    pub(super) fn request_offsets(&mut self, at: usize, group: usize) -> (Slot, Vec<usize>) {
        let request = TransactionRequest::StableOffsets { group: group_name(group), partitions: Vec::new() };
        (
            self.send(at, &(group_home(group), Request::Coordinator(request))),
            self.ledger.with_offsets_in(group),
        )
    }

    /// Checks the response, and returns the number of pending offsets; `None` without a successful response.
    pub(super) fn receive_offsets(&mut self, (slot, asked): &(Slot, Vec<usize>)) -> Option<usize> {
        let Reply::Group(Ok(GroupReply::Transaction(TransactionReply::StableOffsets { offsets, pending }))) =
            slot.take()?
        else {
            return None;
        };
        let committed: Vec<usize> = offsets.iter().map(|(id, _)| id.partition as usize).collect();
        let pending: Vec<usize> = pending.iter().map(|id| id.partition as usize).collect();
        self.ledger.offsets(asked, &committed, &pending);
        Some(pending.len())
    }
}
