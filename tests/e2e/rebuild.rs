//! Disaster recovery: `caudal cluster rebuild`, and `caudal cluster recover --all`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use caudal_broker::ids::{PartitionId, TopicId};
use caudal_broker::log::paths;
use caudal_harness::broker_bin::{Broker, binary, caudal, caudal_with};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::cluster_key::KeyFile;
use caudal_harness::wait::polls;
use serde_json::{Value, json};

use crate::recover::{TOPIC, done, healthy, lines, run, stage};

const CONTROL: Option<TopicId> = Some(TopicId::CONTROL);
const RECOVER_ALL: [&str; 5] = ["cluster", "recover", "--all", "--accept-loss", "--yes"];

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn offline(arguments: &[&str]) -> Output {
    caudal_with(&[], &[&["cluster", "rebuild"], arguments].concat(), b"").unwrap()
}

fn stdout(output: Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn assert_rejected(output: &Output, cause: &str) {
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && error.contains(cause), "{cause}: {error}");
}

fn inspect(broker: &Broker) -> PathBuf {
    let report = broker.data().with_extension("report");
    let _ = fs::remove_file(&report);
    stdout(offline(&["inspect", text(broker.data()), "--out", text(&report)]));
    report
}

/// Inspects the survivors, and returns the plan file and its summary.
fn plan(survivors: &[Broker]) -> (PathBuf, Value) {
    let reports: Vec<PathBuf> = survivors.iter().map(inspect).collect();
    let file = survivors[0].data().with_extension("plan");
    let mut arguments = vec!["plan", "--json", "--out", text(&file)];
    arguments.extend(reports.iter().map(|report| text(report)));
    let summary = serde_json::from_str(&stdout(offline(&arguments))).unwrap();
    (file, summary)
}

fn apply(broker: &Broker, plan: &Path) -> Output {
    offline(&["apply", text(broker.data()), "--plan", text(plan), "--yes", "--json"])
}

fn move_first_partition(cluster: &Cluster, topic: &str, to: &str) {
    assert!(polls().any(|()| {
        // This is rejected if the partition is already there, or on its way.
        run(cluster, &["cluster", "move", &format!("{topic}:0"), "--to", to, "--yes"], "");
        let listed = run(cluster, &["cluster", "partitions", topic, "--json"], "").1;
        let first = &serde_json::from_str::<Value>(&listed).unwrap_or_default()["partitions"][0];
        let nodes = first["replicas"].as_array().into_iter().flatten().map(|it| it["node_id"].to_string());
        first["moving_to"] == json!([]) && nodes.collect::<Vec<_>>().join(",") == to
    }));
}

fn kill_all(cluster: &mut Cluster) {
    for broker in &mut cluster.brokers {
        broker.kill().unwrap();
    }
}

/// A broker is ready only when the control partition has a quorum.
pub(crate) fn restart_all(brokers: &mut [Broker]) {
    std::thread::scope(|scope| {
        for broker in brokers {
            scope.spawn(|| broker.restart().unwrap());
        }
    });
}

/// Recovers partitions until all have a leader. `command` runs a command line against it.
pub(crate) fn recover_all(command: impl Fn(&[&str]) -> Output) {
    let mut last = None;
    for () in polls() {
        let recovered = command(&RECOVER_ALL);
        let partitions = command(&["cluster", "partitions", "--internal", "--json"]);
        let listed: Value = serde_json::from_slice(&partitions.stdout).unwrap_or_default();
        let is_led = |partition: &Value| !partition["leader_node"].is_null();
        if recovered.status.success()
            && listed["partitions"].as_array().is_some_and(|all| all.iter().all(is_led))
        {
            return;
        }
        last = Some((recovered, partitions));
    }
    panic!("{last:?}");
}

fn contains(path: &Path, wanted: &[u8]) -> bool {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| contains(&entry.path(), wanted)),
        Err(_) => fs::read(path).is_ok_and(|bytes| {
            bytes.split(|byte| *byte == wanted[0]).any(|rest| rest.starts_with(&wanted[1..]))
        }),
    }
}

/// Waits until every broker has stored a text, in one topic or in any. Replicas that are in sync may still lack the latest entries.
pub(crate) fn wait_until_stored(brokers: &[Broker], topic: Option<TopicId>, wanted: &str) {
    for broker in brokers {
        let topics =
            topic.map_or(paths::topics_dir(broker.data()), |topic| paths::topic_dir(broker.data(), topic));
        assert!(polls().any(|()| contains(&topics, wanted.as_bytes())), "{wanted}");
    }
}

