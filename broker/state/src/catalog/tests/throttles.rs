//! Kafka's replication throttles.

use super::*;
use crate::topic_config::{FOLLOWER_THROTTLED, LEADER_THROTTLED};
use crate::{BalancerCommand, BalancerRequest, MoveReason, Target};

fn change(node: Option<i32>, leader: Option<i64>, follower: Option<i64>) -> Request {
    Request::Balancer(BalancerRequest::Throttle(ThrottleChange { node, leader, follower }))
}

#[test]
fn a_receivers_rate_is_divided_among_its_listed_moves_and_spares_repairs() {
    let mut control = Control::with_brokers(2);
    control.catalog.apply(Command::UseLevel(LEVEL));
    let (created, _) = control.create_with("t", |topic| {
        topic.chosen = vec![vec![NodeId(1)]; 4];
        topic.configs.insert(LEADER_THROTTLED.into(), "*".into());
        topic.configs.insert(FOLLOWER_THROTTLED.into(), "0:2,1:2,2:1,3:2".into());
    });
    created.unwrap();
    let topic = control.catalog.topic("t").unwrap().id;
    let target = |partition| Target {
        partition: PartitionId { topic, partition },
        epoch: None,
        to: vec![NodeId(2)],
        reason: if partition == 3 { MoveReason::Repair } else { MoveReason::Manual },
        rate: None,
    };
    control.catalog.apply(Command::Balancer(BalancerCommand::SetTargets((0..4).map(target).collect())));
    let mut after = |request| -> Vec<_> {
        assert_eq!(control.ask(request).0, Reply::Done(Ok(())));
        control.catalog.throttled_moves(NodeId(1)).values().map(|it| (it.leader, it.follower)).collect()
    };
    let expected = |leader, share| [(leader, share), (leader, share), (leader, None)];
    assert_eq!(after(change(None, Some(900), Some(600))), expected(Some(900), Some(300)));
    assert_eq!(after(change(Some(2), Some(1), Some(100))), expected(Some(900), Some(50)));
    assert_eq!(after(change(None, Some(-1), None)), expected(None, Some(50)));
    assert_eq!(after(change(Some(2), Some(-1), Some(-1))), expected(None, Some(300)));
    assert!(after(change(None, None, Some(-1))).is_empty());
}
