//! The consume-transform-produce loop.

use std::time::Duration;

use caudal_client::{ErrorKind, Isolation, OutputRecord};
use caudal_harness::wait;
use caudal_tests::transactions::{Setup, copy, feed, outputs, processor};

use super::grpc::Raw;

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_waits_for_the_pending_offsets_of_its_partition() {
    let setup = Setup::start(1).await;
    feed(&setup.client, 0..6).await;
    let mut previous = Raw::init(&setup).await;
    previous.commit_offset(2).await.unwrap();
    let mut next = processor(&setup.client, "next").await;
    let has_joined = async {
        wait::until_async("the member has its partitions", async || {
            let members = setup.client.admin().describe_group("g").await?.members;
            wait::that(members, |members| members.iter().any(|one| !one.assigned.is_empty()))
        })
        .await;
        // The assignment was made without the pending offset. A member that did not wait would now read from offset 0.
        wait::pause_async(Duration::from_millis(500)).await;
    };
    tokio::select! {
        result = next.run(copy) => panic!("the processor has stopped: {result:?}"),
        () = has_joined => {}
    }
    previous.end(true).await.unwrap();
    let _running = tokio::spawn(async move { next.run(copy).await });
    assert_eq!(outputs(&setup, 6).await[0], [1, 3, 4, 5]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_processor_reads_again_after_a_failure_and_stops_when_it_is_replaced() {
    let setup = Setup::start(1).await;
    feed(&setup.client, 0..4).await;
    let mut first = processor(&setup.client, "p").await;
    let missing = wait::done("an error", first.run(|_| [OutputRecord::to("missing")])).await;
    assert_eq!(missing.unwrap_err().kind(), ErrorKind::NotFound);
    // The records that it took are read again.
    let running = tokio::spawn(async move { first.run(copy).await });
    assert_eq!(outputs(&setup, 4).await[1], [0, 1, 2, 3]);
    setup.producer("p").await;
    feed(&setup.client, 4..6).await;
    assert_eq!(wait::done("its end", running).await.unwrap().unwrap_err().kind(), ErrorKind::Fenced);
    assert_eq!(setup.values(1, Isolation::Committed).await.len(), 4);
}
