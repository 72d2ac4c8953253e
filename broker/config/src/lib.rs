//! The configuration of a broker. Parsing is validating: a [`Config`] that exists can be run.
//!
//! One table, in `keys.rs`, has every key with its default, its documentation and its parser. From it come the reading
//! of a file and of `--set key=value`, the defaults, the errors, and `config/broker.toml`. The keys under `topic.` are
//! those of a topic's configuration.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

use std::collections::BTreeMap;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use caudal_broker_state::{Budgets, RegistrySettings, TopicDefaults, check_topic_value};
use caudal_net::authority::KEY_PREFIX;

mod console;
mod error;
mod file;
mod host;
mod java_pattern;
mod kafka_hints;
mod keys;
pub mod limits;
pub mod machine_memory;
mod memory;
mod push;
mod reference;
mod registry;
mod remote;
mod security;
mod settings;
pub mod sizing;
#[cfg(test)]
mod tests;
mod text;
mod user_rules;
mod values;
mod webhook;

pub use caudal_display::units::{parse_duration, parse_size, plain_topic_value};
pub use console::{Console, ConsoleMode};
pub use error::ConfigError;
pub use push::{PushDestination, PushHost};
pub use reference::reference;
pub use remote::{Remote, RemoteOptions};
pub use security::{KeySource, Oidc, Security};
pub use settings::{Setting, Source};
pub use text::{not_toml, read_text};
pub use user_rules::{SubjectFormat, UserRules};
pub use values::folder;
pub use webhook::Webhook;

/// How a broker runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// `data.dir`: the folder of all data.
    pub data_dir: PathBuf,
    /// `data.allow_empty`: whether the broker may start on a directory that belongs to no cluster.
    pub data_allow_empty: bool,
    /// `grpc.listen`: where clients connect.
    pub grpc_listen: SocketAddr,
    /// `grpc.advertise`: the HOST:PORT that clients connect to; see [`Config::grpc_address`].
    pub grpc_advertise: Option<String>,
    /// `peer.listen`: where other brokers connect.
    pub peer_listen: SocketAddr,
    /// `peer.advertise`: the HOST:PORT that other brokers connect to.
    pub peer_advertise: Option<String>,
    /// `kafka.listen`: where Kafka clients connect; empty for no such listener.
    pub kafka_listen: Vec<SocketAddr>,
    /// `kafka.listen` has its default: a broker that cannot listen there starts without that listener.
    pub kafka_by_default: bool,
    /// `kafka.advertise`: the HOST:PORT that clients of each listener connect to; empty for the address that it is bound to.
    pub kafka_advertise: Vec<String>,
    /// `kafka.auto_create_topics`: whether a topic that a Kafka client names is created if it does not exist.
    pub kafka_auto_create_topics: bool,
    /// `kafka.follower_fetching`: whether consumers with a rack read from a replica in that rack.
    pub kafka_follower_fetching: bool,
    /// `kafka.initial_rebalance_delay_ms`: how long the first members of a classic group wait for others.
    pub kafka_initial_rebalance_delay_ms: u64,
    /// `kafka.consumer_session_timeout_ms`: the session timeout of members that use Kafka's consumer protocol.
    pub kafka_consumer_session_timeout_ms: u64,
    /// `kafka.partitions`: partitions of a new topic if the Kafka client names no number.
    pub kafka_partitions: i32,
    /// `kinesis.listen`: where Kinesis clients connect, if anywhere.
    pub kinesis_listen: Option<SocketAddr>,
    /// `registry.listen`: where the schema registry's REST clients connect, if anywhere.
    pub registry_listen: Option<SocketAddr>,
    /// As `kafka_by_default`.
    pub registry_by_default: bool,
    /// `pubsub.push.allow`: where push subscriptions may deliver; empty if push is off.
    pub push_allow: Vec<PushDestination>,
    /// `http.listen`: metrics, health and the console.
    pub http_listen: SocketAddr,
    /// `http.hosts`: further host names under which the console is served without a login.
    pub http_hosts: Vec<String>,
    /// `console.*`.
    pub console: Console,
    /// `cluster.seeds`: HOST:PORT of other brokers' peer listeners.
    pub cluster_seeds: Vec<String>,
    /// `cluster.move_bytes_per_second`: how many bytes a second new replicas are sent.
    pub move_bytes_per_second: u64,
    /// `cluster.demotion`: whether a broker that half works leaves its work to the others.
    pub demotion: bool,
    /// The settings that size replicated state.
    pub budgets: Budgets,
    /// `registry.*`, except the listener.
    pub registry: RegistrySettings,
    /// `scrub.bytes_per_second`: how fast the disk is read for damage.
    pub scrub_bytes_per_second: u64,
    /// `compaction.bytes_per_second`: how fast the cleaner reads.
    pub compaction_bytes_per_second: u64,
    /// `remote.*`.
    pub remote: Remote,
    /// `node.host`, or the seed that is this machine. The addresses above follow from it already.
    pub node_host: Option<String>,
    /// `node.name`: a new broker replaces the members that have its name.
    pub node_name: Option<String>,
    /// `node.rack`: where the machine stands.
    pub node_rack: Option<String>,
    /// `shards`: threads that own partitions; 0 is one for each core, if there is enough memory.
    pub shards: u32,
    /// `memory_bytes`: what the budgets add up to; `None` until it is derived from the machine.
    pub memory_bytes: Option<u64>,
    /// `poll_us`: how long a busy shard polls before it sleeps, in microseconds.
    pub poll_us: u64,
    /// `stall_timeout_ms`: how long a client may leave a response unread, or a request incomplete.
    pub stall_timeout_ms: u64,
    /// `security.allow_insecure`: allows listening to the network without authentication.
    pub allow_insecure: bool,
    /// `security.*` and `tls.*`.
    pub security: Security,
    /// `oidc.*`.
    pub oidc: Option<Oidc>,
    /// `webhook.NAME.*`: the endpoints of signed webhooks, by name.
    pub webhooks: BTreeMap<String, Webhook>,
    /// `log.level`: the least important message that is logged.
    pub log_level: LogLevel,
    /// `log.format`: how messages are written.
    pub log_format: LogFormat,
    /// `topic.*`: values for topics that set none.
    pub topic: TopicDefaults,
}

