//! What members and operators get wrong: each is refused with its reason, and nothing changes.

use caudal_proto::batch::Codec;
use caudal_proto::v1::consumer_session_request::Message as Asked;
use caudal_proto::v1::consumer_session_response::Message as Told;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_proto::v1::{self, Reason};
use tonic::transport::Channel;
use tonic::{Response, Status};
use tonic_types::StatusExt;

use crate::broker::{Broker, batch};
use crate::member::{Member, groups, join, to_commit};

type Client = GroupServiceClient<Channel>;

fn reason<T>(answer: Result<T, Status>) -> String {
    let Err(status) = answer else { panic!("it is not refused") };
    status.get_details_error_info().unwrap_or_else(|| panic!("{status:?}")).reason
}

fn reasons(errors: &[v1::OffsetError]) -> Vec<Reason> {
    errors.iter().map(|error| error.error.as_ref().unwrap().reason()).collect()
}

/// A broker with a record in each of the two partitions of `t`.
async fn stage(folder: &tempfile::TempDir) -> (Broker, Client) {
    let running = Broker::start(folder.path());
    let mut clients = running.clients().await;
    clients.create("t", 2, &[]).await;
    clients.produce("t", batch(&[b"x"], Codec::None)).await.unwrap();
    let client = groups(&running).await;
    (running, client)
}

async fn beat(
    client: &mut Client,
    change: impl FnOnce(&mut v1::ConsumerGroupHeartbeatRequest),
) -> Result<Response<v1::ConsumerGroupHeartbeatResponse>, Status> {
    let subscription = Some(v1::Subscription { topics: vec!["t".to_owned()], pattern: String::new() });
    let mut request =
        v1::ConsumerGroupHeartbeatRequest { group_id: "g".to_owned(), subscription, ..Default::default() };
    change(&mut request);
    client.consumer_group_heartbeat(request).await
}

async fn commit(
    client: &mut Client,
    member: (&str, i32),
    offsets: Vec<v1::OffsetToCommit>,
) -> Result<Vec<v1::OffsetError>, Status> {
    let (member_id, member_epoch) = (member.0.to_owned(), member.1);
    let request = v1::CommitOffsetsRequest { group_id: "g".to_owned(), member_id, member_epoch, offsets };
    client.commit_offsets(request).await.map(|answer| answer.into_inner().errors)
}

#[tokio::test]
async fn a_group_that_is_none_or_cannot_be() {
    let folder = tempfile::tempdir().unwrap();
    let (_running, mut client) = stage(&folder).await;
    for (name, expected) in [("g", "UNKNOWN_GROUP"), ("", "INVALID_GROUP_ID"), ("a\nb", "INVALID_GROUP_ID")] {
        let group_id = name.to_owned();
        let asked = v1::DescribeGroupRequest { group_id: group_id.clone() };
        assert_eq!(reason(client.describe_group(asked).await), expected, "{name:?}");
        let asked = v1::ExplainGroupRequest { group_id: group_id.clone() };
        assert_eq!(reason(client.explain_group(asked).await), expected, "{name:?}");
        let asked = v1::DeleteGroupsRequest { group_ids: vec![group_id], validate_only: false };
        let deleted = client.delete_groups(asked).await.unwrap().into_inner().groups;
        assert_eq!(deleted[0].error.as_ref().unwrap().reason().as_str_name(), expected);
    }
    let long = "x".repeat(1 << 20);
    assert_eq!(reason(beat(&mut client, |beat| beat.group_id = long.clone()).await), "INVALID_GROUP_ID");
    let coordinator = client.find_coordinator(v1::FindCoordinatorRequest { group_id: long }).await;
    assert_eq!(reason(coordinator), "INVALID_GROUP_ID");
}

