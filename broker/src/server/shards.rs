//! Starts and joins the broker's threads: one for each shard, the disk thread, the cleaner and the watchdog.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use caudal_broker_inventory::Upkeep;
use tokio::sync::mpsc;
use uuid::Uuid;

use super::listeners::Listeners;
use super::{Broker, ServeError, watchdog_thread};
use crate::api::{self, RequestContext};
use crate::ids::ShardId;
use crate::limits::{self, GROUP_PARTITIONS, RESTING_FROM_REPLICAS, SNAPSHOT_ENTRIES};
use crate::log::{Disk, MemoryFolder, MetaLog, WrittenEnds};
use crate::monitoring::{Monitor, RunningBroker};
use crate::node::Options;
use crate::runtime::disk::cleaner::CleanerThread;
use crate::runtime::disk::threads;
use crate::runtime::event_loop::polling::Polling;
use crate::runtime::event_loop::{EventLoop, Parts};
use crate::runtime::health::clock_watch;
use crate::runtime::lifecycle::{Lifecycle, Phase};
use crate::runtime::mail::handle::{Handle, ShardCall};
use crate::runtime::net::peers::{PeerThread, Peers};
use crate::runtime::remote::uploads::Uploads;
use crate::shard::control_rebuild::Logs;
use crate::shard::start::newest_dates;
use crate::shard::{Shard, ShardOptions};

/// The running threads.
pub(super) struct Shards {
    threads: Vec<JoinHandle<()>>,
    /// The disk thread runs as long as this or a copy of it exists.
    disk: threads::DiskQueues,
    /// It ends last: accepted batches are answered only when other brokers have them.
    peers: PeerThread,
    cleaner: CleanerThread,
    /// For the thread that started them to run.
    pub(super) upkeep: Upkeep,
    life: Arc<Lifecycle>,
}

/// What the thread of one shard needs.
struct ShardThread {
    id: ShardId,
    machine: EventLoop,
    listeners: Listeners,

    own: mpsc::Sender<ShardCall>,
    context: RequestContext,
    life: Arc<Lifecycle>,
}

impl Shards {
    /// Starts the disk thread and the shards.
    ///
    /// # Errors
    /// The system cannot start a thread or its runtime.
    pub(super) fn start(
        broker: &Broker,
        mut meta: MetaLog,
        mut recovered: Vec<Logs>,
        (listeners, peers): (Vec<Listeners>, PeerThread),

        state: &Monitor,
    ) -> Result<Shards, ServeError> {
        // Before anything is decided by the time.
        clock_watch::begin(broker.clock, &newest_dates(&recovered));
        let count = listeners.len();
        let (inboxes, calls): (Vec<_>, Vec<_>) =
            (0..count).map(|_| mpsc::channel(limits::SHARD_INBOX_MAX)).unzip();
        // Each shard has at most one round at the disk.
        let (done, completions): (Vec<_>, Vec<_>) = (0..count).map(|_| mpsc::channel(1)).unzip();
        let written = written_ends(&mut meta, &mut recovered)?;
        let (root, deleted) = (broker.folder.root().to_owned(), meta.deleted());
        let first_control = meta.first_control();
        let (disk, life) = (broker.disk(meta), Arc::clone(&broker.life));
        let rate = (broker.clock, broker.config.compaction_bytes_per_second);
        let cleaner = CleanerThread::start(
            broker.views.sizing,
            &broker.meters,
            Arc::clone(&broker.mailboxes),
            &life,
            rate,
        )
        .map_err(ServeError::Thread)?;
        let (disk, thread) = threads::start(
            (disk, broker.journal.clone()),
            (done, Arc::clone(&broker.mailboxes)),
            Arc::clone(&life),
            (Arc::clone(&broker.meters), broker.clock),
        )
        .map_err(ServeError::Thread)?;
        let uploads = broker.uploads();
        let handle = Handle::new(inboxes.clone());
        let upkeep = broker.upkeep(handle.clone());
        let mut shards = Shards { upkeep, threads: vec![thread], disk, peers, cleaner, life };
        let contexts = broker.contexts(handle.clone());
        broker.cluster_questions.runs(handle.clone(), Arc::clone(&broker.views), contexts[0].clone());
        state.set_running(broker.running(handle, &contexts[0]));
        let parts = (0..).zip(recovered).zip(listeners).zip(calls.into_iter().zip(completions)).zip(inboxes);
        for (((((number, recovered), listeners), (inbox, done)), own), written_ends) in parts.zip(written) {
            let id = ShardId(number);
            let node = options(broker, id, count);
            let meter = Arc::clone(&broker.meters.shards[number as usize]);
            let (fs, root, deleted) = (Arc::clone(&broker.fs), root.clone(), deleted.clone());
            let machine = EventLoop::new(Parts {
                shard: Shard::new(ShardOptions {
                    node,
                    fs,
                    root,
                    recovered,
                    deleted,
                    first_control,
                    written_ends,
                }),
                id,
                inbox,
                done,
                mailboxes: Arc::clone(&broker.mailboxes),
                disk: shards.disk.clone(),
                views: Arc::clone(&broker.views),
                catch_up: Arc::clone(&broker.catch_up),
                cleaner: shards.cleaner.queue(),
                uploads: Arc::clone(&uploads),
                store: Arc::clone(&broker.store),
                peers: Peers::new(id, Arc::clone(&broker.transport)),
                transport: Arc::clone(&broker.transport),
                life: Arc::clone(&broker.life),
                clock: broker.clock,
                meter,
                polling: Polling::new(broker.config.poll_us),
            });
            let (context, life) = (contexts[number as usize].clone(), Arc::clone(&broker.life));
            let thread = ShardThread { id, machine, listeners, own, context, life };
            shards = shards.with(thread.start())?;
        }
        shards.with(watchdog_thread::start(broker))
    }

