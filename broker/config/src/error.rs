//! What can be wrong with a configuration.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use caudal_broker_base::nearest::nearest;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::TOPIC_KEYS;

use super::keys;
use super::{TOPIC, kafka_hints, webhook};
use crate::limits::CONFIG_FILE_BYTES_MAX;

/// Why a configuration is refused.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// The file is too large for a configuration.
    #[error("the configuration file {} is larger than the limit of {CONFIG_FILE_BYTES_MAX} bytes", path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
    },
    /// Neither UTF-8, nor UTF-16 with a byte order mark.
    #[error("{} is not valid UTF-8 at line {line}: save it as UTF-8", path.display())]
    Encoding {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
    },
    /// Not TOML.
    #[error("invalid TOML at line {line} of the configuration: {why}")]
    Syntax {
        /// The line, from 1.
        line: usize,
        /// The parser's message.
        why: String,
    },
    /// No such key.
    #[error("unknown setting {key:?}; {hint}")]
    UnknownKey {
        /// The key.
        key: String,
        /// A similar key, or where the keys are listed.
        hint: String,
    },
    /// A setting of Kafka's broker.
    #[error("{key:?} is a Kafka broker setting that Caudal does not have: {hint}")]
    KafkaSetting {
        /// The key.
        key: String,
        /// What to do instead.
        hint: String,
    },
    /// The same key twice in one file.
    #[error("the setting {key:?} is given twice")]
    Twice {
        /// The key.
        key: String,
    },
    /// The value is not valid for its key.
    #[error("{key}={value}: {why}")]
    Value {
        /// The key.
        key: String,
        /// The value as given.
        value: String,
        /// Which values are valid.
        why: String,
    },
    /// Topic values that exclude each other.
    #[error("section [topic]: {why}")]
    Topic {
        /// Which ones, and why.
        why: String,
    },
    /// A `--set` without `=`.
    #[error("{given:?} has no value: write key=value")]
    NoAssignment {
        /// The argument.
        given: String,
    },
    /// A listener can be reached from the network, and the configuration does not allow that explicitly.
    #[error(
        "{key}={address} is reachable from the network, but there is no cluster key: copy the cluster's cluster.key \
         next to the configuration file, or for a new cluster create it with `caudal security init`; on a trusted \
         network you can set security.allow_insecure=true instead. For a container, pass `-e CAUDAL_CLUSTER_KEY` or \
         `-e CAUDAL_ALLOW_INSECURE=true` to `docker run`"
    )]
    Exposed {
        /// The key.
        key: &'static str,
        /// The address.
        address: SocketAddr,
    },
    /// The same with a cluster key that is not enforced.
    #[error(
        "{key}={address} is reachable from the network, and security.require=false admits unauthenticated \
         clients: remove that setting, or set security.allow_insecure=true while you migrate the cluster"
    )]
    NotRequired { key: &'static str, address: SocketAddr },
    /// A setting has no effect without a cluster key.
    #[error(
        "{key} needs a cluster key, but none was found: create one with `caudal security init`, or set \
         security.key"
    )]
    NoKey { key: &'static str },
    /// Security is turned off and on at once.
    #[error(
        "security.disabled is true, but there is a cluster key in {key}: remove the setting to keep TLS and \
         authentication, or remove the key to turn them off"
    )]
    DisabledWithKey { key: String },
    /// A private key stands where its file is to be named. Any other message would show it.
    #[error(
        "{key} contains a private key instead of a path: save the key in a file, and give the path of that file"
    )]
    KeyAsValue { key: &'static str },
    /// A setting has no effect without another one.
    #[error("{key} is set but {missing} is not: set both, or neither")]
    Incomplete { key: &'static str, missing: &'static str },
    /// An endpoint of signed webhooks lacks a setting.
    #[error(
        "{key} is not set: a webhook endpoint needs scheme, secrets_file and topic, and also user if there is a \
         cluster key"
    )]
    IncompleteWebhook { key: String },
    /// The seeds do not say where this broker listens.
    #[error(
        "none of the seeds ({seeds}) is a network address of this machine: set node.host to the address at \
         which the other brokers reach it"
    )]
    NoOwnSeed { seeds: String },
    /// The seeds say it twice.
    #[error(
        "the seeds {first} and {second} are both addresses of this machine: set node.host to the address of \
         this broker"
    )]
    TwoOwnSeeds { first: String, second: String },
    /// A listener cannot be bound to `node.host`.
    #[error(
        "node.host={host} is not a network address of this machine: correct it or, behind NAT or in a \
         container, set {key}=0.0.0.0:{port} and do the same for the other listeners"
    )]
    ForeignHost { host: String, key: &'static str, port: u16 },
    /// A listener has an address of its own, which no interface has.
    #[error("{key}={address} is not a network address of this machine")]
    ForeignListener { key: &'static str, address: SocketAddr },
    /// A name that may be this machine's cannot be looked up. `failures` has each such name, with the resolver's error.
    #[error(
        "cannot resolve {failures} in {key}: check the spelling and DNS, or set node.host to the IP address of \
         this machine"
    )]
    Unresolved { key: &'static str, failures: String },
    /// The gRPC listener has the wildcard address, and the address for clients is not set.
    #[error(
        "clients cannot connect to the wildcard address grpc.listen={address}: set grpc.advertise=HOST:PORT"
    )]
    NoAddress {
        /// The address.
        address: SocketAddr,
    },
    /// The Kafka listener has the wildcard address, and the address for clients is not set.
    #[error(
        "clients cannot connect to the wildcard address kafka.listen={address}: set kafka.advertise=HOST:PORT"
    )]
    NoKafkaAddress {
        /// The address.
        address: SocketAddr,
    },
    /// The peer listener has the wildcard address, and the address for other brokers is not set.
    #[error(
        "other brokers cannot connect to the wildcard address peer.listen={address}: set peer.advertise=HOST:PORT"
    )]
    NoPeerAddress {
        /// The address.
        address: SocketAddr,
    },
    /// One seed is listed twice: a new cluster counts its seeds.
    #[error("cluster.seeds lists {seed} twice: list each broker once")]
    SeedTwice {
        /// The address.
        seed: String,
    },
}

