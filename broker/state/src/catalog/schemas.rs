//! The topic of the schema registry, and the bound on schema ids that outlives its log.

use caudal_broker_base::ids::TopicId;
use caudal_broker_base::refusal::{Refusal, RegistryRefusal};

use super::{Catalog, Takers};
use crate::limits::SCHEMA_IDS_SKIPPED;
use crate::request::{NewTopic, Plan, Reply, Request};
use crate::topic_config::{ConfigSource, ConfigValue, Values};
use crate::topic_defaults::TopicDefaults;

/// Releases before format level 4 allow a user's topic of this name, so only the id identifies the registry's.
pub const SCHEMAS_TOPIC: &str = "__schemas";

const CONFIGS: [(&str, &str); 3] =
    [("cleanup.policy", "compact"), ("durability", "synced"), ("segment.bytes", "33554432")];

/// The topic's settings, for a rebuild that finds only its log.
pub(super) fn values() -> Values {
    let set = |value: &str| ConfigValue { value: value.to_owned(), source: ConfigSource::Topic };
    CONFIGS.into_iter().map(|(key, value)| (key.to_owned(), set(value))).collect()
}

impl Catalog {
    /// New schema ids are above this one. No id more than [`SCHEMA_IDS_SKIPPED`] above it has been assigned.
    pub fn schema_id_floor(&self) -> i32 {
        self.schema_id_floor
    }

    /// # Errors
    /// A user's topic has the name that the registry needs.
    pub fn check_schemas_name(&self) -> Result<(), Refusal> {
        if self.topic(SCHEMAS_TOPIC).is_none() || self.topic_by_id(TopicId::SCHEMAS).is_some() {
            return Ok(());
        }
        let why = format!(
            "the schema registry needs the name {SCHEMAS_TOPIC}, which a user's topic has: copy that topic's records \
             elsewhere, and delete it"
        );
        Err(RegistryRefusal::Conflict { why }.into())
    }

    /// The broker's defaults for topics do not apply.
    pub(super) fn plan_schemas_topic(&self, takers: &Takers) -> Plan {
        let checked = self.check_schemas_name();
        if checked.is_err() || self.topic_by_id(TopicId::SCHEMAS).is_some() {
            return Plan::Answer(Reply::Done(checked));
        }
        let topics = vec![NewTopic {
            id: TopicId::SCHEMAS,
            name: SCHEMAS_TOPIC.to_owned(),
            partitions: Some(1),
            replicas: None,
            chosen: Vec::new(),
            configs: CONFIGS.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        }];
        let request = Request::CreateTopics { topics, if_not_exists: true, validate_only: false };
        // Each broker has a reserve of one replica for it, so that users' topics cannot keep the registry from starting.
        let mut takers = takers.clone();
        takers.limit.most = takers.limit.most.saturating_add(1);
        self.plan(request, &TopicDefaults::default(), &takers)
    }

    /// Lost commands may have created the topic on brokers that are lost too.
    pub(super) fn skip_schema_ids(&mut self) {
        if self.may_have_schemas() {
            self.schema_id_floor = self.schema_id_floor.saturating_add(SCHEMA_IDS_SKIPPED);
        }
    }
}
