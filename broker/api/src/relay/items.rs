//! Finds the partitions that the items of a request name, and returns a result for each item.

use std::time::Duration;

use caudal_broker_base::ids::NodeId;
use caudal_proto::v1::{self, PartitionError, Reason, TopicRef};

use crate::RequestContext;
use crate::errors::{Failed, Refusal, partition_error};
use crate::records::{list_offsets, scan};
use crate::remote::{Leaders, Policy, Repeat};
use crate::topics::locate;

/// The part of a request that concerns one partition.
pub(super) trait Item: Clone {
    type Outcome;

    /// When a call with these items may be sent again.
    fn repeat(items: &[Self]) -> Repeat;

    fn target(&mut self) -> (&mut Option<TopicRef>, Option<i32>);

    fn error(outcome: &Self::Outcome) -> Option<&PartitionError>;

    fn failed(&self, error: PartitionError) -> Self::Outcome;
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Until {
    /// Every item has its final outcome.
    Done,
    /// Every leader has responded once.
    AllRespond,
    /// Any items have an outcome.
    FirstResponds,
}

/// Calls `send` with the items of each leader. Returns their outcomes in order, with their indexes.
pub(super) async fn relay<I: Item, F: Future<Output = Result<Vec<I::Outcome>, Failed>>>(
    context: &RequestContext,
    mut items: Vec<I>,
    (until, patience): (Until, Duration),
    send: impl Fn(Option<NodeId>, Vec<I>) -> F,
) -> Vec<(usize, I::Outcome)> {
    let (began, retry) =
        (context.clock.micros(), if until == Until::Done { patience } else { Duration::ZERO });
    let references: Vec<_> =
        items.iter_mut().map(|item| item.target().0.clone().unwrap_or_default()).collect();
    // A topic that stays in doubt leaves half of the time to the others.
    let topics = context.wait_for_topics(&references, retry / 2).await;
    let (mut outcomes, mut indexes, mut partitions, mut steps) =
        (Vec::new(), Vec::new(), Vec::new(), context.steps());
    for (index, topic) in topics.into_iter().enumerate() {
        steps.item().await;
        let (reference, number) = items[index].target();
        match topic.and_then(|topic| locate::partition(&topic, number)) {
            Ok(id) => {
                // A retry must not reach another topic of that name.
                *reference = Some(locate::identified(id.topic));
                indexes.push(index);
                partitions.push(id);
            }
            Err(refusal) => outcomes.push((index, items[index].failed(partition_error(&refusal)))),
        }
    }
    let (indexes, partitions, items, send) = (&indexes, &partitions, &items, &send);
    let send = |leader, some: Vec<usize>| async move {
        context.security.admit(&context.caller)?;
        let some = some.into_iter().map(|at| items[indexes[at]].clone()).collect();
        send(leader, some).await
    };
    let elapsed = Duration::from_micros(context.clock.micros() - began);
    let repeat = I::repeat(items);
    let policy = Policy::new(repeat, patience.saturating_sub(elapsed), retry);
    let leaders = Leaders { context, partitions, policy, send, error: I::error };
    let sent = match until {
        Until::FirstResponds if !outcomes.is_empty() => Vec::new(),
        Until::FirstResponds => leaders.first().await,
        Until::Done | Until::AllRespond => leaders.all().await.into_iter().enumerate().collect(),
    };
    for (at, outcome) in sent {
        let failed = |failed: Failed| {
            let is_unknown = repeat == Repeat::Never
                && matches!(failed.error().reason(), Reason::Internal | Reason::TimedOut);
            let failed = if is_unknown { Refusal::UnknownOutcome.into() } else { failed };
            items[indexes[at]].failed(context.leader_error(partitions[at], &failed))
        };
        outcomes.push((indexes[at], outcome.unwrap_or_else(failed)));
    }
    outcomes.sort_by_key(|(index, _)| *index);
    outcomes
}

impl Item for v1::FetchItem {
    type Outcome = v1::FetchResult;

    fn repeat(_: &[Self]) -> Repeat {
        Repeat::OnNewLeader
    }

    fn target(&mut self) -> (&mut Option<TopicRef>, Option<i32>) {
        (&mut self.topic, self.partition)
    }

    fn error(outcome: &Self::Outcome) -> Option<&PartitionError> {
        outcome.error.as_ref()
    }

    fn failed(&self, error: PartitionError) -> Self::Outcome {
        v1::FetchResult { partition: self.partition(), error: Some(error), ..Default::default() }
    }
}

impl Item for v1::ListOffsetsItem {
    type Outcome = v1::ListOffsetsResult;

    fn repeat(_: &[Self]) -> Repeat {
        Repeat::OnNewLeader
    }

    fn target(&mut self) -> (&mut Option<TopicRef>, Option<i32>) {
        (&mut self.topic, self.partition)
    }

    fn error(outcome: &Self::Outcome) -> Option<&PartitionError> {
        outcome.error.as_ref()
    }

    fn failed(&self, error: PartitionError) -> Self::Outcome {
        list_offsets::failed(self, error)
    }
}

impl Item for v1::ScanItem {
    type Outcome = v1::ScanResult;

    fn repeat(_: &[Self]) -> Repeat {
        Repeat::OnNewLeader
    }

    fn target(&mut self) -> (&mut Option<TopicRef>, Option<i32>) {
        (&mut self.topic, self.partition)
    }

    fn error(outcome: &Self::Outcome) -> Option<&PartitionError> {
        outcome.error.as_ref()
    }

    fn failed(&self, error: PartitionError) -> Self::Outcome {
        scan::failed(error)
    }
}

impl Item for v1::ProduceItem {
    type Outcome = v1::ProduceResult;

    fn repeat(items: &[Self]) -> Repeat {
        let is_repeatable = |item: &Self| matches!(&item.data, Some(v1::produce_item::Data::Guarded(batch)) if batch.repeatable);
        if items.iter().all(is_repeatable) { Repeat::OnNewLeader } else { Repeat::Never }
    }

    fn target(&mut self) -> (&mut Option<TopicRef>, Option<i32>) {
        (&mut self.topic, self.partition)
    }

    fn error(outcome: &Self::Outcome) -> Option<&PartitionError> {
        match &outcome.result {
            Some(v1::produce_result::Result::Error(error)) => Some(error),
            _ => None,
        }
    }

    fn failed(&self, error: PartitionError) -> Self::Outcome {
        v1::ProduceResult { result: Some(v1::produce_result::Result::Error(error)) }
    }
}
