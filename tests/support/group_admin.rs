//! The group service, without the SDK.

use caudal_harness::wait;
use caudal_proto::v1;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use tonic::transport::Channel;

pub type Client = GroupServiceClient<Channel>;

pub async fn connect(address: &str) -> Client {
    let endpoint = Channel::from_shared(format!("http://{address}")).expect("an address is a URI");
    GroupServiceClient::new(endpoint.connect().await.expect("the broker takes connections"))
}

/// Commits offset 1 of every partition of `t`, which has three, where the group's coordinator is.
pub async fn commit(any: &mut Client, group: &str) {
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
