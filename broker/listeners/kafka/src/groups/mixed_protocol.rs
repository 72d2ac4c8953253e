//! Members of the classic protocol in a group whose coordinator assigns the partitions, because it has members of the newer
//! protocol too. Their subscriptions are decoded here, and their assignments are written as a classic group's leader would
//! write them.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::groups::{CONSUMER, ConsumerMetadata, Joining};
use caudal_broker_api::topics::PartitionId;
use caudal_kafka::messages::consumer_protocol::{self, Assignment, Topic};
use caudal_proto::name::GroupName;
use parking_lot::Mutex;

use super::consumer::by_topic;
use crate::Kafka;

/// The generation of the member that got the last assignment on a connection. Older consumers report which partitions they
/// still have, but not their generation.
#[derive(Debug, Default)]
pub(crate) struct Generations(Mutex<Option<(GroupName, Arc<str>, i32)>>);

impl Generations {
    pub(super) fn told(&self, group: &GroupName, member: &Arc<str>, generation: i32) {
        let mut last = self.0.lock();
        *last = Some((group.clone(), Arc::clone(member), generation));
    }

    fn of(&self, joining: &Joining) -> Option<i32> {
        let last = self.0.lock();
        let last =
            last.as_ref().filter(|(group, member, _)| (group, member) == (&joining.group, &joining.member));
        last.map(|(.., generation)| *generation)
    }
}

/// The subscription of a member that joins; `None` if it is no consumer.
pub(super) fn reads(kafka: &Kafka, joining: &Joining) -> Option<ConsumerMetadata> {
    let (_, metadata) = joining.protocols.first().filter(|_| *joining.protocol_type == *CONSUMER)?;
    let mut reads = kafka.context.consumer_metadata(metadata.clone())?;
    if reads.generation < 0 {
        reads.generation = kafka.generations.of(joining).unwrap_or(reads.generation);
    }
    Some(reads)
}

/// The assignment of a member, as bytes.
///
/// # Errors
/// `LeaderNotReady`: this broker does not know one of the topics yet.
pub(super) fn assignment(context: &RequestContext, partitions: &[PartitionId]) -> Result<Bytes, Refusal> {
    let mut assigned_partitions = Vec::new();
    for (id, partitions) in by_topic(partitions.iter().copied()) {
        match context.topic_name(id) {
            Some(topic) => assigned_partitions.push(Topic { topic: (&*topic).into(), partitions }),
            None if context.is_deleted(id) => {}
            None => return Err(Refusal::LeaderNotReady),
        }
    }
    Ok(consumer_protocol::write(&Assignment { assigned_partitions, ..Assignment::default() }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use caudal_broker_api::topics::TopicId;

    #[test]
    fn a_topic_that_is_not_known_yet_is_no_empty_assignment() {
        let context = caudal_broker_api::server::detached().unwrap();
        let unknown = PartitionId { topic: TopicId(uuid::Uuid::from_u128(7)), partition: 0 };
        assert_eq!(assignment(&context, &[unknown]), Err(Refusal::LeaderNotReady));
        let nothing = assignment(&context, &[]).unwrap();
        assert_eq!(consumer_protocol::read::<Assignment>(nothing).unwrap(), Assignment::default());
    }
}
