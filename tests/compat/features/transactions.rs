//! Committed, aborted and open transactions, in several segments. An open one gets its whole timeout again after a restart.

use std::time::Duration;

use caudal_client::administration::transactions::TransactionState;
use caudal_client::{NewRecord, TransactionalProducer};
use caudal_harness::wait;
use caudal_proto::v1;
use caudal_proto::v1::transaction_service_client::TransactionServiceClient;
use serde_json::{Value, json};

use super::colocated;
use crate::compat::site::{Site, assert_includes, when_available};

/// The topic, the group, and the transactional ids that will commit and that will be taken over.
fn names(stage: &str) -> [String; 4] {
    ["payments", "ledger", "committing", "abandoned"].map(|stem| colocated(&format!("{stem}-{stage}")))
}

async fn producer(site: &Site, id: &str) -> TransactionalProducer {
    let builder = site.client().await.transactional_producer(id);
    builder.transaction_timeout(Duration::from_secs(3600)).build().await.unwrap()
}

/// Begins a transaction with one record in each partition.
async fn begin(producer: &mut TransactionalProducer, topic: &str, value: &str) {
    producer.begin().unwrap();
    for partition in 0..2 {
        producer.send(NewRecord::to(topic).partition(partition).key("k").value(value)).await.unwrap();
    }
    producer.flush().await.unwrap();
}

fn producer_epoch(described: &Value) -> v1::ProducerEpoch {
    let number = |field: &str| described[field].as_i64().unwrap();
    v1::ProducerEpoch { producer_id: number("producer_id"), epoch: number("producer_epoch") as i32 }
}

pub(super) async fn write(site: &Site, stage: &str) -> Value {
    let [topic, group, committing, abandoned] = &names(stage);
    site.create_topic(&format!("{topic} -p 2 -c segment.ms=1"));
    let (mut first, mut second) = (producer(site, committing).await, producer(site, abandoned).await);
    begin(&mut first, topic, "aborted").await;
    first.abort().await.unwrap();
    begin(&mut first, topic, "committed").await;
    first.commit().await.unwrap();
    begin(&mut first, topic, "open").await;
    begin(&mut second, topic, "abandoned").await;
    // Like producers that have crashed, they abort nothing.
    std::mem::forget((first, second));
    let request = v1::CommitOffsetsInTransactionRequest {
        transactional_id: committing.clone(),
        producer: Some(producer_epoch(&state(site, stage)["committing"])),
        group_id: group.clone(),
        offsets: vec![v1::OffsetToCommit { topic: topic.clone(), offset: 3, ..Default::default() }],
        ..Default::default()
    };
    TransactionServiceClient::new(site.channel()).commit_offsets_in_transaction(request).await.unwrap();
    state(site, stage)
}

fn state(site: &Site, stage: &str) -> Value {
    let [topic, _, committing, abandoned] = &names(stage);
    json!({
        "committed": site.records(topic),
        "uncommitted": site.records(&format!("{topic} --isolation uncommitted")),
        "committing": site.json(format!("transaction describe {committing}")),
        "abandoned": site.json(format!("transaction describe {abandoned}")),
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn aborted_records_stay_hidden_and_open_transactions_can_end_either_way() {
    super::upgrade("transactions", async |site: &mut Site, stage: &str, saved: &Value| {
        let [topic, group, committing, abandoned] = &names(stage);
        assert_includes(&state(site, stage), saved);
        let mut service = TransactionServiceClient::new(site.channel());
        let request = v1::FetchOffsetsRequest { group_id: group.clone(), ..Default::default() };
        let stable = when_available(async || service.fetch_stable_offsets(request.clone()).await).await;
        assert_eq!((stable.offsets.len(), stable.pending.len()), (0, 1));

        let request = v1::EndTransactionRequest {
            transactional_id: committing.clone(),
            producer: Some(producer_epoch(&saved["committing"])),
            commit: true,
        };
        when_available(async || service.end_transaction(request.clone()).await).await;
        let admin = site.client().await.admin();
        wait::until_async("the markers are written", async || {
            wait::equal(admin.describe_transaction(committing).await?.state, TransactionState::CompleteCommit)
        })
        .await;
        let mut successor = producer(site, abandoned).await;
        begin(&mut successor, topic, "new").await;
        successor.commit().await.unwrap();

        site.kill_and_restart();
        for partition in 0..2 {
            site.wait_for(&format!("{topic} -p {partition}"), "2:k=committed 4:k=open 8:k=new");
        }
        assert_eq!(site.offsets(group).await, [format!("{topic}:0=3")]);
    })
    .await;
}
