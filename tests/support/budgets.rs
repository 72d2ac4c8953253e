//! Fills the budget of a group coordinator.

use caudal_harness::{Broker, wait};
use caudal_proto::v1;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use tonic::{Code, Status};

/// Names of groups with the same coordinator partition as `billing`.
pub fn neighbours() -> impl Iterator<Item = String> {
    let home = |name: &str| crc32fast::hash(name.as_bytes()) % 16;
    (0..100_000).map(|n| format!("job-{n}")).filter(move |name| home(name) == home("billing"))
}

/// Commits about 4 kB for each partition, and returns whether there was space.
pub async fn commit(broker: &Broker, group: &str, partitions: i32) -> bool {
    let offset = |partition| v1::OffsetToCommit {
        topic: "t".into(),
        partition,
        metadata: "m".repeat(4000),
        ..Default::default()
    };
    let attempt = async || -> Result<(), Status> {
        let connect =
            async |uri: String| GroupServiceClient::connect(uri).await.map_err(|_| Status::unavailable(""));
        let find = v1::FindCoordinatorRequest { group_id: group.to_owned() };
        let address = connect(broker.uri()).await?.find_coordinator(find).await?.into_inner().address;
        let offsets = (0..partitions).map(offset).collect();
        let request = v1::CommitOffsetsRequest { group_id: group.to_owned(), offsets, ..Default::default() };
        let response = connect(format!("http://{address}")).await?.commit_offsets(request).await?;
        response
            .into_inner()
            .errors
            .first()
            .map_or(Ok(()), |error| Err(Status::unknown(format!("{error:?}"))))
    };
    let is_full = |status: &Status| {
        status.code() == Code::ResourceExhausted && status.message().contains("max_group_bytes")
    };
    wait::until_async("the coordinator accepts or rejects the commit", async || match attempt().await {
        Ok(()) => Ok(true),
        Err(status) => wait::that(status, is_full).map(|_| false),
    })
    .await
}
