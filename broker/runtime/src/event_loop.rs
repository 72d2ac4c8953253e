//! A shard's loop: collects inputs, lets the state machine handle them, and carries out its outputs.
//!
//! ```text
//!   grpc tasks ─▶ inbox ─┐                       ┌─▶ tickets ──▶ who waits
//!   other shards ─▶ mail ─┼─▶ Shard ─▶ effects ──┼─▶ views ────▶ readers, wake-ups
//!   disk thread ─▶ done ──┤                       └─▶ mail of other shards
//!   100 ms ──────▶ tick ──┘         └─▶ round ──▶ disk thread
//! ```
//!
//! The loop is a task of the shard's own runtime, not its root: a task of the same thread is woken without a system call. Tasks
//! that become ready together all queue their batches before the loop runs, so one pass writes all of them.

mod assignments;
pub mod elections;
pub mod polling;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use caudal_broker_base::by_partition::PartitionMap;
use caudal_broker_base::ids::{NodeId, PartitionId, ShardId};
use caudal_broker_config::sizing::Share;
use caudal_broker_log::{Committed, Fatal};
use caudal_broker_node::{Acks, Call, Effect, Input, Now, Published, Reply, Ticket};
use caudal_broker_shard::{DirectSyncDone, LogRead, RepairStep, Shard, ShardEffect, ShardInput};
use caudal_broker_state::{Catalog, TopicConfig};
use caudal_proto::peer::PartitionStatus;
use tokio::sync::mpsc;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Interval, MissedTickBehavior, interval};

use self::assignments::{Assignments, DiskJobs};
use self::elections::Elections;
use self::polling::Polling;
use crate::clock::Clock;
use crate::disk::catch_up::CatchUpReader;
use crate::disk::cleaner::Cleaner;
use crate::disk::threads::DiskQueues;
use crate::lifecycle::Lifecycle;
use crate::limits;
use crate::mail::handle::{ShardCall, Submission};
use crate::mail::mailbox::{DiskEvent, Mail, Mailbox};
use crate::mail::peer_event::{PeerEvent, Undelivered};
use crate::mail::sleepers;
use crate::mail::tickets::{ReplyTo, Tickets};
use crate::meters::ShardMeter;
use crate::net::peers::{Contact, Peers, Transport};
use crate::pacing::turn::after_ready_tasks;
use crate::remote::store::RemoteStore;
use crate::remote::uploads::Uploads;
use crate::views::Views;
use crate::views::partition_view::PartitionView;
use crate::views::problems::ProblemKind;

/// Everything that a loop works with.
pub struct Parts {
    pub shard: Shard,
    pub id: ShardId,
    pub inbox: mpsc::Receiver<ShardCall>,
    /// Completions of the disk thread.
    pub done: mpsc::Receiver<Committed>,
    /// The mailboxes of all shards, in order.
    pub mailboxes: Arc<[Mailbox]>,
    pub disk: DiskQueues,
    pub views: Arc<Views>,
    /// For reads that block.
    pub catch_up: Arc<CatchUpReader>,
    pub cleaner: Arc<Cleaner>,
    pub uploads: Arc<Uploads>,
    pub store: Arc<RemoteStore>,
    pub peers: Peers,
    /// Gets what the catalog says of other brokers.
    pub transport: Arc<Transport>,
    pub life: Arc<Lifecycle>,
    pub clock: Clock,
    pub meter: Arc<ShardMeter>,
    pub polling: Polling,
}

pub struct EventLoop {
    parts: Parts,
    tickets: Tickets,
    elections: Elections,
    ticks: u64,
    own: PartitionMap<Arc<PartitionView>>,
    outgoing: Vec<Vec<Mail>>,
    calls: Vec<ShardCall>,
    /// The replies of the current pass.
    replies: Vec<(Ticket, Reply)>,
    assignments: Assignments,
    /// The paced sync that runs, if there is one.
    paced_sync: JoinSet<Result<DirectSyncDone, Fatal>>,
    /// When the pass began, in microseconds.
    pass_micros: u64,
    ticked: bool,
    stopping: bool,
    /// During a shutdown: the tick from which messages from other replicas are ignored.
    disconnect_tick: Option<u64>,
}

impl EventLoop {
    /// A loop that has not started.
    pub fn new(parts: Parts) -> EventLoop {
        let outgoing = parts.mailboxes.iter().map(|_| Vec::new()).collect();
        EventLoop {
            elections: Elections::new(parts.id),
            ticks: 0,
            parts,
            tickets: Tickets::default(),
            own: PartitionMap::default(),
            outgoing,
            calls: Vec::new(),
            replies: Vec::new(),
            assignments: Assignments::default(),
            paced_sync: JoinSet::new(),
            pass_micros: 0,
            ticked: false,
            stopping: false,
            disconnect_tick: None,
        }
    }

