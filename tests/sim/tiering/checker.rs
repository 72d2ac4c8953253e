//! What must hold between the logs and the bucket after every pulse.

use std::collections::BTreeMap;

use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::log::{Epoch, Head, ReadLimit, Reader, Visibility};
use caudal_broker::node::{Published, TierWork};
use caudal_broker::shard::TierTask;
use caudal_broker_tiered::{Name, Objects};
use caudal_proto::batch::Header;

use super::bucket::Bucket;
use super::losses::{Harm, Loss, Losses};
use crate::world::{PARTITIONS, World, partition_id};

#[derive(Default)]
pub(crate) struct Checker(BTreeMap<PartitionId, History>);

#[derive(Default)]
struct History {
    /// A checksum of each committed batch, by its last offset. They come from the local logs.
    batches: BTreeMap<i64, u32>,
    learned_to: Offset,
    /// Every committed head.
    heads: BTreeMap<(Epoch, u64), Head>,
    /// The head and the version of the bucket that were last compared.
    compared: Option<(Head, u64)>,
}

fn digest(batch: &[u8]) -> (i64, u32) {
    (Header::parse(batch).expect("a batch").last_offset(), crc32fast::hash(batch))
}

impl Checker {
    pub(crate) fn newest(&self, id: PartitionId) -> Option<Head> {
        self.0.get(&id)?.heads.values().last().copied()
    }

    pub(super) fn check_job(&mut self, task: &TierTask, view: Option<&Published>) -> Result<(), String> {
        let (job, head) = (task.job, task.job.head.unwrap_or_default());
        self.0.entry(task.partition).or_default().note_head(job.head)?;
        let is_allowed = match job.work {
            TierWork::Upload { until } => view.is_none_or(|view| {
                until <= view.committed.min(view.last_stable).max(head.link.end).max(job.log_start)
            }),
            TierWork::Expire { .. } | TierWork::Sweep => head.link.object.epoch == job.epoch,
            _ => true,
        };
        if is_allowed { Ok(()) } else { Err(format!("{job:?} is not safe: {view:?}")) }
    }

    pub(super) fn check(&mut self, world: &World, bucket: &Bucket, losses: &Losses) -> Result<(), String> {
        for id in (0..PARTITIONS as u32).map(partition_id) {
            let history = self.0.entry(id).or_default();
            for broker in world.hosts.iter().flat_map(|host| &host.broker).filter(|it| it.probe(id).is_some())
            {
                let Some(view) = broker.views.get(&id) else { continue };
                history.note_head(view.reader.head())?;
                view.published.iter().for_each(|published| history.learn(&view.reader, published.committed));
                // Only scenes have retention, and their buckets have no random faults.
                if bucket.is_faulty
                    && view.reader.log_start()
                        > world.trimmed.get(&(id.partition as u32)).copied().unwrap_or_default()
                {
                    return Err(format!(
                        "{id} begins at {}, which no trim has asked for",
                        view.reader.log_start()
                    ));
                }
                let first = view.reader.local_start();
                if view.reader.is_damaged_at(first) && !world.rotten.contains_key(&id) {
                    return Err(format!(
                        "offset {first} of {id} is neither on {:?} nor below its head",
                        broker.node
                    ));
                }
            }
            let Some(&(first, &Loss { head: lost, .. })) = history.losses(id, bucket, losses).first() else {
                history.compare(id, bucket).map_err(|why| format!("{id}: {why}"))?;
                continue;
            };
            // After an adoption, the earlier records are read only from the bucket, although their files stay.
            let readers = (0..world.hosts.len()).filter_map(|at| world.reader_at(at, id));
            let mut readers = readers.filter(|it| it.head().is_none_or(|head| head.adopted_end <= first));
            let has_deleted = |reader: Reader| {
                history.has_records(first.max(reader.log_start()), reader.local_start().min(lost.link.end))
            };
            if bucket.is_faulty && readers.any(has_deleted) {
                return Err(format!("a replica of {id} has deleted records of the lost object {lost:?}"));
            }
        }
        Ok(())
    }

