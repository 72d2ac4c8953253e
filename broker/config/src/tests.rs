//! The keys, the file that is shipped, and what is refused by name.

use std::path::PathBuf;

use caudal_broker_state::TOPIC_KEYS;

use super::*;
use crate::limits::CONFIG_FILE_BYTES_MAX;

const FILE: &str = include_str!("../../../config/broker.toml");

fn parse(text: &str) -> Result<Config, String> {
    Config::parse(Some(text), &[]).map_err(|error| error.to_string())
}

pub(super) fn with(sets: &[&str]) -> Result<Config, String> {
    let sets: Vec<String> = sets.iter().map(|set| (*set).to_owned()).collect();
    Config::parse(None, &sets).map_err(|error| error.to_string())
}

#[test]
fn the_file_that_is_shipped_is_the_table_of_keys() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../config/broker.toml");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, reference()).unwrap();
    }
    let file = std::fs::read_to_string(path).unwrap();
    assert!(file == reference(), "config/broker.toml differs from the keys: run this test with UPDATE=1");
}

#[test]
fn the_file_that_is_shipped_equals_the_defaults() {
    assert_eq!(parse(FILE), Ok(Config::default()));
    assert_eq!(parse(""), Ok(Config::default()));
}

#[test]
fn the_file_that_is_shipped_has_every_key_with_its_documentation() {
    for key in keys::all() {
        assert!(key.doc.ends_with('.'), "{}", key.name);
        let name = key.name.split_once('.').map_or(key.name, |(_, name)| name);
        assert!(
            FILE.lines().any(|line| line
                .trim_start_matches("# ")
                .trim_start_matches("remote.")
                .trim_start_matches("registry.")
                .starts_with(&format!("{name} = "))),
            "{name}"
        );
    }
    let commented_in: String = FILE
        .lines()
        .map(|line| line.replace("# advertise", "advertise").replace("# rack", "rack") + "\n")
        .collect();
    let config = parse(&commented_in).unwrap();
    assert_eq!(config.grpc_advertise.as_deref(), Some("broker1.example.org:7171"));
    assert_eq!(config.node_rack.as_deref(), Some("rack-7"));
}

#[test]
fn the_manual_lists_every_broker_setting_with_its_default_and_no_others() {
    let page = include_str!("../../../docs/reference/settings.md");
    let section = page.split("\n## ").find(|section| section.starts_with("Broker settings")).unwrap();
    let mut documented = Vec::new();
    for row in section.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<&str> = row.split('|').collect();
        let default = cells[2].trim().trim_matches('`');
        documented.extend(cells[1].split('`').skip(1).step_by(2).map(|name| (name, default)));
    }
    for key in keys::all() {
        // The server applies this default, so the table of keys has it only as an example.
        let default = if key.name == "oidc.refresh" { key.example } else { key.default.unwrap_or_default() };
        assert!(documented.contains(&(key.name, default)), "settings.md lacks {} = {default:?}", key.name);
    }
    assert_eq!(documented.len(), keys::all().count(), "settings.md has an unknown or repeated setting");
}

#[test]
fn the_defaults_are_those_of_the_design() {
    let config = Config::default();
    assert_eq!(config.data_dir, PathBuf::from("./caudal-data"));
    assert_eq!(config.stall_timeout_ms, limits::STALLED_CONNECTION_MS);
    assert_eq!(config.grpc_listen, "127.0.0.1:7171".parse().unwrap());
    assert_eq!(config.peer_listen, "127.0.0.1:7172".parse().unwrap());
    assert_eq!(config.http_listen, "127.0.0.1:7173".parse().unwrap());
    assert_eq!((config.shards, config.allow_insecure), (0, false));
    assert_eq!((config.log_level, config.log_format), (LogLevel::Info, LogFormat::Text));
    assert_eq!(config.grpc_address("127.0.0.1:40000".parse().unwrap()), "127.0.0.1:40000");
}

