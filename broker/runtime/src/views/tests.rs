//! Tests of `views.rs`.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::{Offset, ShardId, Term};
use caudal_broker_node::demotion::{Assessment, LinkFault, Symptoms};
use caudal_broker_node::{NO_ROOM_FOR_LOG, Published};
use caudal_broker_state::{Command, LEVEL, NewMember, TopicConfig, TopicSpec, TopicValues};
use caudal_proto::peer::Voters;

use super::*;
use crate::views::watcher::Watcher;

fn view() -> Arc<PartitionView> {
    let id = PartitionId { topic: TopicId(uuid::Uuid::from_u128(9)), partition: 3 };
    let config = Arc::new(TopicConfig::default());
    Arc::new(PartitionView::new(id, "t".into(), config, Arc::default(), (ShardId(0), 2)))
}

fn published(high_watermark: i64) -> Published {
    Published {
        committed: Offset(high_watermark),
        served_end: Offset(high_watermark),
        last_stable: Offset(high_watermark),
        leader: Some(NodeId(1)),
        epoch: Term(6),
        ready: true,
        current: true,
        high_watermark: Offset(high_watermark),
        log_start: Offset(0),
        replicas: Arc::from([NodeId(1)]),
        closed: None,
        quarantined: false,
    }
}

#[test]
fn moving_offsets_are_no_change_of_standing() {
    let view = view();
    assert!(view.publish(published(0)));
    assert!(!view.publish(published(7)));
    assert_eq!(view.high_watermark(), Offset(7));
    assert!(view.publish(Published { ready: false, ..published(7) }));
}

#[test]
fn a_replica_that_is_closed_says_who_leads_by_the_leader_s_word() {
    let (views, view) = (Views::new(2), view());
    let status = PartitionStatus {
        topic_id: bytes::Bytes::copy_from_slice(view.id.topic.as_bytes()),
        partition: view.id.partition,
        term: 7,
        leader: 5,
        ..PartitionStatus::default()
    };
    views.insert(&view);
    views.note_statuses(&[status]);
    view.publish(published(0));
    assert_eq!(views.leader(view.id), (Some(NodeId(1)), Term(6)), "what it hears itself");
    view.publish(Published { leader: None, closed: Some("damaged".into()), ..published(0) });
    assert_eq!(views.leader(view.id).1, Term(7));
}

/// The views of `node` in a cluster of four. Nodes 1 to 3 have the partition's replicas, and node 1 has reported that it leads in term 6.
fn cluster_views(id: PartitionId, node: NodeId) -> Views {
    let views = Views::new(2);
    let member = |number| NewMember {
        uuid: uuid::Uuid::from_u128(number),
        address: format!("n{number}:7171"),
        peer_address: format!("n{number}:7172"),
        rack: None,
        level: LEVEL,
        name: None,
    };
    let mut catalog = Catalog::default();
    let partitions = vec![[1, 2, 3].map(NodeId).to_vec(); 4];
    let topic = TopicSpec {
        id: id.topic,
        name: "t".into(),
        partitions,
        pinned: false,
        has_default_replicas: false,
        rejects_collision: false,
        values: Default::default(),
    };
    catalog.apply(Command::Found { members: (1..=4).map(member).collect() });
    catalog.apply(Command::CreateTopics { topics: vec![topic], if_not_exists: false });
    let voters: Vec<u64> = catalog.placement_of(id).unwrap().all().map(|(_, replica)| replica.0).collect();
    views.set_catalog(Arc::new(catalog));
    views.set_node(node);
    views.note_statuses(&[PartitionStatus {
        topic_id: bytes::Bytes::copy_from_slice(id.topic.as_bytes()),
        partition: id.partition,
        term: 6,
        leader: voters[0],
        voters: Some(Voters { voters, ..Voters::default() }),
        ..PartitionStatus::default()
    }]);
    views
}

