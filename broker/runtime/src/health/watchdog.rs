//! Reports threads that make no progress. A frozen or unreachable disk returns no error: its writes and syncs just block.
//!
//! The watchdog counts its own looks and not the time, so a process that was suspended as a whole is not reported.

use crate::host::block_device::BlockDevice;
use crate::limits::STALLED_LOOKS;
use crate::meters::Meters;
use crate::meters::progress::{LOOK, Progress};
use crate::pacing::disk_budget::saturation::Saturation;
use crate::views::problems::{ProblemKind, Problems};

/// Watches the threads that write to the disk and the shards for ever. Without a `device`, an overloaded disk looks like a hung one.
pub async fn watch(meters: &Meters, problems: &Problems, device: Option<BlockDevice>) {
    let mut saturation = Saturation::default();
    let mut previous_writes = None;
    loop {
        tokio::time::sleep(LOOK).await;
        let syncers = meters.sync_progress.iter().chain([&meters.disk_progress]);
        let completed_writes = device.as_ref().and_then(BlockDevice::completed_writes);
        let is_completing = completed_writes.zip(previous_writes).is_some_and(|(now, before)| now != before);
        previous_writes = completed_writes;
        let has_waiting_sync = syncers.clone().any(Progress::is_waiting);
        let is_overloaded = is_completing && (has_waiting_sync || meters.job_progress.is_waiting());

        let writers = syncers.chain([&meters.job_progress]);
        let threads = meters.shards.iter().map(|shard| &shard.progress).chain(writers);
        let is_stalled = threads.filter(|thread| thread.look()).count() > 0;
        problems.note(ProblemKind::Stalled, "", is_stalled.then(|| stall_text(is_overloaded)));

        let may_be_hung = is_stalled && !is_overloaded;
        // A batch of jobs, such as the creation of many partitions, takes seconds on any volume.
        let delays_syncs = is_completing && has_waiting_sync;
        let text = saturation.look(meters.disk_budget.stats().saturated_us, delays_syncs);
        problems.note(ProblemKind::DiskSaturated, "", text.filter(|_| !may_be_hung).map(str::to_owned));
    }
}

fn stall_text(is_overloaded: bool) -> String {
    let limit = LOOK * STALLED_LOOKS;
    let advice = if is_overloaded {
        "the volume still completes writes, so it is overloaded and not hung: use a faster volume, or reduce the load"
    } else {
        "check the disk (dmesg), which may be frozen or unreachable"
    };
    format!("writes have been blocked for more than {limit:?}: {advice}")
}
