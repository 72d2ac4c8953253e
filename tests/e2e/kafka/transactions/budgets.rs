//! The broker's budget for producer ids.

use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_proto::batch::{Builder, Codec, Producer};
use caudal_tests::api::Stage;
use caudal_tests::batches::WHEN;
use caudal_tests::kafka::LISTEN;
use caudal_tests::kafka::client::Client;

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_producer_ids_delays_only_new_producers_of_its_partition() {
    let stage = Stage::with(&[LISTEN, "max_producer_ids=100"]).await;
    stage.api.create("t", 2, &[]).await;
    let mut client = Client::connect(&stage.broker).await;
    let mut produce = async |partition, id, sequence| {
        let mut builder = Builder::new();
        builder.push(WHEN, None, None, []).unwrap();
        let batch = builder.finish(Codec::None, Some(Producer { id, epoch: 0, sequence })).unwrap();
        let result = client.produce("t", partition, batch).await;
        (result.error_code, result.base_offset)
    };
    let mut id = 0;
    while id < 100 && produce(0, id, 0).await.0 == ErrorCode::NONE {
        id += 1;
    }
    // The broker counts its producers periodically, so it may accept a few more.
    wait::until_async("a new producer is rejected", async || {
        let (code, _) = produce(0, id, 0).await;
        id += i64::from(code == ErrorCode::NONE);
        assert!(id < 1000, "there is no limit");
        wait::that(code, |code| *code != ErrorCode::NONE)
    })
    .await;
    assert_eq!(produce(0, id, 0).await.0, ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_eq!(produce(0, 0, 0).await, (ErrorCode::NONE, 0), "a retry is still recognized");
    assert_eq!(produce(0, 0, 1).await, (ErrorCode::NONE, id));
    assert_eq!(produce(1, id, 0).await, (ErrorCode::NONE, 0));
    wait::until("the health check names the budget", || {
        wait::contains(stage.run("cluster health --json").stdout, "max_producer_ids")
    });
}