#[tokio::test]
async fn a_member_that_is_none_or_has_another_epoch() {
    let folder = tempfile::tempdir().unwrap();
    let (_running, mut client) = stage(&folder).await;
    let unknown = beat(&mut client, |beat| (beat.member_id, beat.member_epoch) = ("m".to_owned(), 3)).await;
    assert_eq!(reason(unknown), "UNKNOWN_MEMBER");
    let mut member = Member::join(&mut client, join()).await;
    member.until_it_has(2).await;
    let (id, epoch) = (member.id.clone(), member.epoch);
    let offset = || vec![to_commit(0, 1)];
    assert_eq!(reason(commit(&mut client, ("m", 1), offset()).await), "UNKNOWN_MEMBER");
    for other in [epoch + 1, i32::MAX] {
        let beat = beat(&mut client, |beat| (beat.member_id, beat.member_epoch) = (id.clone(), other)).await;
        assert_eq!(reason(beat), "FENCED_MEMBER_EPOCH", "{other}");
        let refused = commit(&mut client, (&id, other), offset()).await;
        let refused = refused.map_or_else(
            |status| reason(Err::<(), _>(status)),
            |errors| reasons(&errors)[0].as_str_name().to_owned(),
        );
        assert_eq!(refused, "FENCED_MEMBER_EPOCH", "{other}");
    }
    let negative = beat(&mut client, |beat| (beat.member_id, beat.member_epoch) = (id.clone(), -3)).await;
    assert_eq!(reason(negative), "INVALID_ARGUMENT");
    // Nobody commits past the members of a group.
    assert_eq!(reason(commit(&mut client, ("", 0), offset()).await), "GROUP_NOT_EMPTY");
    assert_eq!(member.commit(0, 1).await, [], "the member is what it was");
}

#[tokio::test]
async fn offsets_that_cannot_be_are_refused_alone() {
    let folder = tempfile::tempdir().unwrap();
    let (_running, mut client) = stage(&folder).await;
    let of = |topic: &str| v1::OffsetToCommit { topic: topic.to_owned(), ..to_commit(0, 0) };
    let cases = [
        (to_commit(0, 2), Reason::OffsetOutOfRange),
        (to_commit(0, i64::MAX), Reason::OffsetOutOfRange),
        (to_commit(0, -1), Reason::OffsetOutOfRange),
        (to_commit(2, 0), Reason::UnknownPartition),
        (to_commit(-1, 0), Reason::UnknownPartition),
        (of("u"), Reason::UnknownTopic),
        (of("__control"), Reason::InternalTopic),
        (of("__groups"), Reason::InternalTopic),
        (v1::OffsetToCommit { topic_id: vec![1; 3].into(), ..to_commit(0, 0) }, Reason::InvalidArgument),
        (v1::OffsetToCommit { metadata: "x".repeat(1 << 20), ..to_commit(0, 0) }, Reason::InvalidArgument),
    ];
    for (wrong, expected) in cases {
        let errors = commit(&mut client, ("", 0), vec![wrong.clone(), to_commit(1, 0)]).await.unwrap();
        assert_eq!(reasons(&errors), [expected], "{}:{} at {}", wrong.topic, wrong.partition, wrong.offset);
        let asked = v1::FetchOffsetsRequest { group_id: "g".to_owned(), topics: Vec::new() };
        let committed = client.fetch_offsets(asked).await.unwrap().into_inner().offsets;
        assert_eq!(committed.iter().map(|one| one.partition).collect::<Vec<_>>(), [1], "the other one is");
    }
}

#[tokio::test]
async fn a_partition_that_another_member_has() {
    let folder = tempfile::tempdir().unwrap();
    let (_running, mut client) = stage(&folder).await;
    let mut first = Member::join(&mut client, join()).await;
    first.until_it_has(2).await;
    let mut second = Member::join(&mut client, join()).await;
    tokio::join!(first.until_it_has(1), second.until_it_has(1));
    let not_its = first.has[0];
    assert_eq!(reasons(&second.commit(not_its, 0).await), [Reason::NotAssigned]);
    assert_eq!(first.commit(not_its, 0).await, []);
}