/// How important a logged message must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogLevel {
    /// Something is lost or stopped.
    Error,
    /// Something should be looked at.
    Warn,
    /// What an operator wants to know.
    Info,
    /// What a developer wants to know.
    Debug,
    /// Everything.
    Trace,
}

impl LogLevel {
    /// The level's word.
    pub fn as_str(self) -> &'static str {
        match self {
            LogLevel::Error => "error",
            LogLevel::Warn => "warn",
            LogLevel::Info => "info",
            LogLevel::Debug => "debug",
            LogLevel::Trace => "trace",
        }
    }
}

impl fmt::Display for LogLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// How logged messages are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object a line.
    Json,
}

impl Default for Config {
    /// Every key at its default: that of the table.
    fn default() -> Config {
        let defaults = Draft::new().finish();
        defaults.expect("invariant: the defaults of the table are a configuration").0
    }
}

impl Config {
    /// Reads a file's text, or the defaults without one, then `key=value` for each of `sets`; the last of a key wins.
    ///
    /// # Errors
    /// The first thing that is wrong, by its key.
    pub fn parse(text: Option<&str>, sets: &[String]) -> Result<Config, ConfigError> {
        Config::explain(text, sets).map(|(config, _)| config)
    }

    /// As [`Config::parse`], with every key: its value, and where that comes from.
    ///
    /// # Errors
    /// As [`Config::parse`].
    pub fn explain(text: Option<&str>, sets: &[String]) -> Result<(Config, Vec<Setting>), ConfigError> {
        Draft::new().read(text, sets)?.finish()
    }

    /// As [`Draft::load`] and [`Draft::finish`], but without the cluster key of the contributor's environment.
    #[cfg(test)]
    fn load(path: Option<&Path>, sets: &[String]) -> Result<Config, ConfigError> {
        Config::parse(path.map(read_text).transpose()?.as_deref(), sets)
    }

    /// The address of every listener, with its key.
    fn listeners(&self) -> impl Iterator<Item = (&'static str, SocketAddr)> {
        let required = [
            ("grpc.listen", self.grpc_listen),
            ("peer.listen", self.peer_listen),
            ("http.listen", self.http_listen),
        ];
        let kafka = self.kafka_listen.iter().map(|address| ("kafka.listen", *address));
        let kinesis = self.kinesis_listen.map(|address| ("kinesis.listen", address));
        let registry = self.registry_listen.map(|address| (registry::LISTEN, address));
        required.into_iter().chain(kafka).chain(kinesis).chain(registry)
    }

