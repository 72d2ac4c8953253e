//! The workers that run the jobs of tiered partitions, in the order of their arrival.
//!
//! A worker exists only while there are jobs. Shutdown does not wait for it: a job may stop or continue at any point.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use caudal_broker_node::{TierConditions, TierDone, TierFailure, TierWork, shard_of};
use caudal_broker_shard::TierTask;
use caudal_broker_shard::uploads::Stage;
use parking_lot::Mutex;

use crate::host::background::lower_priority;
use crate::mail::mailbox::{Mail, Mailbox};
use crate::meters::Meters;
use crate::pacing::disk_budget::Class;
use crate::remote::store::RemoteStore;
use crate::views::Views;
use crate::views::problems::ProblemKind;

/// The waiting jobs, and what their workers need.
pub struct Uploads {
    views: Arc<Views>,
    store: Arc<RemoteStore>,
    meters: Arc<Meters>,
    mailboxes: Arc<[Mailbox]>,
    queue: Mutex<Queue>,
    is_stopped: AtomicBool,
}

#[derive(Default)]
struct Queue {
    /// At most one for each partition.
    tasks: VecDeque<TierTask>,
    workers: usize,
}

impl Uploads {
    pub fn new(
        views: Arc<Views>,
        store: Arc<RemoteStore>,
        meters: Arc<Meters>,
        mailboxes: Arc<[Mailbox]>,
    ) -> Uploads {
        Uploads {
            views,
            store,
            meters,
            mailboxes,
            queue: Mutex::default(),
            is_stopped: AtomicBool::new(false),
        }
    }

    pub(crate) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    /// After `None`, the worker must exit.
    fn next(&self) -> Option<TierTask> {
        let mut queue = self.queue.lock();
        let task = queue.tasks.pop_front();
        queue.workers -= usize::from(task.is_none());
        task
    }

    pub(crate) fn conditions(&self) -> TierConditions {
        let has = |kind| self.views.problems.text_of(kind).is_some();
        TierConditions {
            upload_interval_ms: self.store.upload_interval.as_millis() as u64,
            is_store_verified: self.views.owns_store(),
            is_disk_nearly_full: has(ProblemKind::DiskNearlyFull) || has(ProblemKind::DiskFull),
            checks_before_delete: self.store.checks_before_delete,
        }
    }

    /// Queues a job. Its result is posted to its shard.
    pub(crate) fn submit(self: &Arc<Self>, task: TierTask) {
        let mut queue = self.queue.lock();
        if queue.workers < self.views.sizing.upload_workers() {
            let worker = Arc::clone(self);
            if let Err(error) =
                std::thread::Builder::new().name("upload".to_owned()).spawn(move || worker.serve())
            {
                return self.fail(&task, format!("cannot start a thread for uploads: {error}").into());
            }
            queue.workers += 1;
        }
        queue.tasks.push_back(task);
    }

    fn serve(&self) {
        lower_priority();
        while let Some(mut task) = self.next() {
            // Only uploaded segments can be deleted.
            let class = if self.conditions().is_disk_nearly_full { Class::Urgent } else { Class::Upload };
            task.reader = task.reader.with_loader(self.meters.disk_budget.loader(class));
            let result = catch_unwind(AssertUnwindSafe(|| self.run(&task)));
            match result
                .unwrap_or_else(|_| Err("an internal error occurred; see the broker's log".to_owned().into()))
            {
                Ok(None) => self.post(&task, Err("the job was cancelled".to_owned().into())),
                Ok(Some(done)) => self.post(&task, Ok(done)),
                Err(why) => self.fail(&task, why),
            }
        }
    }

    /// `None` if the broker is shutting down, may share the store with a clone, or no longer leads a partition that needs that.
    fn run(&self, task: &TierTask) -> Result<Option<TierDone>, TierFailure> {
        let views = &self.views;
        let uploads = &self.meters.uploads;
        let is_check = matches!(task.job.work, TierWork::Check { .. });
        let is_wanted = || {
            let view = views.partition(task.partition);
            view.is_some_and(|view| is_check || view.state().epoch <= task.job.leadership.1)
        };
        let mut stage = Stage::Begin { random: getrandom::u64().map_err(|error| error.to_string())? };
        while is_wanted() && !self.is_stopped.load(Ordering::Relaxed) {
            views.check_store()?;
            if !views.owns_store() {
                break;
            }
            let put_bytes = if let Stage::Put(object) = &stage { object.bytes.len() as u64 } else { 0 };
            match task.step(stage, &self.store.location()?) {
                ControlFlow::Continue(next) => stage = next,
                ControlFlow::Break(result) => return result.map(Some),
            }
            if let Stage::Confirm(_) = stage {
                uploads.bytes.fetch_add(put_bytes, Ordering::Relaxed);
                uploads.objects.fetch_add(1, Ordering::Relaxed);
                // The periodic check may be seconds old, and the directory may have been unmounted since.
                self.store.probe()?;
            }
        }
        Ok(None)
    }

    fn fail(&self, task: &TierTask, why: TierFailure) {
        self.meters.uploads.failures.fetch_add(1, Ordering::Relaxed);
        self.post(task, Err(why));
    }

    fn post(&self, task: &TierTask, result: Result<TierDone, TierFailure>) {
        let shard = shard_of(task.partition, self.views.shards);
        self.mailboxes[shard.0 as usize].post(&mut vec![Mail::Input(Box::new(task.done(result)))]);
    }
}
