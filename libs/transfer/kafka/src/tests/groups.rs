//! Groups, their members and their offsets.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::consumer_protocol::{self, Subscription};
use caudal_kafka::messages::{describe_groups, list_groups, offset_fetch};

use super::broker::{Broker, cluster};
use crate::CommittedOffset;

/// Coordinates the groups `busy`, which has a member, `denied` and `idle`. The first listing fails.
fn coordinate(broker: &Broker) {
    let mut error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
    broker.on(move |_: list_groups::Request| {
        let groups = [("idle", "Empty"), ("busy", "Stable"), ("denied", "Empty")].map(|(id, state)| {
            list_groups::Group { group_id: id.into(), group_state: state.into(), ..Default::default() }
        });
        let error_code = std::mem::take(&mut error_code);
        let groups = if error_code == ErrorCode::NONE { groups.into() } else { Vec::new() };
        Some(list_groups::Response { groups, error_code, ..Default::default() })
    });
    broker.on(|request: describe_groups::Request| {
        let subscription = Subscription { topics: vec!["orders".into()], ..Default::default() };
        let member_metadata = consumer_protocol::write(&subscription);
        let member = describe_groups::Member { member_metadata, ..Default::default() };
        let groups = request.groups.into_iter().map(|group_id| describe_groups::Group {
            members: if group_id == "busy" { vec![member.clone()] } else { Vec::new() },
            protocol_type: "consumer".into(),
            group_id,
            ..Default::default()
        });
        Some(describe_groups::Response { groups: groups.collect(), ..Default::default() })
    });
    broker.on(|request: offset_fetch::Request| {
        let pending =
            if request.require_stable { ErrorCode::UNSTABLE_OFFSET_COMMIT } else { ErrorCode::NONE };
        let last = if request.require_stable || request.groups.is_empty() { -1 } else { 500 };
        let partitions =
            [(0, 600, ErrorCode::NONE), (1, last, pending)].map(|(index, offset, error_code)| {
                offset_fetch::PartitionResult {
                    partition_index: index,
                    committed_offset: offset,
                    metadata: Some("note".into()),
                    error_code,
                    ..Default::default()
                }
            });
        let (name, partitions) = ("orders".into(), partitions.into());
        let topics = vec![offset_fetch::TopicResult { name, partitions, ..Default::default() }];
        let code =
            |id: &str| if id == "denied" { ErrorCode::GROUP_AUTHORIZATION_FAILED } else { ErrorCode::NONE };
        let groups = request.groups.into_iter().map(|group| offset_fetch::GroupResult {
            error_code: code(&group.group_id),
            group_id: group.group_id,
            topics: topics.clone(),
        });
        let (groups, error_code) = (groups.collect(), code(&request.group_id));
        Some(offset_fetch::Response { groups, topics, error_code, ..Default::default() })
    });
}

#[tokio::test]
async fn groups_have_their_activity_and_stable_offsets_in_old_and_new_versions() {
    for is_old in [false, true] {
        let broker = Broker::start(None).await;
        coordinate(&broker);
        if is_old {
            broker.downgrade();
        }
        let [busy, denied, idle] = broker.client().await.groups().await.unwrap().try_into().unwrap();
        assert_eq!((busy.is_active, busy.topics), (true, vec!["orders".to_owned()]));
        assert!(denied.offsets.unwrap_err().is_denied());
        let (topic, metadata) = ("orders".to_owned(), "note".to_owned());
        assert_eq!(idle.offsets, Ok(vec![CommittedOffset { topic, partition: 0, offset: 600, metadata }]));
        assert_eq!(idle.unstable, if is_old { vec![] } else { vec![("orders".to_owned(), 1)] });
        assert!(!idle.is_active);
    }
}

#[tokio::test]
async fn the_last_commit_can_be_read_while_a_transaction_has_a_newer_one() {
    let broker = Broker::start(None).await;
    coordinate(&broker);
    let idle = broker.client().await.groups_with_last_commits().await.unwrap().pop().unwrap();
    assert_eq!(idle.offsets.unwrap().iter().map(|it| it.offset).collect::<Vec<_>>(), [600, 500]);
}

#[tokio::test]
async fn no_list_is_returned_while_some_groups_have_no_coordinator() {
    let broker = Broker::start(None).await;
    coordinate(&broker);
    let mut metadata = cluster(&[&broker], &[0, -1]);
    (metadata.topics[0].name, metadata.topics[0].is_internal) = (Some("__consumer_offsets".into()), true);
    broker.publish(metadata);
    let client = broker.client().await;
    assert_eq!(client.cluster().await.unwrap().topics, []);
    assert!(client.groups().await.unwrap_err().is_retriable());
}
