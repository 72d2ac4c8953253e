//! A producer that runs random transactions, retries, gives up, and leaves requests behind that arrive late.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use caudal_broker::refusal::{GroupRefusal, Refusal, TransactionRefusal};
use caudal_broker::state::{TransactionReply, TransactionRequest};

use super::cluster::Cluster;
use super::session::{Addressed, Request, Session, Style, group_home};
use crate::replies::{Slot, is_passing};
use crate::rng::Rng;
use crate::world::{PARTITIONS, partition_id};

pub(super) const GROUPS: usize = 2;
pub(super) const TIMEOUTS_MS: [u32; 3] = [700, 3000, 8000];

/// A request that its sender has given up, and the host and process that it was sent to.
pub(super) type Late = (Addressed, usize, u64);

/// What the clients share.
pub(super) struct Shared {
    pub(super) rng: Rng,
    pub(super) late: Vec<Late>,
    /// The client that received each producer id and epoch.
    pub(super) owners: BTreeMap<(i64, i16), u64>,
}

struct Pending {
    request: Addressed,
    /// The attempt in flight, and when it times out.
    attempt: Option<(Slot, u64)>,
}

pub(super) struct Client {
    serial: u64,
    pub(super) session: Session,
    /// The requests of one stage are sent concurrently, when those of the previous stage have succeeded.
    stages: VecDeque<Vec<Pending>>,
    /// The coordinator's host and process, and when it accepted the connection.
    connection: Option<((usize, u64), u64)>,
    /// Whether it needs a new epoch before its next transaction.
    must_init: bool,
    pub(super) sleeps_until_ms: u64,
    pub(super) is_fenced: bool,
}

fn stage(requests: impl IntoIterator<Item = Addressed>) -> Vec<Pending> {
    requests.into_iter().map(|request| Pending { request, attempt: None }).collect()
}

impl Client {
    pub(super) fn new(id: &str, rng: &mut Rng) -> Client {
        let style = [Style::New, Style::New, Style::Old, Style::Old, Style::Mixed][rng.below(5) as usize];
        Client {
            serial: rng.next(),
            session: Session::new(id, style),
            stages: VecDeque::new(),
            connection: None,
            must_init: true,
            sleeps_until_ms: 0,
            is_fenced: false,
        }
    }

    pub(super) fn step(&mut self, cluster: &mut Cluster, shared: &mut Shared) {
        let mut current = self.stages.pop_front().unwrap_or_else(|| self.plan(cluster, &mut shared.rng));
        for at in (0..current.len()).rev() {
            let Pending { request, attempt: Some((slot, deadline)) } = &current[at] else { continue };
            let is_lost = Rc::strong_count(slot) == 1 || *deadline < cluster.world.now.mono_ms;
            match cluster.receive(slot, self.session.transaction, request) {
                Some(Ok(reply)) => self.succeeded(&current.remove(at).request.1, &reply, cluster, shared),
                Some(Err(refusal)) if !is_retriable(&refusal) => {
                    return self.failed(request, &refusal, cluster);
                }
                None if !is_lost => {}
                _ => (current[at].attempt, self.connection) = (None, None),
            }
        }
        if current.iter().any(|it| !matches!(it.request.1, Request::Coordinator(_))) && shared.rng.once_in(60)
        {
            return self.abort();
        }
        for pending in current.iter_mut().filter(|pending| pending.attempt.is_none()) {
            self.send(pending, cluster, shared);
        }
        if !current.is_empty() {
            self.stages.push_front(current);
        }
    }

    /// Returns the first stage of what it does next.
    fn plan(&mut self, cluster: &mut Cluster, rng: &mut Rng) -> Vec<Pending> {
        if self.must_init {
            return stage([self.session.init(TIMEOUTS_MS[rng.below(3) as usize])]);
        }
        self.session.transaction = cluster.ledger.begin();
        for round in 0..=rng.below(2) {
            let mut writes = Vec::new();
            for _ in 0..=rng.below(3) {
                let (partition, count) =
                    (partition_id(rng.below(PARTITIONS as u64) as u32), 1 + rng.below(2));
                writes.push(cluster.batch(&mut self.session, partition, &vec![None; count as usize]));
            }
            let group = (round == 0 && rng.once_in(2)).then(|| rng.below(GROUPS as u64) as usize);
            if self.session.style == Style::Old {
                let participants =
                    writes.iter().map(|(partition, _)| *partition).chain(group.map(group_home));
                self.stages.push_back(stage([self.session.add(participants.collect())]));
            }
            self.stages
                .push_back(stage(writes.into_iter().chain(group.map(|group| self.session.offsets(group)))));
        }
        self.stages.push_back(stage([self.session.end(!rng.once_in(4))]));
        self.stages.pop_front().expect("a stage")
    }

