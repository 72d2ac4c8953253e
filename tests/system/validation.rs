//! Validation when the registry has no quorum, or a schema is expensive.

use caudal_harness::{Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_proto::batch::Codec;
use caudal_proto::v1::OffsetAnchor;
use caudal_tests::api::{Api, Stage};
use caudal_tests::batches::batch;
use caudal_tests::kafka;
use caudal_tests::validation::{AVRO, FULL, JSON, framed, register, require_json, sequenced};

#[tokio::test(flavor = "multi_thread")]
async fn without_the_registrys_quorum_an_unknown_id_is_retriable_and_nothing_overtakes_it() {
    let mut cluster =
        Fixture::new().listener("kafka").topic("t -p 3 -r 1 -c schema.validation.value=id").cluster(3);
    let (survivor, others) = cluster.brokers.split_first_mut().unwrap();
    let id = register(&others[0], "t-value", "AVRO", AVRO).await;
    let (mut client, mut partition) = (kafka::client::Client::connect(survivor).await, 0);
    wait::until_async("a partition of this broker accepts a record", async || {
        partition = (partition + 1) % 3;
        let code = client.produce("t", partition, sequenced(0, &framed(id, b""))).await.error_code;
        assert_ne!(code, ErrorCode::INVALID_RECORD, "another broker has registered the schema");
        wait::equal(code, ErrorCode::NONE)
    })
    .await;
    others.iter_mut().for_each(|broker| drop(broker.kill()));
    // A leader of the registry needs a moment to notice that it is alone.
    wait::until_async("the registry is unavailable", async || {
        let result = client.produce("t", partition, sequenced(1, &framed(id + 1, b""))).await;
        wait::that(result, |result| result.error_code != ErrorCode::INVALID_RECORD)
    })
    .await;
    let mut results = Vec::new();
    for (sequence, id) in [(1, id + 1), (2, id), (1, id)] {
        results.push(client.produce("t", partition, sequenced(sequence, &framed(id, b""))).await);
    }
    assert_eq!(results[0].error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert!(results[0].error_message.as_ref().unwrap().contains("schema registry is unavailable"));
    assert_eq!(
        results[1].error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        "a gap would be fatal to some clients"
    );
    assert_eq!(results[2].base_offset, 1, "known ids need no quorum");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expensive_schema_does_not_delay_other_topics() {
    let stage = Stage::new().await;
    stage.api.create("slow", 1, &[FULL, JSON]).await;
    stage.api.create("other", 1, &[("compression.type", "gzip")]).await;
    require_json(&stage.broker, "other").await;
    register(&stage.broker, "slow-value", "JSON", r#"{"pattern":"^(?:a?){60000}b"}"#).await;
    let (expensive, mut slow) =
        (batch(&vec![&br#""aaab""#[..]; 50_000], Codec::Zstd), tokio::task::JoinSet::new());
    for _ in 0..10 {
        let (api, batch) = (Api::connect(&stage.broker).await, expensive.clone());
        slow.spawn(async move { api.send_batch("slow", 0, batch).await });
    }
    for _ in 0..10 {
        stage.api.send_batch("other", 0, batch(&[b"{}"], Codec::None)).await.unwrap();
    }
    assert!(slow.try_join_next().is_none());
    assert_eq!(stage.api.offset("slow", 0, OffsetAnchor::End).await, 0);
}