#[tokio::test]
async fn subscriptions_that_mean_nothing_or_too_much() {
    let folder = tempfile::tempdir().unwrap();
    let (_running, mut client) = stage(&folder).await;
    let pattern = |pattern: &str| v1::Subscription { topics: Vec::new(), pattern: pattern.to_owned() };
    let cases = [
        (pattern("("), "INVALID_PATTERN"),
        (pattern("(?:(?:x{1000}){1000}){1000}"), "INVALID_PATTERN"),
        (pattern(&"x".repeat(1 << 20)), "INVALID_PATTERN"),
        (v1::Subscription { topics: vec!["a b".to_owned()], pattern: String::new() }, "INVALID_ARGUMENT"),
        (
            v1::Subscription { topics: vec!["t".to_owned(); 100_000], pattern: String::new() },
            "INVALID_ARGUMENT",
        ),
    ];
    for (subscription, expected) in cases {
        let refused = beat(&mut client, |beat| beat.subscription = Some(subscription.clone())).await;
        assert_eq!(reason(refused), expected, "{:.60}", subscription.pattern);
        let join = v1::SessionJoin { subscription: Some(subscription), ..join() };
        assert_eq!(reason(Member::try_join(&mut client, join).await), expected);
    }
    let refused = beat(&mut client, |beat| beat.server_assignor = Some("fair".to_owned())).await;
    assert_eq!(reason(refused), "UNKNOWN_ASSIGNOR");
    for timeout in [1, 999, 1_800_001] {
        let refused = beat(&mut client, |beat| beat.session_timeout_ms = timeout).await;
        assert_eq!(reason(refused), "INVALID_ARGUMENT", "{timeout}");
    }
    let asked = v1::DescribeGroupRequest { group_id: "g".to_owned() };
    assert_eq!(reason(client.describe_group(asked).await), "UNKNOWN_GROUP", "nobody has joined");
}

#[tokio::test]
async fn offsets_are_not_pulled_from_under_members() {
    let folder = tempfile::tempdir().unwrap();
    let (_running, mut client) = stage(&folder).await;
    let mut member =
        Member::join(&mut client, v1::SessionJoin { member_id: "m-1".to_owned(), ..join() }).await;
    member.until_it_has(2).await;
    assert_eq!(member.commit(0, 1).await, []);
    let to = Some(v1::seek_group_request::To::Offset(0));
    for validate_only in [true, false] {
        let seek = v1::SeekGroupRequest {
            group_id: "g".to_owned(),
            to: to.clone(),
            validate_only,
            ..Default::default()
        };
        let refused = client.seek_group(seek).await.unwrap_err();
        assert!(refused.message().contains("m-1"), "{}", refused.message());
        assert_eq!(reason(Err::<(), _>(refused)), "GROUP_NOT_EMPTY");
        let delete = v1::DeleteGroupsRequest { group_ids: vec!["g".to_owned()], validate_only };
        let refused = client.delete_groups(delete).await.unwrap().into_inner().groups.remove(0).error;
        assert_eq!(refused.unwrap().reason(), Reason::GroupNotEmpty);
    }
    let asked = v1::FetchOffsetsRequest { group_id: "g".to_owned(), topics: Vec::new() };
    assert_eq!(client.fetch_offsets(asked).await.unwrap().into_inner().offsets[0].offset, 1);
}

