//! The thread that creates and removes files, while the disk thread goes on with its rounds.

use std::io;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use caudal_broker_base::ids::ShardId;
use caudal_broker_log::{Disk, Fatal, Job, JobRunner};

use super::Context;
use crate::disk::removals::Remover;
use crate::limits::REMOVAL_STEP_BYTES;
use crate::mail::mailbox::DiskEvent;

type ShardJobs = (ShardId, Vec<Job>);

/// Starts it, and the thread that frees the space of removed files. Both exit when the sender is dropped.
pub(super) fn start(disk: &Disk, context: Context) -> io::Result<(SyncSender<ShardJobs>, JoinHandle<()>)> {
    let (jobs, waiting) = sync_channel(context.mailboxes.len());
    let remover = Remover::start(disk.removals(REMOVAL_STEP_BYTES), &context.life, context.clock)?;
    let runner = disk.job_runner();
    let needed = context.life.needs("the job thread");
    let thread = std::thread::Builder::new().name("jobs".to_owned()).spawn(move || {
        let _needed = needed;
        if let Err(fatal) = serve(&runner, &waiting, &remover, &context) {
            context.life.fail(fatal);
        }
        remover.stop();
    })?;
    Ok((jobs, thread))
}

fn serve(
    runner: &JobRunner,
    waiting: &Receiver<ShardJobs>,
    remover: &Remover,
    context: &Context,
) -> Result<(), Fatal> {
    for (shard, jobs) in waiting {
        let begun = context.clock.micros();
        let results = context.meters.job_progress.during(|| runner.run(jobs))?;
        context.meters.rounds.observe(context.clock.micros() - begun);
        context.notify(shard, DiskEvent::JobsDone(results));
        if runner.has_removed() {
            remover.wake();
        }
    }
    Ok(())
}
