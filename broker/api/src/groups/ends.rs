//! Checks offsets to commit against the ends of their partitions.
//!
//! An offset up to the newest end that this broker knows needs no question. For others it asks the partition's leader. Only one
//! question to each leader is under way; partitions that come up meanwhile go into the next one. So a thousand members at the
//! ends of their partitions cost few questions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, Offset, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::NewOffset;
use caudal_proto::v1;
use caudal_proto::v1::list_offsets_item::At;
use parking_lot::Mutex;

use crate::RequestContext;
use crate::errors::reasons::partition_error;
use crate::limits::GROUP_ENDS_KNOWN_MAX;
use crate::records::cluster_offsets::{self, FoundOffset};

/// The ends that are known, for all shards.
#[derive(Debug, Default)]
pub(crate) struct Ends {
    known: Mutex<BTreeMap<PartitionId, Offset>>,
    leaders: Mutex<BTreeMap<Option<NodeId>, Arc<Leader>>>,
}

/// The questions to one leader.
#[derive(Debug, Default)]
struct Leader {
    next: Mutex<Question>,
    /// The last answer, and the number of its question. The task that holds the lock sends the next one.
    last: tokio::sync::Mutex<(u64, Arc<BTreeMap<PartitionId, FoundOffset>>)>,
}

/// The next question.
#[derive(Debug, Default)]
struct Question {
    number: u64,
    about: BTreeSet<PartitionId>,
}

/// The offsets that cannot be committed, and why: they are outside their logs, or the leader does not answer.
pub(crate) async fn check(
    context: &RequestContext,
    offsets: &[NewOffset],
) -> BTreeMap<PartitionId, v1::PartitionError> {
    let mut refused = BTreeMap::new();
    let mut unsure: BTreeMap<Option<NodeId>, BTreeSet<PartitionId>> = BTreeMap::new();
    for new in offsets {
        if new.offset.0 < 0 {
            refused.insert(new.partition, beyond(new.offset, (Offset(0), known(context, new.partition))));
        } else if new.offset > known(context, new.partition) {
            unsure.entry(context.views.leader(new.partition).0).or_default().insert(new.partition);
        }
    }
    if unsure.is_empty() {
        return refused;
    }
    let mut found = BTreeMap::new();
    for (leader, partitions) in unsure {
        found.extend(ask(context, leader, partitions).await);
    }
    for new in offsets {
        match found.get(&new.partition) {
            Some(Ok(ends)) if new.offset.0 > ends.high_watermark => {
                let ends = (Offset(ends.log_start), Offset(ends.high_watermark));
                refused.insert(new.partition, beyond(new.offset, ends));
            }
            Some(Err(error)) => drop(refused.insert(new.partition, error.clone())),
            _ => {}
        }
    }
    refused
}

fn beyond(offset: Offset, (log_start, high_watermark): (Offset, Offset)) -> v1::PartitionError {
    partition_error(&Refusal::OffsetOutOfRange { offset, log_start, high_watermark })
}

/// The newest end that this broker knows. It never falls, because committed records stay.
fn known(context: &RequestContext, id: PartitionId) -> Offset {
    let replica = context.views.partition(id).map(|view| view.high_watermark());
    let asked = context.areas.groups.ends.known.lock().get(&id).copied();
    replica.max(asked).unwrap_or(Offset(0))
}

/// Asks a leader for the ends of partitions. The question is sent after this call began, so the answer is not outdated.
async fn ask(
    context: &RequestContext,
    leader: Option<NodeId>,
    partitions: BTreeSet<PartitionId>,
) -> BTreeMap<PartitionId, FoundOffset> {
    let one = Arc::clone(context.areas.groups.ends.leaders.lock().entry(leader).or_default());
    let number = {
        let mut next = one.next.lock();
        next.about.extend(partitions.iter().copied());
        next.number
    };
    let mut last = one.last.lock().await;
    let answers = |all: &BTreeMap<PartitionId, FoundOffset>| {
        let told = partitions.iter().filter_map(|id| Some((*id, all.get(id)?.clone())));
        told.collect::<BTreeMap<_, _>>()
    };
    if last.0 > number {
        let told = answers(&last.1);
        if told.len() == partitions.len() {
            return told;
        }
    }
    let (number, about) = {
        let mut next = one.next.lock();
        next.number += 1;
        // A request that ended before the question was sent may have left some.
        let mut about = std::mem::take(&mut next.about);
        about.extend(partitions.iter().copied());
        (next.number, about)
    };
    let end = At::Anchor(v1::OffsetAnchor::End.into());
    let places: Vec<_> = about.into_iter().map(|id| (id, end)).collect();
    let found = cluster_offsets::find(context, &places).await;
    let all: BTreeMap<PartitionId, FoundOffset> = places.into_iter().map(|(id, _)| id).zip(found).collect();
    remember(&context.areas.groups.ends, &all);
    *last = (number, Arc::new(all));
    answers(&last.1)
}

fn remember(ends: &Ends, found: &BTreeMap<PartitionId, FoundOffset>) {
    let mut known = ends.known.lock();
    if known.len() + found.len() > GROUP_ENDS_KNOWN_MAX {
        known.clear();
    }
    let told =
        found.iter().filter_map(|(id, found)| Some((*id, Offset(found.as_ref().ok()?.high_watermark))));
    for (id, end) in told {
        let newest = known.entry(id).or_insert(end);
        *newest = end.max(*newest);
    }
}