#[test]
fn a_leader_is_reported_only_while_its_broker_and_a_majority_are_up() {
    let learner = view();
    let id = learner.id;
    let views = cluster_views(id, NodeId(4));
    for has_learner in [false, true] {
        if has_learner {
            views.insert(&learner);
            learner.publish(Published { ready: false, ..published(0) });
        }
        for (up, is_led) in [(&[1, 2, 3][..], true), (&[1, 2], true), (&[1], false), (&[2, 3], false)] {
            (1..=3).for_each(|node| views.note_peer(NodeId(node), up.contains(&node), 0));
            assert_eq!(views.reported_leader(id).0, is_led.then_some(NodeId(1)), "{up:?}");
            assert_eq!(views.leader(id).0, Some(NodeId(1)), "requests are routed as before");
        }
    }
}

/// The views of a broker whose replica has started an election for term 7, while all brokers are up.
fn views_of_candidate(node: NodeId) -> (Views, PartitionId) {
    let candidate = view();
    let views = cluster_views(candidate.id, node);
    let replicas = Arc::from([1, 2, 3].map(NodeId));
    views.insert(&candidate);
    candidate.publish(Published { leader: None, epoch: Term(7), ready: false, replicas, ..published(0) });
    for peer in 1..=4 {
        views.note_peer(NodeId(peer), true, 0);
    }
    (views, candidate.id)
}

fn stall_disk(views: &Views) {
    views.demotion.note_symptoms(ShardId(0), Symptoms { is_disk_stalled: true, ..Symptoms::default() });
}

#[test]
fn a_candidate_does_not_announce_an_epoch_that_has_no_leader() {
    let (views, id) = views_of_candidate(NodeId(3));
    assert_eq!(views.leader(id), (None, Term(6)));
}

#[test]
fn a_candidate_with_a_stalled_disk_reports_the_leader_of_the_other_replicas() {
    let (views, id) = views_of_candidate(NodeId(3));
    stall_disk(&views);
    assert_eq!(views.leader(id), (Some(NodeId(1)), Term(6)));
    assert_eq!(views.reported_leader(id).0, Some(NodeId(1)));
    views.note_peer(NodeId(1), false, 0);
    assert_eq!(views.reported_leader(id).0, None);
}

#[test]
fn a_former_leader_with_a_stalled_disk_does_not_believe_its_own_status() {
    let (views, id) = views_of_candidate(NodeId(1));
    stall_disk(&views);
    assert_eq!(views.leader(id), (None, Term(6)));
}

#[test]
fn only_a_faulty_link_of_this_broker_is_a_broken_link_to_another() {
    let views = cluster_views(view().id, NodeId(2));
    let faults = [
        ((1, 2), LinkFault::DropsLargePackets),
        ((2, 3), LinkFault::Slow),
        ((1, 4), LinkFault::DropsLargePackets),
    ];
    let links = faults.map(|((one, other), fault)| ((NodeId(one), NodeId(other)), fault));
    views.demotion.publish(Arc::new(Assessment { links: links.into(), ..Assessment::default() }));
    assert_eq!([1, 3, 4].map(|node| views.has_broken_link_to(NodeId(node))), [true, false, false]);
}

#[test]
fn a_partition_knows_on_which_shards_it_is_waited_for() {
    let (view, watcher) = (view(), Watcher::new());
    assert_eq!(view.watching().count(), 0);
    let watch = view.watch(ShardId(1), &watcher, 4);
    assert_eq!(view.watching().collect::<Vec<_>>(), [ShardId(1)]);
    view.wake(ShardId(0));
    assert_eq!(view.watching().count(), 1);
    view.wake(ShardId(1));
    assert_eq!(view.watching().count(), 0);
    drop(watch);
    let _again = view.watch(ShardId(0), &watcher, 4);
    drop(view.watch(ShardId(1), &watcher, 5));
    assert_eq!(view.watching().collect::<Vec<_>>(), [ShardId(0)]);
}

