//! Fetch sessions: a client names its partitions once, later only those whose offset has changed, and gets only what is new.
//!
//! A session belongs to its connection and ends with it. Partitions without new records are watched, also between two requests.
//! So a request costs only as much as has changed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytestring::ByteString;
use caudal_broker_api::RequestContext;
use caudal_broker_api::budget::{Share, SharedBudget, Sizing};
use caudal_broker_api::records::{Item, PartitionHandle, ReadAhead, Visibility, Watch, Watcher};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::fetch::{Partition, PartitionResult, Request, Topic, TopicResult};
use parking_lot::Mutex;
use uuid::Uuid;

use super::fetch;
use super::fetch_turns::Turns;
use super::limits::{SESSION_PARTITION_BYTES, SESSION_PARTITIONS_MAX};
use super::read_replicas::Redirected;
use crate::limits::ITEMS_PER_REQUEST_MAX;
use crate::topic_lookup;

const PARTITIONS: SharedBudget = SharedBudget {
    name: "fetch_session_partitions",
    unit: "partitions in the Kafka fetch sessions of a shard",
    advice: "at the limit, further consumers fetch without a session, which is slower; add memory, shards or brokers",
};

/// The session of one connection, if its client has begun one.
#[derive(Default)]
pub(crate) struct FetchSession {
    /// How many partitions the sessions of the shard's connections have.
    partitions: Arc<AtomicUsize>,
    partitions_max: usize,
    current: Mutex<Option<Session>>,
    /// What is read for the connection's next fetch, with a session or without.
    pub(super) ahead: ReadAhead,
    /// For fetches without a session.
    pub(super) turns: Turns,
    pub(super) redirected: Redirected,
}

impl FetchSession {
    /// The origin of a shard's sessions: see [`FetchSession::of_next`].
    pub(super) fn of_shard(sizing: Sizing) -> FetchSession {
        let affordable = sizing.bytes_per_shard(Share::KAFKA_SESSIONS) / SESSION_PARTITION_BYTES;
        FetchSession { partitions_max: affordable.min(SESSION_PARTITIONS_MAX), ..FetchSession::default() }
    }

    pub(super) fn report_usage(&self, context: &RequestContext) {
        let used = Arc::clone(&self.partitions);
        let limit = self.partitions_max as u64;
        context.report_usage(move || vec![PARTITIONS.usage(used.load(Ordering::Relaxed) as u64, limit)]);
    }

    /// The session of the shard's next connection.
    pub(super) fn of_next(&self) -> FetchSession {
        FetchSession {
            partitions: Arc::clone(&self.partitions),
            partitions_max: self.partitions_max,
            ..FetchSession::default()
        }
    }

    /// Takes the session for a request: one request uses it at a time.
    pub(super) fn take(&self) -> Option<Session> {
        self.current.lock().take()
    }

    /// Keeps the session for the next request.
    pub(super) fn keep(&self, session: Session) {
        *self.current.lock() = Some(session);
    }

    /// Begins a session with the partitions of a request, and the results that were sent. Returns its id; 0 if there is no
    /// room, in which case the client names all partitions each time.
    pub(super) fn begin(&self, is_by_id: bool, topics: &[Topic], told: &[TopicResult]) -> i32 {
        let named: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
        if self.partitions.load(Ordering::Relaxed) + named > self.partitions_max {
            return 0;
        }
        let mut session = Session::new(is_by_id, Arc::clone(&self.partitions), self.partitions_max);
        session.read(topics);
        for (topic, told) in topics.iter().zip(told) {
            for (wanted, result) in topic.partitions.iter().zip(&told.partitions) {
                let number = session.numbers.get(&(topic.topic_id, topic.topic.clone(), wanted.partition));
                if let Some(partition) = number.and_then(|number| session.partitions.get_mut(number)) {
                    partition.is_news(result);
                }
            }
        }
        if !session.has_room() {
            return 0;
        }
        let id = session.id;
        self.keep(session);
        id
    }
}

/// A topic by its id, or by its name for older clients, and a partition of it.
type Named = (Uuid, ByteString, i32);

