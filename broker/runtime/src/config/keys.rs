//! The table of the broker's configuration keys.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use crate::limits::{
    MOVE_BYTES_PER_SECOND_MIN, POLL_MICROS_MAX, SCRUB_BYTES_PER_SECOND_MIN, SHARDS_MAX, STALL_TIMEOUT_MS,
};

use super::error::unknown;
use super::host::with_port;
use super::{Config, ConfigError, KeySource, LogFormat, LogLevel, parse_duration, parse_size};

/// A key of the configuration.
pub(super) struct Key {
    /// Its name; the part before the dot is its section in a file.
    pub(super) name: &'static str,
    /// How a value is written in a file.
    pub(super) kind: Kind,
    /// The default as text; `None` if the key is not set by default.
    pub(super) default: Option<&'static str>,
    /// A value to show if there is no default.
    pub(super) example: &'static str,
    /// What it does, in full sentences.
    pub(super) doc: &'static str,
    /// Checks a value and stores it. The error says which values are valid.
    pub(super) set: fn(&mut Config, &str) -> Result<(), String>,
}

/// How a value is written in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// In quotes.
    Text,
    /// A whole number.
    Integer,
    /// Bytes: a whole number, or a size in quotes.
    Size,
    /// `true` or `false`.
    Boolean,
    /// Strings in brackets; separated by commas if the value is given as text.
    List,
}

/// Only the default of this key may be ignored when the address is taken. A value that is set must work, even if it equals the
/// default.
pub(super) const KAFKA_LISTEN: &str = "kafka.listen";

/// Commented out in the shipped file, so that release 0.2.0 can still read that file.
pub(super) const STALL_TIMEOUT: &str = "stall_timeout_ms";

/// The port of a seed that names none: that of the default of `peer.listen`.
const PEER_PORT: u16 = 7172;

