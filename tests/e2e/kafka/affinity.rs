//! A connection that moves to another shard loses no request, and keeps their order.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn pipelined_requests_survive_the_move_of_their_connection() {
    let mut stage = Stage::with(&[LISTEN, "shards=4", "log.level=debug"]).await;
    stage.api.create("t", 16, &[]).await;
    let mut client = Client::connect(&stage.broker).await;
    // Until a partition is on another shard than the connection.
    for partition in 0..16 {
        assert_eq!(client.produce("t", partition, batch(&[b"first"], Codec::None)).await.base_offset, 0);
        let request = produce_request("t", -1, &vec![(partition, batch(&[b"x"], Codec::None)); 50]);
        let mut numbers = Vec::new();
        for _ in 0..25 {
            let produce = client.send(9, &request).await;
            numbers.push((produce, client.send(0, &api_versions::Request::default()).await));
        }
        let mut offsets = Vec::new();
        for (produce, versions) in numbers {
            let response = client.answer::<produce::Request>(9, produce).await;
            offsets.extend(response.responses[0].partition_responses.iter().map(|it| it.base_offset));
            client.answer::<api_versions::Request>(0, versions).await;
        }
        assert_eq!(offsets, Vec::from_iter(1..=1250));
        assert_eq!(client.produce("t", partition, batch(&[b"last"], Codec::None)).await.base_offset, 1251);
        if stage.broker.log().contains("has moved to the shard of its partitions") {
            assert_eq!(client.fetch("t", partition, 1251, 0).await.high_watermark, 1252);
            assert!(stage.broker.stop().unwrap().success());
            return;
        }
    }
    panic!("the connection did not move");
}