    /// Runs until the shard has stopped in order, or the broker has failed.
    ///
    /// An unboxed future would be compiled in the caller's crate, which is optimised for size.
    pub fn run(mut self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(async move {
            if let Err(fatal) = self.serve().await {
                self.parts.life.fail(fatal);
            }
            self.parts.uploads.stop();
        })
    }

    async fn serve(&mut self) -> Result<(), Fatal> {
        sleepers::enter_shard(self.parts.id);
        let mut tick = interval(Duration::from_millis(limits::TICK_MS));
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.pass(None)?;
        self.send_disk_work(false);
        while !(self.stopping
            && self.parts.inbox.is_empty()
            && self.assignments.is_empty()
            && self.parts.shard.is_drained())
        {
            let done = self.gather(&mut tick).await?;
            let after_round = done.is_some();
            let speaks = self.pass(done)?;
            if speaks && !after_round {
                // Answers that need no sync, and entries for other brokers, are sent before the disk thread is woken: waking it
                // costs as much as all the rest of a small batch. After a round the disk is idle, so the next round goes first.
                // A gRPC response passes through two tasks.
                after_ready_tasks().await;
                after_ready_tasks().await;
            }
            self.send_disk_work(after_round);
            if self.has_more() {
                // The connections are tasks of this thread: other brokers hear from it between two passes over many partitions.
                yield_now().await;
            }
        }
        if let Some(last) = self.parts.shard.close()
            && self.parts.disk.send_round(self.parts.id, Some(last))
        {
            // The disk thread reports its own failure.
            let _ = self.parts.done.recv().await;
        }
        Ok(())
    }

    fn has_more(&self) -> bool {
        let jobs = DiskJobs { waiting: self.parts.shard.waiting_jobs(), moved: false };
        self.parts.shard.has_more() || self.assignments.are_due(jobs)
    }

    /// Waits until there is something to do, and takes the inputs that have arrived.
    async fn gather(&mut self, tick: &mut Interval) -> Result<Option<Committed>, Fatal> {
        let more = self.has_more();
        let Parts { inbox, done, mailboxes, id, shard, clock, polling, .. } = &mut self.parts;
        let mailbox = &mailboxes[id.0 as usize];
        let (mut finished, since) = (None, clock.micros());
        tokio::select! {
            biased;
            Some(result) = self.paced_sync.join_next() => {
                let result = result.map_err(|panic| Fatal::new("sync", "memory topics", panic.into()))?;
                shard.direct_sync_done(clock.now(), result?)?;
            }
            result = done.recv() => finished = result,
            _ = tick.tick() => self.ticked = true,
            // A closed inbox would be ready for ever.
            count = inbox.recv_many(&mut self.calls, 1), if !self.stopping || !inbox.is_empty() => {
                if count == 0 {
                    self.stopping = true;
                }
            }
            () = mailbox.posted() => {}
            () = std::future::ready(()), if more => {}
            never = polling.run(*clock, since) => match never {},
        }
        if finished.is_none() {
            finished = done.try_recv().ok();
        }
        let mut inputs: usize = self.calls.iter().map(ShardCall::inputs).sum();
        while inputs < limits::INPUTS_PER_PASS_MAX {
            let Ok(call) = inbox.try_recv() else { break };
            inputs += call.inputs();
            self.calls.push(call);
        }
        if !self.calls.is_empty() {
            polling.asked_after(clock.micros() - since);
        } else if self.ticked {
            polling.ticked();
        }
        Ok(finished)
    }

