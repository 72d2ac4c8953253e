//! The internal topic that holds consumer groups, on as many brokers as it can use.

use caudal_broker_base::ids::PartitionId;

use super::*;

#[test]
fn it_is_created_once_with_three_replicas_if_there_are_three_brokers() {
    assert_eq!(Catalog::default().missing_groups(16), None, "there is nobody to have it");
    for (brokers, replicas, led) in [(1, 1, 16), (2, 1, 8), (3, 3, 6)] {
        let mut catalog = Control::with_brokers(brokers).catalog;
        assert_eq!(catalog.missing_groups(0), None, "nobody wants it");
        catalog.apply(catalog.missing_groups(16).unwrap());
        let topic = catalog.topic("__groups").unwrap();
        assert_eq!((topic.internal, topic.partition_count(), topic.replica_count()), (true, 16, replicas));
        assert_eq!(topic.partitions.iter().filter(|it| it.replicas[0].0 == FIRST_NODE).count(), led);
        assert_eq!(catalog.missing_groups(16), None);
    }
}

#[test]
fn clients_may_move_it_and_nothing_else() {
    let mut control = Control::with_brokers(4);
    control.catalog.apply(control.catalog.missing_groups(16).unwrap());
    let internal = |refusal: &Refusal| matches!(refusal, Refusal::InternalTopic { .. });
    match control.ask_in_vain(delete(&["__groups"])) {
        Reply::DeleteTopics(results) => assert!(results[0].1.as_ref().is_err_and(internal)),
        other => panic!("{other:?}"),
    }
    match control.ask_in_vain(alter("__groups", &[("retention.ms", "1000")], &[])) {
        Reply::AlterTopics(results) => assert!(results[0].1.as_ref().is_err_and(internal)),
        other => panic!("{other:?}"),
    }
    match control.ask_in_vain(grow("__groups", 1)) {
        Reply::AddPartitions(result) => assert!(result.as_ref().is_err_and(internal)),
        other => panic!("{other:?}"),
    }
    let at = |topic: &str| Request::MovePartition {
        topic: topic.into(),
        partition: 3,
        to: [4, 2, 1].map(NodeId).to_vec(),
        rate: None,
        validate_only: false,
    };
    assert!(matches!(control.ask_in_vain(at("__control")), Reply::Done(Err(refusal)) if internal(&refusal)));
    assert_eq!(control.ask(at("__groups")).0, Reply::Done(Ok(())));
    let id = PartitionId { topic: TopicId::GROUPS, partition: 3 };
    assert!(control.catalog.placement(id).unwrap().moving.is_some());
}
