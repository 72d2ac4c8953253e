//! Topics with schema validation.

use caudal_tests::validation::{INVALID, REASON, require_json};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn one_invalid_message_keeps_the_request_out_of_every_partition() {
    let stage = Stage::new().await;
    stage.api.create("t", 3, &[]).await;
    require_json(&stage.broker, "t").await;
    let client = Client { topic: "projects/default/topics/t", ..Client::to(&stage.broker) };
    let valid: Vec<_> = (0..20).map(|key| keyed(&key.to_string(), "{}")).collect();
    for text in ["messages[20]", REASON] {
        assert_fails(
            client.publish([&valid[..], &[message(INVALID)]].concat()).await,
            Code::InvalidArgument,
            text,
        );
    }
    for partition in 0..3 {
        assert!(stage.api.read_all("t", partition).await.is_empty());
    }
    assert_eq!(client.publish(valid).await.unwrap().len(), 20);
}