    /// Lets the state machine handle the inputs, and carries out its outputs except the round. Returns whether a connection has
    /// something to send.
    fn pass(&mut self, done: Option<Committed>) -> Result<bool, Fatal> {
        let now = self.parts.clock.now();
        self.pass_micros = self.parts.clock.micros();
        let mut moved = false;
        if let Some(done) = done {
            self.parts.shard.round_done(now, done)?;
        }
        for mail in self.parts.mailboxes[self.parts.id.0 as usize].take() {
            match mail {
                Mail::Message(message) => {
                    let is_here = |partition| self.parts.shard.node().has(partition);
                    if let Some(message) = self.assignments.keep(message, is_here) {
                        self.parts.shard.handle(now, ShardInput::Machine(Input::Shard(message)));
                    }
                }
                Mail::Input(input) => self.parts.shard.handle(now, *input),
                Mail::Disk(DiskEvent::Synced(done)) => self.parts.shard.direct_sync_done(now, done)?,
                Mail::Disk(DiskEvent::JobsDone(results)) => {
                    moved = true;
                    self.parts.shard.jobs_done(now, &results)?;
                }
                Mail::Wake(view) => view.wake(self.parts.id),
                Mail::WakeTasks(wakers) => wakers.into_iter().for_each(Waker::wake),
                Mail::Peer(event) => self.peer_event(now, event),
                Mail::Connection(task) => {
                    tokio::spawn(task.0);
                }
            }
        }
        for message in self.assignments.take(DiskJobs { waiting: self.parts.shard.waiting_jobs(), moved }) {
            self.parts.shard.handle(now, ShardInput::Machine(Input::Shard(message)));
        }
        if std::mem::take(&mut self.ticked) {
            if self.parts.shard.has_tiered_logs() {
                self.parts.shard.set_tier_conditions(self.parts.uploads.conditions());
            }
            self.parts.shard.handle(now, ShardInput::Machine(Input::Tick));
            self.parts.views.demotion.note_symptoms(self.parts.id, self.parts.shard.node().symptoms());
            self.ticks += 1;
            if self.ticks.is_multiple_of(limits::SECOND_TICKS) {
                self.elections.second();
            }
        }
        let mut calls = std::mem::take(&mut self.calls);
        calls.drain(..).for_each(|call| self.handle_call(now, call));
        self.calls = calls;
        self.parts.shard.flush(now, limits::TURNS_PER_PASS_MAX)?;
        let speaks = self.hand_out();
        // A partition that has just opened has its name from here on.
        let name = |id: PartitionId| self.own.get(&id).map(|view| view.place());
        self.elections.tell(self.parts.shard.take_elections(), now.mono_ms, name);
        self.count_waiting_batches();
        Ok(speaks)
    }

    /// Sends the next round, direct syncs and jobs to their threads, as far as they are due.
    fn send_disk_work(&mut self, after_round: bool) {
        let now = self.parts.clock.now();
        let Parts { shard, disk, id, .. } = &mut self.parts;
        let round = shard.take_round(now);
        // After a round, the disk thread waits briefly to hear whether another one follows.
        if (round.is_some() || after_round) && !disk.send_round(*id, round) {
            // The disk thread has failed and reported it; nothing can become durable any more.
            self.stopping = true;
        }
        disk.send_direct_syncs(*id, shard.take_direct_syncs());
        if let Some(jobs) = shard.take_jobs() {
            disk.send_jobs(*id, jobs);
        }
        if let Some(sync) = self.parts.shard.take_paced_sync(now) {
            self.paced_sync.spawn_blocking(|| sync.run());
        }
    }

    /// More can wait than the listeners admit only if producers disconnect before their outcomes.
    fn count_waiting_batches(&mut self) {
        let Parts { meter, shard, views, .. } = &mut self.parts;
        meter.waiting_batches.set(shard.waiting_bytes());
        let admitted = views.sizing.bytes(Share::WRITES) + views.sizing.bytes(Share::REQUESTS);
        shard.allow_waiting(meter.waiting_batches.bytes() < admitted);
    }

    fn handle_call(&mut self, now: Now, call: ShardCall) {
        match call {
            ShardCall::Machine(call, reply) => self.call(now, call, reply),
            ShardCall::Batches(batches, outcomes) => {
                for Submission { partition, batch, acks, number } in batches {
                    let reply = ReplyTo::Stream { to: Arc::clone(&outcomes), number };
                    self.call(now, Call::Produce { partition, batch, acks }, reply);
                }
            }
            ShardCall::Stop => {
                self.stopping = true;
                self.disconnect_tick = Some(self.ticks + limits::SHUTDOWN_REPLICATION_TICKS);
                self.parts.inbox.close();
                self.parts.shard.handle(now, ShardInput::Machine(Input::Stop));
            }
            ShardCall::Damaged(partition) => {
                self.parts.shard.handle(now, ShardInput::Repair(RepairStep::Found { partition }));
            }
            ShardCall::Release(release) => {
                self.parts.shard.handle(now, ShardInput::Machine(Input::Release(release)));
            }
            // The caller may have given up.
            ShardCall::Stats(to) => drop(to.send(self.parts.shard.node().stats())),
        }
    }

    fn call(&mut self, now: Now, call: Call, reply: ReplyTo) {
        let waits_for_commit = matches!(call, Call::Produce { acks: Acks::All, .. });
        let ticket = self.tickets.issue_at(reply, waits_for_commit.then_some(self.pass_micros));
        self.parts.shard.handle(now, ShardInput::Machine(Input::Call(ticket, call)));
    }

