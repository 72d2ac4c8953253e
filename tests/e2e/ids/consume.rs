//! Ids in `Consume` streams.

use caudal_tests::stream_service::{numbered, reading};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_consumed_record_shows_its_id_and_does_not_set_it_when_it_is_published_again() {
    let (_broker, grpc) = start("-p 1");
    let records = vec![v1::Record { id: Some("a".to_owned()), ..numbered(0) }, numbered(1)];
    grpc.publish(TOPIC, records).await.unwrap();

    let received = grpc.consume(reading(10)).await.take(2).await;
    assert_eq!([received[0].id.as_deref(), received[1].id.as_deref()], [Some("a"), None]);

    let copy = received[0].record.clone().unwrap();
    assert_eq!(grpc.publish(TOPIC, vec![copy]).await.unwrap(), [(0, 2)]);
}
