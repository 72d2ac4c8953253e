//! Scenes on three brokers whose network and disks work unless the scene says otherwise. Both coordinators are on one broker, and
//! the partition's leader is on another, so that their messages cross the network.

mod losses;
mod markers;
mod producers;
mod storage;
mod timeouts;

use caudal_broker::ids::{PartitionId, TopicId};
use caudal_broker::node::{Call, Input};
use caudal_broker::refusal::TransactionRefusal;
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{TransactionReply, TransactionRequest};
use caudal_harness::lying_fs::Crash;
use caudal_proto::peer::{self, TransactionKind};

use super::client::is_retriable;
use super::cluster::{Cluster, Response};
use super::session::{Addressed, Request, Session, Style, group_home};
use crate::hosts::node;
use crate::replies::{Slot, Waiting};
use crate::world::{World, partition_id};

const COORDINATOR: usize = 0;
const LEADER: usize = 1;
const THIRD: usize = 2;

/// With this seed the world has no peculiarity.
const SEED: u64 = 7;

fn partition() -> PartitionId {
    partition_id(0)
}

fn cluster(settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::new(World::new(SEED, 3), settings);
    cluster.lead(group_home(0), COORDINATOR);
    cluster.lead(group_home(1), COORDINATOR);
    cluster.lead(partition(), LEADER);
    cluster
}

fn is_kind(message: &peer::Message, kind: TransactionKind) -> bool {
    message.transaction.as_ref().is_some_and(|it| it.kind() == kind)
}

/// Whether a message replicates entries of a topic.
fn replicates(message: &peer::Message, topic: TopicId) -> bool {
    !message.entries.is_empty() && message.topic_id == topic.as_bytes()[..]
}

fn rejection(response: &Response) -> Option<&TransactionRefusal> {
    response.as_ref().err()?.transaction()
}

impl Cluster {
    #[track_caller]
    fn until(&mut self, what: &str, mut holds: impl FnMut(&mut Cluster) -> bool) {
        for _ in 0..600 {
            if holds(self) {
                return;
            }
            self.pulses(1);
        }
        panic!("this never happens: {what}; {:?}", self.world.wrong);
    }

    fn leader(&mut self, partition: PartitionId) -> usize {
        self.until("a leader is elected", |cluster| !cluster.leaders(partition).is_empty());
        self.leaders(partition).pop().expect("a leader")
    }

    fn lead(&mut self, partition: PartitionId, to: usize) {
        self.until("the leadership moves", |cluster| {
            let at = cluster.leader(partition);
            if at != to {
                let ticket = cluster.world.ticket(at, Waiting::Other);
                let call = Call::Transfer { partition, to: node(to) };
                cluster.world.input(at, partition, ShardInput::Machine(Input::Call(ticket, call)));
                cluster.pulses(3);
            }
            at == to
        });
    }

    /// The power fails, and the other brokers notice it.
    fn stop(&mut self, at: usize) {
        self.world.crash_as(at, Crash::PowerDies);
        for other in 0..self.world.hosts.len() {
            self.world.tell(other, &|| ShardInput::Machine(Input::PeerDown(node(at))));
        }
    }

    /// Sends a request to a broker on a new connection.
    fn post_to(&mut self, at: usize, session: &Session, request: &Addressed) -> Slot {
        let mut request = request.clone();
        if let Some(accepted_micros) = request.1.accepted_micros() {
            *accepted_micros = self.connect();
        }
        if let Request::Coordinator(TransactionRequest::End { commit: true, .. }) = request.1 {
            self.ledger.wants_commit(session.transaction);
        }
        self.send(at, &request)
    }

    fn post(&mut self, session: &Session, request: &Addressed) -> Slot {
        let at = self.leader(request.0);
        self.post_to(at, session, request)
    }

    #[track_caller]
    fn response(&mut self, slot: &Slot, session: &Session, request: &Addressed) -> Response {
        self.until("the broker responds", |_| slot.borrow().is_some());
        self.receive(slot, session.transaction, request).expect("a response")
    }

    /// Repeats a request until it has a final response.
    #[track_caller]
    fn call(&mut self, session: &Session, request: &Addressed) -> Response {
        for _ in 0..30 {
            let slot = self.post(session, request);
            match self.response(&slot, session, request) {
                Err(refusal) if is_retriable(&refusal) => self.pulses(2),
                response => return response,
            }
        }
        panic!("the request is rejected again and again");
    }

    fn session(&mut self, id: &str, style: Style) -> Session {
        self.session_with_timeout(id, style, 10_000)
    }

    fn session_with_timeout(&mut self, id: &str, style: Style, timeout_ms: u32) -> Session {
        let mut session = Session::new(id, style);
        match self.call(&session, &session.init(timeout_ms)) {
            Ok(TransactionReply::Initialized { producer, .. }) => session.continue_as(producer),
            response => panic!("{response:?}"),
        }
        session.transaction = self.ledger.begin();
        session
    }

    fn add(&mut self, session: &Session, participant: PartitionId) {
        if session.style == Style::Old {
            self.call(session, &session.add(vec![participant])).expect("an added partition");
        }
    }

    fn one_record(&mut self, session: &mut Session) -> Addressed {
        self.batch(session, partition(), &[None])
    }

    fn write(&mut self, session: &mut Session) {
        self.add(session, partition());
        let batch = self.one_record(session);
        self.call(session, &batch).expect("an acknowledgement");
    }

    /// Ends the transaction and begins the next one. Returns the number of the first in the ledger.
    fn end(&mut self, session: &mut Session, commit: bool) -> usize {
        match self.call(session, &session.end(commit)) {
            Ok(TransactionReply::Ended(producer)) if session.style == Style::New => {
                session.continue_as(producer)
            }
            response => drop(response.expect("an end")),
        }
        std::mem::replace(&mut session.transaction, self.ledger.begin())
    }

    /// The last stable offset and the high watermark.
    fn ends(&mut self) -> (i64, i64) {
        let at = self.leader(partition());
        self.published(at, partition())
            .map(|view| (view.last_stable.0, view.high_watermark.0))
            .expect("a view")
    }

    /// The offsets that a committed reader receives.
    fn visible(&mut self) -> Vec<i64> {
        let at = self.leader(partition());
        self.read(at, partition(), 0).expect("records").into_iter().map(|(offset, _)| offset).collect()
    }

    fn replay_all(&mut self, kind: TransactionKind) {
        let messages: Vec<_> =
            self.messages.borrow().iter().filter(|it| is_kind(it, kind)).cloned().collect();
        assert!(!messages.is_empty());
        messages.iter().for_each(|message| self.replay(message));
        self.pulses(3);
    }

    #[track_caller]
    fn finish(mut self) {
        self.heal();
        assert!(self.world.wrong.is_empty(), "{:#?}", self.world.wrong);
    }
}
