//! Sends the items of a call to their leaders, and follows the leaders through elections.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_base::ids::NodeId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::Topic;
use caudal_proto::v1::{self, PartitionError};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::calls::{self, Call};
use crate::RequestContext;
use crate::errors::{Failed, partition_error};
use crate::limits::RELAY_PAUSE_MS;
use crate::topics::locate;

/// One call that is being relayed.
pub(super) struct Relay<C> {
    context: RequestContext,
    call: C,
    deadline_micros: u64,
}

/// One attempt at an item.
struct Attempt<C: Call> {
    /// The item's position in the request.
    index: usize,
    item: C::Item,
    outcome: C::Outcome,
    may_repeat: bool,
}

/// Why an item cannot be sent.
struct Unroutable {
    error: PartitionError,
    may_repeat: bool,
}

impl From<Refusal> for Unroutable {
    fn from(refusal: Refusal) -> Unroutable {
        let error = partition_error(&refusal);
        Unroutable { may_repeat: error.retriable, error }
    }
}

impl<C: Call> Relay<C> {
    pub(super) fn new(context: &RequestContext, call: C, patience: Duration) -> Relay<C> {
        let patience = u64::try_from(patience.as_micros()).unwrap_or(u64::MAX);
        Relay {
            context: context.clone(),
            call,
            deadline_micros: context.clock.micros().saturating_add(patience),
        }
    }

    /// The last outcome of each item, in order. A broker that shuts down repeats nothing.
    pub(super) async fn run(&self, items: Vec<C::Item>) -> Vec<C::Outcome> {
        let pause = Duration::from_millis(RELAY_PAUSE_MS);
        let (mut pending, mut outcomes) = (items.into_iter().enumerate().collect(), BTreeMap::new());
        loop {
            let (mut attempts, calls) = self.begin(std::mem::take(&mut pending)).await;
            attempts.extend(calls.join_all().await.into_iter().flatten());
            for Attempt { index, item, outcome, may_repeat } in attempts {
                outcomes.insert(index, outcome);
                pending.extend(may_repeat.then_some((index, item)));
            }
            // A write that is begun at the last moment would only get an unknown outcome.
            let is_over = pending.is_empty() || self.time_left() < 4 * pause;
            if is_over || timeout(pause, self.context.stopping()).await.is_ok() {
                return outcomes.into_values().collect();
            }
        }
    }

    /// Makes one attempt. Returns the outcomes from the leader that responds first, with the indexes of their items.
    pub(super) async fn first(&self, items: Vec<C::Item>) -> Vec<(usize, C::Outcome)> {
        let (mut attempts, mut calls) = self.begin(items.into_iter().enumerate().collect()).await;
        if attempts.is_empty() {
            attempts.extend(calls.join_next().await.into_iter().flatten().flatten());
        }
        attempts.into_iter().map(|attempt| (attempt.index, attempt.outcome)).collect()
    }

    /// As [`Relay::first`], with the outcomes from all leaders.
    pub(super) async fn once(&self, items: Vec<C::Item>) -> Vec<(usize, C::Outcome)> {
        let (unsent, calls) = self.begin(items.into_iter().enumerate().collect()).await;
        let attempts = calls.join_all().await.into_iter().flatten().chain(unsent);
        attempts.map(|attempt| (attempt.index, attempt.outcome)).collect()
    }

    fn time_left(&self) -> Duration {
        Duration::from_micros(self.deadline_micros.saturating_sub(self.context.clock.micros()))
    }

    /// Begins a call to each leader. Also returns the items that cannot be sent.
    async fn begin(&self, mut items: Vec<(usize, C::Item)>) -> (Vec<Attempt<C>>, JoinSet<Vec<Attempt<C>>>) {
        let context = &self.context;
        let references: Vec<_> = items.iter_mut().map(|(_, item)| C::target(item).0.clone()).collect();
        let topics = context.steps().map(&references, |topic| context.topic(topic.as_ref())).await;
        // A topic may have been created a moment ago, through another broker.
        let doubt =
            context.confirm_missing(&topics, |at| references[at].clone().unwrap_or_default()).await.err();
        let (mut unsent, mut by_leader, mut steps) =
            (Vec::new(), BTreeMap::<_, Vec<_>>::new(), context.steps());
        for ((index, mut item), topic) in items.into_iter().zip(topics) {
            steps.item().await;
            let topic = topic.map_err(|refusal| match (refusal, &doubt) {
                (Refusal::UnknownTopic { .. } | Refusal::UnknownTopicId { .. }, Some(doubt)) => doubt.clone(),
                (refusal, _) => refusal,
            });
            match topic.map_err(Unroutable::from).and_then(|topic| route::<C>(context, &topic, &mut item)) {
                Ok(leader) => by_leader.entry(leader).or_default().push((index, item)),
                Err(Unroutable { error, may_repeat }) => {
                    unsent.push(Attempt { index, outcome: C::failed(&item, error), item, may_repeat });
                }
            }
        }
        let send = |(leader, items)| send(context.clone(), self.call, leader, items, self.time_left());
        (unsent, by_leader.into_iter().map(send).collect())
    }
}

/// The leader of an item's partition. The item names its topic by id from now on: a retry must not reach another topic of that name.
fn route<C: Call>(context: &RequestContext, topic: &Topic, item: &mut C::Item) -> Result<NodeId, Unroutable> {
    let (reference, number) = C::target(item);
    let id = locate::partition(topic, number)?;
    *reference = Some(v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(locate::topic_id(topic.id))) });
    if let Some(leader) = context.views.leader(id).0.filter(|leader| context.views.is_up(*leader)) {
        return Ok(leader);
    }
    let replicas =
        topic.partitions.get(id.partition as usize).map_or(&[][..], |placement| &placement.replicas);
    let dead =
        replicas.iter().filter(|(node, _)| context.is_dead(*node)).map(|(node, _)| format!("broker {node}"));
    let dead: Vec<String> = dead.collect();
    let may_repeat = 2 * dead.len() < replicas.len();
    let why = match may_repeat {
        true => "an election is in progress, try again".to_owned(),
        false => format!("start {}", dead.join(" or ")),
    };
    let message = format!("partition {}:{} has no leader: {why}", topic.name, id.partition);
    Err(Unroutable {
        error: PartitionError { message, ..partition_error(&Refusal::LeaderNotReady) },
        may_repeat,
    })
}

async fn send<C: Call>(
    context: RequestContext,
    call: C,
    leader: NodeId,
    items: Vec<(usize, C::Item)>,
    wait: Duration,
) -> Vec<Attempt<C>> {
    let calling = async {
        let channel = match Some(leader) == context.views.node() {
            true => None,
            false => Some(context.relay_channel(leader)?),
        };
        call.make(&context, channel, items.iter().map(|(_, item)| item.clone()).collect()).await
    };
    let timed_out = || Failed::Here(Refusal::TimedOut);
    let outcomes = context.unless_dead(leader, wait, calling).await.unwrap_or_else(|| Err(timed_out()));
    let error = calls::error_of::<C>(outcomes.as_ref().err().unwrap_or(&timed_out()));
    let mut outcomes = outcomes.unwrap_or_default().into_iter();
    let attempt = |(index, item)| {
        let outcome = outcomes.next().unwrap_or_else(|| C::failed(&item, error.clone()));
        Attempt { index, item, may_repeat: C::error(&outcome).is_some_and(calls::may_repeat::<C>), outcome }
    };
    items.into_iter().map(attempt).collect()
}
