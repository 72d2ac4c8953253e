//! Plans for a cluster of five brokers whose control partition has lost its voters 1, 2 and 3.

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_log::Voters;
use proptest::prelude::*;

use super::*;
use crate::{BrokerReport, LogReport, PartitionPlacement, PlanError, RebuildPlan, RebuildSummary, TopicSpec};

const PARTITION: PartitionId = PartitionId { topic: TopicId(Uuid::from_u128(900)), partition: 0 };

/// The topic `t` has the replicas 6, 7 and 8 on these brokers.
fn catalog_with(nodes: [i32; 3]) -> Catalog {
    let mut catalog = Control::with_brokers(5).catalog;
    let partitions = vec![nodes.map(NodeId).to_vec()];
    let topic = TopicSpec {
        id: PARTITION.topic,
        name: "t".into(),
        partitions,
        values: BTreeMap::new(),
        pinned: false,
        has_default_replicas: false,
        rejects_collision: false,
    };
    catalog.apply(Command::CreateTopics { topics: vec![topic], if_not_exists: false });
    catalog
}

fn log(replica: u64, last_index: u64, voters: &[u64]) -> LogReport {
    LogReport {
        topic_id: PARTITION.topic.as_bytes().to_vec(),
        replica,
        intact: true,
        last_term: 6,
        last_index,
        next_offset: last_index as i64,
        voters: Voters { voters: voters.to_vec(), ..Voters::default() },
        ..LogReport::default()
    }
}

fn report(node: i32, catalog: &Catalog, logs: Vec<LogReport>) -> BrokerReport {
    BrokerReport {
        cluster: "old".into(),
        node,
        node_uuid: Uuid::from_u128(node as u128).to_string(),
        nonce: vec![node as u8; 16],
        time_ms: 1_700_000_000_000,
        control: Some(log(node as u64, catalog.revision(), &[1, 2, 3])),
        catalog: catalog.snapshot(),
        logs,
    }
}

/// Also checks that the order of the reports does not matter.
fn plan(mut reports: Vec<BrokerReport>) -> (Catalog, RebuildSummary) {
    let (plan, summary) = RebuildPlan::new(&reports).unwrap();
    reports.reverse();
    assert_eq!(RebuildPlan::new(&reports).unwrap().0, plan);
    (Catalog::restore(&plan.catalog).unwrap(), summary)
}

fn replicas(placement: &PartitionPlacement) -> BTreeMap<i32, u64> {
    placement.all().map(|(node, replica)| (node.0, replica.0)).collect()
}

fn nodes(placement: &PartitionPlacement) -> Vec<i32> {
    placement.wanted().iter().map(|(node, _)| node.0).collect()
}

#[test]
fn the_newest_metadata_is_kept_and_no_id_is_used_again() {
    let (older, newer) = (Control::with_brokers(5).catalog, catalog_with([1, 2, 4]));
    let (catalog, summary) =
        plan(vec![report(4, &newer, vec![log(8, 20, &[6, 7, 8])]), report(5, &older, vec![])]);
    let mut expected = Topic::clone(newer.topic("t").unwrap());
    let kept = catalog.topic("t").unwrap();
    assert!(kept.partitions[0].term_floor.0 > crate::limits::RECOVERY_TERMS_LEFT_OUT);
    expected.partitions[0].term_floor = kept.partitions[0].term_floor;
    assert_eq!((summary.source, &**kept), (NodeId(4), &expected));
    assert_eq!(summary.without_quorum[0].newest, Some((NodeId(4), Offset(20))));
    let removing: Vec<bool> = catalog.members().map(|member| member.removing).collect();
    assert_eq!(removing, [true, true, true, false, false]);
    assert!(catalog.next_producer > 1 << 32 && catalog.member(NodeId(4)).unwrap().control.0 > 1 << 32);
}

#[test]
fn the_logs_of_a_topic_or_partition_that_the_metadata_predates_are_adopted() {
    let second = LogReport { partition: 1, ..log(40, 20, &[40]) };
    for (before, name) in [
        (Control::with_brokers(5).catalog, format!("recovered-{}", PARTITION.topic)),
        (catalog_with([1, 2, 3]), "t".to_owned()),
    ] {
        let (catalog, summary) =
            plan(vec![report(4, &before, vec![]), report(5, &before, vec![second.clone()])]);
        let topic = catalog.topic(&name).unwrap();
        assert_eq!(replicas(&topic.partitions[1])[&5], 40);
        assert_eq!(topic.config.retention_ms.is_none(), name != "t");
        assert_eq!(
            summary.without_quorum.iter().map(|it| (it.partition, it.newest)).collect::<Vec<_>>(),
            [(0, None)]
        );
    }
}

#[test]
fn a_log_is_kept_if_the_metadata_predates_its_move_or_no_survivor_has_more() {
    let mut moved = catalog_with([4, 1, 2]);
    moved.apply(Command::StartMove { rate: None, partition: PARTITION, to: [3, 1, 2].map(NodeId).to_vec() });
    moved.apply(Command::FinishMove { partition: PARTITION, replicas: [9, 7, 8].map(ReplicaId).to_vec() });
    for (before, log) in
        [(catalog_with([1, 2, 3]), log(40, 20, &[6, 7, 40])), (moved, log(6, 20, &[6, 7, 8]))]
    {
        let (catalog, _) = plan(vec![report(4, &before, vec![log.clone()])]);
        let broker = (NodeId(4), catalog.member(NodeId(4)).unwrap().control);
        assert!(!catalog.has_moved_away(PARTITION, ReplicaId(log.replica), broker));
        let placement = catalog.placement(PARTITION).unwrap();
        assert_eq!(replicas(&placement)[&4], log.replica);
        assert!(placement.moving.is_some(), "another move could replace the replica");
    }
}

