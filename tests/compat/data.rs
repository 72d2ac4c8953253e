//! Data folders of a release: today's broker opens them whole, goes on writing, and finds old and new again.

use std::collections::BTreeSet;

use caudal_client::{Client, NewRecord};
use caudal_harness::Cli;
use caudal_proto::batch::{Builder, Codec, Header, Producer};
use caudal_tests::sdk;

use crate::compat::brokers::{Brokers, Kind};
use crate::compat::raw::Place;
use crate::compat::written::{self, GROUP};
use crate::compat::{holdings, kafka_groups, releases};

/// How many lines of what is missing are shown.
const SHOWN_MAX: usize = 20;

#[tokio::test(flavor = "multi_thread")]
async fn data_of_a_broker_alone_opens_whole_and_goes_on() {
    opens_whole_and_goes_on(Kind::Alone).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_a_cluster_opens_whole_and_goes_on() {
    opens_whole_and_goes_on(Kind::Three).await;
}

async fn opens_whole_and_goes_on(kind: Kind) {
    record(kind).await;
    for release in releases::all() {
        let folder = tempfile::tempdir().unwrap();
        release.unpack(folder.path(), kind.name());
        let mut brokers = Brokers::start(folder.path(), kind, &[]);
        let kept = release.lines(&format!("{}.txt", kind.name()));
        let broken = format!(
            "data written by release {} is not what it was: whoever upgrades their brokers loses it",
            release.commit
        );
        all_there(&broken, kept.iter(), &holdings::of(&brokers).await);
        release.compare(kind.name(), &brokers.all[0], &[]).await;
        kafka_groups::continue_all(&brokers).await;
        go_on(&brokers.addresses()).await;
        let mut grown = holdings::of(&brokers).await;
        all_there(&broken, kept.iter().filter(|line| holdings::stays(line)), &grown);
        brokers.kill();
        brokers.restart();
        let mut restarted = holdings::of(&brokers).await;
        // A replica of a paced topic that missed the first election makes this one skip offsets for the archive's power cut.
        for line in grown.iter_mut().chain(&mut restarted).filter(|line| line.starts_with("offsets paced:")) {
            line.truncate(line.trim_end_matches(" then skipped").len());
        }
        all_there(&format!("{broken}, once it is killed"), grown.iter(), &restarted);
    }
}

/// Writes what a new release leaves behind, where one is to be recorded.
async fn record(kind: Kind) {
    let Some(release) = releases::lacking(kind.name()) else { return };
    let folder = tempfile::tempdir().unwrap();
    match kind {
        Kind::Alone => written::alone::write(folder.path()).await,
        Kind::Three => written::three::write(folder.path()).await,
    }
    release.pack(folder.path(), kind.name());
    // What the release itself finds there is the truth: a killed broker has more than it had answered. The first start removes
    // the files in `/dev/shm`, so the second one finds what any other machine finds.
    for _ in 0..2 {
        let folder = tempfile::tempdir().unwrap();
        release.unpack(folder.path(), kind.name());
        let brokers = Brokers::start(folder.path(), kind, &[]);
        release.write(&format!("{}.txt", kind.name()), &holdings::of(&brokers).await);
    }
}

pub(crate) fn all_there<'a>(broken: &str, kept: impl Iterator<Item = &'a String>, found: &[String]) {
    let found: BTreeSet<&String> = found.iter().collect();
    let missing: Vec<&str> = kept.filter(|line| !found.contains(line)).map(String::as_str).collect();
    let shown = missing[..missing.len().min(SHOWN_MAX)].join("\n  ");
    assert!(missing.is_empty(), "{broken}. {} lines are missing:\n  {shown}", missing.len());
}

/// What users do with brokers that were upgraded: their producers and groups go on where they were.
async fn go_on(brokers: &str) {
    let client = sdk::connect(&Cli::offline().at(brokers)).await;
    let admin = client.admin();
    let fresh = client.producer().build().await.unwrap();
    for topic in admin.list_topics(false).await.unwrap() {
        for partition in admin.partitions(&topic.name).await.unwrap() {
            known_producer_goes_on(&client, Place { topic: &topic.name, partition }).await;
            let record = NewRecord::to(&topic.name).partition(partition).value("written after the upgrade");
            fresh.send(record).await.unwrap().await.unwrap();
        }
    }
    let committed = admin.describe_group(GROUP).await.unwrap().partitions;
    let topic = committed[0].topic.clone();
    let mut member = client.consumer().group(GROUP).subscribe([topic]).build().await.unwrap();
    let record = member.next().await.unwrap().unwrap();
    let place = committed.iter().find(|one| one.partition == record.partition).unwrap();
    assert_eq!(Some(record.offset), place.committed, "the group goes on where it was");
    member.commit().await.unwrap();
    member.close().await.unwrap();
}

/// The producer of the newest batch writes its next one.
async fn known_producer_goes_on(client: &Client, place: Place<'_>) {
    let (start, end) = place.ends(client).await;
    let batches = place.batches(client, start, end).await;
    let headers = batches.iter().map(|batch| Header::parse(batch).unwrap());
    let Some(last) = headers.rev().find(Header::has_producer) else { return };
    let mut builder = Builder::new();
    builder.push(last.max_timestamp, None, Some(b"the next of its producer"), []).unwrap();
    let next = Producer {
        id: last.producer_id,
        epoch: last.producer_epoch,
        sequence: last.base_sequence + last.count,
    };
    let receipt = place.send(client, builder.finish(Codec::None, Some(next)).unwrap()).await;
    let receipt =
        receipt.unwrap_or_else(|error| panic!("{place:?} does not know {next:?}: {}", error.message));
    assert_eq!((receipt.base_offset, receipt.duplicate), (end, false), "{place:?}");
}