#[test]
fn sections_dotted_keys_and_quoted_keys_mean_the_same() {
    let expected = Config { shards: 3, log_level: LogLevel::Warn, ..Config::default() };
    for text in [
        "shards = 3\n[log]\nlevel = \"warn\"",
        "shards = 3\nlog.level = \"warn\"",
        "shards = 3\n\"log.level\" = \"warn\"",
        "shards = 3\nlog = { level = \"warn\" }",
        "shards = 3\nlog.level = \"WARN\"",
    ] {
        assert_eq!(parse(text), Ok(expected.clone()), "{text}");
    }
}

/// A file that sets all keys.
const ALL_KEYS: &str = r#"
shards = 2
memory_bytes = "8GiB"
poll_us = 7
stall_timeout_ms = 5000
kinesis.listen = "127.0.0.1:5"
registry.listen = "127.0.0.1:6"
pubsub.push.allow = ["A.example.org.:443"]
[data]
dir = "/var/lib/caudal"
allow_empty = false
[grpc]
listen = "0.0.0.0:1"
advertise = "b1:1"
[peer]
listen = "[::1]:2"
advertise = "[2001:db8::1]:2"
[kafka]
listen = "127.0.0.1:4"
advertise = "b1:4"
auto_create_topics = false
follower_fetching = true
initial_rebalance_delay_ms = 3
consumer_session_timeout_ms = 3000
partitions = 3
[http]
listen = "localhost:3"
hosts = ["a.example.org", "b"]
[console]
mode = "read-only"
path = "/tools/caudal/"
[cluster]
seeds = []
demotion = false
move_bytes_per_second = 1048576
[compaction]
bytes_per_second = 2097152
[scrub]
bytes_per_second = 1048576
[node]
rack = "r"
name = "n"
[security]
allow_insecure = true
[log]
level = "trace"
format = "json"
[topic]
retention.ms = "5ms"
durability = "memory"
"min.cleanable.dirty.ratio" = 0.25
preallocate = true
"#;

#[test]
fn every_key_reaches_its_place() {
    let config = parse(ALL_KEYS).unwrap();
    let topic = BTreeMap::from(
        [
            ("retention.ms", "5"),
            ("durability", "memory"),
            ("min.cleanable.dirty.ratio", "0.25"),
            ("preallocate", "true"),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned())),
    );
    let expected = Config {
        data_dir: PathBuf::from("/var/lib/caudal"),
        data_allow_empty: false,
        grpc_listen: "0.0.0.0:1".parse().unwrap(),
        grpc_advertise: Some("b1:1".into()),
        peer_listen: "[::1]:2".parse().unwrap(),
        peer_advertise: Some("[2001:db8::1]:2".into()),
        kafka_listen: vec!["127.0.0.1:4".parse().unwrap()],
        kafka_by_default: false,
        kafka_advertise: vec!["b1:4".into()],
        kafka_auto_create_topics: false,
        kafka_follower_fetching: true,
        kafka_initial_rebalance_delay_ms: 3,
        kafka_consumer_session_timeout_ms: 3000,
        kafka_partitions: 3,
        kinesis_listen: Some("127.0.0.1:5".parse().unwrap()),
        registry_listen: Some("127.0.0.1:6".parse().unwrap()),
        registry_by_default: false,
        push_allow: vec![PushDestination { host: PushHost::Name("a.example.org".into()), port: Some(443) }],
        http_listen: "127.0.0.1:3".parse().unwrap(),
        http_hosts: vec!["a.example.org".into(), "b".into()],
        console: Console { mode: Some(ConsoleMode::ReadOnly), path: "/tools/caudal".into() },
        cluster_seeds: vec![],
        move_bytes_per_second: 1 << 20,
        demotion: false,
        budgets: Budgets::default(),
        registry: RegistrySettings::default(),
        remote: Remote {
            cache_bytes: 256 << 20,
            upload_interval: std::time::Duration::from_secs(300),
            checks_before_delete: true,
            ..Remote::default()
        },
        scrub_bytes_per_second: 1 << 20,
        compaction_bytes_per_second: 2 << 20,
        node_host: None,
        node_name: Some("n".into()),
        node_rack: Some("r".into()),
        shards: 2,
        memory_bytes: Some(8 << 30),
        poll_us: 7,
        stall_timeout_ms: 5000,
        allow_insecure: true,
        security: Security { require: true, ..Security::default() },
        oidc: None,
        webhooks: BTreeMap::new(),
        log_level: LogLevel::Trace,
        log_format: LogFormat::Json,
        topic: TopicDefaults::new(&topic).unwrap(),
    };
    assert_eq!(config, expected);
    assert_eq!(config.grpc_address("0.0.0.0:1".parse().unwrap()), "b1:1");
}