/// A publisher and a waiter on two threads: if an offset were missed, the waiter would sleep for ever.
#[test]
fn no_wake_up_is_lost_between_threads() {
    const LAST: i64 = 20_000;
    let view = view();
    let publisher = Arc::clone(&view);
    let publishing = std::thread::spawn(move || {
        for offset in 1..=LAST {
            publisher.publish(published(offset));
            for shard in publisher.watching().collect::<Vec<_>>() {
                publisher.wake(shard);
            }
        }
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let wait = async {
        let watcher = Watcher::new();
        let mut seen = 0;
        while seen < LAST {
            let _watch = view.watch(ShardId(1), &watcher, 0);
            let now = view.high_watermark().0;
            if now == seen {
                watcher.woken().await;
            }
            assert!(view.high_watermark().0 >= now);
            seen = now;
        }
    };
    runtime
        .block_on(async { tokio::time::timeout(Duration::from_secs(60), wait).await })
        .expect("a wake-up was lost");
    publishing.join().unwrap();
}

#[tokio::test]
async fn whoever_waits_for_changes_hears_of_partitions_that_come_and_go() {
    let views = Views::new(2);
    let view = view();
    let mut changes = views.changes();
    views.insert(&view);
    changes.changed().await.unwrap();
    assert!(views.partition(view.id).is_some());
    views.remove(view.id);
    changes.changed().await.unwrap();
    assert!(views.partition(view.id).is_none());
    views.set_node(NodeId(4));
    changes.changed().await.unwrap();
    assert_eq!(views.node(), Some(NodeId(4)));
}

#[test]
fn who_waits_for_many_looks_at_each_until_it_is_so() {
    let (mut seen, looks) = (0, std::cell::Cell::new(0));
    for done in 0..=100 {
        let is_done = |one: usize| {
            looks.set(looks.get() + 1);
            one < done
        };
        assert_eq!((all_by_now(0..100, &mut seen, is_done), seen), (done == 100, done));
    }
    assert_eq!(looks.get(), 200);
}

#[test]
fn a_partition_that_is_closed_for_want_of_room_is_told_from_others() {
    let (views, view) = (Views::new(2), view());
    let topic = view.id.topic;
    assert_eq!(views.without_room(topic, 4), 0);
    views.insert(&view);
    assert_eq!(views.without_room(topic, 4), 0);
    let closed = |why: &str| Published { ready: false, closed: Some(why.into()), ..published(0) };
    view.publish(closed("it failed twice"));
    assert_eq!(views.without_room(topic, 4), 0);
    view.publish(closed(NO_ROOM_FOR_LOG));
    assert_eq!(views.without_room(topic, 4), 1);
    view.publish(published(0));
    assert_eq!(views.without_room(topic, 4), 0);
}

#[test]
fn the_word_of_a_leader_is_kept_before_its_topic_is_known_and_goes_with_it() {
    let views = Views::new(2);
    let id = PartitionId { topic: TopicId(uuid::Uuid::from_u128(9)), partition: 0 };
    let status = |id: PartitionId, term| PartitionStatus {
        topic_id: bytes::Bytes::copy_from_slice(id.topic.as_bytes()),
        partition: id.partition,
        term,
        ..PartitionStatus::default()
    };
    views.note_statuses(&[status(id, 7), status(id, 6)]);
    let spec = TopicSpec {
        id: id.topic,
        name: "t".into(),
        partitions: Vec::new(),
        values: TopicValues::new(),
        pinned: false,
        has_default_replicas: false,
        rejects_collision: false,
    };
    let mut catalog = Catalog::default();
    views.set_catalog(Arc::new(catalog.clone()));
    assert_eq!(views.status(id).map(|status| status.term), Some(7));
    catalog.apply(Command::CreateTopics { topics: vec![spec], if_not_exists: false });
    views.set_catalog(Arc::new(catalog));
    assert_eq!(views.status(id).map(|status| status.term), Some(7));
    views.set_catalog(Arc::default());
    assert_eq!(views.status(id), None);
    let many = (0..2 * STATUSES_EARLY_MAX as i32).map(|partition| status(PartitionId { partition, ..id }, 1));
    views.note_statuses(&many.collect::<Vec<_>>());
    let kept = |partition| views.status(PartitionId { partition, ..id }).is_some();
    assert!(kept(0) && !kept(2 * STATUSES_EARLY_MAX as i32 - 1));
}