#[test]
fn one_survivor_keeps_records_offsets_settings_and_users_and_old_brokers_stay_out() {
    let directory = tempfile::tempdir().unwrap();
    let key = KeyFile::create(directory.path()).unwrap();
    let mut cluster = Cluster::start_with(directory.path(), 3, &[&key.setting()]).unwrap();
    let address = cluster.brokers[0].address().to_owned();
    let command = |arguments: &[&str], input: &str| {
        key.caudal(&address, &[arguments, &["--timeout", "100s"]].concat(), input.as_bytes()).unwrap()
    };
    let operator = |arguments: &[&str]| stdout(command(arguments, ""));
    operator(&["topic", "create", TOPIC, "-r", "3", "-c", "retention.ms=987654321"]);
    stdout(command(&["produce", TOPIC], &lines(0..30)));
    operator(&["group", "seek", "accounting", "--topic", TOPIC, "--to", "20", "--execute"]);
    operator(&["user", "create", "alice"]);
    operator(&["access", "allow", "alice", "consume", "zone-last"]);
    let access = || (operator(&["user", "list", "--json"]), operator(&["access", "list", "--json"]));
    for (topic, stored) in
        [(None, "value-0029"), (Some(TopicId::GROUPS), "accounting"), (CONTROL, "zone-last")]
    {
        wait_until_stored(&cluster.brokers[..1], topic, stored);
    }
    assert!(polls().any(|()| access().1.contains("zone-last")));
    let before = access();
    kill_all(&mut cluster);

    let (file, summary) = plan(&cluster.brokers[..1]);
    let node: i32 = cluster.brokers[0].ready("node").unwrap().parse().unwrap();
    let expected = json!({"topic": TOPIC, "partition": 0, "node_id": node, "lost_from": 30});
    assert!(summary["without_quorum"].as_array().unwrap().contains(&expected), "{summary}");
    assert_eq!(summary["lost"].as_array().unwrap().len(), 2);
    assert_rejected(&apply(&cluster.brokers[1], &file), "as lost");
    stdout(apply(&cluster.brokers[0], &file));
    cluster.brokers[0].restart().unwrap();
    assert_eq!(cluster.brokers[0].ready("cluster"), summary["cluster_id"].as_str());
    assert_ne!(summary["cluster_id"], summary["old_cluster_id"]);
    recover_all(|arguments| command(arguments, ""));

    assert_eq!(access(), before);
    assert!(operator(&["topic", "describe", TOPIC, "--json"]).contains("987654321"));
    assert_eq!(operator(&["consume", TOPIC, "-e", "-g", "accounting"]), lines(20..30));
    assert_eq!(stdout(command(&["produce", TOPIC, "--print", r"%o\n"], &lines(30..31))), "1000030\n");

    // Without seeds, nothing keeps the old brokers from starting. They are a majority of the old cluster.
    let old: Vec<Broker> = std::thread::scope(|scope| {
        let peers = cluster.brokers[1..].iter().map(|old| (old, old.ready("peer").unwrap()));
        let starting = peers.map(|(old, peer)| {
            let settings = [key.setting(), format!("peer.listen={peer}")];
            scope.spawn(move || Broker::start(old.data(), &[&settings[0], &settings[1]]).unwrap())
        });
        starting.collect::<Vec<_>>().into_iter().map(|started| started.join().unwrap()).collect()
    });
    assert!(
        polls().any(|()| key
            .caudal(old[0].address(), &["produce", TOPIC], b"old\n")
            .unwrap()
            .status
            .success())
    );
    assert!(
        polls().any(|()| command(&["cluster", "health"], "").status.success()),
        "the lost brokers are removed"
    );
    assert_eq!(operator(&["consume", TOPIC, "-e"]), lines(0..31));
    drop(old);
    // With the survivor among its seeds, an old broker exits. It does not wait long for a seed's response.
    assert!(polls().any(|()| {
        let started = cluster.brokers[1].restart();
        cluster.brokers[1].kill().unwrap();
        started.is_err_and(|error| error.to_string().contains("clusters cannot be merged"))
    }));
}

