//! `Produce` requests with many batches, which travel to their shards together.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_request_with_more_batches_than_may_be_in_flight_keeps_their_order() {
    let (stage, mut client) = with_topic(4, &[]).await;
    stage.api.create("u", 1, &[]).await;
    let record = batch(&[b"x"], Codec::None);
    let mut request = produce_request("t", -1, &Vec::from_iter((0..4400).map(|n| (n % 4, record.clone()))));
    request.topic_data.extend(produce_request("u", -1, &[(9, record.clone()), (0, record)]).topic_data);
    let numbers = [client.send(9, &request).await, client.send(9, &request).await];
    for (round, number) in (0..).zip(numbers) {
        let response = client.answer::<produce::Request>(9, number).await;
        let offsets =
            |topic: usize| response.responses[topic].partition_responses.iter().map(|it| it.base_offset);
        assert!(offsets(0).eq((0..4400).map(|n| round * 1100 + n / 4)));
        assert!(offsets(1).eq([-1, round]) && response.responses[1].name == "u");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_acknowledgements_the_batches_before_a_rejected_one_are_written() {
    let (stage, mut client) = with_topic(1, &[]).await;
    let record = batch(&[b"x"], Codec::None);
    client.send(9, &produce_request("t", 0, &[(0, record.clone()), (5, record)])).await;
    assert_eq!(client.frame().await, None);
    let mut reader = Client::connect(&stage).await;
    assert_eq!(reader.fetch("t", 0, 0, 20_000).await.high_watermark, 1);
}
