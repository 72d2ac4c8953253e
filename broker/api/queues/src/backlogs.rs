//! Completes the statuses of queues with parked keys, by reading their topics on the coordinator's broker. The results are
//! remembered, so each part of a log is read once. Whatever is not read counts as unfinished.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_queues::{Action, Backlog, Filter, Partition, Progress, Request, Status};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::chunks::Read;
use super::limits::{
    ADMIT_RECORDS_MAX, BACKLOG_DESCRIBE_MS, BACKLOG_KEPT_MS, BACKLOG_LIST_MS, BACKLOG_POSITION_MS,
    BACKLOG_RECORDS_MAX, BACKLOG_RECORDS_SHARED, CHUNK_BYTES, FINISHED_SPANS_MAX, UNREADABLE_MS,
};
use super::scanner::Scanner;
use crate::QueueContext;

const TOO_MANY_SPANS: &str = "too many ranges of records were finished out of order";
const TOO_MANY_RECORDS: &str = "too many records wait behind earlier ones of their keys";
const NOT_READ: &str = "the broker has not yet read all records that wait behind earlier ones of their keys";

/// The backlogs of the queues that this broker coordinates.
#[derive(Default)]
pub(super) struct Backlogs(Mutex<BTreeMap<String, Arc<QueueBacklogs>>>);

#[derive(Default)]
struct QueueBacklogs {
    /// These three identify the status from which the backlogs were computed.
    revision: u64,
    mark: u64,
    version: u64,
    updated_ms: u64,
    partitions: BTreeMap<Partition, Backlog>,
}

impl QueueBacklogs {
    fn precedes(&self, status: &Status) -> bool {
        (self.revision, self.mark) == (status.definition.revision, status.mark)
            && self.version <= status.version
    }
}

/// The work for one request that returns statuses.
pub(super) struct Resolver<'a> {
    context: &'a QueueContext,
    known: BTreeMap<String, Arc<QueueBacklogs>>,
    deadline_ms: u64,
    spans_max: usize,
}

impl<'a> Resolver<'a> {
    /// Called before the request is made, so that the known backlogs are not newer than its statuses.
    pub(super) fn new(context: &'a QueueContext, request: &Request) -> Option<Self> {
        let (reading_ms, spans_max) = match request.action {
            Some(Action::List(_)) if request.selection.is_none() => (BACKLOG_LIST_MS, 0),
            Some(Action::Describe(false)) => (BACKLOG_DESCRIBE_MS, 0),
            Some(Action::Describe(true)) => (BACKLOG_POSITION_MS, FINISHED_SPANS_MAX),
            _ => return None,
        };
        let (mut known, now_ms) = (context.memory.backlogs.0.lock(), context.now().mono_ms);
        known.retain(|_, queue| now_ms < queue.updated_ms + BACKLOG_KEPT_MS);
        Some(Resolver { context, known: known.clone(), deadline_ms: now_ms + reading_ms, spans_max })
    }

    pub(super) async fn resolve(&self, status: &mut Status) {
        let (partitions, mut inexact) = self.backlogs(status).await;
        let mut spans_left = self.spans_max;
        for progress in &mut status.partitions {
            if let Some(backlog) = partitions.get(&progress.position.partition) {
                backlog.resolve(progress, spans_left);
            }
            let finished = &mut progress.position.finished;
            if self.spans_max > 0 && (progress.is_truncated || finished.len() > spans_left) {
                finished.truncate(spans_left);
                inexact = Some(TOO_MANY_SPANS);
            }
            spans_left -= finished.len();
        }
        status.inexact = inexact.unwrap_or_default().to_owned();
        if !partitions.is_empty() {
            let (revision, updated_ms) = (status.definition.revision, self.context.now().mono_ms);
            let queue = QueueBacklogs {
                revision,
                mark: status.mark,
                version: status.version,
                updated_ms,
                partitions,
            };
            self.context.memory.backlogs.0.lock().insert(status.name.clone(), Arc::new(queue));
        }
    }

    /// The backlog of each partition with parked keys, and the reason if one is incomplete.
    async fn backlogs(&self, status: &Status) -> (BTreeMap<Partition, Backlog>, Option<&'static str>) {
        let known = self.known.get(&status.name).filter(|known| known.precedes(status));
        let (mut backlogs, mut inexact, none) = (Vec::new(), None, Backlog::default());
        for progress in status.partitions.iter().filter(|progress| progress.parked.is_some()) {
            let known = known.and_then(|known| known.partitions.get(&progress.position.partition));
            backlogs.push((progress, known.unwrap_or(&none).remaining(progress)));
        }
        let limit = BACKLOG_RECORDS_MAX.min(BACKLOG_RECORDS_SHARED / (self.known.len() + 1));
        let mut records: usize = backlogs.iter().map(|(_, backlog)| backlog.records()).sum();
        for (progress, backlog) in &mut backlogs {
            records -= backlog.records();
            inexact = self
                .complete(status, progress, backlog, limit.saturating_sub(records))
                .await
                .err()
                .or(inexact);
            records += backlog.records();
        }
        (
            backlogs.into_iter().map(|(progress, backlog)| (progress.position.partition, backlog)).collect(),
            inexact,
        )
    }

    async fn complete(
        &self,
        status: &Status,
        progress: &Progress,
        backlog: &mut Backlog,
        records_max: usize,
    ) -> Result<(), &'static str> {
        let (rules, partition) = (&status.definition.rules, progress.position.partition);
        let filter = Filter::parse(&rules.filter).map_err(|_| NOT_READ)?;
        let scanner = Scanner {
            queue: &status.name,
            filter: &filter,
            context: self.context,
            definition: &status.definition,
        };
        while let Some(from) = backlog.wanted(progress) {
            if backlog.records() >= records_max {
                return Err(TOO_MANY_RECORDS);
            }
            let left_ms = self.deadline_ms.checked_sub(self.context.now().mono_ms).ok_or(NOT_READ)?;
            let reads = [Read { partition, from, bytes: CHUNK_BYTES }];
            let found = timeout(Duration::from_millis(left_ms), self.context.chunks(rules, &reads)).await;
            match found.ok().and_then(|mut found| found.pop()?.ok()?) {
                Some(chunk) => {
                    backlog.extend(progress, &scanner.scan(partition, from, &chunk, ADMIT_RECORDS_MAX).await)
                }
                // Only a position is worth waiting for an election or a repair.
                None if self.spans_max > 0 => sleep(Duration::from_millis(UNREADABLE_MS.into())).await,
                None => return Err(NOT_READ),
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

#[test]
fn backlogs_are_not_used_after_a_seek_or_for_an_older_status() {
    let known = QueueBacklogs { revision: 1, mark: 2, version: 5, ..QueueBacklogs::default() };
    let usable = [(1, 2, 5), (1, 2, 9), (1, 2, 4), (1, 7, 9), (7, 2, 9)].map(|(revision, mark, version)| {
        let definition = caudal_broker_queues::Definition { revision, ..Default::default() };
        known.precedes(&Status { definition, mark, version, ..Status::default() })
    });
    assert_eq!(usable, [true, true, false, false, false]);
}
