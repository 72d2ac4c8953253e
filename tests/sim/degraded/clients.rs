//! Clients that repeat one operation each, and the check that they are served.
//!
//! Like a Kafka client with default timeouts, each waits for its response for as long as its connection is open.

use std::rc::Rc;

use caudal_broker::ids::{Offset, PartitionId, TopicId};
use caudal_broker::node::demotion::is_hung;
use caudal_broker::node::{Acks, Call, Reply};
use caudal_broker::rights::UserId;
use caudal_broker::state::{
    self, AccessChange, Commit, GroupReply, GroupRequest, NewOffset, SaltKey, TransactionReply,
};
use caudal_harness::history::RecordId;

use super::requests::{alteration, creation, deletion};
use super::simulation::Simulation;
use crate::broker::GROUP_PARTITIONS;
use crate::replies::Slot;
use crate::transactions::client::is_retriable;
use crate::transactions::session::{Addressed, Request, Session, Style, group_home, group_name};
use crate::world::{PARTITIONS, partition_id};

/// How long after a fault every client must be served again.
const RECOVERY_MS: u64 = 10_000;

/// How long an operation may take from then on.
const OPERATION_MS: u64 = 2_000;

/// The same for the first write to a topic. On crowded brokers, its replicas wait four seconds for the preferred leader.
const NEW_TOPIC_MS: u64 = 8_000;

/// The operator's operations repeat after this many, and this one writes to a new topic.
const ROUND: u64 = 6;
const FIRST_WRITE: u64 = 3;

/// The pause between two operations.
const PAUSE_MS: u64 = 1_000;

/// Several packets.
const RECORD_BYTES: usize = 14_000;

enum Work {
    /// With the record of the last attempt.
    Write(PartitionId, RecordId),
    Commit(usize),
    /// With the remaining requests, the next one last.
    Transact(Session, Vec<Addressed>),
    /// Changes settings, users and topics, and writes to each new topic.
    Administer,
}

pub(super) struct Client {
    name: String,
    work: Work,
    /// When the current operation began, or will begin.
    began_ms: u64,
    completed: u64,
    /// The broker that has its request.
    attempt: Option<(usize, Slot)>,
}

pub(super) fn session() -> Session {
    Session::new("producer", Style::New)
}

impl Simulation {
    /// Returns when each client has completed an operation.
    pub(super) fn start_clients(&mut self) {
        let mut all = vec![("the operator".to_owned(), Work::Administer)];
        all.push(("a transaction".to_owned(), Work::Transact(session(), Vec::new())));
        all.extend(
            (0..PARTITIONS as u32).map(|it| (format!("producer {it}"), Work::Write(partition_id(it), 0))),
        );
        all.extend((0..GROUP_PARTITIONS as usize).map(|it| (format!("group {it}"), Work::Commit(it))));
        for (name, work) in all {
            let began_ms = self.now_ms() + self.cluster.world.rng.below(PAUSE_MS);
            self.clients.push(Client { name, work, began_ms, completed: 0, attempt: None });
        }
        self.until("the clients are served", 10, |sim| sim.clients.iter().all(|client| client.completed > 0));
    }

    pub(super) fn step_clients(&mut self) {
        let mut clients = std::mem::take(&mut self.clients);
        clients.iter_mut().for_each(|client| client.step(self));
        self.clients = clients;
    }

    /// Runs for the time of recovery and so many further seconds, or until a client has waited too long.
    pub(super) fn find_stall(&mut self, seconds: u64) -> Option<String> {
        self.run(RECOVERY_MS / 1000);
        let end_ms = self.now_ms() + seconds * 1000;
        while self.now_ms() < end_ms {
            let now_ms = self.now_ms();
            if let Some(Client { name, began_ms, attempt, completed, .. }) =
                self.clients.iter().find(|it| it.deadline_ms() < now_ms)
            {
                let host = attempt.as_ref().map(|(at, _)| at);
                return Some(format!(
                    "operation {completed} of {name} waits from {began_ms} to {now_ms}, at host {host:?}"
                ));
            }
            self.advance();
        }
        None
    }
}

impl Client {
    fn deadline_ms(&self) -> u64 {
        let awaits_election = matches!(self.work, Work::Administer) && self.completed % ROUND == FIRST_WRITE;
        self.began_ms + if awaits_election { NEW_TOPIC_MS } else { OPERATION_MS }
    }

    fn step(&mut self, sim: &mut Simulation) {
        if let Some((at, slot)) = self.attempt.take() {
            let has_response = slot.borrow().is_some();
            let is_open = Rc::strong_count(&slot) > 1 && !is_hung(sim.assessment(at).own);
            if !has_response && is_open {
                self.attempt = Some((at, slot));
            } else if has_response && self.receive(&slot, sim) {
                self.completed += 1;
                self.began_ms = sim.now_ms() + PAUSE_MS;
            }
        }
        if self.attempt.is_none() && self.began_ms <= sim.now_ms() {
            let (id, call) = self.request(sim);
            let leader = sim.leader(id).filter(|at| !is_hung(sim.assessment(*at).own));
            self.attempt = leader.map(|at| (at, sim.post(at, id, call)));
        }
    }

