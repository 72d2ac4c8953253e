//! Disaster recovery: `caudal cluster rebuild`, and `caudal cluster recover --all`.

use std::fs;
use std::path::{Path, PathBuf};

use caudal_broker::ids::{PartitionId, TopicId};
use caudal_broker::log::paths;
use caudal_harness::{Broker, Cli, Cluster, Fixture, Output, wait};
use caudal_tests::disk::{TOPIC, lines, wait_until_stored};
use serde_json::{Value, json};

use crate::recover::stage;

const CONTROL: Option<TopicId> = Some(TopicId::CONTROL);
const RECOVER_ALL: &str = "cluster recover --all --accept-loss --yes";

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn offline(arguments: &[&str]) -> Output {
    Cli::offline().run(("cluster rebuild", arguments))
}

fn assert_rejected(output: &Output, cause: &str) {
    assert!(output.code == 1 && output.stderr.contains(cause), "{cause}: {output:?}");
}

fn inspect(broker: &Broker) -> PathBuf {
    let report = broker.data().with_extension("report");
    let _ = fs::remove_file(&report);
    offline(&["inspect", text(broker.data()), "--out", text(&report)]).success().unwrap();
    report
}

/// Inspects the survivors, and returns the plan file and its summary.
pub(crate) fn plan(survivors: &[Broker]) -> (PathBuf, Value) {
    let reports: Vec<PathBuf> = survivors.iter().map(inspect).collect();
    let file = survivors[0].data().with_extension("plan");
    let mut arguments = vec!["plan", "--json", "--out", text(&file)];
    arguments.extend(reports.iter().map(|report| text(report)));
    let summary = serde_json::from_str(&offline(&arguments).success().unwrap()).unwrap();
    (file, summary)
}

pub(crate) fn apply(broker: &Broker, plan: &Path) -> Output {
    offline(&["apply", text(broker.data()), "--plan", text(plan), "--yes", "--json"])
}

fn move_first_partition(cluster: &Cluster, topic: &str, to: &str) {
    wait::until("the partition has moved", || {
        // This is rejected if the partition is already there, or on its way.
        cluster.run(format!("cluster move {topic}:0 --to {to} --yes"));
        let listed = cluster.run(["cluster", "partitions", topic, "--json"]).success()?;
        wait::that(serde_json::from_str::<Value>(&listed)?["partitions"][0].take(), |first| {
            let nodes =
                first["replicas"].as_array().into_iter().flatten().map(|it| it["node_id"].to_string());
            first["moving_to"] == json!([]) && nodes.collect::<Vec<_>>().join(",") == to
        })
    });
}

pub(crate) fn kill_all(cluster: &mut Cluster) {
    for broker in &mut cluster.brokers {
        broker.kill().unwrap();
    }
}

/// Recovers partitions until all have a leader.
pub(crate) fn recover_all(cli: &Cli) {
    wait::until("all partitions are recovered", || {
        cli.run(RECOVER_ALL).success()?;
        let listed: Value =
            serde_json::from_str(&cli.run("cluster partitions --internal --json").success()?)?;
        wait::equal(
            listed["partitions"].as_array().unwrap().iter().find(|it| it["leader_node"].is_null()),
            None,
        )
    });
}

