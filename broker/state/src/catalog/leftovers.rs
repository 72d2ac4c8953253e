//! Proofs that a log on a broker's disk is no longer needed. That the catalog does not name a log proves nothing: the catalog may
//! be older than the log, or may have lost commands.

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, TopicId};

use super::Catalog;

impl Catalog {
    /// Whether a topic was deleted, and no rebuild has brought it back from its logs.
    pub fn is_gone(&self, id: TopicId) -> bool {
        self.is_deleted(id) && self.topic_by_id(id).is_none()
    }

    /// Whether a partition lives on other brokers only, according to a catalog that is newer than `node`'s replica of it.
    ///
    /// `replica` is 0 if the broker lost its meta log. It was then given the replica `control` of the control partition, so all
    /// such logs are older than that.
    pub fn has_moved_away(
        &self,
        id: PartitionId,
        replica: ReplicaId,
        (node, control): (NodeId, ReplicaId),
    ) -> bool {
        let is_newer = match replica {
            ReplicaId(0) => self.member(node).is_some_and(|member| member.control == control),
            replica => replica < self.next_replica,
        };
        let topic = self.topic_by_id(id.topic).filter(|topic| !topic.is_control());
        let placement = topic.and_then(|topic| topic.partitions.get(usize::try_from(id.partition).ok()?));
        is_newer && placement.is_some_and(|placement| placement.all().all(|(home, _)| home != node))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use caudal_broker_log::PartitionMeta;

    use super::*;
    use crate::{Command, LEVEL, NewMember, TopicSpec};

    const TOPIC: TopicId = TopicId(uuid::Uuid::from_u128(77));
    const PARTITION: PartitionId = PartitionId { topic: TOPIC, partition: 0 };
    const NODES: [NodeId; 2] = [NodeId(1), NodeId(2)];

    fn member(number: u128) -> NewMember {
        let (address, peer_address) = (format!("h{number}:7171"), format!("h{number}:7172"));
        NewMember {
            uuid: uuid::Uuid::from_u128(number),
            address,
            peer_address,
            rack: None,
            level: LEVEL,
            name: None,
        }
    }

    /// Applies a command, and returns the catalog after it.
    fn apply(catalog: &mut Catalog, command: Command) -> Catalog {
        catalog.apply(command);
        catalog.clone()
    }

    fn create() -> Command {
        let partitions = vec![vec![NODES[0]]];
        let topic = TopicSpec {
            id: TOPIC,
            name: "t".into(),
            partitions,
            values: BTreeMap::new(),
            pinned: false,
            has_default_replicas: false,
            rejects_collision: false,
        };
        Command::CreateTopics { topics: vec![topic], if_not_exists: false }
    }

    #[test]
    fn only_a_catalog_that_is_newer_than_a_replica_proves_that_it_moved_away() {
        let mut catalog = Catalog::alone(member(1));
        let mut history = vec![Catalog::default(), apply(&mut catalog, Command::RegisterNode(member(2)))];
        history.push(apply(&mut catalog, create()));
        let mut replicas = Vec::new();
        for to in [NODES[1], NODES[0]] {
            history.push(apply(
                &mut catalog,
                Command::StartMove { partition: PARTITION, to: vec![to], rate: None },
            ));
            let replica = catalog.topic_by_id(TOPIC).unwrap().partitions[0].wanted()[0].1;
            history.push(apply(
                &mut catalog,
                Command::FinishMove { partition: PARTITION, replicas: vec![replica] },
            ));
            replicas.push(replica);
        }
        let proofs = |replica, node, control| {
            let proves = |at: &usize| history[*at].has_moved_away(PARTITION, replica, (node, control));
            (0..history.len()).filter(proves).collect::<Vec<_>>()
        };
        let control = |node| catalog.member(node).unwrap().control;
        assert_eq!(proofs(replicas[0], NODES[1], control(NODES[1])), [6]);
        assert_eq!(proofs(replicas[1], NODES[0], control(NODES[0])), [0_usize; 0], "it has moved back");
        assert_eq!(
            proofs(ReplicaId(0), NODES[1], ReplicaId(99)),
            [0_usize; 0],
            "its meta log was lost later"
        );
        assert!(history.iter().all(|catalog| !catalog.is_gone(TOPIC)));
    }

    #[test]
    fn a_rebuilt_catalog_gives_up_no_log() {
        let mut deleted = Catalog::alone(member(1));
        deleted.apply(create());
        deleted.apply(Command::DeleteTopics { topics: vec![("t".into(), TOPIC)] });
        assert!(deleted.is_gone(TOPIC));
        for (mut catalog, replica_id) in [(deleted, 2), (Catalog::alone(member(1)), 0)] {
            let logs =
                BTreeMap::from([(PARTITION, PartitionMeta { replica_id, ..PartitionMeta::default() })]);
            catalog.rebuild(NODES[0], &logs, 1_700_000_000_000);
            let broker = (NODES[0], catalog.member(NODES[0]).unwrap().control);
            assert!(
                !catalog.is_gone(TOPIC) && !catalog.has_moved_away(PARTITION, ReplicaId(replica_id), broker)
            );
        }
    }
}