pub(super) const KEYS: &[Key] = &[
    Key {
        name: "data.dir",
        kind: Kind::Text,
        default: Some("./caudal-data"),
        example: "",
        doc: "The folder that holds everything the broker keeps. It is made where it is not there, and belongs to one \
              broker at a time.",
        set: |config, text| path(text).map(|path| config.data_dir = path),
    },
    Key {
        name: "grpc.listen",
        kind: Kind::Text,
        default: Some("127.0.0.1:7171"),
        example: "",
        doc: "Where clients connect: IP:PORT. Port 0 takes a free one; the line that starts with \"ready\" says which.",
        set: |config, text| listen(text).map(|address| config.grpc_listen = address),
    },
    Key {
        name: "grpc.advertise",
        kind: Kind::Text,
        default: None,
        example: "broker1.example.org:7171",
        doc: "HOST:PORT that clients are told to connect to. Where it is not set they are told the address that is \
              listened on; it must be set where that is 0.0.0.0 or [::].",
        set: |config, text| host_and_port(text).map(|address| config.grpc_advertise = Some(address)),
    },
    Key {
        name: "peer.listen",
        kind: Kind::Text,
        default: Some("127.0.0.1:7172"),
        example: "",
        doc: "Where other brokers connect: IP:PORT.",
        set: |config, text| listen(text).map(|address| config.peer_listen = address),
    },
    Key {
        name: "peer.advertise",
        kind: Kind::Text,
        default: None,
        example: "broker1.example.org:7172",
        doc: "HOST:PORT that other brokers are told to connect to. Where it is not set they are told the address that is \
              listened on; it must be set where that is 0.0.0.0 or [::].",
        set: |config, text| host_and_port(text).map(|address| config.peer_advertise = Some(address)),
    },
    Key {
        name: KAFKA_LISTEN,
        kind: Kind::Text,
        default: Some("127.0.0.1:9092"),
        example: "",
        doc: "Where Kafka's clients connect: IP:PORT; several with commas. Empty is nowhere. Where it is not set, a \
              broker whose port is taken, or that has a peer.listen for other machines and no node.host, starts \
              without it. docs/reference/kafka-protocol.md says what they can do.",
        set: |config, text| {
            let addresses = text.split(',').map(str::trim).filter(|address| !address.is_empty());
            config.kafka_listen = addresses.map(listen).collect::<Result<_, _>>()?;
            Ok(())
        },
    },
    Key {
        name: "kafka.advertise",
        kind: Kind::Text,
        default: None,
        example: "broker1.example.org:9092",
        doc: "HOST:PORT that Kafka's clients are told to connect to, one for each address of kafka.listen. Where it is not \
              set they are told the address that is listened on; it must be set where that is 0.0.0.0 or [::].",
        set: |config, text| {
            config.kafka_advertise =
                text.split(',').map(|address| host_and_port(address.trim())).collect::<Result<_, _>>()?;
            Ok(())
        },
    },
    Key {
        name: "kafka.auto_create_topics",
        kind: Kind::Boolean,
        default: Some("true"),
        example: "",
        doc: "Whether a topic is made that a Kafka client names and that does not exist, where the client asks for it. \
              Producers do.",
        set: |config, text| boolean(text).map(|create| config.kafka_auto_create_topics = create),
    },
    Key {
        name: "kafka.partitions",
        kind: Kind::Integer,
        default: Some("1"),
        example: "",
        doc: "Partitions of a topic that a Kafka client makes without a number of its own.",
        set: |config, text| match text.parse() {
            Ok(partitions) if partitions > 0 => {
                config.kafka_partitions = partitions;
                Ok(())
            }
            _ => Err("a whole number above 0 is needed".to_owned()),
        },
    },
    Key {
        name: "http.listen",
        kind: Kind::Text,
        default: Some("127.0.0.1:7173"),
        example: "",
        doc: "Where operators look: IP:PORT. /metrics is for Prometheus, /healthz says whether the process lives, /readyz \
              whether it takes requests.",
        set: |config, text| listen(text).map(|address| config.http_listen = address),
    },
    Key {
        name: "cluster.seeds",
        kind: Kind::List,
        default: Some(""),
        example: "",
        doc: "HOST:PORT of the peer listeners of some brokers of the cluster, this one among them where it founds it. A \
              new cluster begins when all of them see each other; a broker with an empty folder whose seeds belong to \
              a cluster joins it. Empty is a broker that founds a cluster alone, which others may join. The port 7172 may \
              be left out.",
        set: |config, text| {
            let seeds = text.split(',').map(str::trim).filter(|seed| !seed.is_empty());
            config.cluster_seeds = seeds.map(seed).collect::<Result<_, _>>()?;
            Ok(())
        },
    },
    Key {
        name: "cluster.move_bytes_per_second",
        kind: Kind::Size,
        default: Some("104857600"),
        example: "",
        doc: "Bytes a second that this broker reads for new replicas of partitions that it leads, all of them together: \
              those that move, and those of a broker that is replaced. A partition that takes more than that in a \
              second cannot move. Replicas that were there before and lag are not held up.",
        set: |config, text| match parse_size(text) {
            Ok(bytes) if bytes >= MOVE_BYTES_PER_SECOND_MIN => {
                config.move_bytes_per_second = bytes;
                Ok(())
            }
            _ => Err(format!("a size from {MOVE_BYTES_PER_SECOND_MIN} is needed, such as 100MiB")),
        },
    },
    Key {
        name: "scrub.bytes_per_second",
        kind: Kind::Size,
        default: Some("33554432"),
        example: "",
        doc: "Bytes a second that the broker reads of its own logs, past the page cache, to find damage while other \
              replicas still have the records: 100 GB in 50 minutes. It begins anew five minutes after each end.",
        set: |config, text| match parse_size(text) {
            Ok(bytes) if bytes >= SCRUB_BYTES_PER_SECOND_MIN => {
                config.scrub_bytes_per_second = bytes;
                Ok(())
            }
            _ => Err(format!("a size from {SCRUB_BYTES_PER_SECOND_MIN} is needed, such as 32MiB")),
        },
    },
    Key {
        name: "node.host",
        kind: Kind::Text,
        default: None,
        example: "10.0.0.1",
        doc: "This machine's name or IP address. Listeners whose address is not set listen there; they, and those on \
              0.0.0.0, advertise it. Where neither it nor peer.listen is set, a broker with a cluster key takes the seed \
              that is an address of this machine.",
        set: |config, text| host(text).map(|host| config.node_host = Some(host)),
    },
    Key {
        name: "node.rack",
        kind: Kind::Text,
        default: None,
        example: "rack-7",
        doc: "Where the machine stands: replicas of a partition go to different racks where there are enough.",
        set: |config, text| {
            let text = not_blank(text)?;
            if text.len() > 249 || text.chars().any(char::is_control) {
                return Err("at most 249 bytes without control characters are needed".to_owned());
            }
            config.node_rack = Some(text.to_owned());
            Ok(())
        },
    },
    Key {
        name: "shards",
        kind: Kind::Integer,
        default: Some("0"),
        example: "",
        doc: "Threads that own partitions, each with its own connections. 0 is one for each core. It may change at any \
              restart.",
        set: |config, text| match text.parse() {
            Ok(shards) if shards <= SHARDS_MAX => {
                config.shards = shards;
                Ok(())
            }
            _ => Err(format!("a whole number from 0 to {SHARDS_MAX} is needed")),
        },
    },
    Key {
        name: "poll_us",
        kind: Kind::Integer,
        default: Some("200"),
        example: "",
        doc: "While requests come less than this many microseconds apart, a shard polls for the next one instead of \
              sleeping. That shortens their latency and keeps its core busy. 0 turns it off.",
        set: |config, text| match text.parse() {
            Ok(micros) if micros <= POLL_MICROS_MAX => {
                config.poll_us = micros;
                Ok(())
            }
            _ => Err(format!("a whole number from 0 to {POLL_MICROS_MAX} is needed")),
        },
    },
    Key {
        name: STALL_TIMEOUT,
        kind: Kind::Integer,
        default: Some("30000"),
        example: "",
        doc: "The broker closes a connection whose client leaves a response unread, or a request incomplete, for this \
              many milliseconds. Until then the connection holds memory.",
        set: |config, text| match text.parse() {
            Ok(ms) if STALL_TIMEOUT_MS.contains(&ms) => {
                config.stall_timeout_ms = ms;
                Ok(())
            }
            _ => Err(format!(
                "a whole number from {} to {} is needed",
                STALL_TIMEOUT_MS.start(),
                STALL_TIMEOUT_MS.end()
            )),
        },
    },
    Key {
        name: "security.key",
        kind: Kind::Text,
        default: None,
        example: "/etc/caudal/cluster.key",
        doc: "The file of the cluster key, which `caudal security init` makes. It turns on TLS and logins. Where this is \
              not set, the key is taken from the variable CAUDAL_CLUSTER_KEY, or from a file cluster.key among systemd's \
              credentials, beside this file, or in the working folder. See docs/guides/security.md.",
        set: |config, text| path(text).map(|path| config.security.key = Some(KeySource::File(path))),
    },
    Key {
        name: "security.require",
        kind: Kind::Boolean,
        default: Some("true"),
        example: "",
        doc: "With a cluster key: whether plaintext and clients without a login are refused. false is for the time in \
              which a running cluster moves over. Where true is written here, a broker without a key does not start.",
        set: |config, text| boolean(text).map(|require| config.security.require = require),
    },
    Key {
        name: "security.allow_insecure",
        kind: Kind::Boolean,
        default: Some("false"),
        example: "",
        doc: "Without a cluster key, or with security.require=false, whoever reaches a listener may do everything. Then \
              addresses that are not of this machine alone are refused, unless this is true.",
        set: |config, text| boolean(text).map(|allow| config.allow_insecure = allow),
    },
    Key {
        name: "security.disabled",
        kind: Kind::Boolean,
        default: Some("false"),
        example: "",
        doc: "A data directory that has been used with a cluster key does not start without one, unless this is true. The \
              broker then ignores its users and ACLs, and anybody who reaches it may do everything.",
        set: |config, text| boolean(text).map(|disabled| config.security.disabled = disabled),
    },
    Key {
        name: "tls.certificate",
        kind: Kind::Text,
        default: None,
        example: "/etc/caudal/fullchain.pem",
        doc: "A PEM file with your own certificate and its chain, shown to clients in place of the one that is made from \
              the cluster key. It must name the advertised hosts. Changed files are taken without a restart.",
        set: |config, text| path(text).map(|path| config.security.certificate = Some(path)),
    },
    Key {
        name: "tls.key",
        kind: Kind::Text,
        default: None,
        example: "/etc/caudal/privkey.pem",
        doc: "A PEM file with the private key of that certificate, without a password.",
        set: |config, text| path(text).map(|path| config.security.certificate_key = Some(path)),
    },
    Key {
        name: "tls.client_authority",
        kind: Kind::Text,
        default: None,
        example: "/etc/caudal/clients.pem",
        doc: "A PEM file with authorities whose client certificates are accepted. Such a certificate proves the user that \
              has its subject.",
        set: |config, text| path(text).map(|path| config.security.client_authority = Some(path)),
    },
    Key {
        name: "oidc.keys",
        kind: Kind::Text,
        default: None,
        example: "/etc/caudal/jwks.json",
        doc: "A file with the JSON Web Key Set of an OIDC provider whose tokens are accepted. Set this or keys_url, and also \
              issuer and audience. With keys_url, the file is only used until the first successful fetch.",
        set: |config, text| path(text).map(|path| config.oidc.get_or_insert_default().keys = Some(path)),
    },
    Key {
        name: "oidc.keys_url",
        kind: Kind::Text,
        default: None,
        example: "https://login.example.org/keys",
        doc: "The provider's jwks_uri. The keys are fetched over HTTPS at the start, periodically, and when a token names an \
              unknown key.",
        set: |config, text| {
            not_blank(text).map(|text| config.oidc.get_or_insert_default().keys_url = Some(text.into()))
        },
    },
    Key {
        name: "oidc.ca_file",
        kind: Kind::Text,
        default: None,
        example: "/etc/caudal/provider-ca.pem",
        doc: "A PEM file with the CAs that verify the server of keys_url. By default, those of the system do.",
        set: |config, text| path(text).map(|path| config.oidc.get_or_insert_default().ca_file = Some(path)),
    },
    Key {
        name: "oidc.refresh",
        kind: Kind::Text,
        default: None,
        example: "5m",
        doc: "The time between two fetches of keys_url: from 1s to 1d, by default 5m.",
        set: |config, text| {
            let refresh = Some(parse_duration(text)?).filter(|time| (1..=86_400).contains(&time.as_secs()));
            config.oidc.get_or_insert_default().refresh =
                Some(refresh.ok_or("write a duration from 1s to 1d")?);
            Ok(())
        },
    },
    Key {
        name: "oidc.issuer",
        kind: Kind::Text,
        default: None,
        example: "https://login.example.org",
        doc: "The issuer (iss) that a token must name. Nothing is fetched from it.",
        set: |config, text| {
            not_blank(text).map(|text| config.oidc.get_or_insert_default().issuer = text.into())
        },
    },
    Key {
        name: "oidc.audience",
        kind: Kind::Text,
        default: None,
        example: "caudal",
        doc: "The audience (aud) that a token must name.",
        set: |config, text| {
            not_blank(text).map(|text| config.oidc.get_or_insert_default().audience = text.into())
        },
    },
    Key {
        name: "log.level",
        kind: Kind::Text,
        default: Some("info"),
        example: "",
        doc: "The least important messages that are logged to stderr: error, warn, info, debug or trace.",
        set: |config, text| {
            use LogLevel::{Debug, Error, Info, Trace, Warn};
            config.log_level =
                one_of(text, [Error, Warn, Info, Debug, Trace].map(|level| (level.as_str(), level)))?;
            Ok(())
        },
    },
    Key {
        name: "log.format",
        kind: Kind::Text,
        default: Some("text"),
        example: "",
        doc: "How they are written: text for people, json for one object a line.",
        set: |config, text| {
            config.log_format = one_of(text, [("text", LogFormat::Text), ("json", LogFormat::Json)])?;
            Ok(())
        },
    },
];

