//! A broker without a majority sends its clients to the other brokers, and reports that it is not ready.
//!
//! The other brokers are paused: to the remaining one, that is the same as a network partition.

use caudal_harness::{Broker, Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{describe_cluster, find_coordinator};
use caudal_proto::batch::Codec;
use caudal_proto::v1::DescribeClusterRequest;
use caudal_proto::v1::Reason;
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use caudal_proto::v1::fetch_stream_response::Message;
use caudal_tests::api::Api;
use caudal_tests::batches::batch;
use caudal_tests::http::{get, window};
use caudal_tests::kafka::client::Client;
use caudal_tests::streams::{fetch_stream, subscribe};

#[tokio::test(flavor = "multi_thread")]
async fn an_isolated_broker_sends_clients_to_the_others_and_is_not_ready() {
    // Each broker gets the only replica of one of these topics.
    let names = ["a", "b", "c"];
    let fixture =
        names.iter().fold(Fixture::new(), |fixture, name| fixture.topic(format!("{name} -p 1 -r 1")));
    let cluster = fixture.listener("kafka").topic("t -p 1 -r 3").cluster(3);
    let (broker, others) = cluster.brokers.split_first().unwrap();
    let metadata = async |names: &[&str]| Client::connect(broker).await.topics(names, false).await;
    let local = wait::until_async("the broker leads one of the topics", async || {
        let topics = metadata(&names).await.topics;
        let local = topics.iter().position(|topic| topic.partitions[0].leader_id == broker.node());
        Ok(names[local.ok_or(&topics)?])
    })
    .await;

    others.iter().for_each(|other| other.pause().unwrap());
    wait::until_async("the partition has no leader", async || {
        let partition = metadata(&["t"]).await.topics.remove(0).partitions.remove(0);
        wait::equal((partition.leader_id, partition.offline_replicas.len()), (-1, 2))
    })
    .await;
    let mut stays = Client::connect(broker).await;
    assert_eq!(stays.topics(&[local], false).await.brokers.len(), 3, "clients must not forget the others");

    let mut producer = Client::connect(broker).await;
    let response = producer.topics(&[local, "t"], false).await;
    assert_eq!((response.brokers.len(), response.controller_id), (3, -1));
    let mut admin = Client::connect(broker).await;
    let response = admin.ask(1, &describe_cluster::Request { endpoint_type: 1, ..Default::default() }).await;
    assert_eq!((response.brokers.len(), response.controller_id), (3, -1));
    let find = find_coordinator::Request { key: "g".into(), ..Default::default() };
    let member = wait::until_async("the group has no coordinator", async || {
        let mut member = Client::connect(broker).await;
        wait::equal(member.ask(3, &find).await.error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        Ok(member)
    })
    .await;
    for (mut client, name) in [(producer, "producer"), (admin, "admin"), (member, "member")] {
        assert_eq!(client.frame().await, None, "the {name} would keep asking this broker");
    }

    wait::until("the broker is not ready because it is isolated", || {
        let response = get(window(broker), "/readyz");
        wait::equal((response.0, response.1.contains("cannot reach a majority")), (503, true))
    });
    assert_eq!(get(window(broker), "/healthz").0, 200);
    let written = stays.produce(local, 0, batch(&[b"x"], Codec::None)).await;
    assert_eq!(written.error_code, ErrorCode::NONE, "a client of a local partition keeps its connection");

    others[0].go_on().unwrap();
    wait::until("two of three brokers are a majority", || wait::equal(get(window(broker), "/readyz").0, 200));
    wait::until_async("the paused broker is omitted", async || {
        wait::equal(metadata(&[]).await.brokers.len(), 2)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_isolated_leader_ends_the_subscriptions_of_grpc_consumers() {
    let cluster = Fixture::new().listener("kafka").topic("t -p 1 -r 3").cluster(3);
    let mut turns = cluster.brokers.iter().cycle();
    let (leader, _requests, mut responses) =
        wait::until_async("the leader serves a subscription", async || {
            let broker = turns.next().unwrap();
            let written = Client::connect(broker).await.produce("t", 0, batch(&[b"x"], Codec::None)).await;
            wait::equal(written.error_code, ErrorCode::NONE)?;
            let (requests, mut responses) = fetch_stream(&Api::connect(broker).await, 1 << 20).await;
            requests.send(subscribe(1, "t", 0)).await.unwrap();
            let first = responses.message().await.unwrap().unwrap().message;
            wait::that(first, |first| matches!(first, Some(Message::Batches(_))))?;
            Ok((broker.pid(), requests, responses))
        })
        .await;
    cluster.brokers.iter().filter(|broker| broker.pid() != leader).for_each(|other| other.pause().unwrap());
    let reason = wait::until_async(
        "the subscription ends, instead of heartbeats keeping the consumer here",
        async || match responses.message().await.unwrap().unwrap().message {
            Some(Message::Error(ended)) => Ok(ended.error.unwrap().reason()),
            other => Err(other.into()),
        },
    )
    .await;
    assert_eq!(reason, Reason::NotLeader);
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_stay_ready_while_they_elect_a_controller() {
    let mut cluster = Fixture::new().listener("kafka").cluster(3);
    let controller = async |broker: &Broker| -> Result<i32, wait::Seen> {
        let response =
            ClusterServiceClient::new(broker.channel()).describe_cluster(DescribeClusterRequest {}).await?;
        Ok(response.get_ref().control_leader.ok_or("no controller")?)
    };
    let first =
        wait::until_async("there is a controller", async || controller(&cluster.brokers[0]).await).await;
    // Dropping a broker kills it.
    cluster.brokers.retain(|broker| broker.node() != first);
    assert_eq!(cluster.brokers.len(), 2);
    wait::until_async("there is another controller", async || {
        for broker in &cluster.brokers {
            assert_eq!(get(window(broker), "/readyz"), (200, "ready\n".to_owned()));
        }
        wait::that(controller(&cluster.brokers[0]).await?, |next| *next != first)
    })
    .await;
}
