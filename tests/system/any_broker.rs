//! A cluster to a client that talks to one broker of it, whichever that is.

use caudal_harness::{Fixture, wait};
use caudal_proto::v1::{DeleteTopicsRequest, DescribeTopicsRequest, FetchFormat, Reason};
use caudal_tests::api::{Api, reason};
use tonic::Code;

/// What gRPC takes where nobody says otherwise.
const USUAL_MESSAGE_BYTES_MAX: usize = 4 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn every_broker_forwards_a_large_response() {
    // On a busy machine, so large a request blocks an unoptimised broker for seconds. It may then time out or cause an election,
    // and a demoted broker would close the connection.
    let cluster = Fixture::new().setting("cluster.demotion=false").cluster(3);
    let transient = [Code::DeadlineExceeded, Code::Unavailable];
    let names: Vec<String> = (0..9000).map(|n| format!("{n:0>249}")).collect();
    for broker in &cluster.brokers {
        let mut topics = Api::connect(broker).await.topics.max_decoding_message_size(64 << 20);
        let request = DeleteTopicsRequest { names: names.clone(), validate_only: true };
        let response = wait::until_async("the controller responds in time", async || {
            match topics.delete_topics(request.clone()).await {
                Err(status) if transient.contains(&status.code()) => Err(status.into()),
                response => Ok(response.unwrap()),
            }
        });
        let results = response.await.into_inner().results;
        let errors = results.iter().filter_map(|result| result.error.as_ref());
        let bytes: usize = errors.map(|error| error.message.len() + error.metadata["name"].len()).sum();
        assert!(results.len() == names.len() && bytes > USUAL_MESSAGE_BYTES_MAX, "{bytes}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_without_a_leader_is_not_reported_as_empty() {
    let mut cluster = Fixture::new().cluster(3);
    let api = Api::connect(&cluster.brokers[0]).await;
    api.create("t", 1, &[]).await;
    cluster.brokers[1].kill().unwrap();
    cluster.brokers[2].kill().unwrap();
    // Once the broker knows that it is isolated, it sends readers to the others.
    wait::until_async("the broker no longer takes the topic for an empty one", async || {
        let result = api.fetch_now("t", 0, 0, FetchFormat::Records).await;
        let error = result.error.map(|error| (error.reason(), error.retriable));
        wait::that(error, |error| matches!(error, Some((Reason::LeaderNotReady | Reason::NotLeader, true))))
    })
    .await;
    let producer = cluster.brokers[0].input("x\n").spawn("produce t");
    wait::until("the producer explains its wait", || {
        wait::contains(producer.stderr(), "waiting for a leader of t:0")
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_does_not_hear_the_others_does_not_say_that_there_is_no_topic() {
    let mut cluster = Fixture::new().cluster(3);
    let api = Api::connect(&cluster.brokers[0]).await;
    api.create("old", 1, &[]).await;
    let describe = async |topic: &str| {
        let request = DescribeTopicsRequest { names: vec![topic.to_owned()] };
        api.topics.clone().describe_topics(request).await.map(|told| told.into_inner().topics.remove(0).error)
    };
    assert_eq!(reason(&describe("new").await.unwrap()), Reason::UnknownTopic);
    // To it that is the same as being cut off from both.
    cluster.brokers[1].kill().unwrap();
    cluster.brokers[2].kill().unwrap();
    let refused = describe("new").await.unwrap_err();
    assert!(refused.message().contains("cannot reach the controller"), "{refused}");
    assert_eq!(describe("old").await.unwrap(), None, "what it knows it tells");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_end_goes_back_when_all_brokers_were_killed() {
    let mut cluster = Fixture::new().topic("t -r 3").cluster(3);
    cluster.input("x\n".repeat(500)).ok("produce t");
    for broker in &mut cluster.brokers {
        broker.kill().unwrap();
    }
    cluster.restart(&[0, 1, 2]);
    let mut apis = Vec::new();
    for broker in &cluster.brokers {
        apis.push(Api::connect(broker).await);
    }
    wait::until_async("a broker serves the partition", async || {
        let mut errors = Vec::new();
        for api in &apis {
            let result = api.fetch_now("t", 0, 0, FetchFormat::Batches).await;
            if result.error.is_none() {
                assert_eq!(result.high_watermark, 500);
            }
            errors.push(result.error);
        }
        wait::that(errors, |errors| errors.contains(&None))
    })
    .await;
}
