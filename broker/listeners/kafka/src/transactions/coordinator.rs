//! A producer's requests to its transaction coordinator: `InitProducerId`, `AddPartitionsToTxn`, `AddOffsetsToTxn` and `EndTxn`.

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::groups::group_name;
use caudal_broker_api::topics::partition_id;
use caudal_broker_api::transactions::{Ending, Producer};
use caudal_kafka::messages::{add_offsets_to_txn, add_partitions_to_txn, end_txn, init_producer_id};
use caudal_kafka::{ErrorCode, RequestHeader};

use crate::Kafka;

/// From this version on, `EndTxn` raises the epoch.
const RAISES_FROM: i16 = 5;

/// Takes a transactional id over, or gives its producer the next epoch.
pub(crate) async fn init(
    kafka: &Kafka,
    header: &RequestHeader,
    id: &str,
    request: &init_producer_id::Request,
) -> Result<Producer, ErrorCode> {
    let current = match (request.producer_id, request.producer_epoch) {
        (-1, -1) => None,
        (id @ 0.., epoch @ 0..) => Some(Producer { id, epoch }),
        _ => return Err(ErrorCode::INVALID_REQUEST),
    };
    let result = kafka.context.init_transactions(id, request.transaction_timeout_ms.into(), current).await;
    result.map_err(|refusal| code(kafka, header, &refusal))
}

/// Adds all partitions, or none.
pub(crate) async fn add_partitions(
    kafka: &Kafka,
    header: &RequestHeader,
    request: add_partitions_to_txn::Request,
) -> add_partitions_to_txn::Response {
    use add_partitions_to_txn::{PartitionResult, Response, TopicResult};
    let (context, id) = (&kafka.context, &*request.v3_and_below_transactional_id);
    let allowed = context.check(Right::transactional_id(Operation::Write, id));
    let (mut participants, mut topics, mut is_valid) = (Vec::new(), Vec::new(), true);
    let mut steps = context.steps();
    for topic in request.v3_and_below_topics {
        let found = allowed.clone().and_then(|_| context.topic_by_name(&topic.name));
        let mut results = Vec::with_capacity(topic.partitions.len());
        for partition_index in topic.partitions {
            steps.item().await;
            let participant = found.clone().and_then(|topic| partition_id(&topic, Some(partition_index)));
            let error = participant.as_ref().err().map(|refusal| code(kafka, header, refusal));
            is_valid &= error.is_none();
            participants.extend(participant);
            let partition_error_code = error.unwrap_or(ErrorCode::OPERATION_NOT_ATTEMPTED);
            results.push(PartitionResult { partition_index, partition_error_code });
        }
        topics.push(TopicResult { name: topic.name, results_by_partition: results });
    }
    if is_valid && !participants.is_empty() {
        let producer =
            Producer { id: request.v3_and_below_producer_id, epoch: request.v3_and_below_producer_epoch };
        let accepted_micros = kafka.order.accepted_micros();
        let added =
            context.add_partitions_to_transaction((id, producer), participants, accepted_micros).await;
        let error_code = added.err().map_or(ErrorCode::NONE, |refusal| code(kafka, header, &refusal));
        for result in topics.iter_mut().flat_map(|topic| &mut topic.results_by_partition) {
            result.partition_error_code = error_code;
        }
    }
    Response { results_by_topic_v3_and_below: topics, ..Response::default() }
}

pub(crate) async fn add_offsets(
    kafka: &Kafka,
    header: &RequestHeader,
    request: add_offsets_to_txn::Request,
) -> add_offsets_to_txn::Response {
    let id = &*request.transactional_id;
    let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
    let adding = async {
        let group = group_name(&request.group_id)?;
        kafka.context.add_group_to_transaction((id, producer), &group, kafka.order.accepted_micros()).await
    };
    let error_code = adding.await.err().map_or(ErrorCode::NONE, |refusal| code(kafka, header, &refusal));
    add_offsets_to_txn::Response { error_code, ..add_offsets_to_txn::Response::default() }
}

/// Commits or aborts the transaction.
pub(crate) async fn end(
    kafka: &Kafka,
    header: &RequestHeader,
    request: end_txn::Request,
) -> end_txn::Response {
    use end_txn::Response;
    let ending = match header.version {
        RAISES_FROM.. => Ending::RaisesEpoch,
        _ => Ending::KeepsEpoch { accepted_micros: kafka.order.accepted_micros() },
    };
    let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
    match kafka
        .context
        .end_transaction((&request.transactional_id, producer), request.committed, ending)
        .await
    {
        Ok(next) => Response { producer_id: next.id, producer_epoch: next.epoch, ..Response::default() },
        Err(refusal) => Response { error_code: code(kafka, header, &refusal), ..Response::default() },
    }
}

fn code(kafka: &Kafka, header: &RequestHeader, refusal: &Refusal) -> ErrorCode {
    kafka.order.note(refusal);
    super::codes::of_coordinator(refusal, header.api, header.version)
}
