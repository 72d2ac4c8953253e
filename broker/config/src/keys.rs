//! The table of the broker's configuration keys.

use std::net::SocketAddr;

use caudal_proto::scram::Mechanism;

use crate::limits::{
    ANNOTATION_BUDGET_BYTES, CLEANER_BYTES_PER_SECOND_MIN, GROUP_BUDGET_BYTES, GROUP_SESSION_MS,
    MEMORY_BYTES, MOVE_BYTES_PER_SECOND_MIN, OFFSET_RETENTION_MS, POLL_MICROS_MAX,
    SCRUB_BYTES_PER_SECOND_MIN, SHARDS_MAX, STALL_TIMEOUT_MS, TRANSACTIONAL_ID_BUDGET_BYTES,
};

use super::error::unknown;
use super::memory::MEMORY;
use super::values::{
    boolean, host, host_and_port, hosts, label, listen, micros_in, millis_in, not_blank, one_of, path, seed,
    size_in,
};
use super::{
    Config, ConfigError, ConsoleMode, KeySource, LogFormat, LogLevel, SubjectFormat, UserRules, console,
    parse_duration, parse_size, push, security,
};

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
    /// A whole number of the unit in the key's name, or a duration in quotes.
    Duration,
    /// `true` or `false`.
    Boolean,
    /// Strings in brackets; separated by commas if the value is given as text.
    List,
}

/// Only the default of this key may be ignored when the address is taken. A value that is set must work, even if it equals the
/// default.
pub(super) const KAFKA_LISTEN: &str = "kafka.listen";

/// It needs `node.rack`.
pub(super) const FOLLOWER_FETCHING: &str = "kafka.follower_fetching";

/// Its default depends on other keys.
pub(super) const CONSOLE_MODE: &str = "console.mode";

