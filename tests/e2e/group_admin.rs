//! Looking after consumer groups over several brokers: any of them tells of any group, also while one is missing.

use caudal_harness::broker_bin::{Broker, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_proto::v1::{self, Reason};
use caudal_tests::api::Stage;
use caudal_tests::http::scrape;
use caudal_tests::load::pause;
use tonic::transport::Channel;
use tonic_types::StatusExt;

type Client = GroupServiceClient<Channel>;

/// Groups enough that each broker coordinates some.
const GROUPS: usize = 24;

/// How often something is looked at, a tenth of a second apart, before it counts as never coming.
const LOOKS: usize = 600;

async fn connect(address: &str) -> Client {
    let endpoint = Channel::from_shared(format!("http://{address}")).expect("an address is a URI");
    GroupServiceClient::new(endpoint.connect().await.expect("the broker takes connections"))
}

async fn connect_all(cluster: &Cluster) -> Vec<Client> {
    let mut clients = Vec::new();
    for broker in &cluster.brokers {
        clients.push(connect(broker.address()).await);
    }
    clients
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
    for _ in 0..LOOKS {
        let find = v1::FindCoordinatorRequest { group_id: group.to_owned() };
        if let Ok(found) = any.find_coordinator(find).await {
            let mut coordinator = connect(&found.into_inner().address).await;
            let request = v1::CommitOffsetsRequest {
                group_id: group.to_owned(),
                offsets: offsets.clone(),
                ..Default::default()
            };
            if coordinator.commit_offsets(request).await.is_ok_and(|done| done.into_inner().errors.is_empty())
            {
                return;
            }
        }
        pause(100);
    }
    panic!("{group} cannot commit");
}

async fn describe(client: &mut Client, group: &str) -> Option<v1::DescribeGroupResponse> {
    let request = v1::DescribeGroupRequest { group_id: group.to_owned() };
    client.describe_group(request).await.ok().map(tonic::Response::into_inner)
}

fn run(cluster: &Cluster, arguments: &[&str], stdin: &[u8]) {
    let out = caudal(&cluster.addresses(), arguments, stdin).expect("it runs");
    assert!(out.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&out.stderr));
}

#[tokio::test]
async fn any_broker_tells_of_any_group_and_names_what_a_missing_one_knows() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 3).expect("three brokers start");
    run(&cluster, &["topic", "create", "t", "-p", "3", "-r", "1"], b"");
    for partition in ["0", "1", "2"] {
        run(&cluster, &["produce", "t", "-p", partition], b"a\nb\nc\n");
    }
    let mut clients = connect_all(&cluster).await;
    for number in 0..GROUPS {
        commit(&mut clients[0], &name(number)).await;
    }
    let mut coordinators = std::collections::BTreeSet::new();
    for client in &mut clients {
        let listed = client.list_groups(v1::ListGroupsRequest::default()).await.unwrap().into_inner();
        assert_eq!((listed.groups.len(), &listed.errors[..]), (GROUPS, &[][..]));
        coordinators.extend(listed.groups.iter().map(|group| group.coordinator));
        for number in 0..GROUPS {
            let told = describe(client, &name(number)).await.expect("it is told");
            let lags: Vec<_> = told.partitions.iter().map(|partition| partition.lag_records).collect();
            assert_eq!(lags, [Some(2); 3]);
            assert!(told.partitions.iter().all(|partition| partition.lag_ms.is_some_and(|ms| ms >= 0)));
        }
    }
    assert_eq!(coordinators.len(), 3, "every broker coordinates some");
    named_where_it_is_not_coordinated(&mut clients).await;

    cluster.brokers[2].kill().unwrap();
    for number in 0..GROUPS {
        let mut told = None;
        for _ in 0..LOOKS {
            told = describe(&mut clients[number % 2], &name(number)).await;
            if told.is_some() {
                break;
            }
            pause(100);
        }
        let partitions = told.expect("another broker coordinates it by now").partitions;
        let known = partitions.iter().filter(|partition| partition.lag_records == Some(2)).count();
        let unknown: Vec<_> = partitions.iter().filter(|partition| partition.error.is_some()).collect();
        assert_eq!((known, unknown.len()), (2, 1), "{partitions:?}");
        assert_eq!((unknown[0].lag_records, unknown[0].lag_ms), (None, None));
    }
    let listed = clients[0].list_groups(v1::ListGroupsRequest::default()).await.unwrap().into_inner();
    assert_eq!(listed.groups.len(), GROUPS, "{:?}", listed.errors);
    cluster.brokers[2].restart().unwrap();
    cluster.stop().expect("all stop in order");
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

/// The value of a series once it is this one; it must come.
fn until(broker: &Broker, series: &str, wanted: Option<f64>) {
    let mut last = None;
    for _ in 0..LOOKS {
        last = scrape(broker).get(series).copied();
        if last == wanted {
            return;
        }
        pause(100);
    }
    panic!("{series} is {last:?}, not {wanted:?}");
}

#[tokio::test]
async fn the_metrics_of_a_group_follow_it_and_go_with_it() {
    let stage = Stage::new().await;
    stage.api.create("t", 3, &[]).await;
    for partition in 0..3 {
        stage.api.send_values("t", partition, &["a", "b", "c"]).await;
    }
    let mut client = connect(stage.broker.address()).await;
    commit(&mut client, "g").await;
    let of = |family: &str| format!("{family}{{group=\"g\",topic=\"t\",partition=\"1\"}}");
    until(&stage.broker, &of("caudal_group_lag_records"), Some(2.0));
    let page = scrape(&stage.broker);
    assert!(page[&of("caudal_group_lag_seconds")] >= 0.0);
    assert_eq!((page["caudal_groups"], page["caudal_group_members{group=\"g\"}"]), (1.0, 0.0));
    stage.api.send_values("t", 1, &["d"]).await;
    until(&stage.broker, &of("caudal_group_lag_records"), Some(3.0));
    let delete = v1::DeleteGroupsRequest { group_ids: vec!["g".to_owned()], validate_only: false };
    client.delete_groups(delete).await.unwrap();
    until(&stage.broker, &of("caudal_group_lag_records"), None);
    assert_eq!(scrape(&stage.broker)["caudal_groups"], 0.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_of_a_queue_count_its_records_until_it_is_deleted() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    stage.api.send_values("t", 0, &["task"; 10]).await;
    let client = caudal_client::Client::builder(stage.broker.address()).connect().await.unwrap();
    client.admin().new_queue("q").topic("t").create().await.unwrap();
    let (receiver, mut held) = (client.queue_receiver("q").build().await.unwrap(), Vec::new());
    for offset in 0..10 {
        let message = receiver.next().await.unwrap();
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
        until(&stage.broker, series, Some(value));
    }
    client.admin().delete_queue("q", false).await.unwrap();
    until(&stage.broker, r#"caudal_queue_lag_records{queue="q"}"#, None);
}
