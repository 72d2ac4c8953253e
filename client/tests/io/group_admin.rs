//! Administration of consumer groups: the requests, their results, and which requests are never repeated.

use caudal_client::administration::groups::{
    CommittedOffset, GroupKind, GroupState, SeekTo, SoughtPartition, TopicPartitions,
};
use caudal_client::{ErrorKind, Reason};
use tonic::{Code, Status};

use crate::fake::{Cluster, status};

fn orders(partitions: &[i32]) -> TopicPartitions {
    TopicPartitions::new("orders", partitions.to_vec())
}

#[tokio::test]
async fn a_group_is_listed_described_and_explained() {
    let cluster = Cluster::start(1).await;
    let admin = cluster.client().await.admin();
    let listed = admin.list_groups().await.unwrap();
    let group = &listed.groups[0];
    assert_eq!((group.name.as_str(), group.members, group.coordinator), ("billing", 1, 2));
    assert_eq!((group.kind, group.state), (GroupKind::Consumer, GroupState::Rebalancing));
    assert_eq!(listed.errors[0].reason(), Some(Reason::NotCoordinator), "who was not reached is named");

    let described = admin.describe_group("billing").await.unwrap();
    assert_eq!((&described.summary, described.epoch, described.assignor.as_str()), (group, 7, "sticky"));
    let member = &described.members[0];
    assert_eq!(
        (member.id.as_str(), member.client_id.as_str(), member.host.as_str()),
        ("m-1", "biller", "10.0.0.9")
    );
    assert_eq!((member.instance.as_ref(), member.rack.as_deref(), member.epoch), (None, Some("b"), 6));
    assert_eq!((member.topics.join(","), member.pattern.as_ref()), ("orders".to_owned(), None));
    assert_eq!((&member.assigned, &member.releasing), (&vec![orders(&[0, 1])], &vec![orders(&[2])]));
    assert_eq!((member.silent_ms, member.polled_ms_ago), (900, Some(40_000)));
    let [known, unknown] = &described.partitions[..] else { panic!("two partitions") };
    assert_eq!((known.topic.as_str(), known.partition, known.member.as_deref()), ("orders", 0, Some("m-1")));
    assert_eq!((known.committed, known.log_start, known.high_watermark), (Some(40), 10, 50));
    assert_eq!((known.lag_records, known.lag_ms), (Some(10), Some(2500)));
    assert_eq!((known.committed_ms, known.metadata.as_str()), (Some(1_795_593_600_000), "shelf 3"));
    assert_eq!((known.topic_id.as_bytes(), known.error.is_none()), (&[7; 16], true));
    assert_eq!((unknown.partition, unknown.member.as_ref(), unknown.lag_records), (1, None, None));
    assert_eq!(unknown.error.as_ref().unwrap().kind(), ErrorKind::Busy);

    let explained = admin.explain_group("billing").await.unwrap();
    assert_eq!(explained.cause, "not_polling");
    assert!(explained.text.contains("40 s"));
    for error in [
        admin.describe_group("nobody").await.err().unwrap(),
        admin.explain_group("nobody").await.err().unwrap(),
    ] {
        assert_eq!((error.kind(), error.reason()), (ErrorKind::NotFound, Some(Reason::UnknownGroup)));
    }
}

#[tokio::test]
async fn a_seek_says_where_to_and_is_made_once() {
    let cluster = Cluster::start(1).await;
    let admin = cluster.client().await.admin();
    for (to, asked) in [
        (SeekTo::Start, "Anchor(Start)"),
        (SeekTo::End, "Anchor(End)"),
        (SeekTo::Offset(3), "Offset(3)"),
        (SeekTo::TimestampMs(9), "TimestampMs(9)"),
        (SeekTo::Shift(-5), "Shift(-5)"),
        (SeekTo::Group("other".into()), "Group(\"other\")"),
    ] {
        let moved = admin.seek_group("billing", to, vec![orders(&[0])], true).await.unwrap();
        let [SoughtPartition { topic, partition, before, after, .. }] = &moved[..] else {
            panic!("{moved:?}")
        };
        assert_eq!((&**topic, *partition, *before, *after), ("orders", 0, Some(40), 10));
        let request = cluster.lock().group_requests.pop().unwrap();
        for part in [asked, "validate_only: true", "\"orders\", partitions: [0]"] {
            assert!(request.contains(part), "{part}: {request}");
        }
    }
    let lost = || Status::unavailable("connection reset");
    cluster.lock().refuse_calls.push_back(lost());
    let error = admin.seek_group("billing", SeekTo::Shift(5), Vec::new(), false).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::UnknownOutcome, "a shift may have happened");
    assert_eq!(cluster.lock().group_requests.len(), 1);

    let active = status(Code::FailedPrecondition, Reason::GroupNotEmpty, "stop m-1 first");
    cluster.lock().refuse_calls.push_back(active);
    let error = admin.seek_group("billing", SeekTo::Start, Vec::new(), false).await.unwrap_err();
    assert_eq!((error.kind(), error.message()), (ErrorKind::Invalid, "stop m-1 first"));
}

#[tokio::test]
async fn groups_and_offsets_are_deleted_each_by_itself() {
    let cluster = Cluster::start(1).await;
    let admin = cluster.client().await.admin();
    let deleted = admin.delete_groups(&["nobody", "billing"], false).await.unwrap();
    assert_eq!(deleted[0].1.as_ref().unwrap_err().kind(), ErrorKind::NotFound);
    assert_eq!((deleted[1].0.as_str(), deleted[1].1.as_ref().unwrap().offsets), ("billing", 2));

    let gone = admin.delete_offsets("billing", vec![orders(&[])], false).await.unwrap();
    let [CommittedOffset { topic, partition, offset, committed_ms, metadata, .. }] = &gone[..] else {
        panic!("{gone:?}")
    };
    assert_eq!((&**topic, *partition, *offset, *committed_ms, &**metadata), ("orders", 0, 40, 5, "shelf 3"));
    let error = admin.delete_offsets("nobody", vec![orders(&[])], true).await.unwrap_err();
    assert_eq!(error.reason(), Some(Reason::UnknownGroup));
}
