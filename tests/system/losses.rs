//! Records that no replica has: the runbook "Records are lost", and what each kind of reader gets before and after it.

use std::fs;
use std::os::unix::fs::FileExt;

use caudal_client::ErrorKind;
use caudal_harness::{Broker, Cli, Cluster, Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::fetch;
use caudal_proto::batch::{self, Header};
use caudal_tests::backup::{Directory, write};
use caudal_tests::disk::{TOPIC, flip, frames, holding, home, lines, wait_until_stored};
use caudal_tests::http::scrape;
use caudal_tests::kafka::client::{Client, fetch_request};
use caudal_tests::kafka::transactions::{COMMITTED, values};
use caudal_tests::outcome::Outcome;
use caudal_tests::tiered::{Tiered, files, until_cold};
use caudal_tests::{kinesis, sdk};
use serde_json::json;

const ACCEPT: &str = "cluster accept-loss precious:0";

/// Brokers that all have offsets 0 to 49, in batches of five.
fn start(fixture: Fixture, brokers: usize) -> Cluster {
    let cluster = fixture.topic(format!("{TOPIC} -p 1 -r {brokers}")).cluster(brokers);
    produce(&cluster);
    wait_until_stored(&cluster.brokers, None, "value-0049");
    cluster
}

fn produce(cli: &Cli) {
    for first in (0..50).step_by(5) {
        cli.input(lines(first..first + 5)).ok(["produce", TOPIC]);
    }
}

/// Damages a record on every broker, and lets the scrub find it.
fn lose(brokers: &[Broker], text: &str) {
    for broker in brokers {
        flip(broker.data(), text);
    }
    brokers[0].run("cluster scrub");
}

fn restart_all(cluster: &mut Cluster) {
    for broker in &mut cluster.brokers {
        assert!(broker.stop().unwrap().success());
    }
    cluster.restart(&Vec::from_iter(0..cluster.brokers.len()));
}

/// Waits until health fails, and this many replicas report exactly these offsets as lost.
fn wait_for_report(cli: &Cli, offsets: &str, replicas: usize) {
    let state = if replicas == 1 { "are damaged" } else { "were damaged and are lost" };
    wait_for_advice(cli, &format!("offsets {offsets} {state}"), replicas);
}

/// Waits until three replicas report that they all lack these offsets, and have not given them up.
fn wait_until_missing(cli: &Cli, offsets: &str) {
    let state = "on this disk are damaged, and some or all of them are missing on every replica";
    wait_for_advice(cli, &format!("offsets {offsets} {state}"), 3);
}

fn wait_for_advice(cli: &Cli, text: &str, replicas: usize) {
    let is_report = |line: &&str| line.contains(text) && line.contains(&format!("`caudal {ACCEPT}`"));
    wait::until("health reports the loss", || {
        wait::that(cli.run("cluster health"), |health| {
            health.code == 1 && health.stdout.lines().filter(is_report).count() == replicas
        })
    });
}

/// What a Kafka consumer of committed records receives from the start, and the error at which it stops.
async fn consume_with_kafka(leader: &Broker) -> (String, ErrorCode) {
    let mut client = Client::connect(leader).await;
    let mut received = String::new();
    let mut offset = 0;
    loop {
        let request = fetch::Request { isolation_level: COMMITTED, ..fetch_request(TOPIC, 0, offset, 0) };
        let result = client.ask(12, &request).await.responses.remove(0).partitions.remove(0);
        let Some(last) = batch::batches(&result.records.0.concat().into()).last() else {
            return (received, result.error_code);
        };
        offset = Header::parse(&last.unwrap()).unwrap().last_offset() + 1;
        for value in values(&result).into_iter().filter(|value| value != "COMMIT" && value != "ABORT") {
            received += &format!("{value}\n");
        }
    }
}

async fn wait_for_kafka(cluster: &Cluster, expected: &str, error: ErrorCode) {
    wait::until_async("a Kafka consumer has read all that it can", async || {
        let leader = &cluster.brokers[cluster.leader(TOPIC, 0)];
        wait::equal(consume_with_kafka(leader).await, (expected.to_owned(), error))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_broker_reports_a_loss_until_its_file_is_restored() {
    let mut cluster = start(Fixture::new().listener("kafka"), 1);
    let (segment, _) = holding(cluster.brokers[0].data(), "value-0007").remove(0);
    flip(cluster.brokers[0].data(), "value-0007");
    wait_for_kafka(&cluster, &lines(0..5), ErrorCode::CORRUPT_MESSAGE).await;
    wait_for_report(&cluster, "5 to 9", 1);
    restart_all(&mut cluster);
    assert_eq!(cluster.run("cluster health").code, 1, "nothing has read the records since the restart");
    wait_for_report(&cluster, "5 to 9", 1);

    assert!(cluster.brokers[0].stop().unwrap().success());
    let verified = Cli::offline().run(("log verify", [cluster.brokers[0].data()]));
    assert!(verified.stdout.contains(segment.file_name().unwrap().to_str().unwrap()), "{verified:?}");
    // The same bytes as in a copy of the file.
    let (_, position) = holding(cluster.brokers[0].data(), "Value-0007").remove(0);
    fs::File::options().write(true).open(&segment).unwrap().write_all_at(b"v", position as u64).unwrap();
    cluster.restart(&[0]);
    cluster.wait_until_healthy();
    wait_for_kafka(&cluster, &lines(0..50), ErrorCode::NONE).await;
    assert!(cluster.ok(ACCEPT).contains("nothing to accept"));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_reader_of_a_single_broker_continues_after_an_accepted_loss() {
    let mut cluster = start(Fixture::new().listener("kafka"), 1);
    let backup = Directory::new();
    lose(&cluster.brokers, "value-0007");
    wait_for_report(&cluster, "5 to 9", 1);
    assert_eq!(scrape(&cluster.brokers[0])["caudal_lost_offsets"], 5.0);
    cluster.run(format!("backup create {backup}")).assert_fails(4, "the run has offsets 0 to 4");

    cluster.ok(["consume", TOPIC, "-g", "billing", "-n", "5"]);
    let explained = cluster.json("group explain billing")["text"].to_string();
    assert!(explained.contains("precious:0 from offset 5 to 9 are lost"), "{explained}");

    assert_eq!(cluster.json((ACCEPT, "--dry-run"))["lost"], json!([{"first_offset": 5, "last_offset": 9}]));
    cluster.run(ACCEPT).assert_fails(2, "accept the loss of offsets 5 to 9 of precious:0");
    wait_for_kafka(&cluster, &lines(0..5), ErrorCode::CORRUPT_MESSAGE).await;
    assert!(cluster.ok((ACCEPT, "--yes")).contains("offsets 5 to 9"));
    cluster.wait_until_healthy();
    let metrics = scrape(&cluster.brokers[0]);
    assert_eq!((metrics["caudal_lost_offsets"], metrics["caudal_damaged_offsets"]), (0.0, 0.0));

    restart_all(&mut cluster);
    cluster.wait_until_healthy();
    let kept = lines(0..5) + &lines(10..50);
    wait_for_kafka(&cluster, &kept, ErrorCode::NONE).await;
    let consumed = cluster.run(["consume", TOPIC, "-e"]);
    assert!(consumed.stdout == kept && consumed.stderr.contains("5 to 9"), "{consumed:?}");
    cluster.ok(format!("queue create jobs --topic {TOPIC}"));
    assert_eq!(cluster.ok("consume --queue jobs -n 45"), kept);

    cluster.run(format!("backup create {backup}")).assert_fails(0, "lacks 5 of the offsets from 5 to 9");
    cluster.ok(format!("backup restore {backup} --topic {TOPIC} --as restored"));
    assert_eq!(cluster.ok("consume restored -e"), kept);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acceptance_covers_neither_a_later_loss_nor_a_recreated_topic() {
    let cluster = start(Fixture::new().secured(), 1);
    let admin = sdk::connect(&cluster).await.admin();
    lose(&cluster.brokers, "value-0007");
    wait_for_report(&cluster, "5 to 9", 1);
    let shown = admin.partition_losses(TOPIC, 0).await.unwrap();
    let mut too_much = shown.clone();
    too_much.lost = vec![(5, 10)];
    assert_eq!(admin.accept_loss(&too_much).await.unwrap_err().kind(), ErrorKind::Invalid);

    lose(&cluster.brokers, "value-0012");
    wait_for_report(&cluster, "5 to 14", 1);
    admin.accept_loss(&shown).await.unwrap();
    wait_for_report(&cluster, "10 to 14", 1);
    let losses = admin.partition_losses(TOPIC, 0).await.unwrap();
    assert_eq!((losses.accepted, losses.lost), (vec![(5, 9)], vec![(10, 14)]));
    wait::until("the acceptance is audited", || {
        wait::contains(
            cluster.run("consume __audit -e").stdout,
            "accepted the loss of offsets 5 to 9 of precious:0",
        )
    });

    cluster.ok(format!("topic delete {TOPIC} --yes"));
    wait::until("its files are gone", || {
        wait::that(holding(cluster.brokers[0].data(), "value-0049"), Vec::is_empty)
    });
    cluster.ok(format!("topic create {TOPIC} -p 1"));
    produce(&cluster);
    lose(&cluster.brokers, "value-0007");
    wait_for_report(&cluster, "5 to 9", 1);
    assert_eq!(admin.accept_loss(&shown).await.unwrap_err().kind(), ErrorKind::NotFound);
}

#[tokio::test(flavor = "multi_thread")]
async fn three_brokers_report_a_loss_until_it_is_accepted_and_a_new_replica_knows_that() {
    let mut cluster = start(Fixture::new().listener("kafka"), 3);
    lose(&cluster.brokers, "value-0007");
    wait_until_missing(&cluster, "5 to 9");

    let recover = "cluster recover precious:0 --accept-loss";
    let plan = wait::until("the leader has reported its damage", || {
        wait::that(cluster.run((recover, "--dry-run --json")), |plan| plan.code == 0)
    });
    assert_eq!(plan.json()["damaged"], json!([{"first_offset": 5, "last_offset": 9}]));
    let recovered = cluster.run((recover, "--yes"));
    recovered.assert_fails(0, &format!("`caudal {ACCEPT}`"));
    assert!(recovered.stdout.contains("at offset 50 (no offsets are skipped)"), "{recovered:?}");

    wait_for_report(&cluster, "5 to 9", 3);
    restart_all(&mut cluster);
    wait_for_report(&cluster, "5 to 9", 3);
    wait_for_kafka(&cluster, &lines(0..5), ErrorCode::CORRUPT_MESSAGE).await;

    assert!(cluster.ok((ACCEPT, "--dry-run")).contains("offsets 5 to 9"));
    cluster.ok((ACCEPT, "--yes"));
    cluster.wait_until_healthy();
    let kept = lines(0..5) + &lines(10..50);
    wait_for_kafka(&cluster, &kept, ErrorCode::NONE).await;

    assert!(cluster.brokers[2].stop().unwrap().success());
    fs::remove_dir_all(home(cluster.brokers[2].data(), "value-0049")).unwrap();
    cluster.restart(&[2]);
    wait_until_stored(&cluster.brokers, None, "value-0049");
    cluster.wait_until_healthy();
    wait::until_async("the new replica serves a Kafka consumer", async || {
        cluster.run(format!("cluster transfer-leader {TOPIC}:0 --to {}", cluster.brokers[2].node()));
        wait::equal(consume_with_kafka(&cluster.brokers[2]).await, (kept.clone(), ErrorCode::NONE))
    })
    .await;
    cluster.stop();
}

/// The entries of a broker's replica, as they are stored.
fn entries(broker: &Broker) -> Vec<Vec<u8>> {
    let mut segments = files(&home(&broker.data().join("topics"), "value-0049"));
    segments.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    segments.sort();

    let mut entries = Vec::new();
    for segment in segments {
        // In this order, because an entry may be appended meanwhile.
        let frames = frames(&segment);
        let bytes = fs::read(&segment).unwrap();
        entries.extend(
            frames.iter().map(|(at, it)| bytes[*at as usize..][..it.frame_bytes() as usize].to_vec()),
        );
    }
    entries
}

#[test]
fn writes_continue_around_the_acceptance_of_a_record_that_every_running_replica_lacks() {
    let cluster = start(Fixture::new(), 3);
    let mut acknowledged: Vec<String> =
        (0..5).chain(10..50).map(|offset| format!("{offset} {}", lines(offset..offset + 1))).collect();
    let mut numbers = 50..;
    let mut write = || {
        let number = numbers.next().unwrap();
        let value = lines(number..number + 1);
        let output = cluster.input(&value).run(["produce", TOPIC, "--print", "%o "]);
        acknowledged.extend((output.code == 0).then(|| format!("{}{value}", output.stdout)));
        output
    };

    lose(&cluster.brokers, "value-0007");
    wait_until_missing(&cluster, "5 to 9");
    write().success().unwrap();
    cluster.run(ACCEPT).assert_fails(2, "offsets 5 to 9 of precious:0 and replace the replicas");

    let accepting = cluster.spawn((ACCEPT, "--yes"));
    wait::until("the command ends", || {
        write();
        wait::equal(accepting.is_running(), false)
    });
    accepting.finish().assert_fails(0, "accepted the loss");
    write().success().unwrap();
    cluster.wait_until_healthy();

    let consumed = cluster.run(["consume", TOPIC, "-e", "-f", r"%o %v\n"]).stdout;
    let consumed: Vec<&str> = consumed.split_inclusive('\n').collect();
    for record in &acknowledged {
        assert!(consumed.contains(&record.as_str()), "{record:?} is not in {consumed:?}");
    }
    let offsets: Vec<usize> =
        consumed.iter().map(|it| it.split(' ').next().unwrap().parse().unwrap()).collect();
    assert_eq!(offsets, Vec::from_iter((0..5).chain(10..consumed.len() + 5)));
    wait::until("all replicas have the same entries", || {
        let all = Vec::from_iter(cluster.brokers.iter().map(entries));
        wait::equal((all[0].len() > 10, all[0] == all[1], all[0] == all[2]), (true, true, true))
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn no_replica_is_replaced_for_an_acceptance_that_does_not_confirm_every_effect() {
    let mut cluster = start(Fixture::new(), 3);
    lose(&cluster.brokers, "value-0007");
    wait_until_missing(&cluster, "5 to 9");
    restart_all(&mut cluster);
    cluster.run("cluster scrub");
    wait_until_missing(&cluster, "5 to 9");

    let admin = sdk::connect(&cluster).await.admin();
    let shown = admin.partition_losses(TOPIC, 0).await.unwrap();
    assert_eq!((&shown.lost[..], shown.replaces_replicas), (&[(5, 9)][..], true));
    let mut fewer = shown.clone();
    fewer.lost = vec![(5, 8)];
    let mut in_place = shown.clone();
    in_place.replaces_replicas = false;
    for partial in [fewer, in_place] {
        let error = admin.accept_loss(&partial).await.unwrap_err();
        assert!(error.message().contains("list the losses again"), "{error}");
    }
    assert_eq!(admin.partition_losses(TOPIC, 0).await.unwrap(), shown);

    // Intact offsets are never accepted, so that their later loss would be reported.
    let mut more = shown;
    more.lost = vec![(5, 14)];
    assert_eq!(admin.accept_loss_and_list(&more).await.unwrap(), [(5, 9)]);
    cluster.wait_until_healthy();
    assert_eq!(admin.partition_losses(TOPIC, 0).await.unwrap().accepted, [(5, 9)]);
}

#[test]
fn the_command_also_ends_the_wait_for_an_entry_without_records() {
    let mut cluster = start(Fixture::new(), 3);
    cluster.stop();
    for broker in &cluster.brokers {
        // The first entry is the empty one of the first leader.
        let (segment, _) = holding(broker.data(), "value-0000").remove(0);
        let (position, header) = frames(&segment).remove(0);
        assert_eq!(header.count, 0);
        fs::File::options().write(true).open(&segment).unwrap().write_all_at(b"damaged!", position).unwrap();
        fs::remove_file(segment.with_extension("idx")).unwrap();
    }
    cluster.restart(&[0, 1, 2]);
    wait_for_advice(&cluster, "log entries on this disk are damaged", 3);

    cluster.run((ACCEPT, "--yes")).assert_fails(0, "no further record is lost");
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..50));
}

async fn lose_two_abort_markers(brokers: usize) {
    let mut cluster =
        Fixture::new().listener("kafka").topic(format!("{TOPIC} -p 1 -r {brokers}")).cluster(brokers);
    let client = sdk::connect(&cluster).await;
    let is_complete = async || {
        let list = client.admin().list_transactions(true).await?;
        wait::that(list, |list| list.errors.is_empty() && list.transactions.is_empty())
    };
    // The first producer never returns. The second one commits its next transaction.
    for (id, commits) in [("gone", false), ("active", true)] {
        let mut producer =
            client.transactional_producer(id).transaction_timeout(wait::PATIENCE).build().await.unwrap();
        write(&mut producer, TOPIC, "aborted").await;
        producer.abort().await.unwrap();
        if commits {
            write(&mut producer, TOPIC, "committed").await;
            producer.commit().await.unwrap();
        }
        wait::until_async("the markers are written", &is_complete).await;
    }
    cluster.input("the-last\n").ok(["produce", TOPIC]);
    wait_until_stored(&cluster.brokers, None, "the-last");

    for broker in &mut cluster.brokers {
        assert!(broker.stop().unwrap().success());
        let (segment, _) = holding(broker.data(), "the-last").remove(0);
        let file = fs::File::options().write(true).open(&segment).unwrap();
        for (position, header) in frames(&segment) {
            if header.count > 0 && [1, 3].contains(&header.base_offset.0) {
                file.write_all_at(b"damaged!", position + header.frame_bytes() - 8).unwrap();
            }
        }
        // As after a crash. The index file lists the markers too.
        fs::remove_file(segment.with_extension("idx")).unwrap();
    }
    cluster.restart(&Vec::from_iter(0..brokers));
    if brokers == 1 {
        wait_for_report(&cluster, "1 to 1, 3 to 3", 1);
    } else {
        wait_until_missing(&cluster, "1 to 1, 3 to 3");
    }

    cluster.ok((ACCEPT, "--yes"));
    wait_for_kafka(&cluster, "committed\nthe-last\n", ErrorCode::NONE).await;
    cluster.wait_until_healthy();
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_abort_markers_neither_expose_records_nor_block_consumers() {
    for brokers in [1, 3] {
        lose_two_abort_markers(brokers).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loss_is_uploaded_only_after_it_is_accepted() {
    let mut setup = Tiered::start(&[]).await;
    setup.ok(format!("topic create {TOPIC} -p 1"));
    produce(&setup);
    lose(std::slice::from_ref(&setup.stage.broker), "value-0007");
    wait_for_report(&setup, "5 to 9", 1);
    setup.ok(format!("topic alter {TOPIC} --set remote.storage.enable=true --set local.retention.ms=1"));
    wait::until("the upload stops", || wait::contains(setup.log(), "offsets 5..=9 are damaged"));
    wait_for_report(&setup, "5 to 9", 1);

    setup.ok((ACCEPT, "--yes"));
    until_cold(&setup, TOPIC, 0).await;
    setup.stage.crash().await;
    wait::until_async("a Kafka consumer reads the objects", async || {
        wait::equal(consume_with_kafka(&setup).await, (lines(0..5) + &lines(10..50), ErrorCode::NONE))
    })
    .await;
    setup.ok("cluster health");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kinesis_reader_continues_after_an_accepted_loss() {
    let (stage, client) = kinesis::start(1).await;
    for text in ["before", "lost-record", "after"] {
        client.put_texts(&[text]).await;
    }
    lose(std::slice::from_ref(&stage.broker), "lost-record");
    wait::until("the loss is accepted", || {
        wait::contains(stage.run("cluster accept-loss orders:0 --yes").stderr, "accepted the loss")
    });
    wait::until("the broker is healthy", || Ok(stage.run("cluster health").success()?));
    assert_eq!(client.read(0).await, ["before", "after"]);
}
