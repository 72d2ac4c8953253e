//! Finds active segments that another program has deleted, for instance a job that cleans up `*.log`, and reports them.
//!
//! A log that is being written is restored by its next sync. An idle one has to be told.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_shard::ShardInput;
use tokio::time::sleep;

use crate::limits::{DISK_LOOK_MS, FILES_LOOK_MS};
use crate::mail::mailbox::{Mail, Mailbox};
use crate::views::Views;
use crate::views::partition_view::PartitionView;
use crate::views::problems::ProblemKind;

const TEXT: &str = "another program deleted, renamed or replaced its newest segment file, and the broker restores it: stop that \
                    program, and run `caudal cluster scrub` to find out whether older segments are missing";

/// Watches all logs for ever.
pub async fn watch(views: &Views, mailboxes: &[Mailbox]) {
    let mut reported = BTreeSet::new();
    loop {
        sleep(Duration::from_millis(FILES_LOOK_MS)).await;
        let mut found = deleted(views.all(), mailboxes).await;
        if !found.is_empty() {
            // The broker deletes logs too, and lets go of them a moment later.
            sleep(Duration::from_millis(DISK_LOOK_MS)).await;
            found = &found & &deleted(views.all(), mailboxes).await;
        }
        for place in found.symmetric_difference(&reported) {
            views.problems.note(
                ProblemKind::FileDeleted,
                place,
                found.contains(place).then(|| TEXT.to_owned()),
            );
        }
        reported = found;
    }
}

/// The partitions whose active segment was deleted. Their shards are asked to restore it.
async fn deleted(mut partitions: Vec<Arc<PartitionView>>, mailboxes: &[Mailbox]) -> BTreeSet<String> {
    let look = move || {
        partitions.retain(|view| {
            view.state().closed.is_none() && view.reader().is_some_and(|reader| reader.is_deleted())
        });
        partitions
    };
    let found = tokio::task::spawn_blocking(look).await.unwrap_or_default();
    for view in &found {
        let input = ShardInput::FileDeleted(view.id);
        mailboxes[view.shard.0 as usize].post(&mut vec![Mail::Input(Box::new(input))]);
    }
    found.iter().map(|view| view.place()).collect()
}
