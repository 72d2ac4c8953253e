//! `TransactionService`: transactions, for their producers and for operators.

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, check_count, invalid};
use caudal_broker_api::records::{Acks, PartitionHandle, Transaction, convert};
use caudal_broker_api::transactions::{Ending, Producer};
use caudal_proto::batch::Header;
use caudal_proto::v1;
use caudal_proto::v1::transaction_service_server::TransactionService;
use tonic::{Request, Response};

use crate::call::{Reply, reply, split};
use crate::status::status;
use crate::{groups, limits};

pub(crate) struct Transactions;

#[tonic::async_trait]
impl TransactionService for Transactions {
    async fn find_transaction_coordinator(
        &self,
        request: Request<v1::FindTransactionCoordinatorRequest>,
    ) -> Reply<v1::FindCoordinatorResponse> {
        let (context, request) = split(request);
        let node = context.transaction_coordinator(&request.transactional_id);
        reply(node.and_then(|node| groups::with_address(&context, node)))
    }

    async fn init_transactions(
        &self,
        request: Request<v1::InitTransactionsRequest>,
    ) -> Reply<v1::InitTransactionsResponse> {
        let (context, request) = split(request);
        let current = request.current.map(|current| producer(Some(current))).transpose();
        let current = current.map_err(|refusal| status(&refusal))?;
        let next =
            context.init_transactions(&request.transactional_id, request.timeout_ms.into(), current).await;
        reply(next.map(|next| v1::InitTransactionsResponse { producer: Some(message(next)) }))
    }

    async fn produce_in_transaction(
        &self,
        request: Request<v1::ProduceInTransactionRequest>,
    ) -> Reply<v1::ProduceResponse> {
        let (context, request) = split(request);
        check_count("items", request.items.len(), limits::ITEMS_PER_REQUEST_MAX)
            .map_err(|refusal| status(&refusal))?;
        let transaction = Transaction { id: &request.transactional_id, adds: true };
        let batches = request.items.into_iter().map(|item| batch_of(&context, item));
        let outcomes = context.append(batches, Acks::All, Some(transaction)).await;
        Ok(Response::new(v1::ProduceResponse {
            results: outcomes.into_iter().map(convert::result).collect(),
        }))
    }

    async fn commit_offsets_in_transaction(
        &self,
        request: Request<v1::CommitOffsetsInTransactionRequest>,
    ) -> Reply<v1::CommitOffsetsInTransactionResponse> {
        let (context, request) = split(request);
        let producer = producer(request.producer).map_err(|refusal| status(&refusal))?;
        let committed = context.commit_named_offsets_in_transaction(&request, producer).await;
        reply(committed.map(|()| v1::CommitOffsetsInTransactionResponse {}))
    }

    async fn end_transaction(
        &self,
        request: Request<v1::EndTransactionRequest>,
    ) -> Reply<v1::EndTransactionResponse> {
        let (context, request) = split(request);
        let producer = producer(request.producer).map_err(|refusal| status(&refusal))?;
        let ending = context.end_transaction(
            (&request.transactional_id, producer),
            request.commit,
            Ending::RaisesEpoch,
        );
        reply(ending.await.map(|next| v1::EndTransactionResponse { producer: Some(message(next)) }))
    }

    async fn fetch_stable_offsets(
        &self,
        request: Request<v1::FetchOffsetsRequest>,
    ) -> Reply<v1::FetchStableOffsetsResponse> {
        let (context, request) = split(request);
        reply(context.fetch_stable_offsets(&request).await)
    }

    async fn list_transactions(
        &self,
        request: Request<v1::ListTransactionsRequest>,
    ) -> Reply<v1::ListTransactionsResponse> {
        let (context, request) = split(request);
        reply(context.list_transactions(request).await)
    }

    async fn describe_transaction(
        &self,
        request: Request<v1::DescribeTransactionRequest>,
    ) -> Reply<v1::TransactionDescription> {
        let (context, request) = split(request);
        reply(context.describe_at_coordinator(request).await)
    }

    async fn abort_transaction(
        &self,
        request: Request<v1::AbortTransactionRequest>,
    ) -> Reply<v1::TransactionDescription> {
        let (context, request) = split(request);
        reply(context.abort_at_coordinator(request).await)
    }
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