/// The partitions that a client reads.
#[derive(Debug)]
pub(super) struct Session {
    id: i32,
    /// The epoch of the next request.
    epoch: i32,
    is_by_id: bool,
    /// What the watched partitions have no more of.
    visibility: Visibility,
    numbers: BTreeMap<Named, u32>,
    /// By number; no number is used twice.
    partitions: BTreeMap<u32, Reading>,
    next_number: u32,
    /// The partitions that are not watched, in the order in which they are read.
    turns: VecDeque<u32>,
    watcher: Arc<Watcher>,
    /// How many partitions the sessions of all connections have, and how many of those are counted for this one.
    counted: (Arc<AtomicUsize>, usize),
    /// The limit for all connections.
    partitions_max: usize,
}

/// One partition of a session.
#[derive(Debug)]
struct Reading {
    topic: ByteString,
    topic_id: Uuid,
    wanted: Partition,
    /// `None` until the partition is found.
    view: Option<PartitionHandle>,
    /// The high watermark, last stable offset and log start that the client knows.
    told: Option<(i64, i64, i64)>,
    /// Set while the partition has nothing new.
    watch: Option<Watch>,
}

impl Session {
    fn new(is_by_id: bool, partitions: Arc<AtomicUsize>, partitions_max: usize) -> Session {
        Session {
            // 0 stands for no session. Ids are random, so that a client on a new connection does not continue another client's
            // session.
            id: (Uuid::new_v4().as_u128() as i32 & i32::MAX).max(1),
            epoch: 1,
            is_by_id,
            visibility: Visibility::ALL,
            numbers: BTreeMap::new(),
            partitions: BTreeMap::new(),
            next_number: 0,
            turns: VecDeque::new(),
            watcher: Watcher::new(),
            counted: (partitions, 0),
            partitions_max,
        }
    }

    /// The id by which the client names the session.
    pub(super) fn id(&self) -> i32 {
        self.id
    }

    /// Wakes the request when a watched partition may have something new.
    pub(super) fn watcher(&self) -> &Watcher {
        &self.watcher
    }

    /// Takes in the changes that the next request makes.
    ///
    /// # Errors
    /// It is not the next request of this session: the client begins another one.
    pub(super) fn go_on(&mut self, is_by_id: bool, request: &Request) -> Result<(), ErrorCode> {
        if request.session_id != self.id {
            return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        }
        if request.session_epoch != self.epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        if is_by_id != self.is_by_id {
            return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        if self.visibility != fetch::visibility(request) {
            self.visibility = fetch::visibility(request);
            let watched =
                self.partitions.iter_mut().filter_map(|(number, it)| it.watch.take().map(|_| *number));
            self.turns.extend(watched);
        }
        self.read(&request.topics);
        for topic in &request.forgotten_topics_data {
            for partition in &topic.partitions {
                let named = (topic.topic_id, topic.topic.clone(), *partition);
                if let Some(number) = self.numbers.remove(&named) {
                    self.partitions.remove(&number);
                }
            }
        }
        if self.has_room() { Ok(()) } else { Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND) }
    }

    /// Reads these partitions from now on, from these offsets.
    fn read(&mut self, topics: &[Topic]) {
        for topic in topics {
            // Copied, because a slice would keep the whole request in memory.
            let name = ByteString::from(&*topic.topic);
            for wanted in &topic.partitions {
                let named = (topic.topic_id, name.clone(), wanted.partition);
                let number = *self.numbers.entry(named).or_insert(self.next_number);
                if let Some(known) = self.partitions.get_mut(&number) {
                    known.wanted = wanted.clone();
                    if known.watch.take().is_some() {
                        self.turns.push_back(number);
                    }
                    continue;
                }
                let (topic, topic_id, wanted) = (name.clone(), topic.topic_id, wanted.clone());
                let reading = Reading { topic, topic_id, wanted, view: None, told: None, watch: None };
                self.partitions.insert(number, reading);
                self.turns.push_back(number);
                self.next_number = self.next_number.wrapping_add(1);
            }
        }
    }

