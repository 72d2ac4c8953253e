//! Restores the catalog of a broker that was always alone after commands were lost. The records of its logs tell which
//! partitions exist. No id that may have been used is given again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, TopicId};
use caudal_broker_log::PartitionMeta;

use super::Catalog;
use super::groups::GROUPS;
use super::schemas::{self, SCHEMAS_TOPIC};
use crate::member::NewMember;
use crate::topic::{PartitionPlacement, Topic};
use crate::topic_config::{CLEANUP_POLICY, ConfigSource, ConfigValue, TopicConfig, Values};

impl Catalog {
    /// The catalog of a cluster with one broker and no topics.
    pub fn alone(own: NewMember) -> Catalog {
        let mut catalog = Catalog::default();
        catalog.found(vec![own], &mut Vec::new());
        catalog
    }

    /// Whether a topic exists or was deleted.
    pub fn knows(&self, id: TopicId) -> bool {
        self.topic_by_id(id).is_some() || self.is_deleted(id)
    }

    /// Whether a command has assigned this replica id.
    pub fn has_assigned(&self, replica: ReplicaId) -> bool {
        replica < self.next_replica
    }

    /// Restores what it can from `logs`, the records of the only broker's logs. A topic whose name is lost gets one that
    /// contains its id.
    pub fn rebuild(&mut self, node: NodeId, logs: &BTreeMap<PartitionId, PartitionMeta>, now_ms: i64) {
        // No older broker can object, and the lost commands may have used everything that the floor has.
        self.assume_floor();

        let given = logs.values().map(|log| log.replica_id + 1).max().unwrap_or_default();
        self.skip_ids(given, now_ms);
        // A lost command may have deleted a user or denied a right. The operator has the key, and makes them anew.
        self.access = Arc::default();
        let topics: BTreeSet<TopicId> =
            self.by_id.keys().copied().chain(logs.keys().map(|id| id.topic)).collect();
        for topic in topics.into_iter().filter(|topic| *topic != TopicId::CONTROL) {
            self.rebuild_topic(topic, node, logs);
        }
    }

    /// Advances the counters past everything that lost commands may have used. Replica ids below `given` are in use.
    pub(super) fn skip_ids(&mut self, given: u64, now_ms: i64) {
        self.skip_schema_ids();
        self.next_replica = ReplicaId(unused(self.next_replica.0.max(given), now_ms));
        self.next_producer = unused(self.next_producer.unsigned_abs(), now_ms) as i64;
        self.revision = unused(self.revision, now_ms);
    }

    fn rebuild_topic(&mut self, id: TopicId, node: NodeId, logs: &BTreeMap<PartitionId, PartitionMeta>) {
        let place = |partition| PartitionId { topic: id, partition };
        let all = || logs.range(place(0)..=place(i32::MAX));
        if all().next().is_some() && all().all(|(_, log)| log.removed) {
            // The logs of a topic are removed when it is deleted.
            if let Some(topic) = self.take(id) {
                self.begin_remote_deletion(&topic);
            }
            Arc::make_mut(&mut self.deleted).insert(id);
            return;
        }
        let mut topic = self.topic_by_id(id).map_or_else(|| self.nameless(id), |known| Topic::clone(known));
        let last = all().next_back().map_or(-1, |(last, _)| last.partition);
        let count = topic.partition_count().max(last + 1);
        let mut placed = |partition| {
            let log = logs.get(&place(partition)).filter(|log| log.replica_id > 0 && !log.removed);
            let replica = log.map_or_else(|| self.new_replica(), |log| ReplicaId(log.replica_id));
            let term_floor = topic.partitions.get(partition as usize).map(|known| known.term_floor);
            PartitionPlacement {
                term_floor: term_floor.unwrap_or_default(),
                ..PartitionPlacement::new(vec![(node, replica)])
            }
        };
        topic.partitions = (0..count).map(&mut placed).collect();
        for (id, head) in all().filter_map(|(id, log)| Some((id, log.start().head?))) {
            self.restore_epoch(&mut topic, id.partition as usize, head.link.object.epoch);
        }
        for (partition, placement) in (0..).zip(&mut topic.partitions).filter(|_| topic.remote.is_some()) {
            // A lost recovery may have claimed an epoch. No other broker can have uploaded under it.
            placement.remote_revision = self.revision;
            if logs.get(&place(partition)).is_none_or(|log| log.removed) {
                *placement = self.starting_from_store(placement, &topic.config);
            }
        }
        self.revision += u64::from(topic.was_tiered());
        if !topic.internal {
            keep_records(&mut topic);
        }
        self.put(Arc::new(topic));
    }

    /// A topic of which only logs are left.
    pub(super) fn nameless(&self, id: TopicId) -> Topic {
        let internal = id.is_managed();
        let mut name = match id {
            TopicId::GROUPS => GROUPS.to_owned(),
            TopicId::SCHEMAS => SCHEMAS_TOPIC.to_owned(),
            _ => format!("recovered-{id}"),
        };
        let values = if id == TopicId::SCHEMAS { schemas::values() } else { Values::new() };
        while self.topic(&name).is_some() {
            name.push('-');
        }
        Topic {
            id,
            name: name.into(),
            partitions: Vec::new(),
            config: Arc::new(TopicConfig::from_values(&values).unwrap_or_default()),
            values,
            internal,
            annotations: Arc::default(),
            was_imported: false,
            has_default_replicas: false,
            remote: None,
        }
    }
}

