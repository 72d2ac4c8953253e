//! The methods of `TransactionService`, with the permissions that they need.

use super::*;

pub(super) const ID: &str = "transfers";

/// Creates the transactional id, so that lists show it.
pub(super) async fn calls(secured: &Secured) -> Vec<GrpcCall> {
    let init = with!(v1::InitTransactionsRequest { transactional_id: ID, timeout_ms: 1000_u32 });
    wait::until_async("the transactional id exists", async || {
        Ok(secured.operator().ask::<()>("InitTransactions", init.clone()).await?)
    })
    .await;
    let [write, describe] =
        [Write, Describe].map(|operation| rule(ResourceType::TransactionalId, ID, operation));
    let id = || with!(v1::DescribeTransactionRequest { transactional_id: ID });
    let producer = v1::ProducerEpoch::default();
    let mut batch = caudal_proto::batch::Builder::new();
    batch.push(1, None, None, []).unwrap();
    let stranger = caudal_proto::batch::Producer { id: 1 << 62, epoch: 0, sequence: 0 };
    let batch = batch.finish_transactional(caudal_proto::batch::Codec::None, stranger).unwrap();
    let item = with!(v1::ProduceItem {
        topic: named(TOPIC),
        partition: 0,
        data: v1::produce_item::Data::Batch(batch)
    });
    let offsets = with!(v1::CommitOffsetsInTransactionRequest {
        transactional_id: ID,
        producer: producer,
        group_id: GROUP,
        offsets: commit().offsets
    });
    let (writes, describes) = ([write.clone()], [describe]);
    vec![
        call("FindTransactionCoordinator", &describes, id()),
        call("InitTransactions", &writes, init),
        call(
            "ProduceInTransaction",
            &[write.clone(), on_topic(Write)],
            with!(v1::ProduceInTransactionRequest { transactional_id: ID, items: [item] }),
        ),
        call("CommitOffsetsInTransaction", &[write, on_group(Read), on_topic(Read)], offsets),
        call(
            "EndTransaction",
            &writes,
            with!(v1::EndTransactionRequest { transactional_id: ID, producer: producer }),
        ),
        call(
            "FetchStableOffsets",
            &[on_group(Describe), on_topic(Describe)],
            with!(v1::FetchOffsetsRequest { group_id: GROUP }),
        ),
        call("ListTransactions", &describes, ()),
        call("DescribeTransaction", &describes, id()),
        call("AbortTransaction", &[on_cluster(Alter)], id()),
    ]
}
