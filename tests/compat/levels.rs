//! New clusters start at the newest format level, and those of old releases reach the floor by themselves.

use std::fs;
use std::path::Path;

use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::peer::{Hello, HelloAnswer};
use caudal_tests::disk::{flip, wait_until_stored};
use caudal_tests::outcome::Outcome;
use prost::Message;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::compat::brokers::{Brokers, Kind, PEERS, start_members, wait_for_turn};
use crate::compat::quarantine::{lines, produce, value};
use crate::compat::releases::{self, Release};

const ACTIVATION: &str = "activating format level 4";

/// The releases whose clusters are below the floor, the oldest first.
fn below_floor() -> Vec<Release> {
    let commits = ["3830496", "aeaf50a", "304e1a6"];
    let find = |commit: &str| releases::all().into_iter().find(|release| release.commit == commit).unwrap();
    commits.map(find).into()
}

fn has_format(broker: &Broker, format: u32) -> bool {
    fs::read_to_string(broker.data().join("identity")).unwrap().contains(&format!("format {format}\n"))
}

/// Whether release 0.3.0 refuses the data directory, and 0.8.0 accepts it.
fn has_floor_format(broker: &Broker) -> bool {
    has_format(broker, 3)
}

/// Release 0.8.0 refuses the data directory from then on.
#[track_caller]
fn await_newest_format(broker: &Broker) {
    wait::until("the directory has the newest format", || wait::equal(has_format(broker, 4), true));
}

/// A broker that is ready has reached the floor.
#[track_caller]
fn assert_floor(broker: &Broker) {
    assert_eq!(broker.json("cluster info")["format_level"], 4);
    assert!(has_floor_format(broker));
}

/// Kills the brokers, and gives them the data of the release again.
fn reset(brokers: &mut Brokers, release: &Release, directory: &Path) {
    brokers.kill();
    fs::remove_dir_all(directory.join(Kind::Three.name())).unwrap();
    release.unpack(directory, Kind::Three.name());
}

#[test]
fn a_new_cluster_starts_at_the_newest_level() {
    for count in [1, 3] {
        let cluster = Fixture::new().without_waiting().cluster(count);
        for broker in &cluster.brokers {
            assert_eq!(broker.json("cluster info")["format_level"], 5);
            await_newest_format(broker);
            assert!(!broker.log().contains(ACTIVATION));
        }
        let expected = json!({"previous_format_level": 5, "format_level": 5, "dry_run": false});
        assert_eq!(cluster.json("cluster upgrade"), expected);
    }
}