    /// The HOST:PORT that clients connect to, if the gRPC listener is bound to `bound`.
    pub fn grpc_address(&self, bound: SocketAddr) -> String {
        self.grpc_advertise.clone().unwrap_or_else(|| bound.to_string())
    }

    /// The HOST:PORT that other brokers connect to, if the peer listener is bound to `bound`.
    pub fn peer_address(&self, bound: SocketAddr) -> String {
        self.peer_advertise.clone().unwrap_or_else(|| bound.to_string())
    }
}

/// A configuration whose values have been read, but not yet checked against each other and the machine's addresses.
#[derive(Debug, Clone)]
pub struct Draft {
    config: Config,
    /// Topic values, which are checked together.
    topic: BTreeMap<String, String>,
    /// The keys that were given so far.
    given: settings::Given,
}

/// The prefix of topic keys.
const TOPIC: &str = "topic.";

impl Config {
    /// The positions in `kafka.listen` of the listeners that accept a login without TLS.
    pub fn sasl_plaintext_endpoints(&self) -> Vec<usize> {
        (0..self.kafka_listen.len())
            .filter(|at| self.security.sasl_plaintext.contains(&self.kafka_listen[*at]))
            .collect()
    }
}

impl Draft {
    /// Reads a file, or the defaults if there is none, then `key=value` for each of `sets`. Looks for the cluster key.
    ///
    /// # Errors
    /// The file cannot be read, or a key or a value is invalid.
    pub fn load(path: Option<&Path>, sets: &[String]) -> Result<Draft, ConfigError> {
        let mut draft = Draft::new();
        memory::find(&mut draft);
        if let Some(key) = security::find_key(path) {
            draft.given.insert("security.key".to_owned(), (key.to_string(), Source::Found));
            draft.config.security.key = Some(key);
        }
        draft.read(path.map(read_text).transpose()?.as_deref(), sets)
    }

    /// The values as they were given. Those that follow from others, such as the listeners' addresses, are not final.
    pub fn config(&self) -> &Config {
        &self.config
    }

    pub fn set_data_dir(&mut self, directory: PathBuf) {
        self.config.data_dir = directory;
    }

    fn read(mut self, text: Option<&str>, sets: &[String]) -> Result<Draft, ConfigError> {
        for (key, value) in file::leaves(text.unwrap_or_default())? {
            self.set(&key, &value, Source::File)?;
        }
        for given in sets {
            let (key, value) =
                given.split_once('=').ok_or_else(|| ConfigError::NoAssignment { given: given.clone() })?;
            self.set(key.trim(), &file::Value::Plain(value.trim().to_owned()), Source::Set)?;
        }
        Ok(self)
    }

    fn new() -> Draft {
        let nowhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let mut config = Config {
            data_dir: PathBuf::new(),
            data_allow_empty: true,
            grpc_listen: nowhere,
            grpc_advertise: None,
            peer_listen: nowhere,
            peer_advertise: None,
            kafka_listen: Vec::new(),
            kafka_by_default: true,
            kafka_advertise: Vec::new(),
            kafka_auto_create_topics: true,
            kafka_follower_fetching: false,
            kafka_initial_rebalance_delay_ms: 500,
            kafka_consumer_session_timeout_ms: 0,
            kafka_partitions: 0,
            kinesis_listen: None,
            registry_listen: None,
            registry_by_default: true,
            push_allow: Vec::new(),
            http_listen: nowhere,
            http_hosts: Vec::new(),
            console: Console::default(),
            cluster_seeds: Vec::new(),
            move_bytes_per_second: 0,
            demotion: true,
            budgets: Budgets::default(),
            registry: RegistrySettings::default(),
            scrub_bytes_per_second: 0,
            compaction_bytes_per_second: 0,
            remote: Remote::default(),
            node_host: None,
            node_name: None,
            node_rack: None,
            shards: 0,
            memory_bytes: None,
            poll_us: 0,
            stall_timeout_ms: 0,
            allow_insecure: false,
            security: Security::default(),
            oidc: None,
            webhooks: BTreeMap::new(),
            log_level: LogLevel::Info,
            log_format: LogFormat::Text,
            topic: TopicDefaults::default(),
        };
        for key in keys::all() {
            if let Some(default) = key.default {
                (key.set)(&mut config, default).expect("invariant: a default of the table passes its parser");
            }
        }
        Draft { config, topic: BTreeMap::new(), given: BTreeMap::new() }
    }