/// The table's entry for a key.
pub(super) fn find(name: &str) -> Result<&'static Key, ConfigError> {
    KEYS.iter().find(|key| key.name == name).ok_or_else(|| unknown(name))
}

fn not_blank(text: &str) -> Result<&str, String> {
    match text.contains('\0') || text.trim().is_empty() {
        true => Err("it must not be empty".to_owned()),
        false => Ok(text),
    }
}

fn path(text: &str) -> Result<PathBuf, String> {
    folder(Path::new(not_blank(text)?))
}

/// A path as people write it. `~` is the home folder: shells expand it only at the start of a word.
///
/// # Errors
/// There is no home folder, or it is another user's.
pub fn folder(path: &Path) -> Result<PathBuf, String> {
    let Ok(inside) = path.strip_prefix("~") else {
        return match path.to_str().is_some_and(|path| path.starts_with('~')) {
            true => Err("only ~ and ~/… are understood: write the whole path, or ./~…".to_owned()),
            false => Ok(path.to_owned()),
        };
    };
    let home = std::env::home_dir().filter(|home| home.is_absolute());
    Ok(home.ok_or("there is no home folder (HOME): write the whole path")?.join(inside))
}

fn boolean(text: &str) -> Result<bool, String> {
    one_of(text, [("true", true), ("false", false)])
}

