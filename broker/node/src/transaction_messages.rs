//! Messages between a transaction's coordinator and its participants. They go to every replica of a partition, and only its leader
//! acts on them. Any of them may be lost, late or repeated.

use std::collections::BTreeSet;

use bytes::Bytes;
use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId};
use caudal_broker_base::refusal::TransactionRefusal;
use caudal_broker_state::Producer;
use caudal_proto::batch::Marker;
use caudal_proto::peer::{self, Rejection, TransactionKind};

use crate::event::Effect;
use crate::limits::TRANSACTION_PARTICIPANTS_MAX;
use crate::partition::new_message;
use crate::shard_message::ShardMessage;
use crate::shard_of;
use crate::shard_state::ShardState;

/// A message about a producer's transaction and one of its participants.
pub(super) fn message(
    kind: TransactionKind,
    id: &str,
    producer: Producer,
    participant: PartitionId,
) -> peer::Transaction {
    peer::Transaction {
        kind: kind.into(),
        id: id.to_owned(),
        producer_id: producer.id,
        epoch: producer.epoch.into(),
        topic_id: Bytes::copy_from_slice(participant.topic.as_bytes()),
        partition: participant.partition,
        ..peer::Transaction::default()
    }
}

/// The request for a marker, or its confirmation.
pub(super) fn about_marker(
    kind: TransactionKind,
    id: &str,
    marker: Marker,
    participant: PartitionId,
) -> peer::Transaction {
    let Marker { producer_id, epoch, number, commit } = marker;
    peer::Transaction {
        number,
        commit,
        ..message(kind, id, Producer { id: producer_id, epoch }, participant)
    }
}

/// The response to a join; `None` if the participant should simply ask again.
pub(super) fn join_response(
    request: peer::Transaction,
    result: Result<i32, TransactionRefusal>,
) -> Option<peer::Transaction> {
    let (number, rejection) = match result {
        Ok(number) => (number, Rejection::Unspecified),
        Err(TransactionRefusal::Fenced { .. }) => (0, Rejection::Fenced),
        Err(TransactionRefusal::ProducerMismatch { .. }) => (0, Rejection::ProducerMismatch),
        Err(TransactionRefusal::NotAdded { .. }) => (0, Rejection::NotAdded),
        Err(TransactionRefusal::Full { .. }) => (0, Rejection::Full),
        Err(_) => return None,
    };
    Some(peer::Transaction {
        kind: TransactionKind::Joined.into(),
        number,
        rejection: rejection.into(),
        ..request
    })
}

/// The reverse of [`join_response`].
pub(super) fn join_result(response: &peer::Transaction) -> Result<i32, TransactionRefusal> {
    let id = response.id.clone();
    Err(match response.rejection() {
        Rejection::Unspecified => return Ok(response.number),
        Rejection::Fenced => TransactionRefusal::Fenced { id },
        Rejection::ProducerMismatch => {
            TransactionRefusal::ProducerMismatch { id, producer_id: response.producer_id }
        }
        Rejection::NotAdded => TransactionRefusal::NotAdded { id },
        Rejection::Full => TransactionRefusal::Full {
            what: "the coordinator is full, or the number of partitions in a transaction",
            limit: TRANSACTION_PARTICIPANTS_MAX as u64,
        },
    })
}

/// `None` if the message is malformed.
pub(super) fn producer_of(message: &peer::Transaction) -> Option<Producer> {
    let epoch = i16::try_from(message.epoch).ok().filter(|epoch| *epoch >= 0 && message.producer_id >= 0)?;
    Some(Producer { id: message.producer_id, epoch })
}

/// `None` if the message is malformed.
pub(super) fn marker_of(message: &peer::Transaction) -> Option<Marker> {
    let Producer { id, epoch } = producer_of(message)?;
    Some(Marker { producer_id: id, epoch, number: message.number, commit: message.commit })
}

impl ShardState {
    /// Sends a message to the coordinator or to the participant, whichever its kind is for.
    pub(super) fn send_transaction(&mut self, message: peer::Transaction) {
        let Some(catalog) = self.topics.clone() else { return };
        let to = match message.kind() {
            TransactionKind::Join | TransactionKind::Marked => catalog.coordinator_partition(&message.id),
            _ => PartitionId::of_fields(&message.topic_id, message.partition),
        };
        let placement = |to: PartitionId| {
            catalog.topic_by_id(to.topic)?.partitions.get(usize::try_from(to.partition).ok()?)
        };
        let Some((to, placement)) = to.and_then(|to| Some((to, placement(to)?))) else { return };
        for node in placement.all().map(|(node, _)| node).collect::<BTreeSet<NodeId>>() {
            let transaction = Box::new(message.clone());
            if Some(node) == self.node {
                let message = ShardMessage::Transaction(to, transaction);
                self.tell(Effect::ToShard { shard: shard_of(to, self.shards), message });
            } else if !self.down.contains(&node) {
                let message = peer::Message {
                    transaction: Some(transaction),
                    ..new_message(to, ReplicaId(0), ReplicaId(0))
                };
                self.send(node, peer::Class::Answers, message);
            }
        }
    }
}
