//! `serve --check`, the log of a first start, and what `cluster` prints for a single broker.

use std::io::Write;
use std::net::TcpStream;

use caudal_harness::{Broker, Cli, Fixture, wait};

#[test]
fn a_configuration_is_checked_without_a_start() {
    let folder = tempfile::tempdir().unwrap();
    let (file, data) = (folder.path().join("b.toml"), folder.path().join("data"));
    std::fs::write(&file, "[topic]\nretention.ms = \"7d\"\n[log]\nlevel = \"warn\"").unwrap();
    let (file, data) = (file.to_str().unwrap(), data.to_str().unwrap());
    let check = ["serve", "-c", file, "--data-dir", data, "--set", "shards=2", "--check"];
    let ran = Cli::offline().run((check, "--output json"));
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    let said = ran.json();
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
    assert!(settings.iter().any(|it| it["key"] == "memory_bytes" && it["from"] == "found"), "{}", ran.stdout);
    assert!(!std::path::Path::new(data).exists(), "nothing is made");

    let refused = Cli::offline().run("serve --set shards=many --check");
    assert_eq!((refused.code, refused.stdout.as_str()), (1, ""));
    assert!(refused.stderr.contains("shards=many"), "{}", refused.stderr);
}

#[test]
fn the_container_is_open_only_on_request() {
    let check =
        ["serve", "--check", "-c", concat!(env!("CARGO_MANIFEST_DIR"), "/../packages/container.toml")];
    for cli in [Cli::offline(), Cli::offline().env("CAUDAL_ALLOW_INSECURE", "false")] {
        let error = cli.fails(check, 1);
        assert!(
            error.contains("-e CAUDAL_CLUSTER_KEY") && error.contains("-e CAUDAL_ALLOW_INSECURE=true"),
            "{error}"
        );
    }

    Cli::offline().env("CAUDAL_ALLOW_INSECURE", "true").ok(check);
}

/// The complete lines of a broker's log.
fn log_lines(broker: &Broker) -> Vec<String> {
    broker.log().split_inclusive('\n').filter(|line| line.ends_with('\n')).map(str::to_owned).collect()
}

#[test]
fn a_first_start_and_a_first_topic_are_told_in_four_lines() {
    let broker = Fixture::new().broker();
    broker.ok("topic create greetings");
    // A combined message is logged at the end of a second. By then everything before it is logged too.
    let mut told = wait::until("the new topic is logged", || {
        let lines = log_lines(&broker);
        let last = lines.iter().position(|line| line.contains("greetings:")).ok_or(&lines)?;
        Ok(lines[..=last].to_vec())
    });
    let notices = told.iter().filter(|line| line.contains("unoptimised")).count();
    assert_eq!(notices, usize::from(cfg!(debug_assertions)), "{told:#?}");
    // Warnings about the machine: a low limit for open files, or little free disk space.
    told.retain(|line| !line.contains(" WARN "));
    assert_eq!(told.len(), 4, "{told:#?}");
    assert!(told[0].contains("starting with an empty data directory"), "{}", told[0]);
    assert!(told[0].contains(broker.data().to_str().unwrap()) && told[0].contains("version="), "{}", told[0]);
    assert!(told[1].contains("resources") && told[1].contains("memory_mib="), "{}", told[1]);
    assert!(told[2].contains("ready") && told[2].contains(broker.address()), "{}", told[2]);
}

#[test]
fn a_kafka_client_at_the_port_for_grpc_is_told_to_the_owner() {
    let broker = Fixture::new().broker();
    let mut client = TcpStream::connect(broker.address()).unwrap();
    // The first bytes of such a client: a request for the supported versions.
    client.write_all(b"\0\0\0\x0e\0\x12\0\0\0\0\0\x01\0\x04kcat").unwrap();
    let told = wait::until("the broker logs a warning", || {
        let lines = log_lines(&broker);
        Ok(lines
            .iter()
            .find(|line| line.contains(" WARN ") && line.contains("speaks"))
            .ok_or(&lines)?
            .clone())
    });
    assert!(
        told.contains("grpc.listen speaks the Kafka protocol") && told.contains("kafka.listen"),
        "{told}"
    );
}

#[test]
fn health_counts_as_info_does_and_knows_what_a_drained_broker_leads() {
    let broker = Fixture::new().topic("t -p 3").broker();
    assert_eq!(broker.json("cluster info")["partitions"], 3);
    assert_eq!(broker.ok("cluster health"), "healthy: 1 node, 3 partitions\n");
    broker.ok("cluster drain 1");
    let ran = broker.run("cluster health");
    assert!(ran.stdout.contains("it still leads "), "nobody else can: {}", ran.stdout);
}

#[test]
fn a_kafka_broker_setting_gets_a_hint() {
    let ran = Cli::offline().run("serve --set log.dirs=x --check");
    assert!(ran.code == 1 && ran.stderr.contains("data.dir"), "{ran:?}");
}
