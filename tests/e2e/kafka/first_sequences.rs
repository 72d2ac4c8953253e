//! An idempotent producer continues in a partition that does not know it, but never out of order.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::delete_topics;
use caudal_proto::v1::Reason;
use caudal_tests::api::Stage;
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::sequences::{RETRY, pipeline, sized, written};

use super::{LISTEN, with_topic};

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_continues_after_its_topic_was_recreated() {
    let (mut stage, mut client) = with_topic(1, &[]).await;
    assert_eq!(pipeline(&mut client, &[0, 1]).await, [written(0), written(1)]);
    let topic = delete_topics::Topic { name: Some("t".into()), ..Default::default() };
    client.ask(6, &delete_topics::Request { topics: vec![topic], ..Default::default() }).await;
    stage.api.create("t", 1, &[]).await;
    assert_eq!(stage.api.send_batch("t", 0, sized(2, 1)).await.unwrap_err().reason, Reason::ProducerUnknown);
    assert_eq!(pipeline(&mut client, &[2, 3]).await, [written(0), written(1)]);

    stage.crash().await;
    stage.api.send_values("t", 0, &["other"]).await;
    let mut client = Client::connect(&stage.broker).await;
    let gap = (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, -1);
    assert_eq!(pipeline(&mut client, &[2, 3, 4, 6]).await, [written(0), written(1), written(3), gap]);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_batch_overtakes_one_that_was_rejected() {
    let stage = Stage::with(&[LISTEN]).await;
    let mut client = Client::connect(&stage.broker).await;
    assert_eq!(pipeline(&mut client, &[5]).await, [(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, -1)]);
    stage.api.create("t", 1, &[("max.message.bytes", "2000")]).await;
    // These were on their way when the first one was rejected.
    assert_eq!(pipeline(&mut client, &[6, 7]).await, [RETRY; 2]);
    assert_eq!(client.produce("t", 0, sized(5, 3000)).await.error_code, ErrorCode::MESSAGE_TOO_LARGE);
    assert_eq!(pipeline(&mut client, &[6, 7]).await, [RETRY; 2]);
    assert_eq!(pipeline(&mut client, &[5, 6, 7]).await, [written(0), written(1), written(2)]);
}
