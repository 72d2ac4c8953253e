//! The facts about a broker that are fixed at its start.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_config::{SubjectFormat, UserRules};
use caudal_broker_runtime::net::peers::Directory;
use caudal_broker_state::{Budgets, RegistrySettings, TopicDefaults};

/// What does not change while the broker runs.
#[derive(Debug)]
pub struct About {
    /// The cluster's id.
    pub cluster: String,
    /// HOST:PORT of the gRPC listener, as clients reach it.
    pub address: String,
    /// The same for the endpoints of each listener, by the name of its protocol.
    pub endpoints: BTreeMap<&'static str, Vec<String>>,
    pub data_dir: PathBuf,
    pub topic_defaults: TopicDefaults,
    pub budgets: Budgets,
    /// The settings and limits that Kafka's clients notice, by Kafka's names.
    pub kafka_settings: BTreeMap<String, String>,
    pub registry: RegistrySettings,
    /// The identity and TLS settings of this broker, and the addresses of the others.
    pub directory: Arc<Directory>,
    /// Until this monotonic time, a blank broker may still learn that it has taken the place of a cluster's member.
    pub unconfirmed_until_ms: u64,
    pub sasl_plaintext: SaslPlaintext,
    pub user_rules: UserRules,
    /// The spelling of a subject that those rules see.
    pub subject_format: SubjectFormat,
}

/// The Kafka endpoints that accept a login without TLS.
#[derive(Debug, Default)]
pub struct SaslPlaintext {
    /// Their positions.
    pub endpoints: Vec<usize>,
    /// What they offer without TLS in addition to SCRAM.
    pub mechanisms: Vec<&'static str>,
}