#[test]
fn a_set_wins_over_the_file_and_the_last_set_over_the_others() {
    let sets = ["shards=2", "shards = 4", "topic.retention.ms=9ms", "data.dir=/a=b"].map(str::to_owned);
    let config = Config::parse(Some("shards = 1\n[topic]\nretention.ms = 5000"), &sets).unwrap();
    assert_eq!((config.shards, config.data_dir), (4, PathBuf::from("/a=b")));
    assert_eq!(config.topic.values()["retention.ms"], "9");
}

#[test]
fn a_tiny_retention_without_a_unit_is_rejected() {
    let error = Config::parse(Some("[topic]\nretention.ms = 7"), &[]).unwrap_err().to_string();
    assert!(error.contains("topic.retention.ms") && error.contains("write 7d for days, or 7ms"), "{error}");
}

#[test]
fn an_unknown_key_is_named_with_the_nearest_known_one() {
    for (text, key, nearest) in [
        ("shard = 1", "shard", "shards"),
        ("[grpc]\nlisen = \"127.0.0.1:1\"", "grpc.lisen", "grpc.listen"),
        ("[grcp]\nlisten = \"127.0.0.1:1\"", "grcp.listen", "grpc.listen"),
        ("[gprc]", "gprc", "grpc.listen"),
        ("[topic]\nretention.ms = { a = 1 }", "topic.retention.ms.a", "topic.retention.ms"),
        ("[log]\nlevels = {}", "log.levels", "log.level"),
        ("retention.ms = 5", "retention.ms", "topic.retention.ms"),
        ("[topic]\nretention.m = 5", "topic.retention.m", "topic.retention.ms"),
        ("[topic]\ncleanup.polcy = \"delete\"", "topic.cleanup.polcy", "topic.cleanup.policy"),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(&format!("{key:?}")), "{text}: {error}");
        assert!(error.contains(&format!("did you mean {nearest:?}?")), "{text}: {error}");
    }
    assert!(with(&["grpc.lissten=x"]).unwrap_err().contains("did you mean \"grpc.listen\"?"));
}

#[test]
fn a_value_of_another_type_is_named_with_its_key_and_what_does() {
    for (text, parts) in [
        ("shards = \"4\"", ["shards=", "without quotes"]),
        ("shards = 1.5", ["shards=1.5", "an integer"]),
        ("shards = -1", ["shards=-1", "from 0 to 1024"]),
        ("[grpc]\nlisten = 7171", ["grpc.listen=7171", "in quotes"]),
        ("[security]\nallow_insecure = \"yes\"", ["security.allow_insecure=", "true or false"]),
        ("[cluster]\nseeds = \"a:1\"", ["cluster.seeds=", "in brackets"]),
        ("[cluster]\nseeds = [1]", ["cluster.seeds=", "in brackets"]),
        ("[data]\ndir = { a = 1 }", ["data.dir=", "in quotes"]),
        ("shards = {}", ["shards=", "an integer"]),
        ("[topic]\nretention.ms = {}", ["topic.retention.ms=", "a number"]),
        ("[topic]\nretention.ms = [1]", ["topic.retention.ms=", "a number"]),
        ("[topic]\nretention.ms = 1979-05-27", ["topic.retention.ms=1979-05-27", "a number"]),
    ] {
        let error = parse(text).unwrap_err();
        assert!(parts.iter().all(|part| error.contains(part)), "{text}: {error}");
    }
}

