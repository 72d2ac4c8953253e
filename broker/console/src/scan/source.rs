//! The topic that a scan reads: fetches its records for a merge, and decodes them.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::Operation;
use caudal_broker_api::topics::{Topic, topic_id_bytes};
use caudal_proto::v1;
use tokio::sync::OwnedSemaphorePermit;

use super::decode::{Decoded, Decoder};
use super::merge::{Budget, Merge, Plan};
use super::{Origin, Query, Turns, failed};
use crate::call::Call;
use crate::limits::{POLL_MS, READ_PATIENCE, SCAN_MS};
use crate::reply::Failure;

#[derive(Clone)]
pub(super) struct Source {
    /// Bound to the user, whose login and permission every fetch checks again.
    pub context: RequestContext,
    pub topic: Arc<Topic>,
    pub decoder: Option<Arc<Decoder>>,
    turns: Arc<Turns>,
}

/// A merge that has ended.
pub(super) struct Scan {
    pub merge: Merge,
    pub elapsed_ms: u64,
    /// Accounts for the memory of the merge.
    turn: Option<OwnedSemaphorePermit>,
}

impl Source {
    /// `expected_id` is that of the topic to which the request's offsets refer.
    pub(super) fn open(call: &Call, name: &str, expected_id: Option<&Bytes>) -> Result<Source, Failure> {
        let topic = call.topics(Operation::Read).topic_by_name(name)?;
        if expected_id.is_some_and(|id| *id != topic_id_bytes(topic.id)) {
            return Err(Failure::recreated(name));
        }
        Ok(Source { context: call.context.clone(), topic, decoder: None, turns: Arc::clone(&call.turns) })
    }

    /// Without this step, keys and values are searched and shown as they are stored.
    pub(super) async fn load_schemas(&mut self) {
        self.decoder = Decoder::for_topic(&self.context, &self.topic).await.map(Arc::new);
    }

    pub(super) fn topic_id(&self) -> Bytes {
        topic_id_bytes(self.topic.id)
    }

    pub(super) fn reference(&self) -> v1::TopicRef {
        v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(self.topic_id())) }
    }

    /// Reads offsets of partitions until the query has its records, or the time or `bytes_max` is used up.
    pub(super) async fn read(
        &self,
        query: &Query,
        ranges: Vec<(i32, Range<i64>)>,
        bytes_max: usize,
    ) -> Result<Scan, Failure> {
        let has_offsets = ranges.iter().any(|(_, range)| !range.is_empty());
        let mut turn = if has_offsets { Some(self.turns.take(query).await?) } else { None };

        let clock = self.context.clock();
        let started_ms = clock.now().mono_ms;
        let deadline_us =
            clock.micros() + 1000 * if query.origin == Origin::Tail { POLL_MS } else { SCAN_MS };
        let budget = Budget { bytes: 0, bytes_max, timer: Box::new(move || clock.micros() >= deadline_us) };
        let filter = query.filter.clone().map(|filter| filter.decoding(self.decoder.clone()));
        let plan = Plan { backwards: query.is_backwards(), filter, limit: query.limit };
        let isolation = if query.uncommitted { v1::Isolation::Uncommitted } else { v1::Isolation::Committed };

        let mut merge = Merge::new(ranges, plan, budget);
        loop {
            let mut items = merge.next_fetch();
            if items.is_empty() {
                return Ok(Scan { merge, elapsed_ms: clock.now().mono_ms - started_ms, turn });
            }
            items.iter_mut().for_each(|item| item.topic = Some(self.reference()));
            let request = v1::FetchRequest { items, isolation: isolation.into(), ..Default::default() };
            let results = self.context.relay_fetch(request, READ_PATIENCE).await?.results;

            // The turn goes along: the work continues if the browser disconnects.
            let testing = tokio::task::spawn_blocking(move || {
                merge.accept(&results);
                (merge, turn)
            });
            (merge, turn) = testing.await.map_err(failed)?;
        }
    }

    /// Ends a scan, and returns the key and the value of each of its records.
    pub(super) async fn decode(&self, scan: Scan) -> Result<(Merge, Vec<[Decoded; 2]>), Failure> {
        let Scan { merge, turn, .. } = scan;
        let Some(decoder) = self.decoder.clone().filter(|_| !merge.records.is_empty()) else {
            let decoded = merge.records.iter().map(|_| [None, None]).collect();
            return Ok((merge, decoded));
        };

        let decoding = tokio::task::spawn_blocking(move || (decoder.page(&merge.records), merge, turn));
        let (decoded, merge, _) = decoding.await.map_err(failed)?;
        Ok((merge, decoded))
    }
}