    /// Whether the session may keep its partitions, by the limits of one connection and of all.
    fn has_room(&mut self) -> bool {
        let (all, own) = (&self.counted.0, self.partitions.len());
        let others = all.fetch_sub(self.counted.1, Ordering::Relaxed) - self.counted.1;
        all.fetch_add(own, Ordering::Relaxed);
        self.counted.1 = own;
        own <= ITEMS_PER_REQUEST_MAX && others + own <= self.partitions_max
    }

    /// The partitions that may have something new. Their results go to [`Session::news`]. The others are watched.
    pub(super) fn items(&mut self, context: &RequestContext) -> Vec<Item> {
        let mut woken = Vec::new();
        self.watcher.take(&mut woken);
        for number in woken {
            let partition = self.partitions.get_mut(&number);
            if partition.is_some_and(|partition| partition.watch.take().is_some()) {
                self.turns.push_back(number);
            }
        }
        let mut items = Vec::with_capacity(self.turns.len());
        self.turns.retain(|number| {
            let Some(partition) = self.partitions.get_mut(number) else { return false };
            let item = partition.item(context);
            // Compared again afterwards: offsets that moved before the watch began wake nothing.
            if partition.client_has_offsets() {
                let watch = item.watch_if_idle(context, self.visibility, &self.watcher, *number);
                partition.watch = watch.filter(|_| partition.client_has_offsets());
            }
            items.extend(partition.watch.is_none().then_some(item));
            partition.watch.is_none()
        });
        items
    }

    /// The results that are new to the client. `results` has one for each item.
    /// Partitions that had records come last the next time.
    pub(super) fn news(&mut self, results: Vec<PartitionResult>) -> Vec<TopicResult> {
        let (mut topics, mut last) = (Vec::<TopicResult>::new(), Vec::new());
        for (number, mut result) in std::mem::take(&mut self.turns).into_iter().zip(results) {
            let Some(partition) = self.partitions.get_mut(&number) else { continue };
            if result.records.0.is_empty() {
                self.turns.push_back(number);
            } else {
                last.push(number);
            }
            if !partition.is_news(&result) {
                continue;
            }
            result.partition_index = partition.wanted.partition;
            let (topic, topic_id) = (&partition.topic, partition.topic_id);
            match topics.last_mut().filter(|last| last.topic_id == topic_id && last.topic == *topic) {
                Some(same) => same.partitions.push(result),
                None => topics.push(TopicResult { topic: topic.clone(), topic_id, partitions: vec![result] }),
            }
        }
        self.turns.extend(last);
        topics
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.counted.0.fetch_sub(self.counted.1, Ordering::Relaxed);
    }
}

impl Reading {
    fn item(&mut self, context: &RequestContext) -> Item {
        let view =
            match self.view.as_ref().filter(|view| !view.is_gone() && context.shows_topic(view.topic())) {
                Some(view) => Ok(view.clone()),
                None => {
                    let topic = topic_lookup::topic(context, &self.topic, self.topic_id);
                    topic_lookup::view(context, &topic, self.wanted.partition)
                }
            };
        self.view = view.as_ref().ok().cloned();
        fetch::item(view, &self.wanted)
    }

    /// Whether the client knows the partition's current offsets.
    fn client_has_offsets(&self) -> bool {
        self.view.as_ref().is_some_and(|view| {
            self.told == Some((view.high_watermark().0, view.last_stable().0, view.log_start().0))
        })
    }

    /// Whether the result is new to the client.
    fn is_news(&mut self, result: &PartitionResult) -> bool {
        let is_refused = result.error_code != ErrorCode::NONE || result.preferred_read_replica >= 0;
        let ends = Some((result.high_watermark, result.last_stable_offset, result.log_start_offset))
            .filter(|_| !is_refused);
        let before = std::mem::replace(&mut self.told, ends);
        is_refused || before != ends || !result.records.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_last_stable_offset_that_moves_alone_is_sent_to_the_client() {
        let (topic, topic_id, wanted) = Default::default();
        let mut reading = Reading { topic, topic_id, wanted, view: None, told: None, watch: None };
        let result = |last_stable_offset| PartitionResult {
            high_watermark: 9,
            last_stable_offset,
            ..Default::default()
        };
        assert_eq!([3, 3, 9].map(|offset| reading.is_news(&result(offset))), [true, false, true]);
    }
}
