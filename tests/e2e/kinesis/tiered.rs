//! Streams whose records are only in the remote store.

use caudal_tests::tiered::{COLD, Tiered};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_first_request_returns_cold_records() {
    let setup = Tiered::start(&[LISTEN]).await;
    setup.stage.api.create("orders", 1, COLD).await;
    setup.write_cold("orders", 998..1002).await;
    let client = Client::to(&setup.stage.broker);
    let iterator =
        client.iterator_at(0, "AT_TIMESTAMP", &json!(caudal_tests::batches::WHEN / 1000 + 1)).await.unwrap();
    assert_eq!(texts(&client.get(&iterator).await.unwrap()), ["value-1000", "value-1001"]);
    assert_eq!(client.read(0).await.len(), 4);
}
