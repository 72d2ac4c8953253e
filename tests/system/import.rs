//! Import mode in a cluster.

use caudal_client::administration::groups::{SeekTo, TopicPartitions};
use caudal_client::{NewOffset, Reason};
use caudal_proto::batch::Codec;
use caudal_proto::v1::produce_service_client::ProduceServiceClient;
use caudal_proto::v1::{self};
use caudal_tests::api::named;
use caudal_tests::import::{Setup, at, bounds};

#[tokio::test(flavor = "multi_thread")]
async fn imported_group_offsets_never_replace_one_that_was_committed_here() {
    let setup = Setup::start(3, &[]).await;
    let admin = setup.client.admin();
    setup.import.advance(0, 0, 50).await.unwrap();
    let import = async |group: &str, offset| {
        let rejected =
            admin.import_offsets(group, vec![NewOffset::new("t", 0, offset).metadata("m")]).await.unwrap();
        rejected.first().and_then(|rejected| rejected.error.reason())
    };
    let committed = async |group| admin.describe_group(group).await.unwrap().partitions.remove(0);
    // Several groups, so that some requests are forwarded to their coordinator.
    for group in ["a", "b", "c", "d"] {
        assert_eq!([import(group, 50).await, import(group, 40).await], [None, None]);
    }
    assert_eq!(import("a", 51).await, Some(Reason::OffsetOutOfRange));
    let topics = vec![TopicPartitions::new("t", vec![0])];
    admin.seek_group("b", SeekTo::Offset(45), topics, false).await.unwrap();
    assert_eq!(import("b", 41).await, Some(Reason::OffsetCommitted));
    admin.finish_import(&["t"]).await.unwrap();
    assert_eq!(import("a", 41).await, Some(Reason::NotImporting));
    let (a, b) = (committed("a").await, committed("b").await);
    assert_eq!((a.committed, &*a.metadata, b.committed), (Some(40), "m", Some(45)));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_continues_at_a_new_leader_and_is_finished_while_a_broker_is_down() {
    let mut setup = Setup::start(3, &[]).await;
    assert_eq!(bounds(setup.import.append(0, 0, &[at(&[5, 7], Codec::Lz4)]).await), (0, 8));
    for broker in &setup.cluster.brokers {
        let data = Some(v1::produce_item::Data::Batch(at(&[1], Codec::None)));
        let items = vec![v1::ProduceItem { topic: Some(named("t")), partition: Some(0), data }];
        let mut request = tonic::Request::new(v1::ProduceRequest { acks: 0, items });
        request.metadata_mut().insert("caudal-relay", "true".parse().unwrap());
        let response =
            ProduceServiceClient::connect(broker.uri()).await.unwrap().produce(request).await.unwrap();
        let relayed = response.into_inner().results.remove(0).result;
        assert!(matches!(relayed, Some(v1::produce_result::Result::Error(_))), "{relayed:?}");
    }
    let leader = setup.cluster.leader("t", 0);
    setup.cluster.brokers[leader].kill().unwrap();
    assert_eq!(bounds(setup.import.append(0, 8, &[at(&[21], Codec::None)]).await), (0, 22));
    setup.client.admin().finish_import(&["t"]).await.unwrap();
    assert_eq!(setup.produce().await.unwrap(), 22);
    assert_eq!(setup.consume(22).await, [(5, 5), (7, 7), (21, 21)]);
}