const KEYS: &[Key] = &[
    Key {
        name: "data.dir",
        kind: Kind::Text,
        default: Some("./caudal-data"),
        example: "",
        doc: "The directory in which the broker stores all its data. It is created if it does not exist. Only \
              one broker can use it at a time.",
        set: |config, text| path(text).map(|path| config.data_dir = path),
    },
    Key {
        name: "data.allow_empty",
        kind: Kind::Boolean,
        default: Some("true"),
        example: "",
        doc: "Whether the broker may start on a data directory that belongs to no cluster yet. With false, it \
              exits if its disk is not mounted; pass --set data.allow_empty=true for the first start.",
        set: |config, text| boolean(text).map(|allowed| config.data_allow_empty = allowed),
    },
    Key {
        name: "grpc.listen",
        kind: Kind::Text,
        default: Some("127.0.0.1:7171"),
        example: "",
        doc: "The address of the gRPC listener, which the CLI and the SDK use: IP:PORT. Port 0 selects a free \
              port, which the broker prints in its \"ready\" line.",
        set: |config, text| listen(text).map(|address| config.grpc_listen = address),
    },
    Key {
        name: "grpc.advertise",
        kind: Kind::Text,
        default: None,
        example: "broker1.example.org:7171",
        doc: "The HOST:PORT advertised to gRPC clients. Defaults to grpc.listen, and is required if that is \
              0.0.0.0 or [::].",
        set: |config, text| host_and_port(text).map(|address| config.grpc_advertise = Some(address)),
    },
    Key {
        name: "peer.listen",
        kind: Kind::Text,
        default: Some("127.0.0.1:7172"),
        example: "",
        doc: "The address of the listener for other brokers: IP:PORT.",
        set: |config, text| listen(text).map(|address| config.peer_listen = address),
    },
    Key {
        name: "peer.advertise",
        kind: Kind::Text,
        default: None,
        example: "broker1.example.org:7172",
        doc: "The HOST:PORT advertised to other brokers. Defaults to peer.listen, and is required if that is \
              0.0.0.0 or [::].",
        set: |config, text| host_and_port(text).map(|address| config.peer_advertise = Some(address)),
    },
    Key {
        name: KAFKA_LISTEN,
        kind: Kind::Text,
        default: Some("127.0.0.1:9092"),
        example: "",
        doc: "The addresses of the Kafka listener: IP:PORT, separated by commas. An empty value disables it. \
              If this is not set, the broker starts without the listener when the default port is in use, \
              or when peer.listen is reachable from other machines and node.host is not set. See \
              docs/reference/kafka-protocol.md.",
        set: |config, text| addresses(text).map(|addresses| config.kafka_listen = addresses),
    },
    Key {
        name: "kafka.advertise",
        kind: Kind::Text,
        default: None,
        example: "broker1.example.org:9092",
        doc: "The HOST:PORT advertised to Kafka clients, one for each address in kafka.listen. Defaults to \
              kafka.listen, and is required if that is 0.0.0.0 or [::].",
        set: |config, text| {
            config.kafka_advertise =
                text.split(',').map(|address| host_and_port(address.trim())).collect::<Result<_, _>>()?;
            Ok(())
        },
    },
    Key {
        name: security::SASL_PLAINTEXT,
        kind: Kind::Text,
        default: None,
        example: "10.0.0.5:9094",
        doc: "The addresses of kafka.listen that also accept SASL_PLAINTEXT, separated by commas. Logins and ACLs stay required, \
              but records cross the network unencrypted.",
        set: |config, text| addresses(text).map(|addresses| config.security.sasl_plaintext = addresses),
    },
    Key {
        name: security::SASL_PLAINTEXT_MECHANISMS,
        kind: Kind::List,
        default: None,
        example: "PLAIN",
        doc: "The mechanisms that those addresses offer without TLS in addition to SCRAM: PLAIN and OAUTHBEARER. They send a \
              password or token in the clear, which is also valid on every other listener.",
        set: |config, text| {
            let added = items(text).filter(|name| Mechanism::named(name).is_none());
            let known = |name| one_of(name, [("PLAIN", "PLAIN"), ("OAUTHBEARER", "OAUTHBEARER")]);
            config.security.sasl_plaintext_mechanisms = added.map(known).collect::<Result<_, _>>()?;
            Ok(())
        },
    },
    Key {
        name: "kafka.auto_create_topics",
        kind: Kind::Boolean,
        default: Some("true"),
        example: "",
        doc: "Whether a topic that does not exist is created automatically when a Kafka client requests that, \
              as producers do.",
        set: |config, text| boolean(text).map(|create| config.kafka_auto_create_topics = create),
    },
    Key {
        name: "kafka.partitions",
        kind: Kind::Integer,
        default: Some("1"),
        example: "",
        doc: "The number of partitions of a topic that a Kafka client creates without specifying one.",
        set: |config, text| match text.parse() {
            Ok(partitions) if partitions > 0 => {
                config.kafka_partitions = partitions;
                Ok(())
            }
            _ => Err("expected an integer greater than 0".to_owned()),
        },
    },
    Key {
        name: FOLLOWER_FETCHING,
        kind: Kind::Boolean,
        default: Some("false"),
        example: "",
        doc: "Whether a Kafka consumer with client.rack reads from a replica whose node.rack is the same (KIP-392). Set it on \
              all brokers.",
        set: |config, text| boolean(text).map(|on| config.kafka_follower_fetching = on),
    },
    Key {
        name: "kafka.initial_rebalance_delay_ms",
        kind: Kind::Duration,
        default: None,
        example: "500",
        doc: "How many milliseconds the first members of a new classic consumer group wait for others, so that the group \
              rebalances only once.",
        set: |config, text| {
            millis_in(text, 0..=30_000).map(|ms| config.kafka_initial_rebalance_delay_ms = ms)
        },
    },
    Key {
        name: "kafka.consumer_session_timeout_ms",
        kind: Kind::Duration,
        default: Some("45000"),
        example: "",
        doc: "A Kafka consumer with group.protocol=consumer is removed from its group after this many milliseconds without a \
              heartbeat. Its heartbeat interval is a third of this, and at most 3 seconds. Use the same value on all brokers: \
              that of the group's current coordinator applies.",
        set: |config, text| {
            let allowed = u64::from(*GROUP_SESSION_MS.start())..=u64::from(*GROUP_SESSION_MS.end());
            millis_in(text, allowed).map(|ms| config.kafka_consumer_session_timeout_ms = ms)
        },
    },
    Key {
        name: "kinesis.listen",
        kind: Kind::Text,
        default: None,
        example: "127.0.0.1:4567",
        doc: "The address of the Amazon Kinesis listener: IP:PORT. It is off unless this is set.",
        set: |config, text| {
            config.kinesis_listen = Some(text).filter(|text| !text.is_empty()).map(listen).transpose()?;
            Ok(())
        },
    },
    Key {
        name: "pubsub.push.allow",
        kind: Kind::List,
        default: None,
        example: "hooks.example.com:443,10.1.0.0/16:*",
        doc: "The destinations of Pub/Sub push subscriptions: HOST:PORT or NETWORK:PORT, where PORT may be \
              *. Private and loopback addresses must be listed as addresses or networks, not by name. Push \
              is off unless this is set. Use the same list on all brokers.",
        set: |config, text| push::destinations(text).map(|list| config.push_allow = list),
    },
    Key {
        name: "http.listen",
        kind: Kind::Text,
        default: Some("127.0.0.1:7173"),
        example: "",
        doc: "The address of the HTTP listener: IP:PORT. It serves /metrics (Prometheus), /healthz (liveness), \
              /readyz (readiness) and the web console.",
        set: |config, text| listen(text).map(|address| config.http_listen = address),
    },
    Key {
        name: "http.hosts",
        kind: Kind::List,
        default: None,
        example: "caudal.example.org",
        doc: "Further host names under which the console may be opened if logins are not required. IP addresses, \
              names without a dot and the advertised names are always accepted. Others are rejected, so that a \
              website cannot reach the console by DNS rebinding. The same applies to the Kinesis listener.",
        set: |config, text| hosts(text).map(|hosts| config.http_hosts = hosts),
    },
    Key {
        name: CONSOLE_MODE,
        kind: Kind::Text,
        default: None,
        example: "read-only",
        doc: "What the web console allows: full, read-only or off. Defaults to full if http.listen is a loopback \
              address or logins are required, and otherwise to off. Without a login, a reverse proxy can \
              reach the console only if this is set.",
        set: |config, text| {
            config.console.mode = Some(one_of(text, ConsoleMode::ALL.map(|mode| (mode.as_str(), mode)))?);
            Ok(())
        },
    },
    Key {
        name: "console.path",
        kind: Kind::Text,
        default: Some("/ui"),
        example: "",
        doc: "The path of the web console. A reverse proxy must forward this path unchanged.",
        set: |config, text| console::path(text).map(|path| config.console.path = path),
    },
    Key {
        name: "cluster.seeds",
        kind: Kind::List,
        default: Some(""),
        example: "",
        doc: "The peer addresses (HOST:PORT; the default port is 7172) of some brokers of the cluster. To \
              form a new cluster, include this broker: the cluster forms when all seeds can reach each \
              other. A broker with an empty data directory joins the cluster to which its seeds belong. \
              With an empty list, the broker forms a cluster of its own, which others can join.",
        set: |config, text| {
            let seeds = text.split(',').map(str::trim).filter(|seed| !seed.is_empty());
            config.cluster_seeds = seeds.map(seed).collect::<Result<_, _>>()?;
            Ok(())
        },
    },
    Key {
        name: "cluster.demotion",
        kind: Kind::Boolean,
        default: Some("true"),
        example: "",
        doc: "Whether this broker leaves its leaderships and clients to the others if it has a broken link, outdated \
              metadata, a hung disk, slow replication or too little CPU time.",
        set: |config, text| boolean(text).map(|on| config.demotion = on),
    },
    Key {
        name: "cluster.move_bytes_per_second",
        kind: Kind::Size,
        default: Some("104857600"),
        example: "",
        doc: "The maximum total rate, in bytes per second, at which this broker sends data to new replicas \
              when partitions move or a broker is replaced. Records that are written during a move do not \
              count against it. Existing replicas that are catching up are not throttled.",
        set: |config, text| match parse_size(text) {
            Ok(bytes) if bytes >= MOVE_BYTES_PER_SECOND_MIN => {
                config.move_bytes_per_second = bytes;
                Ok(())
            }
            _ => Err(format!("expected a size of at least {MOVE_BYTES_PER_SECOND_MIN}, such as 100MiB")),
        },
    },
    Key {
        name: "scrub.bytes_per_second",
        kind: Kind::Size,
        default: Some("33554432"),
        example: "",
        doc: "The rate, in bytes per second, at which the broker reads its own logs, bypassing the page \
              cache, to detect corruption while other replicas still have the records. At the default, 100 \
              GB take 50 minutes. Each pass starts five minutes after the previous one ends.",
        set: |config, text| match parse_size(text) {
            Ok(bytes) if bytes >= SCRUB_BYTES_PER_SECOND_MIN => {
                config.scrub_bytes_per_second = bytes;
                Ok(())
            }
            _ => Err(format!("expected a size of at least {SCRUB_BYTES_PER_SECOND_MIN}, such as 32MiB")),
        },
    },
    Key {
        name: "compaction.bytes_per_second",
        kind: Kind::Size,
        default: Some("104857600"),
        example: "",
        doc: "The rate, in bytes per second, at which the broker reads records to clean compacted topics. Each \
              new record is read twice, and the cleaned part of its partition once per cleaning.",
        set: |config, text| match parse_size(text) {
            Ok(bytes) if bytes >= CLEANER_BYTES_PER_SECOND_MIN => {
                config.compaction_bytes_per_second = bytes;
                Ok(())
            }
            _ => Err(format!("expected a size of at least {CLEANER_BYTES_PER_SECOND_MIN}, such as 100MiB")),
        },
    },
    Key {
        name: "node.host",
        kind: Kind::Text,
        default: None,
        example: "10.0.0.1",
        doc: "The host name or IP address of this machine. Listeners without a configured address bind to it \
              and advertise it; listeners on 0.0.0.0 also advertise it. If neither this nor peer.listen is \
              set, a broker with a cluster key uses the seed that is an address of this machine.",
        set: |config, text| host(text).map(|host| config.node_host = Some(host)),
    },
    Key {
        name: "node.rack",
        kind: Kind::Text,
        default: None,
        example: "rack-7",
        doc: "The rack or availability zone of this broker. The replicas of a partition are placed in \
              different racks if there are enough racks.",
        set: |config, text| label(text).map(|rack| config.node_rack = Some(rack)),
    },
    Key {
        name: "node.name",
        kind: Kind::Text,
        default: None,
        example: "broker-1",
        doc: "A name that is unique in the cluster. A broker with an empty data directory takes over from \
              the member that has its name or its peer address.",
        set: |config, text| label(text).map(|name| config.node_name = Some(name)),
    },
    Key {
        name: "shards",
        kind: Kind::Integer,
        default: Some("0"),
        example: "",
        doc: "The number of shards: threads that each own a set of partitions and connections. 0 means one \
              per core, but at most one per 32 MiB of memory_bytes. You can change it at any restart.",
        set: |config, text| match text.parse() {
            Ok(shards) if shards <= SHARDS_MAX => {
                config.shards = shards;
                Ok(())
            }
            _ => Err(format!("expected an integer from 0 to {SHARDS_MAX}")),
        },
    },
    Key {
        name: MEMORY,
        kind: Kind::Size,
        default: None,
        example: "4294967296",
        doc: "The memory that the broker divides among its buffers and caches, at least 256 MiB. When they are \
              full, clients wait or retry. The default is half of the cgroup's limit or of the machine's RAM, \
              which leaves the rest to the page cache.",
        set: |config, text| size_in(text, MEMORY_BYTES).map(|bytes| config.memory_bytes = Some(bytes)),
    },
    Key {
        name: "poll_us",
        kind: Kind::Duration,
        default: Some("200"),
        example: "",
        doc: "While requests arrive less than this many microseconds apart, a shard polls for the next one \
              instead of sleeping. This reduces latency but keeps a core busy. 0 disables polling.",
        set: |config, text| micros_in(text, 0..=POLL_MICROS_MAX).map(|micros| config.poll_us = micros),
    },
    Key {
        name: "stall_timeout_ms",
        kind: Kind::Duration,
        default: Some("30000"),
        example: "",
        doc: "The broker closes a connection whose client leaves a response unread, or a request incomplete, for this \
              many milliseconds. Until then the connection holds memory.",
        set: |config, text| millis_in(text, STALL_TIMEOUT_MS).map(|ms| config.stall_timeout_ms = ms),
    },
    Key {
        name: "offset_retention",
        kind: Kind::Text,
        default: None,
        example: "7d",
        doc: "How long a consumer group without members or commits keeps its offsets. Unless it is set, they expire only \
              to make space for other groups. Use the same value on all brokers: that of the group's current coordinator applies.",
        set: |config, text| retention_ms(text).map(|ms| config.budgets.offset_retention_ms = Some(ms)),
    },
    Key {
        name: "max_group_bytes",
        kind: Kind::Size,
        default: Some("67108864"),
        example: "",
        doc: "The size of the consumer groups in each of the 16 coordinator partitions, above which new \
              groups are rejected. Existing groups have a reserve.",
        set: |config, text| size_in(text, GROUP_BUDGET_BYTES).map(|bytes| config.budgets.group_bytes = bytes),
    },
    Key {
        name: "max_annotation_bytes",
        kind: Kind::Size,
        default: Some("16777216"),
        example: "",
        doc: "The size of all topic annotations, above which new labels and tags are rejected. Kinesis \
              streams and standbys have a reserve.",
        set: |config, text| {
            size_in(text, ANNOTATION_BUDGET_BYTES).map(|bytes| config.budgets.annotation_bytes = bytes)
        },
    },
    Key {
        name: "transactional_id_retention",
        kind: Kind::Text,
        default: Some("7d"),
        example: "",
        doc: "How long an idle transactional id is kept.",
        set: |config, text| retention_ms(text).map(|ms| config.budgets.transactional_ids.retention_ms = ms),
    },
    Key {
        name: "max_transactional_id_bytes",
        kind: Kind::Size,
        default: Some("16777216"),
        example: "",
        doc: "The size of the transactional ids in each of the 16 coordinator partitions, above which idle \
              ids expire early.",
        set: |config, text| {
            size_in(text, TRANSACTIONAL_ID_BUDGET_BYTES)
                .map(|bytes| config.budgets.transactional_ids.bytes = bytes)
        },
    },
    Key {
        name: "max_producer_ids",
        kind: Kind::Integer,
        default: Some("2000000"),
        example: "",
        doc: "How many producer ids the broker keeps in memory. An id counts once for each partition.",
        set: |config, text| match text.parse() {
            Ok(count) if count > 0 => {
                config.budgets.producer_ids = count;
                Ok(())
            }
            _ => Err("expected a positive integer".to_owned()),
        },
    },
    Key {
        name: "security.key",
        kind: Kind::Text,
        default: None,
        example: "/etc/caudal/cluster.key",
        doc: "The path of the cluster key, which `caudal security init` creates. The key enables TLS and \
              authentication. If this is not set, the broker uses the environment variable \
              CAUDAL_CLUSTER_KEY, or looks for cluster.key in systemd's credentials, next to this file, and \
              in the working directory. See docs/guides/security.md.",
        set: |config, text| path(text).map(|path| config.security.key = Some(KeySource::File(path))),
    },
    Key {
        name: "security.require",
        kind: Kind::Boolean,
        default: Some("true"),
        example: "",
        doc: "Whether a broker with a cluster key rejects plaintext connections and unauthenticated clients. \
              Use false only while you migrate a running cluster. If this is explicitly true, the broker \
              does not start without a key.",
        set: |config, text| boolean(text).map(|require| config.security.require = require),
    },
    Key {
        name: "security.allow_insecure",
        kind: Kind::Boolean,
        default: Some("false"),
        example: "",
        doc: "Without a cluster key, or with security.require=false, anybody who can reach a listener has \
              full access. In that case the broker listens only on loopback addresses, unless this is true.",
        set: |config, text| boolean(text).map(|allow| config.allow_insecure = allow),
    },
    Key {
        name: "security.disabled",
        kind: Kind::Boolean,
        default: Some("false"),
        example: "",
        doc: "A broker does not start without a cluster key on a data directory that has been used with one, \
              unless this is true. It then ignores its users and ACLs, and anybody who can reach it has \
              full access.",
        set: |config, text| boolean(text).map(|disabled| config.security.disabled = disabled),
    },
    Key {
        name: "tls.hosts",
        kind: Kind::List,
        default: None,
        example: "caudal.example.org",
        doc: "Further host names and IP addresses for the certificates that are derived from the cluster key, such as \
              that of a load balancer.",
        set: |config, text| hosts(text).map(|hosts| config.security.hosts = hosts),
    },
    Key {
        name: "tls.certificate",
        kind: Kind::Text,
        default: None,
        example: "/etc/caudal/fullchain.pem",
        doc: "A PEM file with your own certificate and its chain, presented to clients instead of the \
              certificate derived from the cluster key. It must cover the advertised hosts. The file is \
              reloaded when it changes.",
        set: |config, text| path(text).map(|path| config.security.certificate = Some(path)),
    },
    Key {
        name: "tls.key",
        kind: Kind::Text,
        default: None,
        example: "/etc/caudal/privkey.pem",
        doc: "A PEM file with the unencrypted private key of that certificate.",
        set: |config, text| path(text).map(|path| config.security.certificate_key = Some(path)),
    },
    Key {
        name: "tls.client_authority",
        kind: Kind::Text,
        default: None,
        example: "/etc/caudal/clients.pem",
        doc: "A PEM file with the CAs that are trusted for client certificates (mTLS). A certificate \
              authenticates the user to whom its subject is mapped.",
        set: |config, text| path(text).map(|path| config.security.client_authority = Some(path)),
    },
    Key {
        name: "tls.user_rules",
        kind: Kind::Text,
        default: None,
        example: "RULE:^CN=([^,]+),OU=Services,O=Shop$/$1/L",
        doc: "Rules that derive a user name from the subject of a client certificate that is not mapped to a user, in the syntax \
              of Kafka's ssl.principal.mapping.rules. The user must exist, and must not be an admin.",
        set: |config, text| UserRules::parse(text).map(|rules| config.security.user_rules = rules),
    },
    Key {
        name: "tls.subject_format",
        kind: Kind::Text,
        default: Some("both"),
        example: "",
        doc: "The spelling of a subject that tls.user_rules sees: java as in Kafka, caudal as in the audit log, or both, \
              which tries caudal first.",
        set: |config, text| {
            let formats = [
                ("both", SubjectFormat::Both),
                ("caudal", SubjectFormat::Caudal),
                ("java", SubjectFormat::Java),
            ];
            config.security.subject_format = one_of(text, formats)?;
            Ok(())
        },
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
        doc: "A PEM file with the CAs that are trusted for the server of keys_url. Defaults to the system's CAs.",
        set: |config, text| path(text).map(|path| config.oidc.get_or_insert_default().ca_file = Some(path)),
    },
    Key {
        name: "oidc.refresh",
        kind: Kind::Text,
        default: None,
        example: "5m",
        doc: "The interval between fetches of keys_url, from 1s to 1d. Defaults to 5m.",
        set: |config, text| {
            let refresh = Some(parse_duration(text)?).filter(|time| (1..=86_400).contains(&time.as_secs()));
            config.oidc.get_or_insert_default().refresh =
                Some(refresh.ok_or("expected a duration from 1s to 1d")?);
            Ok(())
        },
    },
    Key {
        name: "oidc.issuer",
        kind: Kind::Text,
        default: None,
        example: "https://login.example.org",
        doc: "The issuer (iss) that a token must have. Nothing is fetched from it.",
        set: |config, text| {
            not_blank(text).map(|text| config.oidc.get_or_insert_default().issuer = text.into())
        },
    },
    Key {
        name: "oidc.audience",
        kind: Kind::Text,
        default: None,
        example: "caudal",
        doc: "The audience (aud) that a token must have.",
        set: |config, text| {
            not_blank(text).map(|text| config.oidc.get_or_insert_default().audience = text.into())
        },
    },
    Key {
        name: "log.level",
        kind: Kind::Text,
        default: Some("info"),
        example: "",
        doc: "The minimum level of the messages logged to stderr: error, warn, info, debug or trace.",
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
        doc: "The log format: text, or json for one object per line.",
        set: |config, text| {
            config.log_format = one_of(text, [("text", LogFormat::Text), ("json", LogFormat::Json)])?;
            Ok(())
        },
    },
];

pub(super) fn all() -> impl Iterator<Item = &'static Key> {
    KEYS.iter().chain(super::registry::KEYS).chain(super::remote::KEYS)
}

/// The table's entry for a key.
pub(super) fn find(name: &str) -> Result<&'static Key, ConfigError> {
    all().find(|key| key.name == name).ok_or_else(|| unknown(name))
}

fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn addresses(text: &str) -> Result<Vec<SocketAddr>, String> {
    items(text).map(listen).collect()
}

fn retention_ms(text: &str) -> Result<i64, String> {
    let ms = i64::try_from(parse_duration(text)?.as_millis()).ok();
    Ok(ms.filter(|ms| OFFSET_RETENTION_MS.contains(ms)).ok_or("expected a duration from 1s to 36500d")?)
}
