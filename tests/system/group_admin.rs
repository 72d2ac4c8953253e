//! Looking after consumer groups over several brokers: any of them tells of any group, also while one is missing.

use caudal_harness::{Fixture, wait};
use caudal_proto::v1::{self, Reason};
use caudal_tests::group_admin::{Client, commit, connect};
use tonic_types::StatusExt;

/// Groups enough that each broker coordinates some.
const GROUPS: usize = 24;

fn name(number: usize) -> String {
    format!("group-{number}")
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
