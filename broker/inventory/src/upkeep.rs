//! Background work on the store. Every broker checks it and runs its adoptions; the controller writes the files of the cluster
//! and its topics, and removes deleted topics. Nothing happens until a topic is tiered.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::TopicId;
use caudal_broker_log::Epoch;
use caudal_broker_runtime::clock::Clock;
use caudal_broker_runtime::mail::handle::Handle;
use caudal_broker_runtime::mail::mailbox::{Mail, Mailbox};
use caudal_broker_runtime::net::peers::Directory;
use caudal_broker_runtime::remote::store::RemoteStore;
use caudal_broker_runtime::views::Views;
use caudal_broker_shard::{Adoption, ShardInput};
use caudal_broker_state::{RemoteChange, RemoteRequest, Request};
use caudal_broker_tiered::Objects;
use caudal_store::Location;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::files::{ClusterFile, SchemaSummary, TopicDirectory, TopicFile, refresh_interval_ms};
use crate::limits::{CHECK_MS, FIRST_CHECK_WAIT, LATE_UPLOADS_MS, POLL, REQUESTS_MAX, RETRY, SWEEP_MS};
use crate::{blocking, deletion, parallel};

#[derive(Clone)]
pub struct Upkeep {
    pub views: Arc<Views>,
    pub store: Arc<RemoteStore>,
    pub handle: Handle,
    pub mailboxes: Arc<[Mailbox]>,
    pub clock: Clock,
    pub cluster_id: String,
    pub directory: Arc<Directory>,
}

/// What this controller has written. Times are monotonic.
#[derive(Default)]
struct Written {
    /// Kept across attempts, so that each does not leave a file.
    proposed_id: Option<Uuid>,
    refresh_at_ms: u64,
    schemas: Option<SchemaSummary>,
    revision: u64,
    topics: BTreeMap<TopicId, TopicFile>,
}

/// What this controller has deleted.
#[derive(Default)]
struct Deleted {
    repeat_at_ms: BTreeMap<TopicId, u64>,
    sweep_at_ms: u64,
}

impl Upkeep {
    /// Never returns. Its thread does not block.
    pub async fn run(self) {
        let mut changes = self.views.changes();
        while !self.views.catalog().uses_store() && changes.changed().await.is_ok() {
            sleep(POLL).await;
        }
        tokio::join!(self.check(), self.adopt(), self.write_files(), self.delete_topics());
    }

    async fn check(&self) {
        let mut due_ms = 0;
        loop {
            let is_due = self.clock.now().mono_ms >= due_ms || !self.views.owns_store();
            if is_due && self.views.catalog().store_id().is_some() {
                let upkeep = self.clone();
                if blocking(move || upkeep.probe()).await.flatten().is_err() || !self.views.owns_store() {
                    sleep(RETRY).await;
                }
                due_ms = self.clock.now().mono_ms + CHECK_MS;
            }
            sleep(POLL).await;
        }
    }

    fn probe(&self) -> Result<(), String> {
        self.store.probe_writer(self.clock, |file| ClusterFile::foreign_write(file, &self.directory))
    }

    async fn adopt(&self) {
        loop {
            sleep(POLL).await;
            let (tasks, mut running) = (self.store.take_adoptions(), JoinSet::new());
            let first_check = async {
                while !tasks.is_empty()
                    && self.views.check_store().is_err()
                    && self.views.store_problem().is_none()
                {
                    sleep(POLL).await;
                }
            };
            let _ = timeout(FIRST_CHECK_WAIT, first_check).await;
            for task in tasks {
                if running.len() >= REQUESTS_MAX {
                    running.join_next().await;
                }
                running.spawn(self.clone().adopt_one(task));
            }
            running.join_all().await;
        }
    }

    async fn adopt_one(self, task: Adoption) {
        let adopt = move |root: &Location| {
            Objects::new(root, task.partition).adopt(task.epoch).map_err(|error| error.to_string())
        };
        let input = ShardInput::Adopted(task, self.in_store(adopt).await);
        self.mailboxes[self.handle.shard_of(task.partition).0 as usize]
            .post(&mut vec![Mail::Input(Box::new(input))]);
    }

    async fn write_files(&self) {
        let mut written = Written::default();
        loop {
            let result = match self.views.catalog().store_id() {
                _ if !self.is_controller() => {
                    written = Written::default();
                    Ok(())
                }
                None => self.create_store_id(*written.proposed_id.get_or_insert_with(Uuid::new_v4)).await,
                Some(_) if !self.views.owns_store() => Ok(()),
                Some(id) => self.update_files(id, &mut written).await,
            };
            self.report("files", result).await;
        }
    }

    /// The file comes first: once the catalog has the id, a store without it is the wrong one.
    async fn create_store_id(&self, id: Uuid) -> Result<(), String> {
        let store = Arc::clone(&self.store);
        let file = self.cluster_file(SchemaSummary::of(&self.views.catalog()));
        blocking(move || file.write(&store.location()?, id)).await??;
        self.propose(RemoteChange::SetStore(id)).await;
        Ok(())
    }

