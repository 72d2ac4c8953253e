//! Finds the first offsets of the partitions that the application assigns, with as few round trips as possible.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use super::Start;
use super::buffer::Shared;
use super::task::Preparation;
use crate::client::Client;
use crate::clock;
use crate::concurrency::concurrently;
use crate::error::{Error, ErrorKind};
use crate::metadata::Topic;
use crate::offsets::{self, Leaders};
use crate::topic_wire::malformed;

/// A topic that was looked up serves for further partitions this long.
const LOOKED_UP_AGE_MAX: Duration = Duration::from_secs(1);

/// Assignments that follow each other within this time come from one loop. After a longer pause, the application may have
/// changed the log, so offsets that were looked up ahead are discarded.
const LOOP_PAUSE_MAX: Duration = Duration::from_millis(1);

/// A partition and the range to read from it, for [`Consumer::assign_many`](super::Consumer::assign_many).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Assignment<'a> {
    /// The topic's name.
    pub topic: &'a str,
    /// The partition's number.
    pub partition: i32,
    /// Where reading starts.
    pub start: Start,
    /// The first offset that is not read; `None` reads without an end.
    pub stop: Option<i64>,
}

impl<'a> Assignment<'a> {
    /// Reads from `start`, without an end.
    pub fn new(topic: &'a str, partition: i32, start: Start) -> Self {
        Assignment { topic, partition, start, stop: None }
    }

    /// Stops before this offset, as [`Consumer::assign_until`](super::Consumer::assign_until) does.
    #[must_use]
    pub fn until(self, stop: i64) -> Self {
        Assignment { stop: Some(stop), ..self }
    }
}

/// The first offset of each partition that was looked up.
type Offsets = BTreeMap<i32, Result<i64, Error>>;

/// Looks up topics and offsets for one consumer.
pub(super) struct Resolver {
    client: Client,
    shared: Arc<Shared>,
    task: mpsc::Sender<Preparation>,
    /// The topic of the last single assignment: its partitions are often assigned one after the other.
    last: Option<Recent>,
}

struct Recent {
    leaders: Leaders,
    looked_up: Instant,
    sequence: Sequence,
}

/// Assignments of different partitions with one start, and without a pause between them.
struct Sequence {
    start: Start,
    last_call: Instant,
    assigned: BTreeSet<i32>,
    ahead: Offsets,
}

impl Sequence {
    fn new(start: Start, now: Instant) -> Sequence {
        Sequence { start, last_call: now, assigned: BTreeSet::new(), ahead: Offsets::new() }
    }

    fn is_continued_by(&self, next: &Assignment<'_>, now: Instant) -> bool {
        now < self.last_call + LOOP_PAUSE_MAX
            && next.start == self.start
            && !self.assigned.contains(&next.partition)
    }
}

impl Resolver {
    pub(super) fn new(client: Client, shared: Arc<Shared>, task: mpsc::Sender<Preparation>) -> Resolver {
        Resolver { client, shared, task, last: None }
    }

    /// The topic and the first offset of one assignment.
    pub(super) async fn one(&mut self, wanted: Assignment<'_>) -> Result<(Arc<Topic>, i64), Error> {
        let Assignment { topic, partition, start, .. } = wanted;
        let mut recent = match self.recent(&wanted) {
            Some(recent) => recent,
            None => {
                let leaders = offsets::leaders(&self.client, topic).await?;
                self.prepare([(&leaders, partition)]);
                let now = clock::now();
                Recent { leaders, looked_up: now, sequence: Sequence::new(start, now) }
            }
        };
        check(&recent.leaders, &wanted)?;

        let offset = match self.look_ahead(&mut recent, partition).await {
            Some(offset) => offset,
            None => self.offset(topic, Some(&recent.leaders), partition, start).await?,
        };

        let topic = recent.leaders.topic.clone();
        recent.sequence.assigned.insert(partition);
        recent.sequence.last_call = clock::now();
        self.last = Some(recent);
        Ok((topic, offset))
    }

    /// The last topic, if it serves for this assignment too.
    fn recent(&mut self, wanted: &Assignment<'_>) -> Option<Recent> {
        let now = clock::now();
        let mut recent = self.last.take()?;
        let topic = &recent.leaders.topic;
        if &*topic.name != wanted.topic || !topic.has(wanted.partition) {
            return None;
        }
        if recent.sequence.is_continued_by(wanted, now) {
            return Some(recent);
        }

        recent.sequence = Sequence::new(wanted.start, now);
        (now < recent.looked_up + LOOKED_UP_AGE_MAX && wanted.partition > 0).then_some(recent)
    }

