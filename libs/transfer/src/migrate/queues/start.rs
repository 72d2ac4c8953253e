//! Safe positions for queues that are held back.

use caudal_client::Client;
use caudal_client::administration::queues::{Queue, QueueOffset};

use super::{ORIGIN, QueueCopy, SourceQueue, SourceQueues, apply, check, rejection, topics};
use crate::migrate::copies::Ends;
use crate::migrate::limits::REQUESTS;
use crate::migrate::{Error, Migration};
use crate::queues::{list, with_timers};
use crate::tasks::to_completion;

impl QueueCopy {
    /// Adds the queues, and the topics of queues, that the target lacks. They begin at the log start. Returns the errors.
    pub(in crate::migrate) async fn start(
        &mut self,
        migration: &Migration,
        source: &SourceQueues,
        starts: &Ends,
    ) -> Vec<Error> {
        let listed = match list(&migration.target.admin()).await {
            Ok(listed) => listed,
            Err(error) => return vec![error.into()],
        };
        let mut errors = Vec::new();
        let mut missing = Vec::new();
        for (name, original) in &source.selected {
            let existing = listed.iter().find(|it| it.queue.name == *name);
            let copy = existing.map(|it| &it.queue);
            if copy
                .is_some_and(|it| is_copy_of(it, original) && topics(&original.queue).is_subset(&topics(it)))
            {
                continue;
            }
            let is_copied =
                check(&original.queue, existing, &migration.source_id, |topic| starts.contains(topic));
            if is_copied.map_err(|error| errors.push(error)).unwrap_or(false) {
                self.seeks.remove(name);
                missing.push((original, copy));
            }
        }

        let requests = with_timers(missing, |(original, _)| &original.queue.name).into_iter().map(
            |related| async move {
                let mut errors = Vec::new();
                for (original, copy) in related {
                    if let Err(error) = create(&migration.target, original.clone(), copy.cloned()).await {
                        errors.push(rejection(&original.queue.name, format!("cannot be copied: {error}")));
                    }
                }
                errors
            },
        );
        errors.extend(to_completion(REQUESTS, requests).await.into_iter().flatten());
        errors
    }
}

fn is_copy_of(queue: &Queue, original: &SourceQueue) -> bool {
    queue.annotations.get(ORIGIN) == Some(&original.origin)
}

/// Keeps the positions of an existing copy, unless the source's queue was recreated.
async fn create(target: &Client, mut original: SourceQueue, mut copy: Option<Queue>) -> Result<(), Error> {
    if let Some(outdated) = copy.take_if(|it| !is_copy_of(it, &original)) {
        target.admin().delete_queue(&outdated.name, false).await?;
    }
    let kept =
        SourceQueue::read(target.admin(), original.queue.name.clone(), original.origin.clone()).await?;
    let (offsets, redriven) = kept.map(|it| (it.offsets, it.redriven)).unwrap_or_default();
    for offset in &mut original.offsets {
        let kept = offsets.iter().find(|it| it.topic == offset.topic && it.partition == offset.partition);
        *offset =
            kept.cloned().unwrap_or_else(|| QueueOffset::new(offset.topic.clone(), offset.partition, 0));
    }
    original.redriven = redriven;
    apply(target, &original, copy, true).await
}
