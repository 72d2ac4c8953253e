//! A batch that inflates to hundreds of megabytes.

use caudal_proto::batch::Codec;
use caudal_proto::v1::{OffsetAnchor, Reason};
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;

const TOPIC: &str = "lies";

#[tokio::test(flavor = "multi_thread")]
async fn a_bomb_is_refused_and_never_inflated_in_memory() {
    // 256 MiB of zeros in a few hundred kilobytes.
    let zeros = vec![0; 16 << 20];
    let bomb = batch(&[zeros.as_slice(); 16], Codec::Gzip);
    assert!(bomb.len() < 1 << 20, "{}", bomb.len());
    let stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    let before = stage.broker.memory();
    let refused = stage.api.send_batch(TOPIC, 0, bomb).await.unwrap_err();
    assert_eq!(refused.reason, Reason::BatchInflatesTooLarge, "{}", refused.message);
    let grown = stage.broker.memory().saturating_sub(before);
    assert!(grown < 50 << 20, "{grown} bytes of memory");
    assert_eq!(stage.api.offset(TOPIC, 0, OffsetAnchor::End).await, 0);
}
