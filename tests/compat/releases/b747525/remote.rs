//! A tool that inspects tiered storage, and recovers a topic from it.

use caudal_client::{Error, RemoteRecovery};
use caudal_harness::wait;

#[tokio::test]
async fn a_tiered_topic_is_verified_and_recovered() -> Result<(), Error> {
    let store = tempfile::tempdir().unwrap();
    let lost = super::setup_with_store(store.path()).await?;
    super::upload(&lost.client).await?;
    let admin = lost.client.admin();
    let reported =
        async { while !admin.tiered_storage("events").await.unwrap().iter().any(|it| it.remote_end == 3) {} };
    wait::done("the statistics", reported).await;
    let verified = admin.verify_remote_partition("events", 0).await?;
    assert_eq!((verified.offsets.start, verified.offsets.end, verified.damage), (0, 3, Vec::new()));
    let listed = async {
        while !admin.list_remote_topics().await.unwrap().topics.iter().any(|it| it.name == "events") {}
    };
    wait::done("the topic's file", listed).await;
    drop(lost);

    let setup = super::setup_with_store(store.path()).await?;
    let admin = setup.client.admin();
    let topic = admin.list_remote_topics().await?.topics.remove(0);
    let mut options = RemoteRecovery::default();
    (options.name, options.force) = (Some("copy".to_owned()), true);
    let recovered = admin.recover_remote_topic(&topic.id, options).await?;
    assert_eq!((&*recovered.name, recovered.partitions, recovered.existed), ("copy", 1, false));
    let opened = async { while admin.remote_offsets("copy", 0).await.is_err() {} };
    wait::done("the recovered partition", opened).await;
    assert_eq!(admin.remote_offsets("copy", 0).await?.recovered_end, 3);
    Ok(())
}