    fn set(&mut self, name: &str, value: &file::Value, source: Source) -> Result<(), ConfigError> {
        let wrong = |why| ConfigError::Value {
            key: name.to_owned(),
            value: remote::redact(name, value.shown()),
            why,
        };
        if let Some(topic_key) = name.strip_prefix(TOPIC) {
            let text = plain_topic_value(topic_key, value.any().map_err(wrong)?).map_err(wrong)?;
            check_topic_value(topic_key, &text).map_err(|refusal| error::of_topic(name, &text, refusal))?;
            self.topic.insert(topic_key.to_owned(), text.clone());
            self.given.insert(name.to_owned(), (text, source));
            return Ok(());
        }
        if name.starts_with(webhook::SECTION) {
            let text = webhook::set(&mut self.config, name, value)?;
            self.given.insert(name.to_owned(), (text, source));
            return Ok(());
        }
        let key = keys::find(name)?;
        let text = value.of(key.kind).map_err(wrong)?;
        if text.contains(KEY_PREFIX) || text.contains("PRIVATE KEY") {
            return Err(ConfigError::KeyAsValue { key: key.name });
        }
        (key.set)(&mut self.config, &text).map_err(wrong)?;
        let text = if name == remote::OPTIONS { format!("{:?}", self.config.remote.options) } else { text };
        self.given.insert(name.to_owned(), (text, source));
        Ok(())
    }

    /// The configuration, and every key with its value and source. This can look up names, and so block.
    ///
    /// # Errors
    /// Settings contradict each other, or the broker's host is not found on this machine.
    pub fn finish(mut self) -> Result<(Config, Vec<Setting>), ConfigError> {
        self.config.topic = TopicDefaults::new(&self.topic)
            .map_err(|refusal| ConfigError::Topic { why: refusal.to_string() })?;
        self.config.kafka_by_default = !self.given.contains_key(keys::KAFKA_LISTEN);
        self.config.registry_by_default = !self.given.contains_key(registry::LISTEN);
        for (at, seed) in self.config.cluster_seeds.iter().enumerate() {
            if self.config.cluster_seeds[..at].contains(seed) {
                return Err(ConfigError::SeedTwice { seed: seed.clone() });
            }
        }
        security::check(&self.config, &self.given)?;
        webhook::check(&self.config)?;
        host::apply(&mut self.config, &mut self.given)?;
        security::check_sasl_plaintext(&self.config)?;
        registry::yield_port(&mut self.config, &mut self.given);
        memory::limit_caches(&mut self.config, &mut self.given);
        let config = self.config;
        for (key, address) in config.listeners() {
            if !address.ip().to_canonical().is_loopback() && !config.allow_insecure {
                match config.security.key {
                    None => return Err(ConfigError::Exposed { key, address }),
                    Some(_) if !config.security.require => {
                        return Err(ConfigError::NotRequired { key, address });
                    }
                    Some(_) => {}
                }
            }
        }
        if config.grpc_listen.ip().is_unspecified() && config.grpc_advertise.is_none() {
            return Err(ConfigError::NoAddress { address: config.grpc_listen });
        }
        let (listen, advertise) = (&config.kafka_listen, &config.kafka_advertise);
        if let Some(address) = listen.iter().find(|address| address.ip().is_unspecified())
            && advertise.is_empty()
        {
            return Err(ConfigError::NoKafkaAddress { address: *address });
        }
        if !listen.is_empty() && !advertise.is_empty() && listen.len() != advertise.len() {
            let why = format!("expected one address for each of the {} in kafka.listen", listen.len());
            let (key, value) = ("kafka.advertise".to_owned(), advertise.join(","));
            return Err(ConfigError::Value { key, value, why });
        }
        if config.kafka_follower_fetching && config.node_rack.is_none() {
            return Err(ConfigError::Incomplete { key: keys::FOLLOWER_FETCHING, missing: "node.rack" });
        }
        if config.peer_listen.ip().is_unspecified() && config.peer_advertise.is_none() {
            return Err(ConfigError::NoPeerAddress { address: config.peer_listen });
        }
        let settings = settings::in_force(&config, &self.given);
        Ok((config, settings))
    }
}
