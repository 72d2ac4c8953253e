//! Keeps tiered topics in a broker's own directory out of clusters: other replicas could not read their objects.

use caudal_broker_base::refusal::Refusal;

use super::Catalog;
use crate::member::NewMember;
use crate::topic_config::{TopicConfig, tiering};
use crate::topic_defaults::TopicDefaults;

impl Catalog {
    /// Checks the configuration of a topic that is new, or not tiered yet.
    pub(super) fn check_store_is_shared(
        &self,
        config: &TopicConfig,
        defaults: &TopicDefaults,
    ) -> Result<(), Refusal> {
        if config.tiering.enabled && defaults.has_private_store && self.members.len() > 1 {
            return Err(tiering::needs_shared_store());
        }
        Ok(())
    }

    /// Checks that a broker which joins can read the tiered topics.
    pub(super) fn check_store_admits(
        &self,
        member: &NewMember,
        defaults: &TopicDefaults,
    ) -> Result<(), Refusal> {
        if !defaults.has_private_store || self.member_by_uuid(member.uuid).is_some() {
            return Ok(());
        }
        let Some(topic) = self.topics().find(|topic| topic.config.tiering.enabled) else { return Ok(()) };
        let why = format!(
            "topic {:?} is tiered to the data directory of the cluster's broker, which others cannot read; stop that \
             broker, copy its remote/ directory to shared storage, and set remote.url on every broker",
            topic.name
        );
        Err(Refusal::InvalidArgument { field: "remote.url".to_owned(), why })
    }
}
