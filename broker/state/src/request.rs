//! Requests to the control partition, and its answers.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{NodeId, ReplicaId, TopicId};
use caudal_broker_base::refusal::Refusal;

use super::access::{AccessChange, AccessChanged};
use super::balancing::BalancerRequest;
use super::catalog::{Annotated, AnnotationChange};
use super::command::{Command, NewPartitions};
use super::member::NewMember;
use super::recovery::Recovery;
use super::remote::{RemoteChange, RemoteRequest};

/// A request to the control partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Creates topics, each on its own.
    CreateTopics {
        topics: Vec<NewTopic>,
        /// Whether a topic that exists counts as success.
        if_not_exists: bool,
        /// Checks the request without changing anything.
        validate_only: bool,
    },
    /// Deletes topics, each on its own.
    DeleteTopics {
        names: Vec<String>,
        /// Checks the request without changing anything.
        validate_only: bool,
    },
    /// Changes configurations, each topic on its own.
    AlterTopics {
        topics: Vec<TopicAlteration>,
        /// Checks the request without changing anything.
        validate_only: bool,
    },
    /// Adds partitions to a topic.
    AddPartitions {
        name: String,
        count: i32,
        /// Adds them only if the topic has this many before.
        from: Option<i32>,
        /// Their brokers, if the client chooses them.
        chosen: NewPartitions,
        /// Checks the request without changing anything.
        validate_only: bool,
    },
    /// Changes a topic's annotations.
    Annotate(Box<AnnotationChange>),
    /// Gives an id to an idempotent producer.
    InitProducer {
        /// The id and epoch to continue from; `None` for a new id.
        continue_from: Option<(i64, i16)>,
    },
    /// Registers a broker, or updates its entry.
    RegisterNode(NewMember),
    /// Gives a broker a new replica of the control partition in place of a lost one.
    ReplaceControl {
        /// The broker's entry.
        said: NewMember,
        /// The lost replica.
        lost: ReplicaId,
    },
    /// Moves a partition's replicas to other brokers.
    MovePartition {
        topic: String,
        partition: i32,
        /// The brokers, the preferred leader first.
        to: Vec<NodeId>,
        /// The rate limit of the move, in bytes per second.
        rate: Option<u64>,
        /// Checks the request without changing anything.
        validate_only: bool,
    },
    /// Changes users or rules.
    Access(Box<AccessChange>),
    /// Changes placements, or how the controller chooses them.
    Balancer(BalancerRequest),
    /// Changes what the catalog knows about the remote store.
    Remote(RemoteRequest),
    /// Cancels the move of a partition.
    CancelMove { topic: String, partition: i32 },
    /// Makes a broker give up its leaderships, or allows it to lead again.
    Drain { node: NodeId, on: bool },
    /// Removes a broker after its replicas have moved to others.
    RemoveNode {
        node: NodeId,
        /// Checks the request without changing anything.
        validate_only: bool,
    },
    /// Creates the topic of the schema registry, unless it exists.
    CreateSchemasTopic,
    /// See [`Catalog::schema_id_floor`](crate::Catalog::schema_id_floor).
    RaiseSchemaIdFloor(i32),
    /// Activates a format level.
    UseLevel(u32),
    /// Activates a format level, although these brokers may not support it.
    UseLevelWithout(u32, Vec<NodeId>),
    /// Activates [`FLOOR_LEVEL`](crate::FLOOR_LEVEL), without the brokers that do not support it.
    RaiseFloor,
}

impl Request {
    /// Whether it only adds to the catalog, and frees no space.
    pub fn grows(&self) -> bool {
        match self {
            Request::CreateTopics { .. }
            | Request::AddPartitions { .. }
            | Request::InitProducer { .. }
            | Request::CreateSchemasTopic
            | Request::RaiseSchemaIdFloor(_)
            | Request::Balancer(BalancerRequest::Reassign { .. })
            | Request::Remote(RemoteChange::TakeOver(..))
            | Request::MovePartition { .. } => true,
            Request::DeleteTopics { .. }
            | Request::AlterTopics { .. }
            | Request::Annotate(_)
            | Request::RegisterNode(_)
            | Request::ReplaceControl { .. }
            | Request::Access(_)
            | Request::Balancer(_)
            | Request::Remote(_)
            | Request::CancelMove { .. }
            | Request::Drain { .. }
            | Request::RemoveNode { .. }
            | Request::UseLevel(_)
            | Request::UseLevelWithout(..)
            | Request::RaiseFloor => false,
        }
    }
}

/// A topic to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTopic {
    /// Its id, which the caller draws at random.
    pub id: TopicId,
    pub name: String,
    /// Its number of partitions; 1 if absent.
    pub partitions: Option<i32>,
    /// The replicas of each partition; if absent, 3 in a cluster of at least three brokers, otherwise 1.
    pub replicas: Option<i32>,
    /// The brokers of its partitions, if the client chooses them: the numbers of partitions and replicas follow from that.
    pub chosen: NewPartitions,
    /// The configuration values that are set on it.
    pub configs: BTreeMap<String, String>,
}

