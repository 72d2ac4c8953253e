//! Serves fetches, scans, offset lookups and writes for any partition, by calling the partitions' leaders for the caller.
//!
//! # Invariants
//! * This broker checks the caller's permission first and its login before each attempt. The leader checks the permission again.
//! * The leader serves only its own partitions, so a request takes one hop.
//! * A write is repeated only if it is certain that it was not appended, or if all its records have ids.

mod direct;
mod first_id;
mod items;
mod keyed;
mod scans;
pub(crate) mod split;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::TopicId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_proto::{methods, v1};
use tokio::time::timeout;

use self::items::{Until, relay};
pub use self::keyed::{Condition, HeaderRef, Records, Stored, Target, invalid_record};
pub use self::split::{NewRecord, RecordId, SplitWrite, Written, any_partition};
use crate::access::Needs;
use crate::budget::permits::Permits;
use crate::errors::{check_count, invalid};
use crate::limits::{ITEMS_PER_REQUEST_MAX, RELAY_POLL_MS_MAX};
use crate::records::{Acks, convert, fetch};
use crate::{Boxed, RequestContext};

/// What a broker keeps in memory for relayed requests, shared by all shards.
pub(crate) struct RelayMemory {
    /// Limits the long polls that are relayed at a time.
    polling: Arc<Permits>,
}

impl RelayMemory {
    pub(crate) fn new(polling: Arc<Permits>) -> RelayMemory {
        RelayMemory { polling }
    }
}

/// Each method retries through elections for `patience`, and returns a result or an error for each item, in order. It needs the
/// same permission as the call that it relays, whatever the listener has said.
impl RequestContext {
    /// [`RequestContext::fetch`] for any partitions. `max_bytes` is divided among the leaders. A long poll returns as soon as
    /// there are any records, and may return without records before its time is over.
    ///
    /// # Errors
    /// The request is invalid, or the caller's login has ended.
    pub fn relay_fetch(
        &self,
        request: v1::FetchRequest,
        patience: Duration,
    ) -> Boxed<'_, Result<v1::FetchResponse, Refusal>> {
        Box::pin(async move {
            fetch::check(&request)?;
            let context = self.needing(Needs::Topic(Operation::Read));
            let (max_bytes, isolation) = (fetch::at_most(request.max_bytes), request.isolation);
            // Batches from other brokers are in memory, unlike those of this broker's files.
            if let Some(slot) = self.slot() {
                slot.builds(max_bytes).await;
            }
            let call = Fetch { max_bytes, isolation, wait_ms: 0 };
            let mut results =
                in_order(call.relay(&context, request.items.clone(), (Until::Done, patience)).await);
            let batch_bytes =
                results.iter().flat_map(|result| &result.batches).map(|batch| batch.len()).sum();
            self.slot().inspect(|slot| slot.built(batch_bytes));
            let is_idle = |result: &v1::FetchResult| {
                result.batches.is_empty() && result.next_offset.is_none() && result.error.is_none()
            };
            if request.min_bytes > 0 && request.max_wait_ms > 0 && results.iter().all(is_idle) {
                for (index, result) in long_poll(&context, &request).await {
                    results[index] = result;
                }
            }
            // The leaders know the user, but not the password or token that it logged in with.
            self.security.admit(&context.caller)?;
            Ok(fetch::formatted(self, &request, results).await)
        })
    }

    /// Makes one attempt to fetch batches, so that a partition without a leader delays no other. With a wait, it returns only
    /// the results of the leader that responds first. Each result comes with the index of its item.
    pub async fn fetch_once(
        &self,
        items: Vec<v1::FetchItem>,
        isolation: v1::Isolation,
        max_bytes: usize,
        (wait_ms, patience): (u32, Duration),
    ) -> Vec<(usize, v1::FetchResult)> {
        let call = Fetch { max_bytes, isolation: isolation.into(), wait_ms };
        let patience = patience + Duration::from_millis(wait_ms.into());
        let until = if wait_ms == 0 { Until::AllRespond } else { Until::FirstResponds };
        call.relay(&self.needing(Needs::Topic(Operation::Read)), items, (until, patience)).await
    }

    /// [`RequestContext::list_offsets`] for any partitions.
    ///
    /// # Errors
    /// There are too many items.
    pub fn relay_list_offsets(
        &self,
        request: v1::ListOffsetsRequest,
        patience: Duration,
    ) -> Boxed<'_, Result<v1::ListOffsetsResponse, Refusal>> {
        Box::pin(async move {
            check_count("items", request.items.len(), ITEMS_PER_REQUEST_MAX)?;
            let context = &self.needing(Needs::Topic(Operation::Describe));
            let send = |leader, items| async move {
                let request = v1::ListOffsetsRequest { items };
                Ok(match leader {
                    Some(leader) => {
                        context.call_broker(leader, methods::LIST_OFFSETS, request).await?.results
                    }
                    None => context.list_offsets(request).await?.results,
                })
            };
            let results = in_order(relay(context, request.items, (Until::Done, patience), send).await);
            Ok(v1::ListOffsetsResponse { results })
        })
    }

    /// [`RequestContext::produce`] for any partitions. After `UNKNOWN_OUTCOME`, the caller decides whether to write again.
    ///
    /// # Errors
    /// The request is invalid, or has two items for one partition. Nothing is written then.
    pub fn relay_produce(
        &self,
        request: v1::ProduceRequest,
        patience: Duration,
    ) -> Boxed<'_, Result<v1::ProduceResponse, Refusal>> {
        Box::pin(async move {
            check_count("items", request.items.len(), ITEMS_PER_REQUEST_MAX)?;
            let context = &self.needing(Needs::Topic(Operation::Write));
            if request.items.len() > 1 {
                check_distinct(context, &request.items)?;
            }
            let has_results = convert::acks(request.acks)? != Acks::None;
            // Without an acknowledgement, a batch for a former leader would be lost unnoticed.
            let acks = if has_results { request.acks } else { v1::Acks::Leader.into() };
            let began = self.clock.micros();
            let send = |leader, items| async move {
                let elapsed = Duration::from_micros(context.clock.micros() - began);
                let context = context.clone().limiting_quota_waits(patience.saturating_sub(elapsed));
                let request = v1::ProduceRequest { acks, items };
                Ok(match leader {
                    Some(leader) => context.call_broker(leader, methods::PRODUCE, request).await?.results,
                    None => context.produce(request).await?.results,
                })
            };
            let results = in_order(relay(context, request.items, (Until::Done, patience), send).await);
            Ok(v1::ProduceResponse { results: if has_results { results } else { Vec::new() } })
        })
    }
}