/// A number that was never used, if the last one is not known: it assumes fewer than 4,096 in each millisecond so far, and fewer
/// than 2³² since the last one that is `known`. That one may be ahead of the time if the clock was set back.
pub(super) fn unused(known: u64, now_ms: i64) -> u64 {
    let by_time = u64::try_from(now_ms).unwrap_or_default() << 12;
    known.saturating_add(1 << 32).max(by_time)
}

/// The last retention and compaction settings are not known: nothing is deleted until they are set again.
pub(super) fn keep_records(topic: &mut Topic) {
    let never = ConfigValue { value: "-1".to_owned(), source: ConfigSource::Topic };
    topic.values.extend(["retention.ms", "retention.bytes"].map(|key| (key.to_owned(), never.clone())));
    topic.values.remove(CLEANUP_POLICY);
    let tiering = crate::topic_config::tiering::without_deletion(topic.config.tiering, &mut topic.values);
    let config = TopicConfig { retention_ms: None, retention_bytes: None, tiering, ..*topic.config };
    topic.config =
        Arc::new(TopicConfig { has_built_in_retention: false, deletes: true, compacts: false, ..config });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Command, TopicSpec};
    use crate::{FIRST_NODE, LEVEL};

    fn own() -> NewMember {
        let (address, peer_address) = ("h:7171".to_owned(), "h:7172".to_owned());
        NewMember {
            uuid: uuid::Uuid::from_u128(7),
            address,
            peer_address,
            rack: None,
            level: LEVEL,
            name: None,
        }
    }

    fn create(catalog: &mut Catalog, id: u128, partitions: usize) -> TopicId {
        let (id, name) = (TopicId(uuid::Uuid::from_u128(id)), format!("t{id}"));
        let partitions = vec![vec![FIRST_NODE]; partitions];
        let spec = TopicSpec {
            id,
            name,
            partitions,
            values: Values::new(),
            pinned: false,
            has_default_replicas: false,
            rejects_collision: false,
        };
        catalog.apply(Command::CreateTopics { topics: vec![spec], if_not_exists: false });
        id
    }

    /// The records of all logs of a catalog.
    fn logs(catalog: &Catalog) -> BTreeMap<PartitionId, PartitionMeta> {
        let all = catalog.topics().flat_map(|topic| topic.placements());
        let record = |(id, placement): (PartitionId, &PartitionPlacement)| {
            (id, PartitionMeta { replica_id: placement.replicas[0].1.0, ..PartitionMeta::default() })
        };
        all.map(record).collect()
    }

    #[test]
    fn every_log_has_a_topic_and_no_number_is_given_twice() {
        let mut before = Catalog::alone(own());
        let ids = [(10, 2), (11, 1), (12, 3)].map(|(id, partitions)| create(&mut before, id, partitions));
        let producer = |catalog: &mut Catalog| {
            catalog.apply(Command::InitProducer);
            catalog.next_producer - 1
        };
        let mut producers = vec![producer(&mut before)];
        let mut logs = logs(&before);
        for partition in 0..3 {
            let place = PartitionId { topic: ids[2], partition };
            logs.insert(place, PartitionMeta { replica_id: 9, removed: true, ..PartitionMeta::default() });
        }
        // The first command is lost, so later topics get other ids than before.
        let mut left = Catalog::alone(own());
        create(&mut left, 11, 1);
        create(&mut left, 12, 3);
        for now_ms in [1_700_000_000_000, 1_700_000_000_001] {
            left.rebuild(FIRST_NODE, &logs, now_ms);
            assert_eq!(left.topic(&format!("recovered-{}", ids[0])).map(|topic| topic.id), Some(ids[0]));
            assert!(left.topic("t11").is_none_or(|topic| topic.partitions.len() == 1));
            assert!(left.topic_by_id(ids[2]).is_none() && left.is_deleted(ids[2]));
            for id in [ids[0], ids[1]] {
                let topic = left.topic_by_id(id).expect("it is there");
                assert_eq!(topic.partitions, before.topic_by_id(id).unwrap().partitions);
                assert_eq!((topic.config.retention_ms, topic.config.retention_bytes), (None, None));
            }
            producers.push(producer(&mut left));
            let new = create(&mut left, now_ms as u128, 1);
            let replica = left.topic_by_id(new).unwrap().partitions[0].replicas[0].1.0;
            assert!(logs.values().all(|log| log.replica_id < replica));
            assert_eq!(Catalog::restore(&left.snapshot()).unwrap(), left);
            left = Catalog::alone(own());
        }
        producers.sort_unstable();
        producers.dedup();
        assert_eq!(producers.len(), 3);
    }

    #[test]
    fn a_catalog_of_which_nothing_is_left_is_rebuilt_at_the_floor() {
        let mut catalog = Catalog::alone(own());
        catalog.rebuild(FIRST_NODE, &BTreeMap::new(), 1_700_000_000_000);
        assert!(catalog.has_floor());
        assert!(catalog.schema_id_floor > 0, "schema ids may have been assigned");
    }

    /// The clock had gone back, so the first time was later than the second one.
    #[test]
    fn what_was_given_after_a_rebuild_and_lost_is_not_given_by_the_next() {
        let mut first = Catalog::alone(own());
        first.rebuild(FIRST_NODE, &BTreeMap::new(), 1_700_000_002_221);
        let mut next = first.clone();
        first.apply(Command::InitProducer);
        next.rebuild(FIRST_NODE, &BTreeMap::new(), 1_700_000_002_219);
        assert!(next.next_producer >= first.next_producer && next.revision() > first.revision());
    }
}
