//! Topics whose messages are only in the remote store.

use caudal_tests::tiered::{COLD, Tiered};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_seek_replays_cold_messages() {
    let setup = Tiered::start(&[]).await;
    setup.stage.api.create("shop.orders", 1, COLD).await;
    let client = Client::to(&setup.stage.broker);
    client.subscribe(subscription()).await.unwrap();
    setup.write_cold("shop.orders", 998..1002).await;
    let time = prost_types::Timestamp { seconds: caudal_tests::batches::WHEN / 1000 + 1, nanos: 0 };
    client.seek(pb::seek_request::Target::Time(time)).await.unwrap();
    assert_eq!(texts(&client.take(2).await), ["value-1000", "value-1001"]);
}