fn one_of<T, const N: usize>(text: &str, words: [(&str, T); N]) -> Result<T, String> {
    let known: Vec<String> = words.iter().map(|(word, _)| (*word).to_owned()).collect();
    let found = words.into_iter().find(|(word, _)| word.eq_ignore_ascii_case(text)).map(|(_, value)| value);
    found.ok_or_else(|| format!("one of {} is needed", known.join(", ")))
}

/// IP:PORT, where `localhost` is 127.0.0.1.
fn listen(text: &str) -> Result<SocketAddr, String> {
    let numeric = match text.strip_prefix("localhost:") {
        Some(port) => format!("127.0.0.1:{port}"),
        None => text.to_owned(),
    };
    numeric.parse().map_err(|_| "IP:PORT is needed, as in 127.0.0.1:7171 or [::1]:7171".to_owned())
}

/// HOST:PORT as clients or brokers use it to connect to this one.
fn host_and_port(text: &str) -> Result<String, String> {
    let needed = || "HOST:PORT is needed, as in broker1.example.org:7171".to_owned();
    let (host, port) = text.rsplit_once(':').ok_or_else(needed)?;
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_host = match bare {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok_and(|address| !address.is_unspecified()),
        None => is_host_name(host),
    };
    if !is_host
        || !port.bytes().all(|byte| byte.is_ascii_digit())
        || !port.parse::<u16>().is_ok_and(|port| port > 0)
    {
        return Err(needed());
    }
    Ok(text.to_owned())
}

/// A name or an IP address, without the brackets that one of IPv6 may have.
fn host(text: &str) -> Result<String, String> {
    let bare = text.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(text);
    let checked = host_and_port(&with_port(bare, PEER_PORT));
    checked
        .map(|_| bare.to_owned())
        .map_err(|_| "a name or an IP address without a port is needed".to_owned())
}

/// HOST:PORT of a peer listener, from that or from a host alone.
fn seed(text: &str) -> Result<String, String> {
    host(text).map(|host| with_port(&host, PEER_PORT)).or_else(|_| host_and_port(text))
}

/// A DNS name or an IPv4 address that one can connect to.
fn is_host_name(host: &str) -> bool {
    let label = |label: &str| {
        !label.is_empty()
            && label.len() <= 63
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    };
    host.len() <= 253 && host != "0.0.0.0" && host.trim_end_matches('.').split('.').all(label)
}
