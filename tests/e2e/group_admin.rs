//! Looking after consumer groups over several brokers: any of them tells of any group, also while one is missing.

use caudal_harness::{Fixture, wait};
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_proto::v1::{self, Reason};
use caudal_tests::api::Stage;
use caudal_tests::http::{scrape, wait_for_metric};
use caudal_tests::sdk;
use tonic::transport::Channel;
use tonic_types::StatusExt;

type Client = GroupServiceClient<Channel>;

/// Groups enough that each broker coordinates some.
const GROUPS: usize = 24;

async fn connect(address: &str) -> Client {
    let endpoint = Channel::from_shared(format!("http://{address}")).expect("an address is a URI");
    GroupServiceClient::new(endpoint.connect().await.expect("the broker takes connections"))
}

fn name(number: usize) -> String {
    format!("group-{number}")
}

/// Commits offset 1 of every partition of `t`, which has three, where the group's coordinator is.
async fn commit(any: &mut Client, group: &str) {
    let offsets = (0..3).map(|partition| v1::OffsetToCommit {
        topic: "t".to_owned(),
        partition,
        offset: 1,
        ..Default::default()
    });
    let offsets: Vec<_> = offsets.collect();
    wait::until_async(&format!("{group} commits"), async || {
        let find = v1::FindCoordinatorRequest { group_id: group.to_owned() };
        let mut coordinator = connect(&any.find_coordinator(find).await?.into_inner().address).await;
        let request = v1::CommitOffsetsRequest {
            group_id: group.to_owned(),
            offsets: offsets.clone(),
            ..Default::default()
        };
        wait::equal(coordinator.commit_offsets(request).await?.into_inner().errors, [])
    })
    .await;
}

/// Describes a group, once no more than `unknown` of its partitions have an error. Any broker may be in an election.
async fn describe(client: &mut Client, group: &str, unknown: usize) -> v1::DescribeGroupResponse {
    wait::until_async(&format!("{group} is described"), async || {
        let request = v1::DescribeGroupRequest { group_id: group.to_owned() };
        wait::that(client.describe_group(request).await?.into_inner(), |response| {
            response.partitions.iter().filter(|partition| partition.error.is_some()).count() <= unknown
        })
    })
    .await
}

