//! The SDK's receiver extends its leases.

use caudal_proto::v1::ReceiveRequest;
use caudal_proto::v1::queue_service_client::QueueServiceClient;

use super::*;

/// The runtime has one thread, which the wait blocks.
#[tokio::test(flavor = "current_thread")]
async fn a_lease_is_extended_while_the_handler_blocks_its_runtime() {
    let fixture = Jobs::start(&[]).await;
    fixture.produce("ab").await;
    let receiver = fixture.client.queue_receiver("jobs").lease(Duration::from_secs(3)).build().await.unwrap();
    let message = expect(&receiver, 0, 1).await;
    // A later lease of the same duration, which nobody extends, is the clock of this test.
    let request = ReceiveRequest {
        queue: "jobs".into(),
        receiver: "silent".into(),
        lease_ms: 3000,
        ..Default::default()
    };
    let mut service = QueueServiceClient::connect(fixture.broker.uri()).await.unwrap();
    assert_eq!(service.receive(request).await.unwrap().into_inner().leased.len(), 1);
    wait::until("the other lease expires", || {
        wait::that(fixture.json("queue describe jobs"), |queue| queue["totals"]["expired"] != 0)
    });
    message.accept().await.unwrap();
    expect(&receiver, 1, 2).await.accept().await.unwrap();
}