    /// From the second assignment of a sequence on, one request serves all remaining partitions of a leader. It is not
    /// repeated and asks no other leader, so that an unavailable partition delays only its own assignment.
    async fn look_ahead(&self, recent: &mut Recent, partition: i32) -> Option<i64> {
        let Recent { leaders, sequence, .. } = recent;
        if sequence.assigned.is_empty() || matches!(sequence.start, Start::Offset(_)) {
            return None;
        }

        if !sequence.ahead.contains_key(&partition) {
            let leader = leaders.address(partition)?;
            let mut partitions: Vec<i32> = (0..leaders.topic.count()).collect();
            partitions.retain(|other| {
                !sequence.assigned.contains(other) && leaders.address(*other).as_ref() == Some(&leader)
            });
            let name = &leaders.topic.name;
            let found = self.offsets(name, Some(leaders), &partitions, sequence.start, Duration::ZERO);
            sequence.ahead.extend(found.await.ok()?);
        }
        sequence.ahead.remove(&partition)?.ok()
    }

    /// The topic and the first offset of each assignment.
    pub(super) async fn many(&self, wanted: &[Assignment<'_>]) -> Result<Vec<(Arc<Topic>, i64)>, Error> {
        let names = Vec::from_iter(BTreeSet::from_iter(wanted.iter().map(|one| one.topic)));
        let found = offsets::each_leaders(&self.client, &names).await?;
        let mut topics = BTreeMap::new();
        for (name, leaders) in names.into_iter().zip(found) {
            topics.insert(name, leaders?);
        }

        // The partitions of a topic that have the same start share a lookup.
        let mut lookups: Vec<(&str, Start, Vec<i32>)> = Vec::new();
        let mut lookups_by_topic: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let mut lookup_of_each = Vec::with_capacity(wanted.len());
        for one in wanted {
            check(&topics[one.topic], one)?;
            if matches!(one.start, Start::Offset(_)) {
                lookup_of_each.push(None);
                continue;
            }

            let of_topic = lookups_by_topic.entry(one.topic).or_default();
            let index = of_topic.iter().copied().find(|index| lookups[*index].1 == one.start);
            let index = index.unwrap_or_else(|| {
                of_topic.push(lookups.len());
                lookups.push((one.topic, one.start, Vec::new()));
                lookups.len() - 1
            });
            lookups[index].2.push(one.partition);
            lookup_of_each.push(Some(index));
        }
        self.prepare(wanted.iter().map(|one| (&topics[one.topic], one.partition)));

        let patience = self.client.config().request_timeout;
        let mut requests = Vec::new();
        for (topic, start, partitions) in &lookups {
            requests.push(self.offsets(topic, Some(&topics[topic]), partitions, *start, patience));
        }
        let found = concurrently(requests).await;
        let found: Vec<Offsets> = found.into_iter().collect::<Result<_, _>>()?;

        let resolved = wanted.iter().zip(lookup_of_each).map(|(one, lookup)| {
            let offset = match lookup {
                Some(index) => offset_in(&found[index], one.partition),
                None => given_offset(one.start).map(Option::unwrap_or_default),
            };
            Ok((topics[one.topic].topic.clone(), offset?))
        });
        resolved.collect()
    }

    /// The offset of a start in one partition.
    pub(super) async fn offset(
        &self,
        topic: &str,
        known: Option<&Leaders>,
        partition: i32,
        start: Start,
    ) -> Result<i64, Error> {
        if let Some(offset) = given_offset(start)? {
            return Ok(offset);
        }

        let patience = self.client.config().request_timeout;
        offset_in(&self.offsets(topic, known, &[partition], start, patience).await?, partition)
    }

    async fn offsets(
        &self,
        topic: &str,
        known: Option<&Leaders>,
        partitions: &[i32],
        start: Start,
        patience: Duration,
    ) -> Result<Offsets, Error> {
        let isolation = self.shared.isolation;
        offsets::each_start(&self.client, topic, known, partitions, start, isolation, patience).await
    }

    /// Saves the task its own lookup, and lets it open its streams while the offsets are looked up.
    fn prepare<'a>(&self, partitions: impl IntoIterator<Item = (&'a Leaders, i32)>) {
        let mut preparation = Preparation::default();
        for (leaders, partition) in partitions {
            if !preparation.metadata.iter().any(|known| Arc::ptr_eq(known, &leaders.metadata)) {
                preparation.metadata.push(leaders.metadata.clone());
            }
            preparation.leaders.extend(leaders.address(partition));
        }

        // Without it, the task only takes longer.
        drop(self.task.try_send(preparation));
        self.shared.wake.notify_one();
    }
}

fn check(leaders: &Leaders, wanted: &Assignment<'_>) -> Result<(), Error> {
    if leaders.topic.has(wanted.partition) {
        return Ok(());
    }
    Err(leaders.topic.unknown_partition(wanted.partition))
}

/// The offset of a start that needs no lookup.
fn given_offset(start: Start) -> Result<Option<i64>, Error> {
    match start {
        Start::Offset(offset) if offset >= 0 => Ok(Some(offset)),
        Start::Offset(offset) => Err(Error::new(ErrorKind::Invalid, format!("offset {offset} is negative"))),
        _ => Ok(None),
    }
}

fn offset_in(offsets: &Offsets, partition: i32) -> Result<i64, Error> {
    offsets.get(&partition).ok_or_else(|| malformed("no offset for a requested partition"))?.clone()
}
