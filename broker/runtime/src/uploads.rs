//! The workers that run the jobs of tiered partitions, in the order of their arrival.
//!
//! A worker exists only while there are jobs. Shutdown does not wait for it: a job may stop or continue at any point.

mod task;

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use caudal_broker_node::{TierConditions, TierDone, TierFailure, TierWork, shard_of};
use parking_lot::Mutex;

pub use self::task::Stage;
use crate::background::lower_priority;
use crate::disk_budget::Class;
use crate::mailbox::{Mail, Mailbox};
use crate::problems::ProblemKind;
use crate::shard::TierTask;
use crate::views::Views;

/// The waiting jobs, and counters since the broker started.
#[derive(Default)]
pub struct Uploads {
    queue: Mutex<Queue>,
    is_stopped: AtomicBool,
    bytes: AtomicU64,
    objects: AtomicU64,
    failures: AtomicU64,
}

#[derive(Default)]
struct Queue {
    /// At most one for each partition.
    tasks: VecDeque<TierTask>,
    workers: usize,
}

impl Uploads {
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub fn objects(&self) -> u64 {
        self.objects.load(Ordering::Relaxed)
    }

    /// Failed jobs of any kind.
    pub fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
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
}

pub(crate) fn conditions(views: &Views) -> TierConditions {
    let has = |kind| views.problems.text_of(kind).is_some();
    TierConditions {
        upload_interval_ms: views.remote.upload_interval.as_millis() as u64,
        is_store_verified: views.owns_store(),
        is_disk_nearly_full: has(ProblemKind::DiskNearlyFull) || has(ProblemKind::DiskFull),
        checks_before_delete: views.remote.checks_before_delete,
    }
}

/// Queues a job. Its result is posted to its shard.
pub(crate) fn submit(task: TierTask, views: &Arc<Views>, mailboxes: &Arc<[Mailbox]>) {
    let mut queue = views.uploads.queue.lock();
    if queue.workers < views.sizing.upload_workers() {
        let worker = Worker { views: Arc::clone(views), mailboxes: Arc::clone(mailboxes) };
        let spawned = worker.clone();
        if let Err(error) =
            std::thread::Builder::new().name("upload".to_owned()).spawn(move || spawned.serve())
        {
            return worker.fail(&task, format!("cannot start a thread for uploads: {error}").into());
        }
        queue.workers += 1;
    }
    queue.tasks.push_back(task);
}

#[derive(Clone)]
struct Worker {
    views: Arc<Views>,
    mailboxes: Arc<[Mailbox]>,
}

impl Worker {
    fn serve(&self) {
        lower_priority();
        while let Some(mut task) = self.views.uploads.next() {
            // Only uploaded segments can be deleted.
            let class =
                if conditions(&self.views).is_disk_nearly_full { Class::Urgent } else { Class::Upload };
            task.reader = task.reader.with_loader(self.views.disk_budget.loader(class));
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
        let (views, uploads) = (&self.views, &self.views.uploads);
        let is_check = matches!(task.job.work, TierWork::Check { .. });
        let is_wanted = || {
            let view = views.partition(task.partition);
            view.is_some_and(|view| is_check || view.state().epoch <= task.job.leadership.1)
        };
        let mut stage = Stage::Begin { random: getrandom::u64().map_err(|error| error.to_string())? };
        while is_wanted() && !uploads.is_stopped.load(Ordering::Relaxed) {
            views.check_store()?;
            if !views.owns_store() {
                break;
            }
            let put_bytes = if let Stage::Put(object) = &stage { object.bytes.len() as u64 } else { 0 };
            match task.step(stage, &views.remote.location()?) {
                ControlFlow::Continue(next) => stage = next,
                ControlFlow::Break(result) => return result.map(Some),
            }
            if let Stage::Confirm(_) = stage {
                uploads.bytes.fetch_add(put_bytes, Ordering::Relaxed);
                uploads.objects.fetch_add(1, Ordering::Relaxed);
                // The periodic check may be seconds old, and the directory may have been unmounted since.
                views.probe_store()?;
            }
        }
        Ok(None)
    }

    fn fail(&self, task: &TierTask, why: TierFailure) {
        self.views.uploads.failures.fetch_add(1, Ordering::Relaxed);
        self.post(task, Err(why));
    }

    fn post(&self, task: &TierTask, result: Result<TierDone, TierFailure>) {
        let shard = shard_of(task.partition, self.views.shards);
        self.mailboxes[shard.0 as usize].post(&mut vec![Mail::Input(Box::new(task.done(result)))]);
    }
}
