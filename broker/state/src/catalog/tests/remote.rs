//! The store id, takeovers, and the deletion of tiered topics.

use caudal_broker_log::{Epoch, Head, PartitionMeta};

use super::*;
use crate::remote::{FoundTopic, RemoteChange, Takeover};

const TIERED: [(&str, &str); 1] = [("remote.storage.enable", "true")];

fn control(brokers: u128) -> Control {
    let mut control = Control::with_brokers(brokers);
    control.ask(Request::UseLevel(LEVEL));
    control
}

#[test]
fn the_store_id_lasts_until_the_last_topic_has_left_the_store() {
    let mut control = control(1);
    let id = control.create("t").id;
    assert!(!control.catalog.uses_store());
    control.ask(alter("t", &TIERED, &[]));
    for store in [1, 2] {
        control.ask(Request::Remote(RemoteChange::SetStore(Uuid::from_u128(store))));
    }
    control.ask(delete(&["t"]));
    assert_eq!(control.catalog.store_id(), Some(Uuid::from_u128(1)));
    assert_eq!(control.catalog.remote_deletions()[&id].partitions, 1);
    assert_eq!(Catalog::restore(&control.catalog.snapshot()).unwrap(), control.catalog);
    control.ask(Request::Remote(RemoteChange::FinishDeletion(id)));
    assert_eq!((control.catalog.uses_store(), control.catalog.store_id()), (false, None));
}

#[test]
fn a_takeover_has_a_lasting_epoch_and_skips_the_old_producer_ids() {
    let mut control = control(3);
    let topic = NewTopic { configs: configs(&TIERED), ..control.new_topic("t") };
    let partition = PartitionId { topic: topic.id, partition: 0 };
    let found = Box::new(FoundTopic { topic, values: BTreeMap::new(), validate_only: false });
    let takeover = Takeover { count: 2, suffix: 7, time_ms: 1_700_000_000_000, ..Takeover::default() };
    let epoch = Epoch { takeovers: 2, suffix: 7, revision: control.catalog.revision() };
    assert_eq!(control.ask(Request::Remote(RemoteChange::TakeOver(found, takeover))).0, Reply::Done(Ok(())));
    assert!(control.catalog.next_producer > 1_700_000_000_000);
    let replicas =
        control.catalog.placement_of(partition).unwrap().all().map(|(_, replica)| replica).collect();
    control.catalog.apply(Command::FinishMove { partition, replicas });
    let catalog = Catalog::restore(&control.catalog.snapshot()).unwrap();
    let topic = catalog.topic("t").unwrap();
    assert_eq!((topic.replica_count(), topic.remote_epoch(&topic.partitions[0])), (3, epoch));
    control.ask(delete(&["t"]));
    assert!(control.catalog.remote_deletions()[&topic.id].epoch > epoch);
}

#[test]
fn a_rebuild_finds_a_lost_takeover_in_the_heads() {
    let (mut catalog, mut head) = (control(1).catalog, Head::default());
    head.link.object.epoch = Epoch { takeovers: 2, suffix: 7, revision: 1 << 60 };
    let id = PartitionId { topic: TopicId(Uuid::from_u128(900)), partition: 1 };
    let log = PartitionMeta { replica_id: 5, head: head.encode(), ..PartitionMeta::default() };
    catalog.rebuild(FIRST_NODE, &[(id, log)].into(), 1_700_000_000_000);
    let topic = catalog.topic_by_id(id.topic).unwrap();
    assert!(topic.config.tiering.enabled && topic.config.retention_ms.is_none());
    assert!(topic.partitions.iter().all(|placement| topic.remote_epoch(placement) > head.link.object.epoch));
    assert_eq!([0, 1].map(|at| topic.partitions[at].successor.is_some()), [true, false]);
    assert_eq!(Catalog::restore(&catalog.snapshot()).unwrap(), catalog);
}