#[test]
fn an_old_single_broker_reaches_the_floor_and_says_so() {
    for release in below_floor() {
        let directory = tempfile::tempdir().unwrap();
        release.unpack(directory.path(), Kind::Alone.name());
        let brokers = Brokers::start(directory.path(), Kind::Alone, &[]);
        let broker = &brokers.all[0];
        assert_floor(broker);
        wait::until("the activation is logged", || wait::contains(broker.log(), ACTIVATION));
        assert_eq!(broker.json("cluster balancer status")["mode"], "manual");
        broker.input(r#""int""#).ok("schema register s -");
    }
}

#[test]
fn jobs_are_postponed_only_after_the_upgrade_to_level_5() {
    let directory = tempfile::tempdir().unwrap();
    below_floor().pop().unwrap().unpack(directory.path(), Kind::Alone.name());
    let brokers = Brokers::start(directory.path(), Kind::Alone, &[]);
    let broker = &brokers.all[0];
    broker.ok("topic create early");
    broker.ok("queue create early --topic early");
    broker.input("a\n").ok("produce early -H deliver-at=+1d");
    assert_eq!(broker.ok("consume --queue early -n 1"), "a\n");
    assert_floor(broker);

    broker.ok("cluster upgrade --yes");
    await_newest_format(broker);
    broker.input("b\n").ok("produce early -H deliver-at=+1d");
    broker.input("c\n").ok("produce early");
    assert_eq!(broker.ok("consume --queue early -n 1"), "c\n");
}

#[test]
fn damaged_records_are_given_up_after_an_upgrade_without_a_dead_broker() {
    let _turn = wait_for_turn();
    let directory = tempfile::tempdir().unwrap();
    below_floor().pop().unwrap().unpack(directory.path(), Kind::Three.name());
    let mut brokers = start_members(&directory.path().join(Kind::Three.name()), &[1, 2, 3], &[]);
    let dead = brokers[2].node();
    let upgrade = format!("cluster upgrade --without {dead}");
    wait::until("the topic is created", || Ok(brokers[0].run("topic create hurt -p 1 -r 3").success()?));
    produce(&brokers[0], "hurt", &[0, 1, 2]);
    wait_until_stored(&brokers, None, &value("hurt", 2));
    brokers[0].run((&upgrade, "--yes")).assert_fails(1, "is up");
    brokers[0].run("cluster upgrade --without 9 --yes").assert_fails(1, "does not exist");

    brokers[2].kill().unwrap();
    brokers[..2].iter().for_each(|broker| flip(broker.data(), &value("hurt", 1)));
    let cli = &brokers[0];
    let recover = "cluster recover hurt:0 --accept-loss";
    wait::until("health names the recovery", || {
        cli.run("cluster scrub");
        wait::contains(cli.run("cluster health").stdout, &format!("`caudal {recover}`"))
    });
    for command in [recover, "cluster upgrade"] {
        wait::until("the command names the upgrade", || {
            wait::that(cli.run((command, "--yes")), |it| {
                it.code == 1 && it.stderr.contains(&format!("`caudal {upgrade}`"))
            })
        });
    }
    assert_floor(cli);

    cli.ok((&upgrade, "--yes"));
    cli.run((recover, "--yes")).assert_fails(0, "`caudal cluster accept-loss hurt:0`");
    assert!(cli.ok("cluster accept-loss hurt:0 --yes").contains("offset 1"));
    produce(cli, "hurt", &[3]);
    assert_eq!(cli.run("consume hurt -e").stdout, lines("hurt", &[0, 2, 3]));

    brokers[2].restart().unwrap();
    wait::until("the broker uses the level", || {
        wait::equal(&brokers[2].json("cluster info")["format_level"], 5)
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_cluster_reaches_the_floor_while_one_broker_is_absent() {
    let _turn = wait_for_turn();
    for (absent, release) in (1..=3).zip(below_floor()) {
        let directory = tempfile::tempdir().unwrap();
        release.unpack(directory.path(), Kind::Three.name());
        let data = directory.path().join(Kind::Three.name());
        let present: Vec<usize> = (1..=3).filter(|number| *number != absent).collect();
        let majority = start_members(&data, &present, &[]);
        majority.iter().for_each(assert_floor);

        let late = start_members(&data, &[absent], &[]);
        assert_floor(&late[0]);
        release.compare(Kind::Three.name(), &late[0], &[]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_cluster_that_is_killed_during_the_activation_reaches_the_floor() {
    let release = below_floor().pop().unwrap();
    let directory = tempfile::tempdir().unwrap();
    release.unpack(directory.path(), Kind::Three.name());
    let mut brokers = Brokers::start(directory.path(), Kind::Three, &[]);

    // The controller is elected and greets the other brokers between these two lines. It proposes the command right after the second.
    for line in ["the broker is up", ACTIVATION] {
        reset(&mut brokers, &release, directory.path());
        brokers.all.iter_mut().for_each(|broker| broker.respawn().unwrap());
        wait::until(line, || wait::contains(brokers.all.iter().map(Broker::log).collect::<String>(), line));
        brokers.kill();

        brokers.restart();
        brokers.all.iter().for_each(assert_floor);
        release.compare(Kind::Three.name(), &brokers.all[0], &[]).await;
    }
}

/// Responds to a hello as the third broker of an older release.
async fn greet_as_older(mut stream: TcpStream, accepts_probes: bool) -> std::io::Result<()> {
    let mut frame = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await?;
    let hello = Hello { node_id: 3, accepts_probes, release: String::new(), ..Hello::decode(&frame[..])? };
    let response = HelloAnswer { hello: Some(hello), ..HelloAnswer::default() }.encode_to_vec();
    stream.write_u32(response.len() as u32).await?;
    stream.write_all(&response).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_exits_and_keeps_the_format_while_an_older_one_runs_below_the_floor() {
    let release = below_floor().pop().unwrap();
    let directory = tempfile::tempdir().unwrap();
    release.unpack(directory.path(), Kind::Three.name());
    let mut brokers = Brokers::start(directory.path(), Kind::Three, &[]);

    // Beside a broker of 0.3.0, one broker has no majority. Beside one of 0.8.0, two have.
    for (accepts_probes, upgraded) in [(false, 1), (true, 2)] {
        reset(&mut brokers, &release, directory.path());
        let listener = TcpListener::bind(PEERS[2]).await.unwrap();
        let older = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(greet_as_older(stream, accepts_probes));
            }
        });

        let upgraded = &mut brokers.all[..upgraded];
        upgraded.iter_mut().for_each(|broker| broker.respawn().unwrap());
        let at = wait::until("a broker exits", || {
            Ok(upgraded.iter().position(|broker| !broker.is_running()).ok_or("all are running")?)
        });
        assert_eq!(upgraded[at].wait().unwrap().code(), Some(1));
        let log = upgraded[at].log();
        assert!(
            log.contains("node 3 is running an older release") && log.contains("stop all brokers"),
            "{log}"
        );
        assert!(!upgraded.iter().any(has_floor_format));

        brokers.kill();
        older.abort();
        older.await.unwrap_err();
    }
}

#[test]
fn the_journal_is_used_only_after_older_releases_are_locked_out() {
    let directory = tempfile::tempdir().unwrap();
    below_floor().pop().unwrap().unpack(directory.path(), Kind::Alone.name());
    // The identity file is written under this name first, which a directory prevents.
    let obstacle = directory.path().join(Kind::Alone.name()).join("1/identity.tmp");
    fs::create_dir(&obstacle).unwrap();
    let brokers = Brokers::start(directory.path(), Kind::Alone, &[]);
    let broker = &brokers.all[0];
    let data = broker.data();
    wait::until("the failure is logged", || wait::contains(broker.log(), "cannot raise the format"));

    broker.ok("topic create wide -p 8");
    let records: String = (0..8).map(|partition| format!("{partition} value\n")).collect();
    let write = || (0..3).for_each(|_| drop(broker.input(&records).ok(("produce wide -f", [r"%p %v\n"]))));
    write();
    assert!(!has_floor_format(broker) && !data.join("journal.a").exists());

    fs::remove_dir(obstacle).unwrap();
    wait::until("the journal has records", || {
        write();
        let sizes =
            ["journal.a", "journal.b"].map(|name| data.join(name).metadata().map_or(0, |file| file.len()));
        wait::that(sizes, |sizes| *sizes != [0, 0])
    });
    let [identity, copy] = ["identity", "identity.copy"].map(|name| fs::read(data.join(name)).unwrap());
    assert!(has_floor_format(broker) && identity == copy);
}
