//! The key index. A get that may scan only 100 bytes succeeds for old or missing keys only if it uses the index.

use std::fs;
use std::path::PathBuf;

use caudal_tests::disk::flip;

use super::*;

const INDEXED: &str = "-c key.index=true";

async fn indexed_get(grpc: &Grpc, keys: &str) -> Result<String, Status> {
    let request = v1::GetRequest { max_scan_bytes: 100, ..get_request(TOPIC, keys) };
    let response: v1::GetResponse = grpc.ask("Get", request).await?;
    let texts = response.results.iter().map(|result| result.latest.as_ref().map_or("-".into(), stored_text));
    Ok(texts.collect::<Vec<_>>().join(" "))
}

fn wait_for_state(broker: &Broker, part: &str) -> String {
    wait::until("the index has its state", || {
        let described = broker.json(format!("topic describe {TOPIC}"));
        wait::that(described["topics"][0]["key_index"]["state"].to_string(), |state| state.contains(part))
    })
}

fn wait_until_active(broker: &Broker) {
    wait_for_state(broker, "\"active\"");
}

fn files(broker: &Broker) -> Vec<PathBuf> {
    let list = |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    list(broker.data().join("keys")).flat_map(list).collect()
}

fn restart(broker: &mut Broker, meanwhile: impl FnOnce(&Broker)) -> Grpc {
    assert!(broker.stop().unwrap().success());
    meanwhile(broker);
    broker.restart().unwrap();
    broker.wait_until_usable();
    Grpc::over(broker.channel())
}

