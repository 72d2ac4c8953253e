//! Deletes and damages objects just after their upload, when every replica still has its copy.

use bytes::Bytes;
use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::log::Head;
use caudal_broker::shard::TierTask;
use caudal_broker_tiered::{Name, Objects, Store};

use super::bucket::Bucket;
use crate::rng::Rng;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    Delete,
    FlipInHeader,
    FlipInBlock,
}

pub(super) const HARMS: [Harm; 3] = [Harm::Delete, Harm::FlipInHeader, Harm::FlipInBlock];

/// An object that was deleted or damaged.
pub(super) struct Loss {
    partition: PartitionId,
    pub(super) head: Head,
    pub(super) harm: Harm,
    path: String,
    bytes: Bytes,
}

impl Loss {
    pub(super) fn inflict(bucket: &Bucket, partition: PartitionId, head: Head, harm: Harm) -> Loss {
        let path = Objects::new(bucket, partition).path(Name::Object(head.link.object));
        let bytes = bucket.objects.get(&path, None).expect("an object");
        let flipped = |at: usize| {
            let mut copy = bytes.to_vec();
            copy[at] ^= 1;
            Some(copy.into())
        };
        let after = match harm {
            Harm::Delete => None,
            Harm::FlipInHeader => flipped(20),
            Harm::FlipInBlock => flipped(bytes.len() - 1),
        };
        bucket.apply(path.clone(), after);
        Loss { partition, head, harm, path, bytes }
    }

    pub(super) fn is_restored(&self, bucket: &Bucket) -> bool {
        bucket.objects.get(&self.path, None).is_ok_and(|bytes| bytes == self.bytes)
    }
}

pub(super) struct Losses {
    pub(super) is_enabled: bool,
    /// Each with its first offset.
    all: Vec<(Offset, Loss)>,
    rng: Rng,
}

impl Losses {
    pub(super) fn new(seed: u64) -> Losses {
        Losses { is_enabled: false, all: Vec::new(), rng: Rng::new(seed, "losses") }
    }

    pub(super) fn after_upload(&mut self, bucket: &Bucket, task: &TierTask, head: &Head) {
        let first = task.job.head.unwrap_or_default().link.end.max(head.log_start);
        if self.is_enabled && bucket.is_faulty && first < head.link.end && self.rng.once_in(4) {
            bucket.count("lost objects");
            let harm = HARMS[self.rng.below(3) as usize];
            self.all.push((first, Loss::inflict(bucket, task.partition, *head, harm)));
        }
    }

    /// Lets a scene harm an object without failing the checker.
    pub(super) fn add(&mut self, loss: Loss) {
        self.all.push((Offset(0), loss));
    }

    /// The objects of a partition that are not restored, each with its first offset, in the order of their loss.
    pub(super) fn open(&self, bucket: &Bucket, id: PartitionId) -> impl Iterator<Item = (Offset, &Loss)> {
        let open = self.all.iter().filter(move |(_, loss)| loss.partition == id && !loss.is_restored(bucket));
        open.map(|(first, loss)| (*first, loss))
    }
}
