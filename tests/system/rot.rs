//! Disks that lose a broker's meta log or its control partition.

use caudal_harness::port::Port;
use caudal_harness::{Cluster, Fixture, wait};
use caudal_tests::disk::{TOPIC, cut, lines};
use caudal_tests::http::{get, samples};

use crate::recover::stage;

/// A broker stops in order.
fn stop(cluster: &mut Cluster, at: usize) {
    assert!(cluster.brokers[at].stop().unwrap().success());
}

/// The one of three brokers that was away lacks the newest records. Of the two that have them one loses the record of what
/// it promised, and the other one is away: the two that are there are a majority by number, and must not go on.
#[test]
fn a_broker_that_lost_its_records_is_whole_again_and_nothing_is_missing() {
    let mut cluster = stage();
    stop(&mut cluster, 2);
    cluster.input(lines(30..40)).ok(["produce", TOPIC]);
    stop(&mut cluster, 1);
    stop(&mut cluster, 0);
    ["meta.a", "meta.b"].iter().for_each(|name| cut(&cluster.brokers[1].data().join(name)));
    let [first, second, third] = &mut cluster.brokers[..] else { panic!("there are three") };
    let http = Port::reserve().unwrap();
    let rejection = format!("{}: this broker is not the controller", third.ready("peer").unwrap());
    second.respawn().unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| third.restart_with(&[&format!("http.listen={}", http.address())]).unwrap());
        wait::until("the second broker has reached the third", || wait::contains(second.log(), &rejection));
        // It stands for the control partition, the topic and all of `__groups`. The second broker's vote would elect it.
        let metrics = wait::until("the third broker asks for votes", || {
            let (_, page) = wait::that(get(&http.address(), "/metrics"), |(status, _)| *status == 200)?;
            wait::that(samples(&page), |metrics| metrics["caudal_elections_begun_total"] >= 2.0 + 16.0)
        });
        assert_eq!(metrics["caudal_elections_won_total"], 0.0);
        first.restart().unwrap();
    });
    second.wait_until_ready().unwrap();
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..40));
    assert!(cluster.brokers[1].log().contains("will be replaced"), "{}", cluster.brokers[1].log());
    // It has all of it, and a vote: without another one the two go on.
    stop(&mut cluster, 0);
    cluster.input(lines(40..50)).ok(["produce", TOPIC]);
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..50));
    cluster.brokers[0].restart().expect("it starts again");
    cluster.wait_until_healthy();
    cluster.stop();
}

/// An empty replica under the old id would vote as if it had never acknowledged anything.
#[test]
fn a_replica_that_is_lost_with_the_meta_log_is_not_created_again_under_its_id() {
    let mut cluster = stage();
    stop(&mut cluster, 1);
    let data = cluster.brokers[1].data().to_owned();
    ["meta.a", "meta.b"].iter().for_each(|name| cut(&data.join(name)));
    std::fs::remove_dir_all(data.join("topics")).unwrap();
    cluster.brokers[1].restart().expect("it starts again");
    cluster.wait_until_healthy();
    let log = cluster.brokers[1].log();
    assert!(log.contains("lost its data, including all of this replica"), "{log}");
    stop(&mut cluster, 0);
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..30));
}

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
