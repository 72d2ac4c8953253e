//! The calls that can be relayed: how each is made on this broker and on another one, and when it may be repeated.

use caudal_broker_base::refusal::Refusal;
use caudal_proto::v1::{self, PartitionError, Reason, TopicRef};
use tonic::transport::Channel;

use crate::RequestContext;
use crate::cluster::forward::{self, answered};
use crate::errors::{Failed, partition_error};
use crate::records::list_offsets;

/// A request without its items. Each item concerns one partition, and gets one outcome.
pub(super) trait Call: Copy + Send + Sync + 'static {
    type Item: Clone + Send + Sync + 'static;
    type Outcome: Send + 'static;

    /// Whether it changes nothing, and so may be repeated if its response is lost.
    const IS_READ: bool;

    fn target(item: &mut Self::Item) -> (&mut Option<TopicRef>, Option<i32>);

    /// Makes the call on `leader`, or else on this broker.
    fn make(
        self,
        context: &RequestContext,
        leader: Option<Channel>,
        items: Vec<Self::Item>,
    ) -> impl Future<Output = Result<Vec<Self::Outcome>, Failed>> + Send;

    fn error(outcome: &Self::Outcome) -> Option<&PartitionError>;

    fn failed(item: &Self::Item, error: PartitionError) -> Self::Outcome;
}

/// Whether a leader's error is worth another attempt, and allows one.
pub(super) fn may_repeat<C: Call>(error: &PartitionError) -> bool {
    match error.reason() {
        Reason::NotLeader | Reason::LeaderNotReady | Reason::ShuttingDown => true,
        // This broker knows the partition, so the other one is a moment behind.
        Reason::UnknownTopicId | Reason::UnknownPartition => true,
        Reason::UnknownOutcome | Reason::TimedOut => C::IS_READ,
        _ => false,
    }
}

/// The error of each item of a call that failed as a whole. Unless the leader rejected it, a write may have been appended.
pub(super) fn error_of<C: Call>(failed: &Failed) -> PartitionError {
    let error = failed.error();
    match error.reason() {
        // A broken stream has no reason of its own, and counts as internal.
        Reason::UnknownOutcome | Reason::TimedOut | Reason::Internal if C::IS_READ => PartitionError {
            message: "the partition's leader did not respond: try again".to_owned(),
            ..partition_error(&Refusal::TimedOut)
        },
        Reason::UnknownOutcome | Reason::TimedOut | Reason::Internal => PartitionError {
            message: "the partition's leader did not respond: the batch may or may not have been written"
                .to_owned(),
            ..partition_error(&Refusal::UnknownOutcome)
        },
        _ => error,
    }
}

/// Always fetches batches: they cross the network compressed, and are decoded within one limit for all leaders.
#[derive(Clone, Copy)]
pub(super) struct Fetch {
    /// For all `items` together. A leader gets the share of its items.
    pub(super) max_bytes: usize,
    pub(super) items: usize,
    pub(super) isolation: i32,
    pub(super) wait_ms: u32,
}

impl Call for Fetch {
    type Item = v1::FetchItem;
    type Outcome = v1::FetchResult;

    const IS_READ: bool = true;

    fn target(item: &mut Self::Item) -> (&mut Option<TopicRef>, Option<i32>) {
        (&mut item.topic, item.partition)
    }

    async fn make(
        self,
        context: &RequestContext,
        leader: Option<Channel>,
        items: Vec<Self::Item>,
    ) -> Result<Vec<Self::Outcome>, Failed> {
        let request = v1::FetchRequest {
            max_bytes: u32::try_from(self.max_bytes * items.len() / self.items).unwrap_or(u32::MAX).max(1),
            max_wait_ms: self.wait_ms,
            min_bytes: self.wait_ms.min(1),
            format: v1::FetchFormat::Batches.into(),
            isolation: self.isolation,
            items,
        };
        Ok(match leader {
            Some(leader) => answered(forward::fetch(leader).fetch(context.forward(request))).await?.results,
            None => context.fetch(request).await?.results,
        })
    }

    fn error(outcome: &Self::Outcome) -> Option<&PartitionError> {
        outcome.error.as_ref()
    }

    fn failed(item: &Self::Item, error: PartitionError) -> Self::Outcome {
        v1::FetchResult {
            partition: item.partition.unwrap_or_default(),
            error: Some(error),
            ..Default::default()
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct ListOffsets;

impl Call for ListOffsets {
    type Item = v1::ListOffsetsItem;
    type Outcome = v1::ListOffsetsResult;

    const IS_READ: bool = true;

    fn target(item: &mut Self::Item) -> (&mut Option<TopicRef>, Option<i32>) {
        (&mut item.topic, item.partition)
    }

    async fn make(
        self,
        context: &RequestContext,
        leader: Option<Channel>,
        items: Vec<Self::Item>,
    ) -> Result<Vec<Self::Outcome>, Failed> {
        let request = v1::ListOffsetsRequest { items };
        Ok(match leader {
            Some(leader) => {
                answered(forward::fetch(leader).list_offsets(context.forward(request))).await?.results
            }
            None => context.list_offsets(request).await?.results,
        })
    }

    fn error(outcome: &Self::Outcome) -> Option<&PartitionError> {
        outcome.error.as_ref()
    }

    fn failed(item: &Self::Item, error: PartitionError) -> Self::Outcome {
        list_offsets::failed(item, error)
    }
}

#[derive(Clone, Copy)]
pub(super) struct Produce {
    pub(super) acks: i32,
}

impl Call for Produce {
    type Item = v1::ProduceItem;
    type Outcome = v1::ProduceResult;

    const IS_READ: bool = false;

    fn target(item: &mut Self::Item) -> (&mut Option<TopicRef>, Option<i32>) {
        (&mut item.topic, item.partition)
    }

    async fn make(
        self,
        context: &RequestContext,
        leader: Option<Channel>,
        items: Vec<Self::Item>,
    ) -> Result<Vec<Self::Outcome>, Failed> {
        let request = v1::ProduceRequest { acks: self.acks, items };
        Ok(match leader {
            Some(leader) => {
                answered(forward::produce(leader).produce(context.forward(request))).await?.results
            }
            None => context.produce(request).await?.results,
        })
    }

    fn error(outcome: &Self::Outcome) -> Option<&PartitionError> {
        match &outcome.result {
            Some(v1::produce_result::Result::Error(error)) => Some(error),
            _ => None,
        }
    }

    fn failed(_: &Self::Item, error: PartitionError) -> Self::Outcome {
        v1::ProduceResult { result: Some(v1::produce_result::Result::Error(error)) }
    }
}

#[cfg(test)]
mod tests {
    use tonic::Status;

    use super::*;

    #[test]
    fn a_lost_response_repeats_a_read_and_never_a_write() {
        let reset = Failed::There(Box::new(Status::cancelled("the stream was reset")));
        for lost in [Refusal::UnknownOutcome.into(), Refusal::TimedOut.into(), reset] {
            let (read, write) = (error_of::<Fetch>(&lost), error_of::<Produce>(&lost));
            assert!(may_repeat::<Fetch>(&read) && !may_repeat::<Produce>(&write), "{lost:?}");
            assert_eq!(write.reason(), Reason::UnknownOutcome);
        }
        assert!(may_repeat::<Produce>(&error_of::<Produce>(&Refusal::LeaderNotReady.into())));
    }
}
