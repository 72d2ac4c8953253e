//! The command level that the cluster uses, and checks against it.

use caudal_broker_base::ids::NodeId;
use caudal_broker_base::refusal::Refusal;

use super::{Catalog, Delta};
use crate::balancing::BalancerCommand;
use crate::command::Command;
use crate::level::FLOOR_LEVEL;
use crate::member::Member;

impl Catalog {
    /// The newest level that every broker supports, except those that can return only with a newer release; 0 without any broker.
    pub fn level(&self) -> u32 {
        self.members.values().map(|member| member.level.max(self.level_in_use)).min().unwrap_or(0)
    }

    /// The level that the cluster uses. Nothing of a later one is written, and brokers that do not support it cannot join. It
    /// never falls. 0 without any broker.
    pub fn level_in_use(&self) -> u32 {
        if self.members.is_empty() { 0 } else { self.level_in_use }
    }

    /// Whether the cluster has reached [`FLOOR_LEVEL`]. Until then, neither the catalog nor a group may change.
    pub fn has_floor(&self) -> bool {
        self.level_in_use() >= FLOOR_LEVEL
    }

    /// The command that activates [`FLOOR_LEVEL`]. Brokers that have not announced it are left out: they are either absent, or
    /// run this release and can announce that only afterwards.
    pub(super) fn floor_command(&self) -> Command {
        let older = self.members().filter(|member| member.level < FLOOR_LEVEL);
        Catalog::level_command(FLOOR_LEVEL, older.map(|member| member.id).collect())
    }

    /// The command that activates a level without these brokers.
    pub(super) fn level_command(level: u32, nodes: Vec<NodeId>) -> Command {
        Command::Balancer(BalancerCommand::UseLevelWithout { level, nodes })
    }

    /// Refuses a level that some broker does not support, and names that broker.
    pub fn check_level(&self, needed: u32) -> Result<(), Refusal> {
        self.check_level_without(needed, &[])
    }

    fn check_level_without(&self, needed: u32, excluded: &[NodeId]) -> Result<(), Refusal> {
        let is_older = |member: &&Member| member.level.max(self.level_in_use) < needed;
        let older = self.members().filter(is_older).find(|member| !excluded.contains(&member.id));
        older.map_or(Ok(()), |member| Err(Refusal::OldBroker { node: member.id }))
    }

    /// Refuses a broker that does not support the level in use.
    pub fn check_release(&self, level: u32) -> Result<(), Refusal> {
        let in_use = self.level_in_use();
        if level >= in_use {
            return Ok(());
        }
        let why = format!(
            "this release supports format level {level}, but the cluster uses {in_use}: install the release \
             that the other brokers run"
        );
        Err(Refusal::InvalidArgument { field: "level".to_owned(), why })
    }

    /// Begins to use a level, if every broker supports it.
    pub(super) fn use_level(&mut self, level: u32, deltas: &mut Vec<Delta>) {
        if level > self.level_in_use && level <= self.level() {
            self.level_in_use = level;
            deltas.push(Delta::LevelInUse(level));
        }
    }

    /// Begins to use a level, if every broker except these supports it.
    pub(super) fn use_level_without(
        &mut self,
        level: u32,
        excluded: &[NodeId],
        deltas: &mut Vec<Delta>,
    ) -> Result<(), Refusal> {
        self.check_level_without(level, excluded)?;
        if level > self.level_in_use {
            self.level_in_use = level;
            deltas.push(Delta::LevelInUse(level));
        }
        Ok(())
    }
}