#[test]
fn one_survivor_keeps_records_offsets_settings_and_users_and_old_brokers_stay_out() {
    let mut cluster =
        Fixture::new().secured().topic(format!("{TOPIC} -r 3 -c retention.ms=987654321")).cluster(3);
    let survivor = Cli::clone(&cluster.brokers[0]);
    survivor.input(lines(0..30)).ok(["produce", TOPIC]);
    survivor.ok(["group", "seek", "accounting", "--topic", TOPIC, "--to", "20", "--execute"]);
    survivor.ok("user create alice");
    survivor.ok("access allow alice consume zone-last");
    let access = || (survivor.ok("user list --json"), survivor.ok("access list --json"));
    for (topic, stored) in
        [(None, "value-0029"), (Some(TopicId::GROUPS), "accounting"), (CONTROL, "zone-last")]
    {
        wait_until_stored(&cluster.brokers[..1], topic, stored);
    }
    wait::until("the survivor lists the ACL", || wait::contains(access().1, "zone-last"));
    let before = access();
    kill_all(&mut cluster);

    let (file, summary) = plan(&cluster.brokers[..1]);
    let node = cluster.brokers[0].node();
    let expected = json!({"topic": TOPIC, "partition": 0, "node_id": node, "lost_from": 30});
    assert!(summary["without_quorum"].as_array().unwrap().contains(&expected), "{summary}");
    assert_eq!(summary["lost"].as_array().unwrap().len(), 2);
    assert_rejected(&apply(&cluster.brokers[1], &file), "as lost");
    apply(&cluster.brokers[0], &file).success().unwrap();
    cluster.brokers[0].restart().unwrap();
    assert_eq!(cluster.brokers[0].ready("cluster"), summary["cluster_id"].as_str());
    assert_ne!(summary["cluster_id"], summary["old_cluster_id"]);
    recover_all(&survivor);

    assert_eq!(access(), before);
    assert!(survivor.ok(["topic", "describe", TOPIC, "--json"]).contains("987654321"));
    assert_eq!(survivor.ok(["consume", TOPIC, "-e", "-g", "accounting"]), lines(20..30));
    assert_eq!(survivor.input(lines(30..31)).ok(["produce", TOPIC, "--print", r"%o\n"]), "1000030\n");

    // Without seeds, nothing keeps the old brokers from starting. They are a majority of the old cluster.
    let old: Vec<Broker> = std::thread::scope(|scope| {
        let peers = cluster.brokers[1..].iter().map(|old| (old, old.ready("peer").unwrap()));
        let starting = peers.map(|(old, peer)| {
            let settings = [cluster.key().setting(), format!("peer.listen={peer}")];
            scope.spawn(move || Broker::start(old.data(), &[&settings[0], &settings[1]]).unwrap())
        });
        starting.collect::<Vec<_>>().into_iter().map(|started| started.join().unwrap()).collect()
    });
    wait::until("the old cluster accepts a write", || {
        Ok(old[0].input("old\n").run(["produce", TOPIC]).success()?)
    });
    wait::until("the lost brokers are removed", || Ok(survivor.run("cluster health").success()?));
    assert_eq!(survivor.ok(["consume", TOPIC, "-e"]), lines(0..31));
    drop(old);
    // With the survivor among its seeds, an old broker exits. It does not wait long for a seed's response.
    wait::until("an old broker exits", || {
        let started = cluster.brokers[1].restart();
        cluster.brokers[1].kill().unwrap();
        wait::contains(started.err().ok_or("it has started")?.to_string(), "clusters cannot be merged")
    });
}

#[test]
fn several_survivors_form_a_cluster_that_new_brokers_can_join() {
    let mut cluster = stage();
    cluster.join(2);
    cluster.wait_until_usable();
    let node = |at: usize| cluster.brokers[at].ready("node").unwrap();
    cluster.create_topic("spared -r 3");
    move_first_partition(&cluster, "spared", &[node(0), node(3), node(4)].join(","));
    cluster.input(lines(100..130)).ok("produce spared");
    cluster.ok("topic create zone-last -r 1");
    wait_until_stored(&cluster.brokers[2..], CONTROL, "zone-last");
    wait_until_stored(&cluster.brokers[2..3], None, "value-0029");
    kill_all(&mut cluster);
    let lost: Vec<Broker> = cluster.brokers.drain(..2).collect();

    let (file, summary) = plan(&cluster.brokers);
    let without_quorum = summary["without_quorum"].to_string();
    assert!(without_quorum.contains(TOPIC) && !without_quorum.contains("spared"), "{summary}");
    for broker in &cluster.brokers {
        apply(broker, &file).success().unwrap();
    }
    cluster.restart(&[0, 1, 2]);
    recover_all(&cluster);
    let seeds = format!("cluster.seeds={}", cluster.brokers[0].ready("peer").unwrap());
    fs::remove_dir_all(lost[0].data()).unwrap();
    cluster.brokers.push(Broker::start(lost[0].data(), &[&seeds]).unwrap());
    cluster.wait_until_healthy();

    cluster.brokers[0].kill().unwrap();
    cluster.brokers[0].restart().unwrap();
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..30));
    assert_eq!(cluster.input(lines(130..131)).ok(["produce", "spared", "--print", r"%o\n"]), "30\n");
    assert_eq!(cluster.ok("consume spared -e"), lines(100..131));
}

#[test]
fn the_records_of_a_topic_that_the_surviving_metadata_predates_are_kept() {
    let mut cluster = stage();
    let mut behind = cluster.brokers.remove(2);
    behind.kill().unwrap();
    let is_down = |node: &Value| node["state"] == "down";
    for broker in &cluster.brokers {
        wait::until("a broker is down", || {
            wait::that(broker.json("cluster nodes"), |it| it["nodes"].as_array().unwrap().iter().any(is_down))
        });
    }
    wait::until("the topic is created", || {
        Ok(cluster.run("topic create late -r 1 --if-not-exists").success()?)
    });
    move_first_partition(&cluster, "late", cluster.brokers[0].ready("node").unwrap());
    cluster.input(lines(100..130)).ok("produce late");
    kill_all(&mut cluster);
    let _lost = cluster.brokers.split_off(1);
    fs::remove_dir_all(paths::partition_home(cluster.brokers[0].data(), PartitionId::CONTROL)).unwrap();
    cluster.brokers.push(behind);

    let (file, summary) = plan(&cluster.brokers);
    let unnamed = summary["unnamed_topics"][0].as_str().unwrap();
    for broker in &cluster.brokers {
        apply(broker, &file).success().unwrap();
    }
    cluster.restart(&[0, 1]);
    let seeds = format!("cluster.seeds={}", cluster.brokers[0].ready("peer").unwrap());
    let _new = Broker::start(&cluster.path("new"), &[&seeds]).unwrap();
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", unnamed, "-e"]), lines(100..130));
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..30));
}