#[test]
fn a_setting_with_a_unit_in_its_name_also_takes_a_duration() {
    let config =
        with(&["stall_timeout_ms=45s", "poll_us=1ms", "kafka.initial_rebalance_delay_ms=3s"]).unwrap();
    assert_eq!(config.stall_timeout_ms, 45_000);
    assert_eq!(config.poll_us, 1000);
    assert_eq!(config.kafka_initial_rebalance_delay_ms, 3000);
    assert_eq!(parse("stall_timeout_ms = \"1m\"").unwrap().stall_timeout_ms, 60_000);
    for set in ["stall_timeout_ms=2h", "stall_timeout_ms=1.5s", "kafka.initial_rebalance_delay_ms=500us"] {
        assert!(with(&[set]).unwrap_err().contains("milliseconds, or a duration such as 30s"), "{set}");
    }
}

#[test]
fn a_value_that_cannot_be_is_named_with_its_key_and_what_does() {
    for (set, why) in [
        ("shards=four", "an integer"),
        ("shards=1025", "to 1024"),
        ("poll_us=10001", "from 0 to 10000"),
        ("stall_timeout_ms=999", "from 1000 to 3600000"),
        ("stall_timeout_ms=3600001", "from 1000 to 3600000"),
        ("cluster.move_bytes_per_second=1048575", "at least 1048576"),
        ("cluster.move_bytes_per_second=0", "at least 1048576"),
        ("max_group_bytes=129MiB", "from 1MiB to 128MiB"),
        ("max_annotation_bytes=0", "from 1MiB to 32MiB"),
        ("offset_retention=0s", "from 1s to 36500d"),
        ("scrub.bytes_per_second=0", "at least 1048576"),
        ("data.dir=", "empty"),
        ("grpc.listen=7171", "IP:PORT"),
        ("grpc.listen=example.org:7171", "IP:PORT"),
        ("grpc.listen=127.0.0.1:70000", "IP:PORT"),
        ("grpc.advertise=broker1", "HOST:PORT"),
        ("grpc.advertise=broker1:0", "HOST:PORT"),
        ("grpc.advertise=:7171", "HOST:PORT"),
        ("grpc.advertise=0.0.0.0:7171", "HOST:PORT"),
        ("grpc.advertise=http://broker1:7171", "HOST:PORT"),
        ("peer.advertise=[::]:7171", "HOST:PORT"),
        ("cluster.seeds=a:1,b:", "HOST:PORT"),
        ("node.rack=a\u{7}b", "control"),
        ("security.allow_insecure=1", "true, false"),
        ("log.level=loud", "error, warn, info, debug, trace"),
        ("log.format=xml", "text, json"),
        ("topic.retention.ms=7moons", "an integer"),
        ("topic.unclean.leader.election.enable=true", "never elected"),
        ("topic.durability=none", "synced, memory"),
    ] {
        let error = with(&[set]).unwrap_err();
        assert!(error.starts_with(&format!("{set}: ")) && error.contains(why), "{set}: {error}");
    }
}

#[test]
fn topic_values_that_do_not_fit_each_other_are_refused_and_together_they_may_fit() {
    let lags =
        ["topic.cleanup.policy=compact", "topic.min.compaction.lag.ms=9", "topic.max.compaction.lag.ms=8"];
    let error = with(&lags).unwrap_err();
    assert!(error.starts_with("section [topic]: ") && error.contains("max.compaction.lag.ms=8"), "{error}");
    assert!(with(&lags[..2]).is_ok() && with(&["topic.segment.bytes=1048576"]).is_ok());
}

#[test]
fn what_the_network_reaches_is_refused_unless_it_is_meant() {
    for address in
        ["0.0.0.0:7171", "[::]:7171", "192.168.0.1:7171", "[::ffff:10.0.0.1]:7171", "[fe80::1]:7171"]
    {
        for key in ["grpc.listen", "peer.listen", "http.listen", "kinesis.listen", "registry.listen"] {
            let error = with(&[&format!("{key}={address}"), "grpc.advertise=b:1"]).unwrap_err();
            assert!(error.contains(key) && error.contains("security.allow_insecure=true"), "{error}");
            let told = ["grpc.advertise=b:1", "peer.advertise=b:2", "security.allow_insecure=true"];
            let listen = format!("{key}={address}");
            assert!(with(&[&[listen.as_str()][..], &told].concat()).is_ok());
        }
    }
    for address in ["127.0.0.1:0", "127.9.9.9:1", "[::1]:1", "localhost:1", "[::ffff:127.0.0.1]:1"] {
        assert!(with(&[&format!("grpc.listen={address}")]).is_ok(), "{address}");
    }
}