    fn send(&mut self, pending: &mut Pending, cluster: &mut Cluster, shared: &mut Shared) {
        let (rng, request) = (&mut shared.rng, &mut pending.request);
        let leaders = cluster.leaders(request.0);
        let at = match leaders.len() as u64 {
            count if count > 0 && !rng.once_in(20) => leaders[rng.below(count) as usize],
            _ => rng.below(cluster.world.hosts.len() as u64) as usize,
        };
        let process = (at, cluster.world.hosts[at].lives);
        if let Some(accepted_micros) = request.1.accepted_micros() {
            let open = self.connection.filter(|(to, _)| *to == process);
            *accepted_micros = self.connection.insert(open.unwrap_or_else(|| (process, cluster.connect()))).1;
        }
        if let Request::Coordinator(TransactionRequest::End { commit: true, .. }) = request.1 {
            cluster.ledger.wants_commit(self.session.transaction);
        }
        // Nothing in an old client's commit of offsets says which transaction it belongs to.
        let may_be_late = self.session.style != Style::Old || !matches!(request.1, Request::Offsets(..));
        if may_be_late && rng.once_in(10) {
            shared.late.push((request.clone(), at, process.1));
            self.connection = None;
            return;
        }
        let patience_ms = if rng.once_in(10) { 0 } else { 1500 };
        pending.attempt = Some((cluster.send(at, request), cluster.world.now.mono_ms + patience_ms));
    }

    fn succeeded(
        &mut self,
        request: &Request,
        reply: &TransactionReply,
        cluster: &mut Cluster,
        shared: &mut Shared,
    ) {
        if let Request::Coordinator(TransactionRequest::End { commit, .. }) = request {
            cluster.count(match self.session.style {
                _ if !commit => "aborts",
                Style::New => "new commits",
                Style::Old => "old commits",
                Style::Mixed => "mixed commits",
            });
        }
        let producer = match (reply, self.session.style) {
            (TransactionReply::Initialized { producer, .. }, _)
            | (TransactionReply::Ended(producer), Style::New) => *producer,
            (TransactionReply::Ended(_), Style::Mixed) => return self.must_init = true,
            _ => return,
        };
        self.must_init = false;
        self.session.continue_as(producer);
        if *shared.owners.entry((producer.id, producer.epoch)).or_insert(self.serial) != self.serial {
            cluster.ledger.wrong.push(format!("two clients are {producer:?}"));
        }
    }

    fn failed(&mut self, request: &Addressed, refusal: &Refusal, cluster: &mut Cluster) {
        let is_about_batch =
            matches!(refusal, Refusal::ProducerFenced { .. } | Refusal::DuplicateSequence { .. });
        if refusal.transaction().is_none() && !is_about_batch {
            cluster.ledger.wrong.push(format!("a client of {} receives {refusal:?}", self.session.id));
        }
        match request.1 {
            Request::Coordinator(TransactionRequest::Init { .. }) => {
                cluster.count("fenced");
                self.is_fenced = true;
            }
            Request::Coordinator(TransactionRequest::End { commit: false, .. }) => self.must_init = true,
            _ => self.abort(),
        }
    }

    /// Gives up what is in flight. An old client must then get a new epoch (KIP-360).
    fn abort(&mut self) {
        self.stages = [stage([self.session.end(false)])].into();
        (self.must_init, self.connection) = (true, None);
    }
}

pub(crate) fn is_retriable(refusal: &Refusal) -> bool {
    use TransactionRefusal::{Concurrent, CoordinatorUnavailable, StaleConnection};
    is_passing(refusal)
        || matches!(
            refusal.transaction(),
            Some(Concurrent { .. } | CoordinatorUnavailable { .. } | StaleConnection)
        )
        || matches!(
            refusal,
            Refusal::Group(GroupRefusal::NotCoordinator { .. })
                // An earlier batch is still missing.
                | Refusal::OutOfOrderSequence { .. }
                | Refusal::ProducerUnknown { .. }
        )
}
