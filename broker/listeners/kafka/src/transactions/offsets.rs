//! `TxnOffsetCommit`: offsets of a group that count when their transaction commits.

use std::sync::Arc;

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::groups::{NewOffset, group_name};
use caudal_broker_api::records::Offset;
use caudal_broker_api::topics::partition_id;
use caudal_broker_api::transactions::{Commit, Producer, TransactionalCommit};
use caudal_kafka::messages::txn_offset_commit::{
    Partition, PartitionResult, Request, Response, Topic, TopicResult,
};
use caudal_kafka::{ErrorCode, RequestHeader};

use crate::limits::GROUP_METADATA_BYTES_MAX;
use crate::{Kafka, codes, topic_lookup};

/// From this version on, the request adds its group to the transaction.
const ADDS_FROM: i16 = 5;

/// From this version on, topics are named by their ids.
const IDS_FROM: i16 = 6;

/// Accepts all offsets or none. Every partition gets the same code, because clients do not expect `OPERATION_NOT_ATTEMPTED` here.
pub(crate) async fn commit(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    let error_code = submit(kafka, header, &request).await.err().unwrap_or(ErrorCode::NONE);
    let result =
        |partition: &Partition| PartitionResult { partition_index: partition.partition_index, error_code };
    let results = |Topic { name, topic_id, partitions }| TopicResult {
        name,
        topic_id,
        partitions: partitions.iter().map(result).collect(),
    };
    Response { topics: request.topics.into_iter().map(results).collect(), ..Response::default() }
}

async fn submit(kafka: &Kafka, header: &RequestHeader, request: &Request) -> Result<(), ErrorCode> {
    let (context, id) = (&kafka.context, &*request.transactional_id);
    let rejected = |refusal: Refusal| code(&refusal, header);
    context.check(Right::transactional_id(Operation::Write, id)).map_err(rejected)?;
    context.on_group(&request.group_id).map_err(rejected)?;
    let group = group_name(&request.group_id).map_err(rejected)?;
    let (mut offsets, mut steps) = (Vec::new(), context.steps());
    for topic in &request.topics {
        steps.item().await;
        let found = topic_lookup::topic(context, &topic.name, topic.topic_id).map_err(rejected)?;
        for partition in &topic.partitions {
            let metadata = partition.committed_metadata.as_deref().unwrap_or_default();
            if metadata.len() > GROUP_METADATA_BYTES_MAX {
                return Err(ErrorCode::OFFSET_METADATA_TOO_LARGE);
            }
            offsets.push(NewOffset {
                partition: partition_id(&found, Some(partition.partition_index)).map_err(rejected)?,
                offset: Offset(partition.committed_offset),
                leader_epoch: partition.committed_leader_epoch,
                metadata: metadata.into(),
            });
        }
    }
    let generation = request.generation_id_or_member_epoch;
    let is_member = generation >= 0 || !request.member_id.is_empty();
    let member = is_member.then(|| (Arc::from(&*request.member_id), generation));
    let commit = TransactionalCommit {
        id,
        producer: Producer { id: request.producer_id, epoch: request.producer_epoch },
        adds: header.version >= ADDS_FROM,
        instance: request.group_instance_id.as_deref().filter(|_| is_member).map(Arc::from),
        commit: Commit { group, member, offsets },
    };
    context.commit_offsets_in_transaction(commit).await.map_err(rejected)
}

fn code(refusal: &Refusal, header: &RequestHeader) -> ErrorCode {
    match super::codes::of_coordinator(refusal, header.api, header.version) {
        // Producers know only the codes of classic groups, whichever protocol their consumer uses.
        ErrorCode::STALE_MEMBER_EPOCH | ErrorCode::GROUP_ID_NOT_FOUND => ErrorCode::ILLEGAL_GENERATION,
        code if header.version < IDS_FROM => codes::by_name(code),
        code => code,
    }
}
