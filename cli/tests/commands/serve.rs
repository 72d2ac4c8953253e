//! `serve --check`, the log of a first start, and what `cluster` prints for a single broker.

use std::io::Write;
use std::net::TcpStream;

use crate::broker::{Broker, caudal, run};

#[test]
fn a_configuration_is_checked_without_a_start() {
    let folder = tempfile::tempdir().unwrap();
    let (file, data) = (folder.path().join("b.toml"), folder.path().join("data"));
    std::fs::write(&file, "[topic]\nretention.ms = \"7d\"\n[log]\nlevel = \"warn\"").unwrap();
    let (file, data) = (file.to_str().unwrap(), data.to_str().unwrap());
    let check = ["serve", "-c", file, "--data-dir", data, "--set", "shards=2", "--check"];
    let ran = run(caudal(&[&check[..], &["--output", "json"]].concat()), b"");
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    let said: serde_json::Value = serde_json::from_str(&ran.stdout).unwrap();
    let settings = said["settings"].as_array().unwrap();
    for (key, value, from) in [
        ("topic.retention.ms", "604800000", file),
        ("log.level", "warn", file),
        ("shards", "2", "--set"),
        ("data.dir", data, "--data-dir"),
        ("grpc.listen", "127.0.0.1:7171", "default"),
        ("kafka.listen", "127.0.0.1:9092", "default"),
    ] {
        let wanted = serde_json::json!({"key": key, "value": value, "from": from});
        assert!(settings.contains(&wanted), "{wanted} is not in {}", ran.stdout);
    }
    assert!(!std::path::Path::new(data).exists(), "nothing is made");

    let refused = run(caudal(&["serve", "--set", "shards=many", "--check"]), b"");
    assert_eq!((refused.code, refused.stdout.as_str()), (1, ""));
    assert!(refused.stderr.contains("shards=many"), "{}", refused.stderr);
}

#[test]
fn a_first_start_and_a_first_topic_are_told_in_three_lines() {
    let folder = tempfile::tempdir().unwrap();
    let (broker, log) = Broker::heard(folder.path());
    broker.ok(&["topic", "create", "greetings"], b"");
    // A combined message is logged at the end of a second. By then everything before it is logged too.
    let mut told = Vec::new();
    while told.last().is_none_or(|line: &String| !line.contains("greetings:")) {
        told.push(log.next().expect("a line of the new topic"));
    }
    let notices = told.iter().filter(|line| line.contains("unoptimised")).count();
    assert_eq!(notices, usize::from(cfg!(debug_assertions)), "{told:#?}");
    // Warnings about the machine: a low limit for open files, or little free disk space.
    told.retain(|line| !line.contains(" WARN "));
    assert_eq!(told.len(), 3, "{told:#?}");
    assert!(told[0].contains("starting with an empty data directory"), "{}", told[0]);
    assert!(told[0].contains(folder.path().to_str().unwrap()) && told[0].contains("version="), "{}", told[0]);
    assert!(told[1].contains("ready") && told[1].contains(broker.address()), "{}", told[1]);
}

#[test]
fn a_kafka_client_at_the_port_for_grpc_is_told_to_the_owner() {
    let folder = tempfile::tempdir().unwrap();
    let (broker, log) = Broker::heard(folder.path());
    let mut client = TcpStream::connect(broker.address()).unwrap();
    // The first bytes of such a client: a request for the supported versions.
    client.write_all(b"\0\0\0\x0e\0\x12\0\0\0\0\0\x01\0\x04kcat").unwrap();
    let told =
        std::iter::from_fn(|| log.next()).find(|line| line.contains(" WARN ") && line.contains("speaks"));
    let told = told.expect("a line");
    assert!(
        told.contains("grpc.listen speaks the Kafka protocol") && told.contains("kafka.listen"),
        "{told}"
    );
}

#[test]
fn health_counts_as_info_does_and_knows_what_a_drained_broker_leads() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t", "-p", "3"], b"");
    assert_eq!(broker.json(&["cluster", "info"])["partitions"], 3);
    assert_eq!(broker.ok(&["cluster", "health"], b""), "healthy: 1 node, 3 partitions\n");
    broker.ok(&["cluster", "drain", "1"], b"");
    let ran = broker.run(&["cluster", "health"], b"");
    assert!(ran.stdout.contains("it still leads "), "nobody else can: {}", ran.stdout);
}

#[test]
fn the_version_the_log_and_the_metrics_name_the_same_build() {
    let printed = run(caudal(&["--version"]), b"").stdout;
    let version = env!("CARGO_PKG_VERSION");
    let build =
        printed.strip_prefix(&format!("caudal {version} (build ")).and_then(|rest| rest.strip_suffix(")\n"));
    let build = build.unwrap_or_else(|| panic!("{printed}"));
    let (time, source) = build.split_once('.').unwrap();
    assert!(time.len() == 14 && (source.contains(".g") || source == "nogit"), "{build}");

    let directory = tempfile::tempdir().unwrap();
    let (broker, log) = Broker::heard(directory.path());
    let starting = std::iter::from_fn(|| log.next()).find(|line| line.contains("starting")).unwrap();
    assert!(starting.contains(build), "{starting}");
    let address = broker.ready.split_whitespace().find_map(|word| word.strip_prefix("http=")).unwrap();
    let mut http = TcpStream::connect(address).unwrap();
    http.write_all(b"GET /metrics HTTP/1.1\r\nHost: caudal\r\nConnection: close\r\n\r\n").unwrap();
    let page = std::io::read_to_string(http).unwrap();
    assert!(
        page.contains(&format!("caudal_build_info{{version=\"{version}\",build=\"{build}\"}} 1")),
        "{page}"
    );
}

#[test]
fn a_kafka_broker_setting_gets_a_hint() {
    let ran = run(caudal(&["serve", "--set", "log.dirs=x", "--check"]), b"");
    assert!(ran.code == 1 && ran.stderr.contains("data.dir"), "{ran:?}");
}
