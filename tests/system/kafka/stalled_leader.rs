//! A leader whose own write is stalled, while its followers commit the records and serve them.

use caudal_harness::{Cluster, Fixture};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{fetch, offset_for_leader_epoch};
use caudal_proto::batch::Codec;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::{Client, fetch_request, produce_request};
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

/// The first record leaves a segment of 1 MiB less than half full, so the next segment is not created yet. The second needs it.
const RECORD_BYTES: [usize; 2] = [400_000, 800_000];

/// An attempt misses the stall if the leadership moves meanwhile.
const ATTEMPTS: usize = 20;

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_returns_from_a_follower_is_neither_out_of_range_nor_truncated() {
    let settings = ["node.rack=a", "kafka.follower_fetching=true", "cluster.demotion=false"];
    let cluster = Fixture::new().listener("kafka").settings(&settings).cluster(3);
    for attempt in 0..ATTEMPTS {
        if return_during_stall(&cluster, &format!("t{attempt}")).await {
            return;
        }
    }
    panic!("no consumer reached the leader during its stall");
}

/// Returns whether the requests reached the leader while its write was stalled.
async fn return_during_stall(cluster: &Cluster, topic: &str) -> bool {
    cluster.create_topic(&format!("{topic} -p 1 -r 3 -c segment.bytes=1MiB"));
    let leader = cluster.leader(topic, 0);
    let mut producer = Client::connect(&cluster.brokers[leader]).await;
    let mut at_leader = Client::connect(&cluster.brokers[leader]).await;
    let mut at_follower = Client::connect(&cluster.brokers[(leader + 1) % 3]).await;
    let [first, second] = RECORD_BYTES.map(|bytes| batch(&[&vec![b'x'; bytes][..]], Codec::None));
    if producer.produce(topic, 0, first).await.error_code != ErrorCode::NONE {
        return false;
    }
    let epoch = at_leader.topics(&[topic], false).await.topics[0].partitions[0].leader_epoch;

    // Without a free descriptor, the leader cannot create the segment for the next record.
    let pid = Pid::from_raw(cluster.brokers[leader].pid().cast_signed());
    let maximum = getrlimit(Resource::Nofile).maximum;
    let before = prlimit(pid, Resource::Nofile, Rlimit { current: Some(3), maximum }).unwrap();
    producer.send(9, &produce_request(topic, -1, &[(0, second)])).await;
    let nearby = fetch::Request { rack_id: "a".into(), ..fetch_request(topic, 0, 1, 5000) };
    let served = at_follower.ask(12, &nearby).await.responses.remove(0).partitions.remove(0);
    let position = 2;
    let epoch_end = end_of_epoch(&mut at_leader, topic, epoch).await;
    let returned = at_leader.fetch(topic, 0, position, 0).await;
    let beyond = at_leader.fetch(topic, 0, position + 1, 0).await;
    prlimit(pid, Resource::Nofile, before).unwrap();

    if served.records.0.concat().is_empty() {
        return false;
    }
    assert_ne!(returned.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert!(epoch_end.error_code != ErrorCode::NONE || epoch_end.end_offset >= position, "{epoch_end:?}");
    // An offset that no replica has served is still out of range.
    returned.error_code == ErrorCode::NONE
        && returned.high_watermark < position
        && beyond.error_code == ErrorCode::OFFSET_OUT_OF_RANGE
}

async fn end_of_epoch(
    client: &mut Client,
    topic: &str,
    epoch: i32,
) -> offset_for_leader_epoch::PartitionResult {
    use offset_for_leader_epoch::{Partition, Request, Topic};
    let partition = Partition { partition: 0, current_leader_epoch: epoch, leader_epoch: epoch };
    let topics = vec![Topic { topic: topic.into(), partitions: vec![partition] }];
    client.ask(4, &Request { topics, ..Default::default() }).await.topics.remove(0).partitions.remove(0)
}