    /// Adds a thread. If it has failed to start, the others are stopped.
    fn with(mut self, started: io::Result<JoinHandle<()>>) -> Result<Shards, ServeError> {
        match started {
            Ok(thread) => self.threads.push(thread),
            Err(error) => {
                self.life.stop();
                self.join();
                return Err(ServeError::Thread(error));
            }
        }
        Ok(self)
    }

    /// Waits until all threads have ended.
    pub(super) fn join(self) {
        drop((self.cleaner, self.disk));
        for thread in self.threads {
            if thread.join().is_err() {
                self.life.panicked("a thread");
            }
        }
        if self.peers.stop().is_err() {
            self.life.panicked("the peer connection thread");
        }
    }
}

/// Marks the logs that may have lost unsynced entries, before any of them takes part.
fn written_ends(meta: &mut MetaLog, logs: &mut [Logs]) -> Result<Vec<WrittenEnds>, ServeError> {
    let new_id = || Uuid::new_v4().as_u64_pair().1;
    WrittenEnds::start(&MemoryFolder::of_system(), meta, logs, new_id).map_err(ServeError::Disk)
}

fn options(broker: &Broker, shard: ShardId, shards: usize) -> Options {
    // Each half of a UUID has a few fixed bits, at different positions.
    let (high, low) = Uuid::new_v4().as_u64_pair();
    Options {
        shard,
        shards: u32::try_from(shards).unwrap_or(u32::MAX),
        seed: Uuid::new_v4().as_u64_pair().0,
        run_id: high ^ low,
        identity: broker.identity.clone(),
        defaults: broker.config.topic.clone().with_private_store(!broker.store.is_configured()),
        budgets: broker.config.budgets,
        memory: broker.views.sizing.shard_memory(),
        snapshot_entries: SNAPSHOT_ENTRIES,
        resting_from: RESTING_FROM_REPLICAS,
        group_partitions: GROUP_PARTITIONS,
        replica_limit: broker.replica_limit.clone(),
        follower_fetching: broker.config.kafka_follower_fetching,
    }
}

impl Broker {
    fn disk(&self, meta: MetaLog) -> Disk {
        let mut disk = Disk::new(Arc::clone(&self.fs), self.folder.root().to_owned(), meta);
        disk.set_lock_file(self.folder.lock_file().clone());
        disk
    }

    fn uploads(&self) -> Arc<Uploads> {
        Arc::new(Uploads::new(
            Arc::clone(&self.views),
            Arc::clone(&self.store),
            Arc::clone(&self.meters),
            Arc::clone(&self.mailboxes),
        ))
    }

    fn upkeep(&self, handle: Handle) -> Upkeep {
        let (views, mailboxes) = (Arc::clone(&self.views), Arc::clone(&self.mailboxes));
        let (cluster_id, directory) = (self.about.cluster.clone(), Arc::clone(&self.about.directory));
        let store = Arc::clone(&self.store);
        Upkeep { views, store, handle, mailboxes, clock: self.clock, cluster_id, directory }
    }

    fn contexts(&self, handle: Handle) -> Vec<RequestContext> {
        let contexts = api::server::contexts(api::server::Parts {
            about: Arc::clone(&self.about),
            handle,
            views: Arc::clone(&self.views),
            readers: self.readers.clone(),
            store: Arc::clone(&self.store),
            clock: self.clock,
            life: Arc::clone(&self.life),
            meters: Arc::clone(&self.meters),
            oidc: self.oidc.as_ref().map(|keys| Arc::clone(&keys.provider)),
            webhooks: Arc::clone(&self.webhooks),
            connections: self.connections,
        });
        caudal_broker_api_consume::install(&contexts[0]);
        caudal_broker_api_queues::server::install(&contexts[0]);
        contexts
    }

    /// The broker as the HTTP pages see it; `handle` calls its shards.
    fn running(&self, handle: Handle, context: &RequestContext) -> RunningBroker {
        RunningBroker {
            context: context.clone(),
            cluster: self.about.cluster.clone(),
            root: self.folder.root().to_owned(),
            views: Arc::clone(&self.views),
            handle,
            transport: Arc::clone(&self.transport),
            mailboxes: Arc::clone(&self.mailboxes),
            readers: self.readers.clone(),
        }
    }
}

impl ShardThread {
    fn start(self) -> io::Result<JoinHandle<()>> {
        let runtime = crate::runtime::host::executor::build()?;
        let name = format!("shard-{}", self.id);
        std::thread::Builder::new().name(name).spawn(move || runtime.block_on(self.run()))
    }

    /// Serves until the broker stops and the shard's work is done. After a failure it ends at once.
    async fn run(self) {
        let life = Arc::clone(&self.life);
        let meter = Arc::clone(self.context.meter());
        tokio::select! {
            () = life.reached(Phase::Failed) => {}
            () = meter.progress.heartbeat() => {}
            () = self.serve() => {}
        }
    }

    async fn serve(self) {
        let needed = self.life.needs(format!("shard {}", self.id));
        let machine = tokio::spawn(async move {
            let _needed = needed;
            self.machine.run().await;
        });
        let auditing =
            (self.id == ShardId(0)).then(|| tokio::spawn(api::server::audit(self.context.clone())));
        if !self.listeners.serve(self.context, &self.life).await {
            return;
        }
        if let Some(auditing) = auditing
            && auditing.await.is_err()
        {
            tracing::error!("the audit log writer panicked; this is a bug");
        }
        // The shard's thread receives until this is handled, so its channel is open.
        let _ = self.own.send(ShardCall::Stop).await;
        // A panic has stopped the broker already.
        let _ = machine.await;
    }
}
