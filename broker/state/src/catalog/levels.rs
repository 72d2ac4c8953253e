//! The command level that the cluster uses, and checks against it.

use caudal_broker_base::ids::NodeId;
use caudal_broker_base::refusal::Refusal;

use super::{Catalog, Delta};
use crate::balancing::BalancerMode;
use crate::level::FOUNDING_LEVEL;
use crate::topic_config::{self, ConfigSource, ConfigValue};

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

    /// Refuses what needs a higher level than some broker supports, and names that broker.
    pub fn check_level(&self, needed: u32) -> Result<(), Refusal> {
        self.check_level_without(needed, &[])
    }

    pub(super) fn check_level_without(&self, needed: u32, excluded: &[NodeId]) -> Result<(), Refusal> {
        let older = self
            .members()
            .filter(|it| it.level.max(self.level_in_use) < needed && !excluded.contains(&it.id));
        match older.min_by_key(|member| !member.has_announced()) {
            Some(old) if old.has_announced() => Err(Refusal::OldBroker { node: old.id }),
            Some(_) => Err(Refusal::LevelRises),
            None => Ok(()),
        }
    }

    /// Called when a founder's level has become known. Until then a founder counts as one of the first level, so this has an
    /// effect only for the last of them, and only if no broker runs a release that would apply the command without it.
    pub(super) fn founder_announced(&mut self, deltas: &mut Vec<Delta>) {
        if self.level() >= FOUNDING_LEVEL && self.level_in_use < FOUNDING_LEVEL {
            self.balancer.mode = BalancerMode::Full;
            self.use_level(self.level(), deltas);
        }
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

    /// Whether a value is written into a topic's configuration. A value that was not set on the topic is left out if it would
    /// need a newer level: a missing key has its built-in value everywhere.
    pub(super) fn is_written(&self, key: &str, value: &ConfigValue) -> bool {
        let needed = topic_config::level(key, &value.value);
        match value.source {
            ConfigSource::Topic => true,
            ConfigSource::Broker => needed <= self.level(),
            // The client asked for a memory topic, so the level comes into use if every broker supports it.
            ConfigSource::Default if key == topic_config::MEMORY_SYNC => needed <= self.level(),
            ConfigSource::Default => needed <= self.level_in_use(),
        }
    }
}
