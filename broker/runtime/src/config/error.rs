//! What can be wrong with a configuration.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use caudal_broker_base::nearest::nearest;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::TOPIC_KEYS;

use super::TOPIC;
use super::keys::KEYS;
use crate::limits::CONFIG_FILE_BYTES_MAX;

/// Why a configuration is refused.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("the configuration file {} cannot be read: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// The file is too large for a configuration.
    #[error("{} has more than the {CONFIG_FILE_BYTES_MAX} bytes of a configuration file", path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
    },
    /// Neither UTF-8 nor UTF-16.
    #[error(
        "{} is saved in another encoding than UTF-8, as line {line} shows: save it as UTF-8, or convert it: \
         iconv -f WINDOWS-1252 -t UTF-8",
        path.display()
    )]
    Encoding {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
    },
    /// Not TOML.
    #[error("line {line} of the configuration is not TOML: {why}")]
    Syntax {
        /// The line, from 1.
        line: usize,
        /// The parser's message.
        why: String,
    },
    /// No such key.
    #[error("no configuration key is named {key:?}; did you mean {nearest:?}?")]
    UnknownKey {
        /// The key.
        key: String,
        /// The most similar known key.
        nearest: String,
    },
    /// The same key twice in one file.
    #[error("the configuration key {key:?} is given twice")]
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
    #[error("{given:?} sets nothing: write key=value")]
    NoAssignment {
        /// The argument.
        given: String,
    },
    /// A listener can be reached from the network, and the configuration does not allow that explicitly.
    #[error(
        "{key}={address} can be reached from the network and there is no cluster key: make cluster.key with \
         `caudal security init` or copy the cluster's here; or set security.allow_insecure=true where the network is trusted"
    )]
    Exposed {
        /// The key.
        key: &'static str,
        /// The address.
        address: SocketAddr,
    },
    /// The same with a cluster key that is not enforced.
    #[error(
        "{key}={address} can be reached from the network, and security.require=false lets everybody in: take that \
         out, or set security.allow_insecure=true while the cluster moves over"
    )]
    NotRequired { key: &'static str, address: SocketAddr },
    /// A setting has no effect without a cluster key.
    #[error(
        "{key} needs a cluster key, and none is found: make one with `caudal security init`, or set security.key"
    )]
    NoKey { key: &'static str },
    /// Security is turned off and on at once.
    #[error(
        "security.disabled is true, but there is a cluster key in {key}: remove the setting to keep TLS and logins, or the key \
         to turn them off"
    )]
    DisabledWithKey { key: String },
    /// A private key stands where its file is to be named. Any other message would show it.
    #[error("{key} holds a private key: put that into a file, and name the file")]
    KeyAsValue { key: &'static str },
    /// A setting has no effect without another one.
    #[error("{key} is set and {missing} is not: set both, or neither")]
    Incomplete { key: &'static str, missing: &'static str },
    /// The seeds do not say where this broker listens.
    #[error(
        "none of the seeds ({seeds}) is a network address of this machine: set node.host to the address at which the \
         others reach it"
    )]
    NoOwnSeed { seeds: String },
    /// The seeds say it twice.
    #[error(
        "the seeds {first} and {second} are both addresses of this machine: set node.host to that of this broker"
    )]
    TwoOwnSeeds { first: String, second: String },
    /// A listener cannot be bound to `node.host`.
    #[error(
        "node.host={host} is no network address of this machine: correct it; or, behind NAT or in a container, set \
         {key}=0.0.0.0:{port}, and the other listeners likewise"
    )]
    ForeignHost { host: String, key: &'static str, port: u16 },
    /// The gRPC listener has the wildcard address, and the address for clients is not set.
    #[error("grpc.listen={address} is no address that clients can connect to: set grpc.advertise=HOST:PORT")]
    NoAddress {
        /// The address.
        address: SocketAddr,
    },
    /// The Kafka listener has the wildcard address, and the address for clients is not set.
    #[error(
        "kafka.listen={address} is no address that clients can connect to: set kafka.advertise=HOST:PORT"
    )]
    NoKafkaAddress {
        /// The address.
        address: SocketAddr,
    },
    /// The peer listener has the wildcard address, and the address for other brokers is not set.
    #[error(
        "peer.listen={address} is no address that other brokers can connect to: set peer.advertise=HOST:PORT"
    )]
    NoPeerAddress {
        /// The address.
        address: SocketAddr,
    },
    /// One seed is listed twice: a new cluster counts its seeds.
    #[error("cluster.seeds names {seed} twice: name each broker once")]
    SeedTwice {
        /// The address.
        seed: String,
    },
}

/// The error for a refused topic value, by its key in the broker's configuration.
pub(super) fn of_topic(key: &str, value: &str, refusal: Refusal) -> ConfigError {
    let why = match refusal {
        Refusal::UnknownConfig { .. } => return unknown(key),
        Refusal::InvalidConfigValue { why, .. } => why,
        Refusal::UnsupportedConfig { why, .. } => format!("known to Kafka and not supported yet: {why}"),
        other => other.to_string(),
    };
    ConfigError::Value { key: key.to_owned(), value: value.to_owned(), why }
}

/// The error for an unknown key, with the most similar known one.
pub(super) fn unknown(key: &str) -> ConfigError {
    let topic: Vec<String> = TOPIC_KEYS.iter().map(|key| format!("{TOPIC}{}", key.name)).collect();
    let known = KEYS.iter().map(|key| key.name).chain(topic.iter().map(String::as_str));
    let nearest = nearest(key, known).unwrap_or_default().to_owned();
    ConfigError::UnknownKey { key: key.to_owned(), nearest }
}