/// The list of groups, once every coordinator has responded.
async fn list(client: &mut Client) -> v1::ListGroupsResponse {
    wait::until_async("the groups are listed", async || {
        let response = client.list_groups(v1::ListGroupsRequest::default()).await?.into_inner();
        wait::that(response, |response| response.errors.is_empty())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn any_broker_tells_of_any_group_and_names_what_a_missing_one_knows() {
    let mut cluster = Fixture::new().topic("t -p 3 -r 1").cluster(3);
    for partition in ["0", "1", "2"] {
        cluster.input("a\nb\nc\n").ok(("produce t -p", partition));
    }
    let mut clients: Vec<Client> =
        cluster.brokers.iter().map(|broker| Client::new(broker.channel())).collect();
    for number in 0..GROUPS {
        commit(&mut clients[0], &name(number)).await;
    }
    let mut coordinators = std::collections::BTreeSet::new();
    for client in &mut clients {
        let listed = list(client).await;
        assert_eq!(listed.groups.len(), GROUPS);
        coordinators.extend(listed.groups.iter().map(|group| group.coordinator));
        for number in 0..GROUPS {
            let told = describe(client, &name(number), 0).await;
            let lags: Vec<_> = told.partitions.iter().map(|partition| partition.lag_records).collect();
            assert_eq!(lags, [Some(2); 3]);
            assert!(told.partitions.iter().all(|partition| partition.lag_ms.is_some_and(|ms| ms >= 0)));
        }
    }
    assert_eq!(coordinators.len(), 3, "every broker coordinates some");
    named_where_it_is_not_coordinated(&mut clients).await;

    cluster.brokers[2].kill().unwrap();
    for number in 0..GROUPS {
        let partitions = describe(&mut clients[number % 2], &name(number), 1).await.partitions;
        let known = partitions.iter().filter(|partition| partition.lag_records == Some(2)).count();
        let unknown: Vec<_> = partitions.iter().filter(|partition| partition.error.is_some()).collect();
        assert_eq!((known, unknown.len()), (2, 1), "{partitions:?}");
        assert_eq!((unknown[0].lag_records, unknown[0].lag_ms), (None, None));
    }
    assert_eq!(list(&mut clients[0]).await.groups.len(), GROUPS);
    cluster.brokers[2].restart().unwrap();
    cluster.stop();
}

/// Members and offsets are the coordinator's alone: others say who that is.
async fn named_where_it_is_not_coordinated(clients: &mut [Client]) {
    let request = v1::FetchOffsetsRequest { group_id: name(0), topics: Vec::new() };
    let mut refused = 0;
    for client in clients {
        let Err(status) = client.fetch_offsets(request.clone()).await else { continue };
        let info = status.get_details_error_info().unwrap();
        assert_eq!(info.reason, Reason::NotCoordinator.as_str_name());
        let mut named = connect(&info.metadata["leader_address"]).await;
        assert_eq!(named.fetch_offsets(request.clone()).await.unwrap().into_inner().offsets.len(), 3);
        refused += 1;
    }
    assert_eq!(refused, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_of_a_group_follow_it_and_go_with_it() {
    let stage = Stage::new().await;
    stage.api.create("t", 3, &[]).await;
    for partition in 0..3 {
        stage.api.send_values("t", partition, &["a", "b", "c"]).await;
    }
    let mut client = connect(stage.broker.address()).await;
    commit(&mut client, "g").await;
    let of = |family: &str| format!("{family}{{group=\"g\",topic=\"t\",partition=\"1\"}}");
    wait_for_metric(&stage, &of("caudal_group_lag_records"), Some(2.0));
    let page = scrape(&stage.broker);
    assert!(page[&of("caudal_group_lag_seconds")] >= 0.0);
    assert_eq!((page["caudal_groups"], page["caudal_group_members{group=\"g\"}"]), (1.0, 0.0));
    stage.api.send_values("t", 1, &["d"]).await;
    wait_for_metric(&stage, &of("caudal_group_lag_records"), Some(3.0));
    let delete = v1::DeleteGroupsRequest { group_ids: vec!["g".to_owned()], validate_only: false };
    client.delete_groups(delete).await.unwrap();
    wait_for_metric(&stage, &of("caudal_group_lag_records"), None);
    assert_eq!(scrape(&stage.broker)["caudal_groups"], 0.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_of_a_queue_count_its_records_until_it_is_deleted() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    stage.api.send_values("t", 0, &["task"; 10]).await;
    let client = sdk::connect(&stage).await;
    client.admin().new_queue("q").topic("t").create().await.unwrap();
    let (receiver, mut held) = (client.queue_receiver("q").build().await.unwrap(), Vec::new());
    for offset in 0..10 {
        let message = wait::done("a message", receiver.next()).await.unwrap();
        match offset {
            0..2 => held.push(message),
            2..5 => message.release_after(std::time::Duration::from_secs(3600)).await.unwrap(),
            5..9 => message.accept().await.unwrap(),
            _ => message.reject().await.unwrap(),
        }
    }
    for (series, value) in [
        ("caudal_queues", 1.0),
        ("caudal_groups", 0.0),
        (r#"caudal_queue_lag_records{queue="q"}"#, 5.0),
        (r#"caudal_queue_deliveries_total{queue="q"}"#, 10.0),
        (r#"caudal_queue_open_records{queue="q",state="leased"}"#, 2.0),
        (r#"caudal_queue_open_records{queue="q",state="delayed"}"#, 3.0),
        (r#"caudal_queue_outcomes_total{queue="q",outcome="accepted"}"#, 4.0),
        (r#"caudal_queue_outcomes_total{queue="q",outcome="dropped"}"#, 1.0),
        (r#"caudal_queue_outcomes_total{queue="q",outcome="removed"}"#, 0.0),
    ] {
        wait_for_metric(&stage, series, Some(value));
    }
    client.admin().delete_queue("q", false).await.unwrap();
    wait_for_metric(&stage, r#"caudal_queue_lag_records{queue="q"}"#, None);
}