#[test]
fn kafka_clients_connect_where_it_is_said_and_are_told_an_address_that_they_can_use() {
    let (default, usual) = (Config::default(), "127.0.0.1:9092".parse().unwrap());
    assert_eq!((default.kafka_listen, default.kafka_by_default), (vec![usual], true));
    let same = with(&["kafka.listen=127.0.0.1:9092"]).unwrap();
    assert!(!same.kafka_by_default, "whoever says it wants it");
    assert_eq!(with(&["kafka.listen="]).unwrap().kafka_listen, []);
    let error = with(&["kafka.listen=10.0.0.1:9092"]).unwrap_err();
    assert!(error.contains("kafka.listen") && error.contains("security.allow_insecure=true"), "{error}");
    let error = with(&["kafka.listen=0.0.0.0:9092", "security.allow_insecure=true"]).unwrap_err();
    assert!(error.contains("kafka.advertise"), "{error}");
    let two = "kafka.listen=127.0.0.1:9092, 127.0.0.1:9093";
    assert_eq!(with(&[two, "kafka.advertise=a:1,b:2"]).unwrap().kafka_advertise, ["a:1", "b:2"]);
    let error = with(&[two, "kafka.advertise=a:1"]).unwrap_err();
    assert!(error.contains("each of the 2"), "{error}");
}

#[test]
fn clients_are_not_told_an_address_that_nobody_can_connect_to() {
    let error = with(&["grpc.listen=0.0.0.0:7171", "security.allow_insecure=true"]).unwrap_err();
    assert!(error.contains("grpc.advertise"), "{error}");
}

#[test]
fn other_brokers_are_not_told_an_address_that_nobody_can_connect_to() {
    let error = with(&["peer.listen=0.0.0.0:7172", "security.allow_insecure=true"]).unwrap_err();
    assert!(error.contains("peer.advertise"), "{error}");
}

#[test]
fn three_brokers_on_one_machine_have_files_of_their_own() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../config/cluster");
    let configs: Vec<Config> = ["1", "2", "3"]
        .iter()
        .map(|n| Config::load(Some(&folder.join(format!("{n}.toml"))), &[]).unwrap())
        .collect();
    for config in &configs {
        assert_eq!(config.cluster_seeds, configs[0].cluster_seeds);
        assert!(config.cluster_seeds.contains(&config.peer_listen.to_string()));
        let same = configs.iter().filter(|other| {
            other.data_dir == config.data_dir
                || other.grpc_listen == config.grpc_listen
                || other.http_listen == config.http_listen
                || other.kafka_listen == config.kafka_listen
                || other.registry_listen == config.registry_listen
        });
        assert_eq!(same.count(), 1, "each has ports and a folder of its own");
        assert_ne!(config.kafka_listen, Config::default().kafka_listen, "they start beside Kafka");
    }
}

#[test]
fn a_seed_is_named_once() {
    let error = with(&["cluster.seeds=a:1,b:2,a:1"]).unwrap_err();
    assert!(error.contains("cluster.seeds lists a:1 twice"), "{error}");
}