#[tokio::test]
async fn a_stream_that_says_nonsense_ends_alone() {
    let folder = tempfile::tempdir().unwrap();
    let (_running, mut client) = stage(&folder).await;
    let mut good = Member::join(&mut client, join()).await;
    good.until_it_has(2).await;
    let subscribe = v1::SessionSubscribe {
        subscription: Some(v1::Subscription { pattern: "(".to_owned(), topics: Vec::new() }),
    };
    let cases = [
        (None, "INVALID_ARGUMENT"),
        (Some(Asked::Join(join())), "INVALID_ARGUMENT"),
        (Some(Asked::Ack(v1::SessionAck { member_epoch: 0 })), "INVALID_ARGUMENT"),
        (Some(Asked::Subscribe(subscribe)), "INVALID_PATTERN"),
    ];
    for (nonsense, expected) in cases {
        let mut bad =
            Member::join(&mut client, v1::SessionJoin { group_id: "other".to_owned(), ..join() }).await;
        bad.requests.send(v1::ConsumerSessionRequest { message: nonsense.clone() }).await.unwrap();
        let end = loop {
            match bad.hear().await {
                Ok(Some(_)) => {}
                Ok(None) => panic!("{nonsense:?} is taken"),
                Err(status) => break status,
            }
        };
        assert_eq!(reason(Err::<(), _>(end)), expected, "{nonsense:?}");
    }
    let (requests, receiver) = tokio::sync::mpsc::channel(1);
    let ping = Some(Asked::Ping(v1::SessionPing::default()));
    requests.send(v1::ConsumerSessionRequest { message: ping }).await.unwrap();
    let mut early = client
        .consumer_session(tokio_stream::wrappers::ReceiverStream::new(receiver))
        .await
        .unwrap()
        .into_inner();
    assert_eq!(reason(early.message().await), "INVALID_ARGUMENT", "nobody has joined by it");
    assert_eq!(good.commit(0, 1).await, []);
}

#[tokio::test]
async fn a_member_that_is_taken_over_is_told_so() {
    let folder = tempfile::tempdir().unwrap();
    let (_running, mut client) = stage(&folder).await;
    let named = || v1::SessionJoin { instance_id: "worker-1".to_owned(), ..join() };
    let mut old = Member::join(&mut client, named()).await;
    old.until_it_has(2).await;
    let new = Member::join(&mut client, named()).await;
    assert_eq!(new.has.len(), 2, "at once, with everything");
    let fenced = loop {
        match old.hear().await.unwrap() {
            Some(Told::Fenced(fenced)) => break fenced.error.unwrap(),
            Some(_) => {}
            None => panic!("the stream ended without a word"),
        }
    };
    assert_eq!(fenced.reason(), Reason::FencedInstance);
    assert!(old.hear().await.unwrap().is_none());
}

#[tokio::test]
async fn who_never_lets_go_is_put_out() {
    let folder = tempfile::tempdir().unwrap();
    let (_running, mut client) = stage(&folder).await;
    let mut deaf = Member::join(&mut client, v1::SessionJoin { rebalance_timeout_ms: 1_000, ..join() }).await;
    deaf.until_it_has(2).await;
    let mut next = Member::join(&mut client, join()).await;
    // It lives, and acknowledges nothing.
    let pings = async {
        let ping = v1::ConsumerSessionRequest { message: Some(Asked::Ping(v1::SessionPing::default())) };
        loop {
            // The stream may have ended, with its last word still to be heard.
            let _ = deaf.requests.send(ping.clone()).await;
            match deaf.hear().await.unwrap() {
                Some(Told::Fenced(fenced)) => return fenced.error.unwrap().reason(),
                Some(_) => tokio::time::sleep(std::time::Duration::from_millis(10)).await,
                None => panic!("the stream ended without a word"),
            }
        }
    };
    let (fenced, ()) = tokio::join!(pings, next.until_it_has(2));
    assert_eq!(fenced, Reason::UnknownMember);
}

#[tokio::test]
async fn a_member_that_never_stops_talking_holds_up_itself() {
    let folder = tempfile::tempdir().unwrap();
    let (running, mut client) = stage(&folder).await;
    let mut loud = Member::join(&mut client, v1::SessionJoin { group_id: "loud".to_owned(), ..join() }).await;
    let requests = loud.requests.clone();
    let talking = tokio::spawn(async move {
        let ping = v1::ConsumerSessionRequest { message: Some(Asked::Ping(v1::SessionPing::default())) };
        while requests.send(ping.clone()).await.is_ok() {}
    });
    let listening = tokio::spawn(async move { while loud.hear().await.is_ok_and(|told| told.is_some()) {} });
    let mut quiet = Member::join(&mut groups(&running).await, join()).await;
    quiet.until_it_has(2).await;
    for _ in 0..20 {
        assert_eq!(quiet.commit(0, 1).await, []);
    }
    assert!(!talking.is_finished() && !listening.is_finished(), "nobody was cut off for it");
    listening.abort();
    talking.abort();
}