    fn request(&mut self, sim: &mut Simulation) -> (PartitionId, Call) {
        match &mut self.work {
            Work::Write(id, record) => {
                *record = sim.cluster.world.records;
                (*id, sim.new_record(*id, RECORD_BYTES))
            }
            Work::Commit(group) => {
                let offset = Offset(self.completed as i64);
                let offsets = vec![NewOffset {
                    partition: partition_id(0),
                    offset,
                    leader_epoch: -1,
                    metadata: "".into(),
                }];
                // The first groups belong to the transactions.
                let commit = Commit { group: group_name(*group + 10), member: None, offsets };
                let partition = group_home(*group);
                (partition, Call::Group { partition, request: GroupRequest::Commit(commit) })
            }
            Work::Transact(session, requests) => {
                if requests.is_empty() {
                    *requests = plan_transaction(session, sim);
                }
                match requests[requests.len() - 1].clone() {
                    (partition, Request::Produce(batch, _)) => {
                        (partition, Call::Produce { partition, batch, acks: Acks::All })
                    }
                    (partition, Request::Coordinator(request) | Request::Offsets(_, _, request)) => {
                        (partition, Call::Group { partition, request: GroupRequest::Transaction(request) })
                    }
                }
            }
            Work::Administer => administer(self.completed, sim),
        }
    }

    /// Returns whether the response completes the operation.
    fn receive(&mut self, slot: &Slot, sim: &mut Simulation) -> bool {
        if let Work::Transact(session, requests) = &mut self.work {
            let request = requests.pop().expect("a request");
            match sim.cluster.receive(slot, session.transaction, &request).expect("a response") {
                Ok(TransactionReply::Initialized { producer, .. }) => session.continue_as(producer),
                Ok(TransactionReply::Ended(producer)) => {
                    session.continue_as(producer);
                    return true;
                }
                Ok(_) => {}
                Err(refusal) if is_retriable(&refusal) => requests.push(request),
                Err(_) => {
                    requests.clear();
                    session.producer = None;
                }
            }
            return false;
        }
        match (slot.take().expect("a response"), &self.work) {
            (Reply::Produced(Ok(receipt)), Work::Write(id, record)) => {
                // For the ledger, an acknowledged record is a committed transaction.
                let ledger = &mut sim.cluster.ledger;
                let transaction = ledger.begin();
                ledger.sent(transaction, *record);
                ledger.placed(*record, (*id, receipt.base_offset.0));
                ledger.wants_commit(transaction);
                ledger.evidence(transaction, true, || "its record was acknowledged".into());
                true
            }
            (Reply::Group(Ok(GroupReply::Committed(rejected))), _) => rejected.is_empty(),
            (Reply::Control(Ok(state::Reply::CreateTopics(topics))), _) => topics[0].1.is_ok(),
            (reply, _) => matches!(reply, Reply::Produced(Ok(_)) | Reply::Control(Ok(_))),
        }
    }
}

/// A transaction writes to every partition, and commits an offset.
fn plan_transaction(session: &mut Session, sim: &mut Simulation) -> Vec<Addressed> {
    session.transaction = sim.cluster.ledger.begin();
    if session.producer.is_none() {
        return vec![session.init(10_000)];
    }
    sim.cluster.ledger.wants_commit(session.transaction);
    let mut requests = vec![session.end(true), session.offsets(session.transaction % 2)];
    for number in 0..PARTITIONS as u32 {
        requests.push(sim.cluster.batch(session, partition_id(number), &[None]));
    }
    requests
}

fn administer(completed: u64, sim: &mut Simulation) -> (PartitionId, Call) {
    let round = completed / ROUND + 1;
    let topic = TopicId(uuid::Uuid::from_u128(0xde9_0000 + u128::from(round)));
    let request = match completed % ROUND {
        0 => alteration("retention.ms", &(86_400_000 + round).to_string()),
        1 => state::Request::Access(Box::new(AccessChange::CreateUser {
            name: "user".into(),
            id: UserId(round),
            salt_key: SaltKey([1; 32]),
            change: Default::default(),
        })),
        2 => creation("new", topic, sim.cluster.world.replication_factor()),
        FIRST_WRITE => {
            let id = PartitionId { topic, partition: 0 };
            return (id, sim.new_record(id, RECORD_BYTES));
        }
        4 => state::Request::Access(Box::new(AccessChange::DeleteUser { name: "user".into() })),
        _ => deletion("new"),
    };
    (PartitionId::CONTROL, Call::Control(request))
}