    async fn update_files(&self, store_id: Uuid, written: &mut Written) -> Result<(), String> {
        let (catalog, now) = (self.views.catalog(), self.clock.now());
        // The floor of a takeover must be in the store before the topic's file names this cluster.
        let schemas = SchemaSummary::of(&catalog);
        if now.mono_ms >= written.refresh_at_ms || written.schemas != Some(schemas) {
            let file = self.cluster_file(schemas);
            self.in_own_store(move |root| file.write(root, store_id)).await?;
            written.refresh_at_ms = now.mono_ms + self.refresh_interval_ms();
            written.schemas = Some(schemas);
        }
        if written.revision == catalog.revision() {
            return Ok(());
        }
        let (mut current, mut changed) = (BTreeMap::new(), Vec::new());
        for (topic, epoch) in catalog.topics().filter_map(|topic| Some((topic, topic.remote?))) {
            let file = TopicFile::new(topic, store_id);
            if written.topics.get(&topic.id) != Some(&file) {
                let mut dated = file.clone();
                dated.updated_ms = Some(now.wall_ms);
                changed.push((topic.id, Epoch { revision: catalog.revision(), ..epoch }, dated));
                // After a failure, the store may have either version.
                written.topics.remove(&topic.id);
            }
            current.insert(topic.id, file);
        }
        if !changed.is_empty() {
            self.in_own_store(move |root| {
                parallel::map(&changed, |(id, version, file)| {
                    TopicDirectory::list(root, *id)?.replace(*version, file)
                })
            })
            .await?;
        }
        (written.revision, written.topics) = (catalog.revision(), current);
        Ok(())
    }

    async fn delete_topics(&self) {
        let mut deleted = Deleted::default();
        loop {
            let is_active = self.is_controller() && self.views.owns_store();
            let result = if is_active { self.continue_deletions(&mut deleted).await } else { Ok(()) };
            self.report("deletions", result).await;
        }
    }

    async fn continue_deletions(&self, deleted: &mut Deleted) -> Result<(), String> {
        let (catalog, now_ms, mut result) = (self.views.catalog(), self.clock.now().mono_ms, Ok(()));
        deleted.repeat_at_ms.retain(|id, _| catalog.remote_deletions().contains_key(id));
        for (&id, &pending) in catalog.remote_deletions() {
            if deleted.repeat_at_ms.get(&id).is_some_and(|at_ms| now_ms < *at_ms) {
                continue;
            }
            if let Err(why) = self.in_own_store(move |root| deletion::delete(root, id, pending)).await {
                result = Err(format!("cannot remove a deleted topic: {why}"));
            } else if deleted.repeat_at_ms.insert(id, self.clock.now().mono_ms + LATE_UPLOADS_MS).is_some() {
                self.propose(RemoteChange::FinishDeletion(id)).await;
            }
        }
        if result.is_ok() && now_ms >= deleted.sweep_at_ms {
            self.in_own_store(move |root| deletion::sweep(root, &catalog)).await?;
            deleted.sweep_at_ms = now_ms + SWEEP_MS;
        }
        result
    }

    /// For work that deletes or replaces files. The check that precedes it may find another writer.
    async fn in_own_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Location) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let views = Arc::clone(&self.views);
        self.in_store(move |root| match views.owns_store() {
            true => work(root),
            false => Err("another copy of this cluster may be using the remote store".to_owned()),
        })
        .await
    }

    /// Checks the store before and after `work`, because a directory that is not mounted looks like an empty store.
    async fn in_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Location) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        self.views.check_store()?;
        let upkeep = self.clone();
        let checked = move || {
            upkeep.probe()?;
            let result = work(&upkeep.store.location()?)?;
            upkeep.probe().map(|()| result)
        };
        blocking(checked).await?
    }

    /// A change that fails is proposed again later, by whichever broker is the controller then.
    async fn propose(&self, request: RemoteRequest) {
        let _ = self.handle.control(Request::Remote(request)).await;
    }

    /// Publishes the outcome of a task's step, and waits for its next one.
    async fn report(&self, task: &'static str, result: Result<(), String>) {
        let pause = if result.is_ok() { POLL } else { RETRY };
        self.views.note_store_task(task, result.err());
        sleep(pause).await;
    }

    fn is_controller(&self) -> bool {
        self.views.leads_control() && self.views.catalog().uses_store()
    }

    fn cluster_file(&self, schemas: SchemaSummary) -> ClusterFile {
        ClusterFile {
            cluster_id: self.cluster_id.clone(),
            refreshed_ms: self.clock.wall_ms(),
            writer: Some(self.directory.me().boot.to_string()),
            refresh_interval_ms: Some(self.refresh_interval_ms()),
            schemas: Some(schemas),
        }
    }

    fn refresh_interval_ms(&self) -> u64 {
        refresh_interval_ms(self.store.upload_interval.as_millis() as u64)
    }
}