    /// The oldest object that is deleted or damaged where readers need it.
    pub(super) fn first_loss(
        &self,
        id: PartitionId,
        bucket: &Bucket,
        losses: &Losses,
    ) -> Option<(Offset, Head)> {
        let history = self.0.get(&id)?;
        let log_start = self.newest(id)?.log_start;
        let (first, loss) = history.losses(id, bucket, losses).into_iter().find(|(first, loss)| {
            loss.harm != Harm::FlipInBlock || history.has_records(log_start.max(*first), loss.head.link.end)
        })?;
        Some((first, loss.head))
    }

    /// An object that no reader needs.
    pub(super) fn garbage(&self, id: PartitionId, bucket: &Bucket) -> Option<Name> {
        let (newest, heads) = (self.newest(id)?, &self.0.get(&id)?.heads);
        let is_garbage = |name: &Name| {
            let Name::Object(object) = name else { return false };
            let committed = heads.get(&object.rank()).filter(|head| head.link.object == *object);
            committed.is_none_or(|head| *head != newest && head.link.end <= newest.log_start)
        };
        Objects::new(&bucket.objects, id).list("").expect("a listing").into_iter().find(is_garbage)
    }
}

impl History {
    fn note_head(&mut self, head: Option<Head>) -> Result<(), String> {
        let Some(head) = head else { return Ok(()) };
        let known = self.heads.entry(head.link.object.rank()).or_insert(head);
        if known.link == head.link {
            Ok(())
        } else {
            Err(format!("both {known:?} and {head:?} are committed"))
        }
    }

    /// The retained objects that are deleted or damaged, beginning with the oldest.
    fn losses<'a>(&self, id: PartitionId, bucket: &'a Bucket, losses: &'a Losses) -> Vec<(Offset, &'a Loss)> {
        let Some(newest) = self.heads.values().last() else { return Vec::new() };
        let is_retained = |head: &Head| {
            let is_committed =
                self.heads.get(&head.link.object.rank()).is_some_and(|it| it.link == head.link);
            is_committed && (head.link.end > newest.log_start || head.link == newest.link)
        };
        losses.open(bucket, id).filter(|(_, loss)| is_retained(&loss.head)).collect()
    }

    /// An object that ends with skipped offsets can outlast its records.
    fn has_records(&self, from: Offset, to: Offset) -> bool {
        from < to && self.batches.range(from.0..to.0).next().is_some()
    }

    fn learn(&mut self, reader: &Reader, committed: Offset) {
        let from = self.learned_to.max(reader.log_start());
        if from < committed
            && let Ok(read) = reader.read(from, committed, usize::MAX, false)
        {
            self.batches.extend(read.batches.iter().map(|batch| digest(batch)));
            self.learned_to = read.next_offset;
        }
    }

    /// The newest head must lead to every batch from the log start that it records.
    fn compare(&mut self, id: PartitionId, bucket: &Bucket) -> Result<(), String> {
        let Some(head) = self.heads.values().last().copied() else { return Ok(()) };
        let state = (head, bucket.version.get());
        if self.compared.replace(state) == Some(state) {
            return Ok(());
        }
        let (objects, mut found) = (Objects::new(&bucket.objects, id), BTreeMap::new());
        objects.header(&head.link).map_err(|error| error.to_string())?;
        let mut next = head.log_start;
        while next < head.link.end {
            let read =
                objects.read(&head, (next, head.link.end), ReadLimit::About(usize::MAX), Visibility::ALL);
            let read = read.map_err(|error| error.to_string())?;
            assert!(read.next_offset > next, "a read of {head:?} is stuck at {next}");
            found.extend(read.batches.iter().map(|batch| digest(batch)));
            next = read.next_offset;
        }
        let mut expected = self.batches.range(head.log_start.0..head.link.end.0);
        match expected.find(|(offset, sum)| found.get(*offset) != Some(*sum)) {
            Some((offset, _)) => Err(format!("the bucket and the log differ at offset {offset}: {head:?}")),
            None => Ok(()),
        }
    }
}