impl ConfigError {
    /// Whether a network interface that is not up yet can be the cause.
    pub fn is_missing_address(&self) -> bool {
        matches!(self, Self::NoOwnSeed { .. } | Self::ForeignHost { .. } | Self::ForeignListener { .. })
    }
}

/// The error for a refused topic value, by its key in the broker's configuration.
pub(super) fn of_topic(key: &str, value: &str, refusal: Refusal) -> ConfigError {
    let why = match refusal {
        Refusal::UnknownConfig { .. } => return unknown(key),
        Refusal::InvalidConfigValue { why, .. } => why,
        Refusal::UnsupportedConfig { why, .. } => format!("this value is not supported: {why}"),
        other => other.to_string(),
    };
    ConfigError::Value { key: key.to_owned(), value: value.to_owned(), why }
}

/// The error for an unknown key, with the counterpart of a Kafka setting or a similar known key.
pub(super) fn unknown(key: &str) -> ConfigError {
    if let Some(hint) = kafka_hints::hint(key) {
        return ConfigError::KafkaSetting { key: key.to_owned(), hint };
    }
    let topic: Vec<String> = TOPIC_KEYS.iter().map(|key| format!("{TOPIC}{}", key.name)).collect();
    let known = keys::all().map(|key| key.name).chain(webhook::KEYS).chain(topic.iter().map(String::as_str));

    // The user chooses the middle part of a webhook's key.
    let of_webhook = || {
        let (section, rest) = key.split_once('.')?;
        nearest(&format!("{section}.NAME.{}", rest.split_once('.')?.1), webhook::KEYS)
    };
    let hint = match nearest(key, known).or_else(of_webhook) {
        Some(near) => format!("did you mean {near:?}?"),
        None => "see docs/reference/settings.md".to_owned(),
    };
    ConfigError::UnknownKey { key: key.to_owned(), hint }
}
