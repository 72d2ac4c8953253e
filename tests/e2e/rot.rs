//! Disks that lose or change what a broker promised: its records, a file in another one's place.

use caudal_harness::{Cluster, Fixture};
use caudal_tests::disk::{TOPIC, cut, home, lines};

#[test]
fn a_broker_alone_that_lost_its_records_goes_on_with_what_its_logs_hold() {
    let mut cluster = Fixture::new().topic(format!("{TOPIC} -p 3 -c retention.ms=-1")).cluster(1);
    let mut end = 0;
    for ruin in ["cut", "gone", "zeros"] {
        cluster.input(lines(end..end + 30)).ok(["produce", TOPIC]);
        end += 30;
        cluster.ok(["consume", TOPIC, "-e", "-g", "readers"]);
        let topics = cluster.json("topic list");
        cluster.brokers[0].kill().expect("it can be killed");
        let data = cluster.brokers[0].data().to_owned();
        for file in ["meta.a", "meta.b"].map(|name| data.join(name)) {
            match ruin {
                "cut" => cut(&file),
                "gone" => std::fs::remove_file(file).unwrap(),
                _ => std::fs::write(file, [0; 5000]).unwrap(),
            }
        }
        cluster.brokers[0].restart().expect("it starts again");
        cluster.wait_until_healthy();
        assert_eq!(cluster.json("topic list"), topics, "{ruin}");
        assert_eq!(sorted(&cluster.ok(["consume", TOPIC, "-e"])), lines(0..end), "{ruin}");
        assert_eq!(cluster.ok(["consume", TOPIC, "-e", "-g", "readers"]), "", "{ruin}: all is handled");
    }
    cluster.stop();
}

/// The names of the topics.
fn names(cluster: &Cluster) -> Vec<String> {
    let listed = cluster.json("topic list");
    listed["topics"]
        .as_array()
        .unwrap()
        .iter()
        .map(|topic| topic["name"].as_str().unwrap().to_owned())
        .collect()
}

/// No other broker knows the topics of one that is alone: what its logs hold is there all the same.
#[test]
fn a_broker_alone_whose_control_partition_is_damaged_keeps_every_record() {
    let mut cluster = Fixture::new().topic(format!("{TOPIC} -p 3")).cluster(1);
    let control = cluster.brokers[0].data().join("topics/00000000-0000-0000-0000-000000000001/0");
    let mut end = 0;
    for ruin in ["written over", "gone"] {
        let before = names(&cluster);
        let topic =
            before.iter().find(|name| *name == TOPIC || name.starts_with("recovered-")).expect("it is there");
        cluster.input(lines(end..end + 30)).ok(["produce", topic]);
        end += 30;
        cluster.ok(["consume", topic, "-e", "-g", "readers"]);
        cluster.brokers[0].kill().expect("it can be killed");
        match ruin {
            "gone" => std::fs::remove_dir_all(&control).unwrap(),
            // The command that made the topic is among the first ones.
            _ => {
                let segment = control.join("1/0000000001.log");
                let mut bytes = std::fs::read(&segment).unwrap();
                bytes[4096..4096 + 3000].fill(0xA5);
                std::fs::write(&segment, bytes).unwrap();
                std::fs::remove_file(segment.with_extension("idx")).unwrap_or_default();
            }
        }
        cluster.brokers[0].restart().expect("it starts again");
        cluster.wait_until_healthy();
        assert!(cluster.brokers[0].log().contains("the control partition's log is damaged"), "{ruin}");
        let after = names(&cluster);
        let [topic] = &after[..] else { panic!("{ruin}: {after:?}") };
        assert!(topic.starts_with("recovered-"), "{ruin}: {topic}");
        assert_eq!(sorted(&cluster.ok(["consume", topic, "-e"])), lines(0..end), "{ruin}");
        let again = cluster.ok(["consume", topic, "-e", "-g", "readers"]);
        assert_eq!(again, "", "{ruin}: the group has its offsets");
        let described = cluster.ok(["topic", "describe", topic, "--json"]).replace(char::is_whitespace, "");
        assert!(described.contains("\"key\":\"retention.ms\",\"value\":\"-1\""), "{described}");
        let health = cluster.ok("cluster health --json");
        assert!(health.contains("\"control-rebuilt\""), "{health}");
        // It makes topics as before.
        cluster.ok("topic create another");
        cluster.input(lines(0..3)).ok("produce another");
        cluster.ok("topic delete another --yes");
    }
    cluster.stop();
}

fn sorted(text: &str) -> String {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines.into_iter().map(|line| format!("{line}\n")).collect()
}

/// Somebody copies files back and mixes them up.
#[test]
fn segment_files_that_changed_places_cost_nothing() {
    let topic = format!("{TOPIC} -c segment.bytes=1048576 -c max.message.bytes=131072");
    let mut cluster = Fixture::new().topic(topic).cluster(1);
    // Long lines fill segments.
    let long = |number: u32| format!("{number:04} {}\n", "x".repeat(50_000));
    let all: String = (0..60).map(long).collect();
    cluster.input(&all).ok(["produce", TOPIC, "--compression", "none"]);
    cluster.brokers[0].kill().expect("it can be killed");
    let home = home(cluster.brokers[0].data(), "0007 xxx");
    let segment = |number: u32| home.join("1").join(format!("{number:010}.log"));
    std::fs::rename(segment(1), home.join("between")).unwrap();
    std::fs::rename(segment(2), segment(1)).unwrap();
    std::fs::rename(home.join("between"), segment(2)).unwrap();
    cluster.brokers[0].restart().expect("it starts again");
    cluster.wait_until_healthy();
    assert!(cluster.ok(["consume", TOPIC, "-e"]) == all, "byte for byte");
    cluster.stop();
}