#[test]
fn several_survivors_form_a_cluster_that_new_brokers_can_join() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = stage(directory.path());
    cluster.join(directory.path(), 2).unwrap();
    let node = |at: usize| cluster.brokers[at].ready("node").unwrap();
    done(&cluster, &["topic", "create", "spared", "-r", "3"], "");
    move_first_partition(&cluster, "spared", &[node(0), node(3), node(4)].join(","));
    done(&cluster, &["produce", "spared"], &lines(100..130));
    done(&cluster, &["topic", "create", "zone-last", "-r", "1"], "");
    wait_until_stored(&cluster.brokers[2..], CONTROL, "zone-last");
    wait_until_stored(&cluster.brokers[2..3], None, "value-0029");
    kill_all(&mut cluster);
    let lost: Vec<Broker> = cluster.brokers.drain(..2).collect();

    let (file, summary) = plan(&cluster.brokers);
    let without_quorum = summary["without_quorum"].to_string();
    assert!(without_quorum.contains(TOPIC) && !without_quorum.contains("spared"), "{summary}");
    for broker in &cluster.brokers {
        stdout(apply(broker, &file));
    }
    restart_all(&mut cluster.brokers);
    let addresses = cluster.addresses();
    recover_all(|arguments| caudal(&addresses, arguments, b"").unwrap());
    let seeds = format!("cluster.seeds={}", cluster.brokers[0].ready("peer").unwrap());
    fs::remove_dir_all(lost[0].data()).unwrap();
    cluster.brokers.push(Broker::start(lost[0].data(), &[&seeds]).unwrap());
    healthy(&cluster);

    cluster.brokers[0].kill().unwrap();
    cluster.brokers[0].restart().unwrap();
    healthy(&cluster);
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..30));
    assert_eq!(done(&cluster, &["produce", "spared", "--print", r"%o\n"], &lines(130..131)), "30\n");
    assert_eq!(done(&cluster, &["consume", "spared", "-e"], ""), lines(100..131));
}

#[test]
fn the_records_of_a_topic_that_the_surviving_metadata_predates_are_kept() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = stage(directory.path());
    let mut behind = cluster.brokers.remove(2);
    behind.kill().unwrap();
    let is_down = |node: &Value| node["state"] == "down";
    for broker in &cluster.brokers {
        assert!(polls().any(|()| {
            let nodes = stdout(caudal(broker.address(), &["cluster", "nodes", "--json"], b"").unwrap());
            serde_json::from_str::<Value>(&nodes).unwrap()["nodes"].as_array().unwrap().iter().any(is_down)
        }));
    }
    assert!(
        polls()
            .any(|()| run(&cluster, &["topic", "create", "late", "-r", "1", "--if-not-exists"], "").0 == 0)
    );
    move_first_partition(&cluster, "late", cluster.brokers[0].ready("node").unwrap());
    done(&cluster, &["produce", "late"], &lines(100..130));
    kill_all(&mut cluster);
    cluster.brokers.truncate(1);
    fs::remove_dir_all(paths::partition_home(cluster.brokers[0].data(), PartitionId::CONTROL)).unwrap();
    cluster.brokers.push(behind);

    let (file, summary) = plan(&cluster.brokers);
    let unnamed = summary["unnamed_topics"][0].as_str().unwrap();
    for broker in &cluster.brokers {
        stdout(apply(broker, &file));
    }
    restart_all(&mut cluster.brokers);
    let seeds = format!("cluster.seeds={}", cluster.brokers[0].ready("peer").unwrap());
    cluster.brokers.push(Broker::start(&directory.path().join("new"), &[&seeds]).unwrap());
    healthy(&cluster);
    assert_eq!(done(&cluster, &["consume", unnamed, "-e"], ""), lines(100..130));
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..30));
}