    /// Carries out the state machine's outputs. Returns whether a client was answered, or another broker gets a message.
    fn hand_out(&mut self) -> bool {
        while let Some(effect) = self.parts.shard.next_effect() {
            match effect {
                ShardEffect::Machine(Effect::Reply { ticket, reply }) => self.replies.push((ticket, reply)),
                ShardEffect::Machine(Effect::ToShard { shard, message }) => {
                    self.outgoing[shard.0 as usize].push(Mail::Message(message))
                }
                ShardEffect::Machine(Effect::Publish { partition, view }) => self.publish(partition, view),
                ShardEffect::Opened { partition, topic, config, reader } => {
                    let view = self.view(partition, topic, &config);
                    view.configure(config);
                    view.opened(reader);
                    self.parts.views.note_change();
                }
                ShardEffect::Configured { partition, config } => {
                    if let Some(view) = self.own.get(&partition) {
                        view.configure(config);
                    }
                }
                ShardEffect::Deleted { partition } => self.remove(partition),
                ShardEffect::Machine(Effect::Catalog(catalog)) => {
                    self.meet(&catalog);
                    self.parts.views.set_catalog(catalog);
                }
                ShardEffect::Machine(Effect::Registered(node)) => self.parts.views.set_node(node),
                ShardEffect::Read(read) => self.read(*read),
                ShardEffect::Tier(task) => self.parts.uploads.submit(*task),
                ShardEffect::Mended { partition } => {
                    if let Some(view) = self.own.get(&partition) {
                        view.repaired();
                    }
                }
                ShardEffect::Damage { partition, text } => {
                    self.note_problem(ProblemKind::Damaged, partition, text)
                }
                ShardEffect::Discarded { partition, bytes } => {
                    self.parts.views.discarded.set(partition, bytes)
                }
                ShardEffect::EarlierLoss { partition, text } => {
                    self.note_problem(ProblemKind::EarlierLoss, partition, text)
                }
                ShardEffect::CleanerStuck { partition, text } => {
                    self.note_problem(ProblemKind::CleanerStuck, partition, text)
                }
                ShardEffect::Adopt(task) => self.parts.store.request_adoption(task),
                ShardEffect::Clean(task) => self.parts.cleaner.submit(*task, self.parts.clock.now().mono_ms),
                ShardEffect::Machine(Effect::Send { to, class, message }) => {
                    self.parts.peers.send(to, class, *message)
                }
                ShardEffect::Machine(Effect::Heartbeats { to, heartbeats }) => {
                    self.parts.peers.heartbeats(to, heartbeats)
                }
                ShardEffect::Machine(Effect::Statuses(statuses)) => self.tell_statuses(statuses),
            }
        }
        let sent = self.parts.peers.flush();
        for (mailbox, mail) in self.parts.mailboxes.iter().zip(&mut self.outgoing) {
            mailbox.post(mail);
        }
        // Replies are sent last: a client that has its answer must find what was published with it.
        let answered = !self.replies.is_empty();
        for (ticket, reply) in self.replies.drain(..) {
            if let Some(since) = self.tickets.reply(ticket, reply) {
                self.parts.meter.commits.observe(self.pass_micros.saturating_sub(since));
            }
        }
        self.tickets.wake_producers(&self.parts.mailboxes);
        answered || sent
    }

    fn remove(&mut self, partition: PartitionId) {
        self.elections.forget(partition);
        for kind in [ProblemKind::Damaged, ProblemKind::EarlierLoss, ProblemKind::CleanerStuck] {
            self.note_problem(kind, partition, None);
        }
        if let Some(view) = self.own.remove(&partition) {
            view.close();
            self.parts.views.remove(partition);
            self.wake(&view);
        }
    }

    fn note_problem(&self, kind: ProblemKind, partition: PartitionId, text: Option<String>) {
        if let Some(view) = self.own.get(&partition) {
            self.parts.views.problems.note(kind, &view.place(), text);
        }
    }

