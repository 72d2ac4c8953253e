//! `publish` repeats only what is safe to repeat, and never lets an id go unchecked.

use std::collections::HashMap;
use std::time::Duration;

use caudal_client::{Client, ErrorKind, NewRecord, Reason};
use caudal_proto::v1::{PublishResponse, RecordPosition};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::fake::{Cluster, status};

fn record() -> NewRecord<'static> {
    NewRecord::to("t").key("k").value("v")
}

fn stored(records: usize, ids_checked: bool) -> PublishResponse {
    PublishResponse { positions: vec![RecordPosition::default(); records], ids_checked, ..Default::default() }
}

fn failed(reason: Reason) -> Result<PublishResponse, Status> {
    Err(status(Code::Unavailable, reason, "failed"))
}

#[tokio::test]
async fn only_a_request_whose_records_all_have_ids_is_repeated() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let cut = || Err(Status::unavailable("cut"));

    cluster.lock().publish_responses =
        [failed(Reason::UnknownOutcome), failed(Reason::TimedOut), cut(), Ok(stored(1, true))].into();
    client.publish([record().id("a")]).await.unwrap();
    assert!(cluster.lock().publish_responses.is_empty());

    for failure in [failed(Reason::UnknownOutcome), failed(Reason::TimedOut), cut()] {
        cluster.lock().publish_responses = [failure, Ok(stored(2, true))].into();
        let error = client.publish([record().id("a"), record().into()]).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::UnknownOutcome);
    }
}

#[tokio::test]
async fn a_failure_after_an_attempt_with_an_unknown_outcome_is_an_unknown_outcome() {
    let cluster = Cluster::start(1).await;
    cluster.lock().publish_responses = [failed(Reason::UnknownOutcome), failed(Reason::NotAllowed)].into();
    let error = cluster.client().await.publish([record().id("a")]).await.unwrap_err();
    assert_eq!((error.kind(), error.reason()), (ErrorKind::UnknownOutcome, Some(Reason::NotAllowed)));

    let address = cluster.lock().addresses[0].clone();
    let client = Client::builder(&address).request_timeout(Duration::from_secs(2)).connect().await.unwrap();
    assert_eq!(client.publish([record().id("a")]).await.unwrap_err().kind(), ErrorKind::UnknownOutcome);
}

#[tokio::test]
async fn a_broker_without_ids_and_conditions_is_an_error() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let name = HashMap::from([("name".to_owned(), String::new())]);
    let details = ErrorDetails::with_error_info("UNKNOWN_TOPIC", "caudal", name);
    let no_topic = Status::with_error_details(Code::NotFound, "no topic", details);
    cluster.lock().publish_responses = [Ok(stored(1, false)), Ok(stored(2, false)), Err(no_topic)].into();

    client.publish([record()]).await.unwrap();
    let unchecked = client.publish([record().into(), record().id("a")]).await.unwrap_err();
    assert_eq!(unchecked.kind(), ErrorKind::Unsupported);
    assert_eq!(client.publish_if(None, [record()]).await.unwrap_err().kind(), ErrorKind::Unsupported);
}