#[test]
fn an_interrupted_apply_can_be_repeated_and_the_broker_does_not_start_in_between() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = stage(directory.path());
    wait_until_stored(&cluster.brokers[..1], None, "value-0029");
    kill_all(&mut cluster);
    cluster.brokers.truncate(1);
    let (file, _) = plan(&cluster.brokers);
    let survivor = &mut cluster.brokers[0];
    let data = survivor.data().to_owned();

    // Each of these files is written under another name first, which a directory prevents.
    for blocked in
        [paths::identity_copy_path(&data), paths::identity_path(&data)].map(|it| paths::unfinished(&it))
    {
        fs::create_dir(&blocked).unwrap();
        let control = paths::partition_home(&data, PartitionId::CONTROL);
        let count = || fs::read_dir(&control).unwrap().count();
        let (before, arguments) =
            (count(), ["cluster", "rebuild", "apply", text(&data), "--yes", "--plan", text(&file)]);
        let mut killed = Command::new(binary()).args(arguments).stderr(Stdio::null()).spawn().unwrap();
        while count() == before && killed.try_wait().unwrap().is_none() {
            std::thread::yield_now();
        }
        killed.kill().unwrap();
        killed.wait().unwrap();

        assert_rejected(&apply(survivor, &file), "identity");
        fs::remove_dir(&blocked).unwrap();
        let error = survivor.restart().unwrap_err().to_string();
        assert!(error.lines().last().unwrap().contains("was interrupted"), "{error}");
    }
    for changed in [true, false] {
        assert_eq!(
            serde_json::from_str::<Value>(&stdout(apply(survivor, &file))).unwrap()["changed"],
            changed
        );
    }
    survivor.restart().unwrap();
    let address = cluster.addresses();
    recover_all(|arguments| caudal(&address, arguments, b"").unwrap());
    done(&cluster, &["topic", "create", "later"], "");

    kill_all(&mut cluster);
    stdout(apply(&cluster.brokers[0], &file));
    cluster.brokers[0].restart().unwrap();
    assert!(
        polls().any(|()| run(&cluster, &["topic", "describe", "later"], "").0 == 0),
        "the plan was applied twice"
    );
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..30));
}

#[test]
fn recovering_all_partitions_requires_naming_the_brokers_that_are_down() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(directory.path(), 3).unwrap();
    done(&cluster, &["topic", "create", TOPIC, "-p", "3", "-r", "1"], "");
    let mut lost = cluster.brokers.remove(2);
    let node = lost.ready("node").unwrap().to_owned();
    move_first_partition(&cluster, TOPIC, &node);
    lost.kill().unwrap();
    let advice = format!("node {node} is down and has a replica of {TOPIC}");
    assert!(
        polls().any(|()| matches!(run(&cluster, &RECOVER_ALL, ""), (1, _, error) if error.contains(&advice)))
    );
    for last in ["--dry-run", "--yes"] {
        let arguments = ["cluster", "recover", "--all", "--accept-loss", "--lost", &node, last];
        assert!(polls().any(|()| run(&cluster, &arguments, "").1.contains(&format!("{TOPIC}:0"))), "{last}");
    }
    assert_eq!(done(&cluster, &["produce", TOPIC, "-p", "0", "--print", r"%o\n"], "new\n"), "1000000\n");
}

#[test]
fn bad_input_is_rejected_and_the_cluster_is_unharmed() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = stage(directory.path());
    let (missing, out) = (directory.path().join("missing"), directory.path().join("out"));
    assert_rejected(&offline(&["inspect", text(&missing), "--out", text(&out)]), "not the data directory");
    assert_rejected(
        &offline(&["inspect", text(cluster.brokers[0].data()), "--out", text(&out)]),
        "stop the broker",
    );
    assert!(!missing.exists() && !out.exists());
    wait_until_stored(&cluster.brokers, None, "value-0029");
    kill_all(&mut cluster);

    let reports = [0, 1].map(|at| inspect(&cluster.brokers[at]));
    assert_rejected(&offline(&["plan", text(&reports[0]), text(&reports[1])]), "needs no rebuild");
    assert_rejected(&apply(&cluster.brokers[0], &reports[0]), "not a rebuild plan");
    let report = fs::read_to_string(&reports[0]).unwrap();
    fs::write(&out, &report[..report.len() / 2]).unwrap();
    assert_rejected(&offline(&["plan", text(&out)]), "truncated or corrupt");
    fs::write(&out, format!("\u{feff}{}\r\n{}", &report[..70], &report[70..])).unwrap();
    assert!(stdout(offline(&["plan", text(&out)])).contains("may lose records from offset 30"));

    let (file, _) = plan(&cluster.brokers[..1]);
    let unconfirmed = offline(&["apply", text(cluster.brokers[0].data()), "--plan", text(&file)]);
    assert_eq!(unconfirmed.status.code(), Some(2));
    restart_all(&mut cluster.brokers);
    healthy(&cluster);
    assert_eq!(done(&cluster, &["consume", TOPIC, "-e"], ""), lines(0..30));
    done(&cluster, &["topic", "create", "zone-last"], "");
    wait_until_stored(&cluster.brokers[..1], CONTROL, "zone-last");
    kill_all(&mut cluster);
    assert_rejected(&apply(&cluster.brokers[0], &file), "newer metadata");
}