#[test]
fn an_interrupted_apply_can_be_repeated_and_the_broker_does_not_start_in_between() {
    let mut cluster = stage();
    kill_all(&mut cluster);
    let (file, _) = plan(&cluster.brokers[..1]);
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
        let applying = Cli::offline().spawn(arguments);
        wait::until("the apply has begun", || {
            // One attempt polls without a pause, so that the kill comes in the middle of the apply.
            let has_begun = (0..10_000).any(|_| {
                std::thread::yield_now();
                count() != before || !applying.is_running()
            });
            if has_begun { Ok(()) } else { Err("the control partition is unchanged".into()) }
        });
        applying.kill();

        assert_rejected(&apply(survivor, &file), "identity");
        fs::remove_dir(&blocked).unwrap();
        let error = survivor.restart().unwrap_err().to_string();
        assert!(error.lines().last().unwrap().contains("was interrupted"), "{error}");
    }
    for changed in [true, false] {
        let applied = apply(survivor, &file);
        assert!(applied.code == 0 && applied.json()["changed"] == changed, "{applied:?}");
    }
    survivor.restart().unwrap();
    recover_all(&cluster);
    cluster.ok("topic create later");

    kill_all(&mut cluster);
    apply(&cluster.brokers[0], &file).success().unwrap();
    cluster.brokers[0].restart().unwrap();
    // Applying the plan a second time would have discarded this topic.
    wait::until("the later topic exists", || Ok(cluster.run("topic describe later").success()?));
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..30));
}

#[test]
fn recovering_all_partitions_requires_naming_the_brokers_that_are_down() {
    let mut cluster = Fixture::new().topic(format!("{TOPIC} -p 3 -r 1")).cluster(3);
    let mut lost = cluster.brokers.remove(2);
    let node = lost.ready("node").unwrap().to_owned();
    move_first_partition(&cluster, TOPIC, &node);
    lost.kill().unwrap();
    let advice = format!("node {node} is down and has a replica of {TOPIC}");
    wait::until("the command names the broker", || {
        wait::that(cluster.run(RECOVER_ALL), |output| output.code == 1 && output.stderr.contains(&advice))
    });
    let error = cluster.fails("cluster recover --all --accept-loss --lost 9 --dry-run", 1);
    assert!(error.contains("node 9 in --lost does not exist"), "{error}");

    for last in ["--dry-run", "--yes"] {
        let arguments = ["cluster", "recover", "--all", "--accept-loss", "--lost", &node, last];
        wait::until(&format!("{last} lists the partition"), || {
            wait::that(cluster.run(arguments), |output| output.stdout.contains(&format!("{TOPIC}:0")))
        });
    }
    assert_eq!(cluster.input("new\n").ok(["produce", TOPIC, "-p", "0", "--print", r"%o\n"]), "1000000\n");
}

#[test]
fn bad_input_is_rejected_and_the_cluster_is_unharmed() {
    let mut cluster = stage();
    let (missing, out) = (cluster.path("missing"), cluster.path("out"));
    assert_rejected(&offline(&["inspect", text(&missing), "--out", text(&out)]), "not the data directory");
    assert_rejected(
        &offline(&["inspect", text(cluster.brokers[0].data()), "--out", text(&out)]),
        "stop the broker",
    );
    assert!(!missing.exists() && !out.exists());
    kill_all(&mut cluster);

    let reports = [0, 1].map(|at| inspect(&cluster.brokers[at]));
    assert_rejected(&offline(&["plan", text(&reports[0]), text(&reports[1])]), "needs no rebuild");
    assert_rejected(&apply(&cluster.brokers[0], &reports[0]), "not a rebuild plan");
    let report = fs::read_to_string(&reports[0]).unwrap();
    fs::write(&out, &report[..report.len() / 2]).unwrap();
    assert_rejected(&offline(&["plan", text(&out)]), "truncated or corrupt");
    fs::write(&out, format!("\u{feff}{}\r\n{}", &report[..70], &report[70..])).unwrap();
    assert!(offline(&["plan", text(&out)]).success().unwrap().contains("may lose records from offset 30"));

    let (file, _) = plan(&cluster.brokers[..1]);
    let unconfirmed = offline(&["apply", text(cluster.brokers[0].data()), "--plan", text(&file)]);
    assert_eq!(unconfirmed.code, 2);
    cluster.restart(&[0, 1, 2]);
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..30));
    cluster.ok("topic create zone-last");
    wait_until_stored(&cluster.brokers[..1], CONTROL, "zone-last");
    kill_all(&mut cluster);
    assert_rejected(&apply(&cluster.brokers[0], &file), "newer metadata");
}
