//! Command levels: the cluster begins to use a new one when a request needs it, if every broker supports it.

use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{Catalog, Command, FIRST_LEVEL};

use super::Node;
use super::event::{DiskSpace, Now};

impl Node {
    /// Checks that the control partition may use commands of a level. If every broker supports it but it is not in use yet,
    /// this proposes to use it, and the client tries again.
    pub(super) fn need_level(
        &mut self,
        now: Now,
        needed: u32,
        disk: &mut dyn DiskSpace,
    ) -> Result<(), Refusal> {
        let Some(control) = &self.control else { return Err(Refusal::LeaderNotReady) };
        if needed <= control.catalog.level_in_use().max(FIRST_LEVEL) {
            return Ok(());
        }
        control.catalog.check_level(needed)?;
        if control.own_command <= control.catalog.applied() {
            self.propose_own(now, &Command::UseLevel(needed), disk);
        }
        Err(Refusal::LevelRises)
    }
}

/// Errors: the cluster uses a level that this release does not support, so the control partition must stop here.
pub(super) fn check_own_release(catalog: &Catalog, level: u32) -> Result<(), String> {
    catalog.check_release(level).map_err(|refusal| refusal.to_string())
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::{NodeId, ShardId, TopicId};
    use caudal_broker_state::{ConfigSource, ConfigValue, NewMember, TopicDefaults, TopicSpec};
    use uuid::Uuid;

    use super::*;
    use crate::event::NoDisk;
    use crate::{Identity, Options};

    /// The level of the setting `memory.sync`.
    const NEEDED: u32 = 2;
    const NOW: Now = Now::at(0, 0);

    fn member(number: u128, level: u32) -> NewMember {
        let address = format!("h{number}:7171");
        NewMember {
            uuid: Uuid::from_u128(number),
            address: address.clone(),
            peer_address: address,
            rack: None,
            level,
            name: None,
        }
    }

    #[test]
    fn a_command_waits_until_every_broker_knows_its_level() {
        let mut node = Node::new(Options {
            shard: ShardId(0),
            shards: 1,
            seed: 1,
            run_id: 1,
            identity: Identity::alone(Uuid::from_u128(1), "h:7171".into()),
            defaults: TopicDefaults::default(),
            budgets: Default::default(),
            snapshot_entries: 100,
            resting_from: usize::MAX,
            group_partitions: 0,
            follower_fetching: false,
            memory: crate::ShardMemory::default(),
            replica_limit: Default::default(),
        });
        let apply = |node: &mut Node, command| {
            node.control.as_mut().unwrap().catalog.state_mut().apply(command);
        };
        apply(&mut node, Command::Found { members: vec![member(1, NEEDED), member(2, FIRST_LEVEL)] });
        let value = ConfigValue { value: "paced".into(), source: ConfigSource::Topic };
        let values = [("memory.sync".to_owned(), value)].into();
        let partitions = vec![vec![NodeId(1)]];
        let spec = TopicSpec {
            id: TopicId(Uuid::from_u128(9)),
            name: "t".into(),
            partitions,
            values,
            pinned: false,
        };
        let create = Command::CreateTopics { topics: vec![spec], if_not_exists: false };
        let old = Refusal::OldBroker { node: NodeId(2) };
        assert_eq!(node.propose_command(NOW, &create, &mut NoDisk), Err(old));
        apply(&mut node, Command::RegisterNode(member(2, NEEDED)));
        assert_eq!(
            node.need_level(NOW, NEEDED, &mut NoDisk),
            Err(Refusal::LevelRises),
            "the cluster does not use it yet"
        );
        apply(&mut node, Command::UseLevel(NEEDED));
        assert_eq!(node.need_level(NOW, NEEDED, &mut NoDisk), Ok(()));
        assert!(check_own_release(&node.control.as_ref().unwrap().catalog, FIRST_LEVEL).is_err());
    }
}