#[test]
fn replicas_that_were_deleted_or_replaced_by_a_missed_recovery_get_new_ids() {
    let before = catalog_with([1, 4, 5]);
    let deleted = LogReport { removed: true, ..log(7, 0, &[]) };
    let (catalog, _) = plan(vec![report(4, &before, vec![deleted])]);
    assert!(replicas(&catalog.placement(PARTITION).unwrap())[&4] > 8);

    let stale = |node, replica| report(node, &before, vec![log(replica, 20, &[6, 7, 8])]);
    let successor = report(3, &before, vec![LogReport { last_term: 9, ..log(40, 15, &[40]) }]);
    let (catalog, summary) = plan(vec![successor, stale(4, 7), stale(5, 8)]);
    let replicas = replicas(&catalog.placement(PARTITION).unwrap());
    assert!(replicas[&3] == 40 && replicas[&4] > 40 && replicas[&5] > 40, "{replicas:?}");
    assert_eq!(summary.without_quorum, []);
}

#[test]
fn a_move_to_a_lost_broker_is_redirected() {
    let mut before = catalog_with([1, 4, 5]);
    before.apply(Command::StartMove { rate: None, partition: PARTITION, to: [2, 4, 5].map(NodeId).to_vec() });
    let voter = |node, replica| report(node, &before, vec![log(replica, 20, &[6, 7, 8])]);
    let (catalog, summary) = plan(vec![report(3, &before, vec![]), voter(4, 7), voter(5, 8)]);
    assert_eq!(nodes(&catalog.placement(PARTITION).unwrap()), [4, 5, 3]);
    assert_eq!((summary.redirected.len(), summary.without_quorum.len()), (1, 0));
    let placement = plan(vec![voter(4, 7), voter(5, 8)]).0.placement(PARTITION).unwrap();
    assert_eq!((nodes(&placement), replicas(&placement)[&5]), (vec![4], 8), "both voters stay until it ends");
}

#[test]
fn reports_that_allow_no_rebuild_are_rejected() {
    let catalog = catalog_with([1, 2, 3]);
    let of = |node| report(node, &catalog, vec![]);
    let error = |reports: &[BrokerReport]| RebuildPlan::new(reports).err();
    assert_eq!(error(&[of(1), of(2)]), Some(PlanError::QuorumIntact));
    assert_eq!(error(&[of(1), BrokerReport { control: None, ..of(2) }]), None);
    assert_eq!(error(&[BrokerReport { control: None, ..of(2) }]), Some(PlanError::NoMetadata));
    assert_eq!(error(&[of(4), of(4)]), Some(PlanError::Duplicate { node: NodeId(4) }));
    assert_eq!(error(&[of(4), of(6)]), Some(PlanError::NotAMember { node: NodeId(6) }));
    let foreign = BrokerReport { cluster: "other".into(), ..of(5) };
    assert!(matches!(error(&[of(4), foreign]), Some(PlanError::OtherCluster { .. })));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_changed_or_truncated_report_is_rejected(at in any::<prop::sample::Index>(), bit in 0..8_u8) {
        let report = report(4, &catalog_with([1, 2, 4]), vec![log(8, 20, &[6, 7, 8])]);
        let mut bytes = report.to_bytes();
        prop_assert_eq!(BrokerReport::from_bytes(&bytes), Ok(report));
        prop_assert!(RebuildPlan::from_bytes(&bytes).is_err());
        let at = at.index(bytes.len());
        prop_assert!(BrokerReport::from_bytes(&bytes[..at]).is_err());
        bytes[at] ^= 1_u8 << bit;
        prop_assert!(BrokerReport::from_bytes(&bytes).is_err());
    }
}

#[test]
fn a_tiered_group_keeps_an_epoch_that_the_metadata_has_lost() {
    let mut head = caudal_broker_log::Head::default();
    head.link.object.epoch.revision = 77;
    let recovered = LogReport { head: head.encode(), ..log(40, 20, &[40]) };
    let (catalog, _) = plan(vec![report(4, &catalog_with([1, 2, 4]), vec![recovered])]);
    let topic = catalog.topic("t").unwrap();
    assert!(topic.config.tiering.enabled);
    assert_eq!(topic.remote_epoch(&topic.partitions[0]), head.link.object.epoch);
}

#[test]
fn a_replica_that_a_tiered_recovery_gave_up_does_not_lead_in_its_epoch() {
    for (remote_revision, is_kept) in [(0, true), (9, false)] {
        let mut before = catalog_with([4, 1, 2]);
        let mut topic = Topic::clone(before.topic("t").unwrap());
        let successor = PartitionPlacement::new(vec![(NodeId(1), before.new_replica())]);
        topic.partitions = vec![PartitionPlacement { remote_revision, ..successor }];
        before.put(Arc::new(topic));
        let (catalog, summary) = plan(vec![report(4, &before, vec![log(6, 20, &[6])])]);
        assert_eq!(replicas(&catalog.placement(PARTITION).unwrap()).contains_key(&4), is_kept);
        assert_eq!(summary.without_quorum.is_empty(), is_kept);
    }
}
