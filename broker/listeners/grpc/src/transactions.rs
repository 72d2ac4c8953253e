//! `TransactionService`: the methods for transactional producers.

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Failed, Refusal, check_count, invalid};
use caudal_broker_api::records::{Acks, PartitionHandle, Transaction, convert};
use caudal_broker_api::transactions::{Ending, Producer};
use caudal_proto::batch::Header;
use caudal_proto::v1;

use crate::{groups, limits};

pub(crate) async fn find_transaction_coordinator(
    context: RequestContext,
    request: v1::FindTransactionCoordinatorRequest,
) -> Result<v1::FindCoordinatorResponse, Failed> {
    Ok(groups::with_address(&context, context.transaction_coordinator(&request.transactional_id)?)?)
}

pub(crate) async fn init_transactions(
    context: RequestContext,
    request: v1::InitTransactionsRequest,
) -> Result<v1::InitTransactionsResponse, Failed> {
    let current = request.current.map(|current| producer(Some(current))).transpose()?;
    let next =
        context.init_transactions(&request.transactional_id, request.timeout_ms.into(), current).await?;
    Ok(v1::InitTransactionsResponse { producer: Some(message(next)) })
}

pub(crate) async fn produce_in_transaction(
    context: RequestContext,
    request: v1::ProduceInTransactionRequest,
) -> Result<v1::ProduceResponse, Failed> {
    check_count("items", request.items.len(), limits::ITEMS_PER_REQUEST_MAX)?;
    let transaction = Transaction { id: &request.transactional_id, adds: true };
    let batches = request.items.into_iter().map(|item| batch_of(&context, item));
    let outcomes = context.append(batches, Acks::All, Some(transaction)).await?;
    Ok(v1::ProduceResponse { results: outcomes.into_iter().map(convert::result).collect() })
}

pub(crate) async fn commit_offsets_in_transaction(
    context: RequestContext,
    request: v1::CommitOffsetsInTransactionRequest,
) -> Result<v1::CommitOffsetsInTransactionResponse, Failed> {
    let producer = producer(request.producer)?;
    context.commit_named_offsets_in_transaction(&request, producer).await?;
    Ok(v1::CommitOffsetsInTransactionResponse {})
}

pub(crate) async fn end_transaction(
    context: RequestContext,
    request: v1::EndTransactionRequest,
) -> Result<v1::EndTransactionResponse, Failed> {
    let producer = producer(request.producer)?;
    let ending =
        context.end_transaction((&request.transactional_id, producer), request.commit, Ending::RaisesEpoch);
    let next = ending.await?;
    Ok(v1::EndTransactionResponse { producer: Some(message(next)) })
}

fn batch_of(context: &RequestContext, item: v1::ProduceItem) -> Result<(PartitionHandle, Bytes), Refusal> {
    let partition = context.partition(item.topic.as_ref(), item.partition)?;
    match item.data {
        // Any other batch would be appended outside the transaction.
        Some(v1::produce_item::Data::Batch(batch)) if Header::parse(&batch)?.is_transactional() => {
            Ok((partition, batch))
        }
        _ => Err(invalid("data", "a batch with the transactional attribute is required")),
    }
}

fn producer(producer: Option<v1::ProducerEpoch>) -> Result<Producer, Refusal> {
    let v1::ProducerEpoch { producer_id, epoch } =
        producer.ok_or_else(|| invalid("producer", "the producer id and epoch are required"))?;
    let valid = i16::try_from(epoch).ok().filter(|epoch| *epoch >= 0);
    let epoch =
        valid.ok_or_else(|| invalid("epoch", format!("{epoch} is out of range: expected 0 to 32767")))?;
    Ok(Producer { id: producer_id, epoch })
}

fn message(producer: Producer) -> v1::ProducerEpoch {
    v1::ProducerEpoch { producer_id: producer.id, epoch: producer.epoch.into() }
}