#[test]
fn a_mistaken_security_setting_stops_the_start() {
    let (key, exposed) = ("security.key=k", "http.listen=0.0.0.0:1");
    assert!(with(&[key, exposed]).is_ok());
    for (sets, says) in [
        (&["security.requier=true"][..], "did you mean \"security.require\""),
        (&["security.require=true"], "needs a cluster key"),
        (&["tls.certificate=c", "tls.key=k"], "needs a cluster key"),
        (&["tls.client_authority=c"], "needs a cluster key"),
        (&[key, "tls.key=k"], "tls.certificate is not"),
        (&[key, "oidc.keys=k", "oidc.issuer=i"], "oidc.audience is not"),
        (&[key, "oidc.issuer=i", "oidc.audience=a"], "oidc.keys_url or oidc.keys is not"),
        (&[key, "oidc.keys=k", "oidc.issuer=i", "oidc.audience=a", "oidc.ca_file=c"], "oidc.keys_url is not"),
        (&[key, "oidc.refresh=10ms"], "from 1s to 1d"),
        (&[key, exposed, "security.require=false"], "admits unauthenticated clients"),
        (&["security.key="], "must not be empty"),
        (&["security.key=caudal-key-1:planted"], "give the path of that file"),
        (&["node.host=a:1"], "without a port"),
    ] {
        let error = with(sets).unwrap_err();
        assert!(error.contains(says) && !error.contains("planted"), "{sets:?}: {error}");
    }
}

#[test]
fn a_copy_of_the_shipped_file_follows_node_host() {
    let config = Config::parse(Some(FILE), &["node.host=127.0.0.7".to_owned()]).unwrap();
    assert_eq!(Ok(config), with(&["node.host=127.0.0.7"]));
}

#[test]
fn what_is_no_configuration_says_where() {
    let error = parse("shards = 1\n[grpc\n").unwrap_err();
    assert!(error.starts_with("invalid TOML at line 2 of the configuration: "), "{error}");
    assert!(!error.contains('\n'));
    assert!(parse("shards = 1\nshards = 2").unwrap_err().contains("line 2"));
    assert!(parse(&"[".repeat(100_000)).is_err());
    assert!(parse(&"a={".repeat(100_000)).is_err());
    assert!(parse(&format!("{}a = 1", "a.".repeat(100_000))).is_err());
    assert!(parse("\"log.level\" = \"info\"\n[log]\nlevel = \"warn\"").unwrap_err().contains("given twice"));
    assert!(with(&["shards"]).unwrap_err().contains("write key=value"));
}

#[test]
fn a_file_is_read_and_one_that_cannot_be_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("b.toml");
    std::fs::write(&path, "shards = 5").unwrap();
    assert_eq!(Config::load(Some(&path), &[]).unwrap().shards, 5);
    assert_eq!(Config::load(None, &[]).unwrap(), Config::default());
    let missing = folder.path().join("missing.toml");
    let error = Config::load(Some(&missing), &[]).unwrap_err().to_string();
    assert!(error.contains("missing.toml"), "{error}");
    std::fs::write(&path, "#".repeat(CONFIG_FILE_BYTES_MAX as usize + 1)).unwrap();
    for endless in [path.as_path(), Path::new("/dev/zero")] {
        let error = Config::load(Some(endless), &[]).unwrap_err().to_string();
        assert!(error.contains("larger than the limit of 1048576 bytes"), "{error}");
    }
}

#[test]
fn a_file_is_read_as_it_was_saved_or_its_encoding_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("b.toml");
    let in_utf16 =
        "\u{feff}shards = 5\r\n[log]\r\nlevel = \"warn\"\r\n".encode_utf16().flat_map(u16::to_le_bytes);
    std::fs::write(&path, in_utf16.collect::<Vec<u8>>()).unwrap();
    let config = Config::load(Some(&path), &[]).unwrap();
    assert_eq!((config.shards, config.log_level), (5, LogLevel::Warn));
    std::fs::write(&path, b"shards = 5\n[node]\nrack = \"r\xedo\"\n").unwrap();
    let error = Config::load(Some(&path), &[]).unwrap_err().to_string();
    assert!(
        error.contains("b.toml") && error.contains("line 3") && error.contains("save it as UTF-8"),
        "{error}"
    );
}

#[test]
fn no_topic_key_hides_behind_another_in_a_file() {
    // In TOML `a = 1` and `a.b = 2` exclude each other.
    for key in TOPIC_KEYS {
        let longer = format!("{}.", key.name);
        assert!(TOPIC_KEYS.iter().all(|other| !other.name.starts_with(&longer)), "{}", key.name);
    }
}
