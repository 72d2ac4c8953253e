//! An address is no identity: another cluster may listen where a broker says that it does.

use caudal_client::administration::topics::PartitionScope;
use caudal_client::{ErrorKind, NewRecord};
use caudal_harness::{Fixture, port, wait};
use caudal_proto::rpc::CLUSTER_ID_HEADER;
use caudal_proto::v1::topic_service_client::TopicServiceClient;
use caudal_proto::v1::{DeleteTopicsRequest, Reason};
use caudal_tests::sdk;
use tonic_types::StatusExt;

#[test]
fn a_single_broker_works_through_a_forwarded_port_whatever_listens_at_its_advertised_address() {
    let start = |advertised: Option<&str>, job: &str| {
        let setting = advertised.map(|address| format!("grpc.advertise={address}"));
        let broker = setting.into_iter().fold(Fixture::new(), Fixture::setting).without_waiting().broker();
        broker.ok("topic create tasks");
        broker.ok("queue create jobs --topic tasks");
        broker.input(job).ok("produce tasks");
        broker
    };
    let other = start(None, "of the other cluster\n");
    // The first accepts connections and never responds, and the second refuses them.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let closed = format!("127.0.0.1:{}", port::free().unwrap());
    for advertised in [other.address(), &silent.local_addr().unwrap().to_string(), &closed] {
        let broker = start(Some(advertised), "own\n");
        assert_eq!(broker.ok("consume --queue jobs -n 1"), "own\n");
        assert_eq!(broker.ok("consume tasks -g readers -e"), "own\n");
    }
    assert_eq!(other.json("queue describe jobs")["totals"]["delivered"], 0);
    assert_eq!(other.ok("consume tasks -e"), "of the other cluster\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_for_another_cluster_has_no_effect() {
    let broker = Fixture::new().topic("t").broker();
    let mut request =
        tonic::Request::new(DeleteTopicsRequest { names: vec!["t".to_owned()], ..Default::default() });
    request.metadata_mut().insert(CLUSTER_ID_HEADER, "another".parse().unwrap());
    let status = TopicServiceClient::new(broker.channel()).delete_topics(request).await.unwrap_err();
    assert_eq!(status.get_details_error_info().unwrap().reason, Reason::WrongCluster.as_str_name());
    broker.ok("topic describe t");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_follows_a_new_cluster_only_at_a_configured_address_and_only_without_the_old_one() {
    let mut old = Fixture::new().topic("old").broker();
    let kept = Fixture::new().topic("kept").broker();
    let (client, address) = (sdk::connect(&old).await, old.address().to_owned());
    let given = format!("{},{address}", kept.address());
    let both = sdk::connect(&kept.at(&given)).await;
    old.kill().unwrap();
    let new = Fixture::new().setting(format!("grpc.listen={address}")).topic("new").broker();

    let admin = client.admin();
    wait::until_async("the client uses the new cluster", async || Ok(admin.new_topic("t").create().await?))
        .await;
    client
        .producer()
        .build()
        .await
        .unwrap()
        .send(NewRecord::to("t").value("x"))
        .await
        .unwrap()
        .await
        .unwrap();
    assert_eq!(new.ok("consume t -e"), "x\n");

    // While its own cluster responds, a configured address of another is not used.
    let error = both.admin().partition_states(PartitionScope::UserTopicsAt(&address)).await.unwrap_err();
    assert!(error.kind() == ErrorKind::Unreachable && error.message().contains("grpc.advertise"), "{error}");
    // Nor while it is merely slow.
    kept.pause().unwrap();
    let error = both.admin().partition_states(PartitionScope::UserTopicsAt(&address)).await.unwrap_err();
    assert!(error.message().contains("grpc.advertise"), "{error}");
}
