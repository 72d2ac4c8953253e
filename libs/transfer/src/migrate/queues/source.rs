//! Reads the definitions and positions of the source's queues.

use std::collections::BTreeMap;

use caudal_client::administration::queues::{Queue, QueueOffset};
use caudal_client::{Admin, ErrorKind};

use super::topics;
use crate::migrate::limits::REQUESTS;
use crate::migrate::{Error, Migration};
use crate::queues::{REDRIVE, list};
use crate::tasks::concurrently;

pub(in crate::migrate) struct SourceQueues {
    /// The origin of every queue, by name.
    pub(super) origins: BTreeMap<String, String>,
    /// The queues that read a selected topic, and the share groups without topics.
    pub(super) selected: BTreeMap<String, SourceQueue>,
}

#[derive(Clone, PartialEq)]
pub(super) struct SourceQueue {
    pub(super) queue: Queue,
    pub(super) origin: String,
    pub(super) offsets: Vec<QueueOffset>,
    /// The offsets up to which its present dead letter topic has been redriven.
    pub(super) redriven: Option<String>,
    pub(super) owner: Option<String>,
    has_leases: bool,
    /// Why `offsets` omits some finished records.
    inexact: Option<String>,
}

impl SourceQueues {
    /// `None` unless queues are copied.
    pub(in crate::migrate) async fn read(migration: &Migration) -> Result<Option<SourceQueues>, Error> {
        let Some(admin) = migration.source_admin(|source| source.queues).await? else { return Ok(None) };
        let (mut origins, mut requests) = (BTreeMap::new(), Vec::new());
        for queue in list(&admin).await.map_err(Error::CaudalSource)?.into_iter().map(|it| it.queue) {
            let (origin, topics) = (format!("{} {}", migration.source_id, queue.created_ms), topics(&queue));
            if (queue.share_group && topics.is_empty())
                || topics.iter().any(|topic| (migration.options.selection)(topic))
            {
                requests.push(SourceQueue::read(admin.clone(), queue.name.clone(), origin.clone()));
            }
            origins.insert(queue.name.clone(), origin);
        }
        let selected = concurrently(REQUESTS, requests).await.map_err(Error::CaudalSource)?;
        for SourceQueue { queue, inexact, .. } in selected.iter().flatten() {
            if let Some(reason) = inexact {
                migration.warn_once(format!("queue {:?}: {reason}", queue.name));
            }
        }
        let selected = selected.into_iter().flatten().map(|it| (it.queue.name.clone(), it)).collect();
        Ok(Some(SourceQueues { origins, selected }))
    }

    /// Omits the queues that read one of these topics.
    pub(in crate::migrate) fn omit(&mut self, is_omitted: impl Fn(&str) -> bool) {
        self.selected.retain(|_, it| !topics(&it.queue).into_iter().any(&is_omitted));
    }

    /// Leaves alone the queues that are new in `later`, or have new topics there. Their copies already have a safe position.
    pub(in crate::migrate) fn yield_to(&mut self, later: &SourceQueues) {
        for (name, new) in &later.selected {
            if !self.selected.get(name).is_some_and(|old| {
                old.origin == new.origin && topics(&new.queue).is_subset(&topics(&old.queue))
            }) {
                self.selected.remove(name);
                self.origins.insert(name.clone(), new.origin.clone());
            }
        }
    }

    /// A queue that has leased records, or has changed since `earlier`.
    pub(in crate::migrate) fn active_since(&self, earlier: &SourceQueues) -> Option<&String> {
        let active =
            self.selected.iter().find(|(name, it)| it.has_leases || earlier.selected.get(*name) != Some(it));
        active.map(|(name, _)| name)
    }
}

impl SourceQueue {
    /// `None` if the queue has been deleted meanwhile.
    pub(super) async fn read(
        admin: Admin,
        name: String,
        origin: String,
    ) -> Result<Option<SourceQueue>, caudal_client::Error> {
        let described = match admin.export_queue(&name).await {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            described => described?,
        };
        let queue = described.queue;
        let live = topics(&queue);
        let partitions = described.partitions.into_iter().filter(|it| live.contains(it.topic.as_str()));
        let offsets = partitions
            .map(|it| QueueOffset::new(it.topic, it.partition, it.start_offset).finished(it.finished))
            .collect();
        let mut redriven = None;
        if let Some(topic) = queue.dead_letter_topic()
            && let Some((id, offsets)) = queue.annotations.get(REDRIVE).and_then(|text| text.split_once(' '))
            && let Some((_, Ok(topic))) = admin.describe_topics(&[topic]).await?.pop()
            && topic.id.to_string() == id
        {
            redriven = Some(offsets.to_owned());
        }
        let inexact =
            described.findings.into_iter().find(|it| it.kind == "inexact_position").map(|it| it.message);
        Ok(Some(SourceQueue {
            queue,
            origin,
            owner: described.owner.map(|owner| owner.name),
            inexact,
            offsets,
            redriven,
            has_leases: described.counts.leased > 0,
        }))
    }
}