/// Writes `kN=N` for enough keys that the index of a single partition writes a file.
fn write_many(broker: &Broker) {
    let lines: String = (0..140_000).map(|n| format!("k{n}={n}\n")).collect();
    broker.input(lines).ok(format!("produce {TOPIC} -f %k=%v\\n"));
    wait::until("the index has a file", || {
        let described = broker.json(format!("topic describe {TOPIC}"));
        wait::that(described["topics"][0]["key_index"]["bytes"].as_u64(), |bytes| *bytes > Some(2_000_000))
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_topic_is_indexed_in_every_codec_until_the_index_is_turned_off() {
    let (broker, grpc, client) = start("").await;
    for codec in Codec::ALL {
        let changes: Vec<_> = (0..1000).map(|n| format!("{}{}={n}", codec.name(), n % 500)).collect();
        write_records(&client, codec, changes.iter().map(|text| change(text))).await;
    }
    write(&client, "gzip2=NULL").await;
    let keys = "none0 gzip1 gzip2 snappy3 lz4498 zstd499 never";
    assert_status(
        &indexed_get(&grpc, keys).await.unwrap_err(),
        Code::FailedPrecondition,
        "SCAN_LIMIT",
        "key.index=true",
    );

    broker.ok(format!("topic alter {TOPIC} {INDEXED}"));
    wait_until_active(&broker);
    assert_eq!(
        indexed_get(&grpc, keys).await.unwrap(),
        "none0=500 gzip1=501 - snappy3=503 lz4498=998 zstd499=999 -"
    );
    assert_eq!(grpc.read_to_end(history("gzip2")).await.unwrap().0, "gzip2=2 gzip2=502 gzip2=NULL");
    assert_eq!(grpc.read_to_end(newest_first("gzip2")).await.unwrap().0, "gzip2=NULL gzip2=502 gzip2=2");

    broker.ok(format!("topic alter {TOPIC} -c key.index=false"));
    wait::until_async("gets scan again", async || wait::equal(indexed_get(&grpc, keys).await.is_ok(), false))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_write_is_seen_at_once_and_only_if_it_is_committed() {
    let (broker, grpc, client) = start(&format!("-p 3 {INDEXED}")).await;
    wait_until_active(&broker);
    let mut following = grpc.begin_read(ReadRequest { follow: true, ..history("a") }).await;
    for round in 0..30 {
        write(&client, &format!("a={round} b={round} c={round}")).await;
        assert_eq!(grpc.latest("a c").await.unwrap(), format!("a={round} c={round}"));
        assert_eq!(following.next_records().await.unwrap(), format!("a={round}"));
    }

    begin(&client, "aborted", "b=aborted").await.abort().await.unwrap();
    let mut open = begin(&client, "open", "a=open b=open new=open").await;
    begin(&client, "committed", "c=committed").await.commit().await.unwrap();
    assert_eq!(grpc.latest("a b c new").await.unwrap(), "a=29 b=29 c=committed -");
    open.commit().await.unwrap();
    assert_eq!(grpc.latest("a b c new").await.unwrap(), "a=open b=open c=committed new=open");

    broker.ok(format!("topic delete {TOPIC} --yes"));
    broker.ok(format!("topic create {TOPIC} -p 3 {INDEXED}"));
    assert_eq!(grpc.latest("a b").await.unwrap(), "- -");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_history_in_large_batches_is_complete_in_both_directions() {
    let (broker, grpc, client) = start(&format!("{INDEXED} -c max.message.bytes=8MiB")).await;
    let mut changes: Vec<_> = (0..3000).map(|n| format!("{}={n:02000}", ["a", "a", "b"][n % 3])).collect();
    // The index leaves a batch of this size to the scan.
    changes.insert(1500, format!("a={}", "v".repeat(3 << 20)));
    write_records(&client, Codec::Zstd, changes.iter().map(|text| change(text))).await;
    wait_until_active(&broker);

    changes.retain(|text| text.starts_with('a'));
    assert!(grpc.read_to_end(history("a")).await.unwrap().0 == changes.join(" "));
    changes.reverse();
    assert!(grpc.read_to_end(newest_first("a")).await.unwrap().0 == changes.join(" "));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_survives_a_restart_is_rebuilt_after_damage_and_goes_with_its_topic() {
    let (mut broker, ..) = start(INDEXED).await;
    write_many(&broker);
    let keys = "k0 k70000 k139999 never";
    let expected = "k0=0 k70000=70000 k139999=139999 -";

    let modified = |broker: &Broker| fs::metadata(&files(broker)[0]).unwrap().modified().unwrap();
    let before = modified(&broker);
    let grpc = restart(&mut broker, |_| {});
    wait_until_active(&broker);
    assert_eq!(indexed_get(&grpc, keys).await.unwrap(), expected);
    assert!(files(&broker).iter().any(|path| fs::metadata(path).unwrap().modified().unwrap() == before));

    // Only the header and the root are left, so the damage is found by a get.
    let grpc = restart(&mut broker, |broker| {
        for path in files(broker) {
            let mut content = fs::read(&path).unwrap();
            let end = content.len() - 4096;
            content[4096..end].fill(0);
            fs::write(path, content).unwrap();
        }
    });
    wait_until_active(&broker);
    assert_eq!(grpc.latest(keys).await.unwrap(), expected);
    wait::until_async("it is rebuilt", async || wait::equal(indexed_get(&grpc, keys).await?, expected)).await;

    broker.ok(format!("topic delete {TOPIC} --yes"));
    wait::until("the files are removed", || wait::that(files(&broker), Vec::is_empty));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_file_of_another_log_is_not_used() {
    let (mut broker, ..) = start(INDEXED).await;
    write_many(&broker);
    let foreign = fs::read(&files(&broker)[0]).unwrap();

    // The same offsets, with other keys.
    broker.ok(format!("topic delete {TOPIC} --yes"));
    wait::until("the files are removed", || wait::that(files(&broker), Vec::is_empty));
    broker.ok(format!("topic create {TOPIC} {INDEXED}"));
    broker.input("first=1\n").ok(format!("produce {TOPIC} -f %k=%v\\n"));
    write_many(&broker);

    let grpc = restart(&mut broker, |broker| {
        files(broker).iter().for_each(|path| fs::write(path, &foreign).unwrap())
    });
    wait_until_active(&broker);
    assert_eq!(indexed_get(&grpc, "first k5").await.unwrap(), "first=1 k5=5");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_misplaced_key_is_found_and_keeps_the_index_inactive_until_it_is_trimmed() {
    let (broker, grpc, client) = start("-p 2").await;
    let home = caudal_proto::partitioner::Partitioner::Murmur2.partition(b"a", 2);
    place(&client, &[("a=old", home, 1), ("a=misplaced", 1 - home, 2)]).await;

    // The check of the newest records does not reach it.
    let padding = "v".repeat(100_000);
    let keyless = (0..30).map(|_| NewRecord::to(TOPIC).partition(1 - home).value(&*padding));
    write_records(&client, Codec::None, keyless).await;
    broker.ok(format!("topic alter {TOPIC} {INDEXED}"));
    wait_for_state(&broker, &format!("not active: the key at offset 0 of partition {}", 1 - home));

    // Several checks of the placement end meanwhile.
    for _ in 0..20 {
        assert_eq!(grpc.latest("a").await.unwrap(), "a=misplaced");
        wait::pause_async(std::time::Duration::from_millis(20)).await;
    }

    broker.ok(format!("topic trim {TOPIC} -p {} --before-offset 1 --yes", 1 - home));
    wait_until_active(&broker);
    assert_eq!(grpc.latest("a").await.unwrap(), "a=old");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_misplaced_key_in_an_open_transaction_keeps_the_index_inactive() {
    let (broker, grpc, client) = start("-p 2").await;
    let elsewhere = 1 - caudal_proto::partitioner::Partitioner::Murmur2.partition(b"a", 2);
    let mut producer = client.transactional_producer("t").build().await.unwrap();
    producer.begin().unwrap();
    producer.send(NewRecord::to(TOPIC).partition(elsewhere).key("a").value("misplaced")).await.unwrap();
    producer.flush().await.unwrap();
    broker.ok(format!("topic alter {TOPIC} {INDEXED}"));

    // The condition waits two seconds for the index.
    let status = grpc.publish_if("", "a=1").await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable, "{status:?}");
    producer.commit().await.unwrap();
    wait_for_state(&broker, &format!("not active: the key at offset 0 of partition {elsewhere}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_changes_no_result() {
    let (broker, grpc, client) = start(&format!("{INDEXED} {EAGER}")).await;
    wait_until_active(&broker);
    write(&client, "a=1 b=1 gone=1 a=2 gone=NULL").await;
    write(&client, "last=1").await;

    wait::until_async("the log is cleaned", async || {
        assert_eq!(grpc.latest("a b gone").await.unwrap(), "a=2 b=1 -");
        wait::equal(grpc.read_to_end(whole_topic()).await?.0, "b=1 a=2 last=1")
    })
    .await;
    assert_eq!(indexed_get(&grpc, "a b gone").await.unwrap(), "a=2 b=1 -");
    assert_eq!(grpc.read_to_end(history("a")).await.unwrap().0, "a=2");
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_that_could_not_be_indexed_may_have_any_key() {
    let (mut broker, _, client) = start(INDEXED).await;
    for changes in ["older=1", "hidden=damaged-value", "newer=1", "padding=1"] {
        write(&client, changes).await;
    }
    let grpc = restart(&mut broker, |broker| {
        flip(broker.data(), "damaged-value");
        files(broker).iter().for_each(|path| fs::remove_file(path).unwrap());
    });

    wait_for_state(&broker, "offset 1 of partition 0 cannot be read");
    for key in ["hidden", "older", "never"] {
        assert_status(&grpc.latest(key).await.unwrap_err(), Code::DataLoss, "DATA_DAMAGED", "offsets 1 to 1");
    }
    assert_eq!(indexed_get(&grpc, "newer").await.unwrap(), "newer=1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_record_is_an_error_only_for_its_own_key_once_it_is_indexed() {
    let (mut broker, _, client) = start(INDEXED).await;
    for changes in ["hidden=old", "hidden=damaged-value"] {
        write(&client, changes).await;
    }
    write_many(&broker);
    let grpc = restart(&mut broker, |broker| flip(broker.data(), "damaged-value"));

    wait_until_active(&broker);
    assert_status(
        &grpc.latest("hidden").await.unwrap_err(),
        Code::DataLoss,
        "DATA_DAMAGED",
        "offsets 1 to 1",
    );
    assert_eq!(grpc.latest("k5 never").await.unwrap(), "k5=5 -");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_topic_answers_as_the_original_does() {
    let (original, _, client) = start(&format!("-p 3 {INDEXED}")).await;
    write(&client, "a=1 b=1 gone=1 a=2 gone=NULL").await;
    begin(&client, "aborted", "b=aborted").await.abort().await.unwrap();
    let backup = tempfile::tempdir().unwrap();
    let path = backup.path().display();
    original.ok(format!("backup create {path}"));

    let restored = Fixture::new().broker();
    restored.ok(format!("backup restore {path}"));
    wait_until_active(&restored);
    let grpc = Grpc::over(restored.channel());
    assert_eq!(grpc.latest("a b gone").await.unwrap(), "a=2 b=1 -");

    // The restore has left a gap in the offsets.
    write(&caudal_tests::sdk::connect(&restored).await, "a=3").await;
    assert_eq!(grpc.read_to_end(history("a")).await.unwrap().0, "a=1 a=2 a=3");
}

#[test]
fn one_file_of_topics_can_add_partitions_and_the_index() {
    let broker = Fixture::new().topic(TOPIC).broker();
    let file = broker.ok(format!("topic export {TOPIC}")).replace("partitions = 1", "partitions = 3");
    broker.input(format!("{file}key.index = true\n")).ok("topic apply - --yes");
    wait_until_active(&broker);
    assert_eq!(broker.json(format!("topic describe {TOPIC}"))["topics"][0]["partitions"][2]["partition"], 2);
}
