//! Log starts, log ends and other offsets of many partitions, asked of their leaders.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_proto::v1;
use caudal_proto::v1::list_offsets_item::At;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::Request;

use super::list_offsets::{self, Times};
use crate::RequestContext;
use crate::cluster::forward;
use crate::errors::reasons::partition_error;
use crate::limits::{GROUP_PLACES_PER_CALL, GROUP_PLACES_WAIT_MS};
use crate::topics::locate;

/// An offset that a leader found, or why it is not known.
pub(crate) type FoundOffset = Result<v1::ListOffsetsResult, v1::PartitionError>;

/// Offsets that are asked for, each with its position in the caller's list.
type Asked = Vec<(usize, PartitionId, At)>;

/// The pause before partitions whose leader has just changed are asked for again.
const PAUSE: Duration = Duration::from_millis(150);

/// Asks the leaders of partitions for offsets. The answers are in the order of `places`. A leader that does not answer in time
/// causes errors for its partitions only.
pub(crate) async fn find(context: &RequestContext, places: &[(PartitionId, At)]) -> Vec<FoundOffset> {
    let mut asked: Asked = places.iter().enumerate().map(|(at, (id, place))| (at, *id, *place)).collect();
    let mut found: BTreeMap<usize, FoundOffset> = BTreeMap::new();
    for again in [false, true] {
        if again && !asked.is_empty() {
            sleep(PAUSE).await;
        }
        found.extend(ask_all(context, &asked).await);
        asked.retain(|(at, ..)| matches!(found.get(at), Some(Err(error)) if has_moved(error)));
    }
    let lost = || Err(partition_error(&Refusal::UnknownOutcome));
    (0..places.len()).map(|at| found.remove(&at).unwrap_or_else(lost)).collect()
}

/// Whether the partition's leader has just changed, so that asking once more may help.
fn has_moved(error: &v1::PartitionError) -> bool {
    matches!(error.reason(), v1::Reason::NotLeader | v1::Reason::LeaderNotReady)
}

async fn ask_all(context: &RequestContext, asked: &Asked) -> Vec<(usize, FoundOffset)> {
    let mut by_leader: BTreeMap<Option<NodeId>, Asked> = BTreeMap::new();
    for one in asked {
        by_leader.entry(context.views.leader(one.1).0).or_default().push(*one);
    }
    let mut asking = JoinSet::new();
    let mut found = Vec::with_capacity(asked.len());
    for (leader, places) in by_leader {
        for some in places.chunks(GROUP_PLACES_PER_CALL) {
            let (context, some) = (context.clone(), some.to_vec());
            match leader {
                None => found.extend(some.iter().map(|(at, id, _)| (*at, Err(leaderless(&context, *id))))),
                Some(node) if Some(node) == context.views.node() => {
                    asking.spawn(async move { ask_here(&context, some).await });
                }
                Some(node) if context.is_dead(node) => {
                    found.extend(refused(&some, &silent(node, &partition_error(&Refusal::TimedOut))));
                }
                Some(node) => {
                    asking.spawn(async move { ask_there(&context, node, some).await });
                }
            }
        }
    }
    while let Some(answered) = asking.join_next().await {
        // The partitions of a task that panicked get no answer.
        found.extend(answered.unwrap_or_default());
    }
    found
}

/// Why no broker can be asked for this partition.
fn leaderless(context: &RequestContext, id: PartitionId) -> v1::PartitionError {
    let is_deleted = context.views.topics_are_known() && context.views.topic_by_id(id.topic).is_none();
    let unknown = Refusal::UnknownTopicId { id: id.topic.to_string() };
    partition_error(if is_deleted { &unknown } else { &Refusal::LeaderNotReady })
}

fn refused(places: &Asked, error: &v1::PartitionError) -> Vec<(usize, FoundOffset)> {
    places.iter().map(|(at, ..)| (*at, Err(error.clone()))).collect()
}

async fn ask_here(context: &RequestContext, places: Asked) -> Vec<(usize, FoundOffset)> {
    let (mut found, mut times) = (Vec::with_capacity(places.len()), Times::default());
    for (at, id, place) in places {
        let one = async {
            list_offsets::find(context, &locate::view(&context.views, id)?, place, &mut times).await
        };
        let one = timeout(Duration::from_millis(GROUP_PLACES_WAIT_MS), one).await;
        let one = one.unwrap_or(Err(Refusal::TimedOut));
        found.push((at, one.map_err(|refusal| partition_error(&refusal))));
    }
    found
}

async fn ask_there(context: &RequestContext, node: NodeId, places: Asked) -> Vec<(usize, FoundOffset)> {
    let items = places.iter().map(|(_, id, at)| v1::ListOffsetsItem {
        topic: Some(v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(locate::topic_id(id.topic))) }),
        partition: Some(id.partition),
        at: Some(*at),
    });
    let request = Request::new(v1::ListOffsetsRequest { items: items.collect() });
    let channel = match context.channel(node) {
        Ok(channel) => channel,
        Err(refusal) => return refused(&places, &partition_error(&refusal)),
    };
    let mut leader = forward::fetch(channel);
    let patience = Duration::from_millis(GROUP_PLACES_WAIT_MS);
    let results = match forward::queried(leader.list_offsets(request), patience).await {
        Ok(answer) => answer.results,
        Err(error) => return refused(&places, &silent(node, &error)),
    };
    let mut results = results.into_iter();
    let told = places.iter().map(|(at, ..)| {
        let result = results.next().ok_or_else(|| partition_error(&Refusal::UnknownOutcome));
        let result = result.and_then(|mut result| match result.error.take() {
            Some(error) => Err(error),
            None => Ok(result),
        });
        (*at, result)
    });
    told.collect()
}

/// The error for a leader that does not answer: it names the broker.
fn silent(node: NodeId, error: &v1::PartitionError) -> v1::PartitionError {
    let message = format!("the partition's leader, node {node}, does not respond: {}", error.message);
    v1::PartitionError { message, retriable: true, ..error.clone() }
}