fn in_order<T>(outcomes: Vec<(usize, T)>) -> Vec<T> {
    outcomes.into_iter().map(|(_, outcome)| outcome).collect()
}

/// Always fetches batches: they cross the network compressed, and are decoded within one limit for all leaders.
#[derive(Clone, Copy)]
struct Fetch {
    /// For all items together. A leader gets the share of its items.
    max_bytes: usize,
    isolation: i32,
    wait_ms: u32,
}

impl Fetch {
    async fn relay(
        self,
        context: &RequestContext,
        items: Vec<v1::FetchItem>,
        until: (Until, Duration),
    ) -> Vec<(usize, v1::FetchResult)> {
        let count = items.len();
        let send = |leader, items: Vec<v1::FetchItem>| async move {
            let request = v1::FetchRequest {
                max_bytes: u32::try_from(self.max_bytes * items.len() / count).unwrap_or(u32::MAX).max(1),
                max_wait_ms: self.wait_ms,
                min_bytes: self.wait_ms.min(1),
                format: v1::FetchFormat::Batches.into(),
                isolation: self.isolation,
                items,
            };
            Ok(match leader {
                Some(leader) => context.call_broker(leader, methods::FETCH, request).await?.results,
                None => context.fetch(request).await?.results,
            })
        };
        relay(context, items, until, send).await
    }
}

/// Waits at all leaders for one batch. Returns the results of the first that responds, with the indexes of their items. Errors
/// are left out: the next fetch retries or reports them.
async fn long_poll(context: &RequestContext, request: &v1::FetchRequest) -> Vec<(usize, v1::FetchResult)> {
    let wait_ms = request.max_wait_ms.min(RELAY_POLL_MS_MAX);
    let wait = Duration::from_millis(wait_ms.into());
    let call = Fetch { max_bytes: 1, isolation: request.isolation, wait_ms };
    let polling = async {
        let _permit = context.areas.relay.polling.take(context.caller.address).await;
        call.relay(context, request.items.clone(), (Until::FirstResponds, wait)).await
    };
    let mut results = tokio::select! {
        results = timeout(wait, polling) => results.unwrap_or_default(),
        () = context.stopping() => Vec::new(),
    };
    results.retain(|(_, result)| result.error.is_none());
    results
}

/// Rejects two batches for one partition: if only the first had to be repeated, they would be appended out of order.
fn check_distinct(context: &RequestContext, items: &[v1::ProduceItem]) -> Result<(), Refusal> {
    let mut seen = BTreeSet::new();
    for item in items {
        let name = match item.topic.as_ref().and_then(|topic| topic.topic.as_ref()) {
            Some(v1::topic_ref::Topic::Name(name)) => Some(name.as_str().into()),
            Some(v1::topic_ref::Topic::Id(id)) => {
                let name = TopicId::from_slice(id).and_then(|id| context.topic_name(id));
                name.filter(|name| context.shows_topic(name))
            }
            None => None,
        };
        if name.zip(item.partition).is_some_and(|partition| !seen.insert(partition)) {
            return Err(invalid(
                "items",
                "a relayed request may have only one item for each partition: combine them",
            ));
        }
    }
    Ok(())
}
