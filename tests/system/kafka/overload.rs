//! Producers send more at once than a partition may have uncommitted.

use caudal_harness::Fixture;
use caudal_kafka::messages::produce;
use caudal_proto::batch::Codec;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::produce_request;
use tokio::task::JoinSet;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn producers_that_flush_into_one_partition_wait_in_order() {
    for (settings, producers) in
        [(["memory_bytes=256MiB", "shards=2"], 80), (["memory_bytes=1GiB", "shards=8"], 24)]
    {
        let broker = Fixture::new().listener("kafka").settings(&settings).topic("t").broker();
        let request = produce_request("t", -1, &[(0, batch(&[&vec![7; 1_000_000]], Codec::None))]);
        let mut flushes = JoinSet::new();
        for _ in 0..producers {
            let mut client = Client::connect(&broker).await;
            let request = request.clone();
            flushes.spawn(async move {
                let mut numbers = Vec::new();
                for _ in 0..3 {
                    numbers.push(client.send(9, &request).await);
                }
                let mut offsets = Vec::new();
                for number in numbers {
                    let response = client.answer::<produce::Request>(9, number).await;
                    let result = &response.responses[0].partition_responses[0];
                    assert_eq!(result.error_code, ErrorCode::NONE, "{result:?}");
                    offsets.push(result.base_offset);
                }
                assert!(offsets.is_sorted(), "{offsets:?}");
                offsets
            });
        }
        let mut offsets = flushes.join_all().await.concat();
        offsets.sort_unstable();
        assert_eq!(offsets, Vec::from_iter(0..3 * producers));
    }
}