/// A change of a topic's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicAlteration {
    pub name: String,
    /// Keys to set.
    pub set: BTreeMap<String, String>,
    /// Keys to reset to their defaults.
    pub unset: Vec<String>,
}

/// The answer to the request of the same name. Lists are in the order of the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    CreateTopics(Vec<(String, Result<CreatedTopic, Refusal>)>),
    DeleteTopics(Vec<(String, Result<DeletedTopic, Refusal>)>),
    /// The changes, by topic name.
    AlterTopics(Vec<(String, Result<Vec<ConfigChange>, Refusal>)>),
    /// The number of partitions after the change.
    AddPartitions(Result<i32, Refusal>),
    Annotated(Result<Annotated, Refusal>),
    /// The producer's id and epoch.
    InitProducer(Result<(i64, i16), Refusal>),
    RegisterNode(Registered),
    /// What a recovery does, or would do.
    Recovered(Result<Recovery, Refusal>),
    /// With the revision of the catalog that has the change.
    Access(Result<(AccessChanged, u64), Refusal>),
    /// To requests without any other answer.
    Done(Result<(), Refusal>),
}

/// A registered broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Registered {
    pub node: NodeId,
    /// Its replica of the control partition.
    pub replica: ReplicaId,
}

/// A topic that was created, or would be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedTopic {
    pub id: TopicId,
    pub partitions: i32,
    pub replicas: i32,
    /// With `if_not_exists`: whether it existed before, with these numbers.
    pub existed: bool,
}

/// A topic that was deleted, or would be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletedTopic {
    pub id: TopicId,
    /// Its number of partitions.
    pub partitions: i32,
}

/// A changed configuration value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigChange {
    pub key: String,
    /// The value before; empty if there was none.
    pub before: String,
    /// The value after; empty if there is none.
    pub after: String,
}

/// The outcome of checking a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Plan {
    /// Nothing changes: this is the answer.
    Answer(Reply),
    /// This command must be committed and applied.
    Propose {
        command: Command,
        /// The known part of the answer, which completes the reply of `apply`.
        answered: Answered,
    },
}

/// The part of an answer that is known before the command is applied: refusals, and items that need no change.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Answered {
    /// The positions of these results in the whole answer, rising.
    places: Vec<usize>,
    /// The results, as an answer of their own.
    results: Option<Reply>,
}

impl Answered {
    /// An answer that is complete once the command is applied.
    pub fn whole(answer: Reply) -> Answered {
        Answered::new(Vec::new(), answer)
    }

    /// `places` are the rising positions of `results` in the whole answer.
    pub(super) fn new(places: Vec<usize>, results: Reply) -> Answered {
        Answered { places, results: Some(results) }
    }

    /// The whole answer, in the order of the request.
    pub fn complete(self, applied: Reply) -> Reply {
        let Some(known) = self.results else { return applied };
        match (known, applied) {
            (Reply::CreateTopics(known), Reply::CreateTopics(new)) => {
                Reply::CreateTopics(merge(&self.places, known, new))
            }
            (Reply::DeleteTopics(known), Reply::DeleteTopics(new)) => {
                Reply::DeleteTopics(merge(&self.places, known, new))
            }
            (Reply::AlterTopics(known), Reply::AlterTopics(new)) => {
                Reply::AlterTopics(merge(&self.places, known, new))
            }
            (known @ Reply::Recovered(_), Reply::Done(Ok(()))) => known,
            (Reply::Recovered(_), Reply::Done(Err(refusal))) => Reply::Recovered(Err(refusal)),
            (_, applied) => applied,
        }
    }
}

/// Puts `known` at `places`, and `new` everywhere else.
fn merge<T>(places: &[usize], known: Vec<T>, new: Vec<T>) -> Vec<T> {
    let mut whole = Vec::with_capacity(known.len() + new.len());
    let mut new = new.into_iter();
    for (place, item) in places.iter().zip(known) {
        whole.extend(new.by_ref().take(place - whole.len()));
        whole.push(item);
    }
    whole.extend(new);
    whole
}

#[cfg(test)]
mod tests {
    use super::merge;

    #[test]
    fn results_return_to_the_order_of_the_request() {
        assert_eq!(
            merge(&[0, 2, 3, 6], vec!['a', 'c', 'd', 'g'], vec!['b', 'e', 'f']),
            "abcdefg".chars().collect::<Vec<_>>()
        );
        assert_eq!(merge(&[], vec![], vec![1, 2]), [1, 2]);
        assert_eq!(merge(&[0, 1], vec![1, 2], vec![]), [1, 2]);
    }
}