    /// Gives the state machine what other brokers sent, and what could not be sent to them.
    fn peer_event(&mut self, now: Now, event: PeerEvent) {
        let is_disconnected = self.disconnect_tick.is_some_and(|tick| self.ticks >= tick);
        let shard = &mut self.parts.shard;
        match event {
            // A shutdown waits until the disk is idle, which a slow one never is while leaders keep sending entries. For Raft,
            // this is a network partition. Heartbeats are ignored too, so that a remaining leader steps down and fails its writes.
            PeerEvent::Messages { .. } | PeerEvent::Heartbeats { .. } if is_disconnected => {}
            PeerEvent::Messages { from, messages } => {
                for message in messages {
                    shard.handle(now, ShardInput::Machine(Input::Peer { from, message: Box::new(message) }));
                }
            }
            PeerEvent::Heartbeats { from, heartbeats } => {
                shard.handle(now, ShardInput::Machine(Input::Heartbeats { from, heartbeats }));
            }
            PeerEvent::Statuses { from, statuses } => {
                self.parts.views.note_statuses(&statuses);
                shard.handle(now, ShardInput::Machine(Input::Statuses { from, statuses }));
            }
            PeerEvent::Addresses(addresses) => self.parts.peers.set_addresses(&addresses),
            PeerEvent::Up(node) => {
                self.parts.views.note_peer(node, true, now.mono_ms);
                shard.handle(now, ShardInput::Machine(Input::PeerUp(node)));
            }
            PeerEvent::Down(node) => {
                self.parts.views.note_peer(node, false, now.mono_ms);
                shard.handle(now, ShardInput::Machine(Input::PeerDown(node)));
            }
            PeerEvent::Dropped { messages, .. } => {
                for Undelivered { partition, replica } in messages {
                    shard.handle(now, ShardInput::Machine(Input::Dropped { partition, replica }));
                }
            }
        }
    }

    /// Sends the statuses of the partitions that this shard leads to the other brokers, and to the first shard of this one.
    fn tell_statuses(&mut self, statuses: Vec<PartitionStatus>) {
        if let Some(from) = self.parts.views.node() {
            let told = PeerEvent::Statuses { from, statuses: statuses.clone() };
            self.outgoing[0].push(Mail::Peer(told));
        }
        self.parts.peers.statuses(statuses);
    }

    /// Works on a log's files on another thread; the result comes back through the mailbox.
    fn read(&self, read: LogRead) {
        let Parts { catch_up, mailboxes, id, .. } = &self.parts;
        let (catch_up, mailboxes, id) = (Arc::clone(catch_up), Arc::clone(mailboxes), *id);
        let views = Arc::clone(&self.parts.views);
        tokio::spawn(async move {
            // There is no result only if the readers have ended, and the broker with them.
            if let Ok(input) = catch_up.run(read, &views).await {
                mailboxes[id.0 as usize].post(&mut vec![Mail::Input(Box::new(input))]);
            }
        });
    }

    /// Updates the members of the cluster for the connections to other brokers.
    fn meet(&self, catalog: &Catalog) {
        let members = catalog.members().filter(|member| !member.peer_address.is_empty());
        let nodes: BTreeMap<NodeId, Contact> = members
            .map(|member| {
                (member.id, Contact { uuid: Some(member.uuid), address: member.peer_address.clone() })
            })
            .collect();
        // A catalog that is still loading knows less than the folder does.
        if !nodes.is_empty() {
            self.parts.transport.set_nodes(nodes, catalog.next_node(), catalog.level_in_use());
        }
    }

    /// The view of a partition of this shard; it is published from here on.
    fn view(
        &mut self,
        partition: PartitionId,
        topic: Arc<str>,
        config: &Arc<TopicConfig>,
    ) -> Arc<PartitionView> {
        let (id, views) = (self.parts.id, &self.parts.views);
        let view = self.own.get_or_insert_with(partition, || {
            let traffic = views.traffic(partition.topic);
            let config = Arc::clone(config);
            let view = Arc::new(PartitionView::new(partition, topic, config, traffic, (id, views.shards)));
            views.insert(&view);
            view
        });
        Arc::clone(view)
    }

    fn publish(&mut self, partition: PartitionId, published: Published) {
        let view = match self.own.get(&partition) {
            Some(view) => Arc::clone(view),
            // The log could not be opened: there is nothing to read, and its view says why.
            None => match self.parts.views.topic_by_id(partition.topic) {
                Some(topic) => self.view(partition, Arc::clone(&topic.name), &topic.config),
                None => return,
            },
        };
        if view.publish(published) {
            self.parts.views.note_change();
        }
        self.wake(&view);
    }

    /// Wakes waiting requests: on this shard at once, on others through their mailboxes.
    fn wake(&mut self, view: &Arc<PartitionView>) {
        for shard in view.watching() {
            if shard == self.parts.id {
                view.wake(shard);
            } else {
                self.outgoing[shard.0 as usize].push(Mail::Wake(Arc::clone(view)));
            }
        }
    }
}
