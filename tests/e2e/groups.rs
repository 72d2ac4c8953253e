//! Consumers that share a group: copies of a service that come, go, and are killed, and brokers that are.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use caudal_client::{Client, GroupConfig, NewRecord, NewTopic};
use caudal_harness::broker_bin::{binary, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_proto::v1::FindCoordinatorRequest;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_tests::api::start;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

const TOPIC: &str = "orders";
const GROUP: &str = "billing";

/// Longer than any test needs: it bounds one that hangs.
const PATIENCE: Duration = Duration::from_secs(120);

/// What somebody handled: who, which partition, which offset.
type Handled = (usize, i32, i64);

/// Every record that was handled, and how often; told by many.
struct Ledger {
    told: mpsc::Receiver<Handled>,
    all: Vec<Handled>,
}

impl Ledger {
    fn new() -> (mpsc::Sender<Handled>, Ledger) {
        let (tell, told) = mpsc::channel(1000);
        (tell, Ledger { told, all: Vec::new() })
    }

    /// Waits until so many different records are handled.
    async fn until(&mut self, records: usize) {
        let mut places = self.places();
        let all = async {
            while places.len() < records {
                let (who, partition, offset) = self.told.recv().await.expect("somebody works");
                self.all.push((who, partition, offset));
                places.insert((partition, offset));
            }
        };
        if tokio::time::timeout(PATIENCE, all).await.is_err() {
            panic!("{} of {records} records are handled within {PATIENCE:?}", places.len());
        }
    }

    fn places(&self) -> BTreeSet<(i32, i64)> {
        self.all.iter().map(|(_, partition, offset)| (*partition, *offset)).collect()
    }

    /// The partitions that somebody handled records of since entry number `from`.
    fn partitions(&self, who: usize, from: usize) -> BTreeSet<i32> {
        self.all[from..].iter().filter(|(by, ..)| *by == who).map(|(_, partition, _)| *partition).collect()
    }
}

/// Writes one record after the other, a key each.
async fn write(client: &Client, numbers: std::ops::Range<usize>) {
    let producer = client.producer().build().await.unwrap();
    for number in numbers {
        drop(producer.send(NewRecord::to(TOPIC).key(&number.to_string()).value("x")).await.unwrap());
    }
    producer.close().await.unwrap();
}

/// A copy of a service in this process.
struct Copy {
    stop: oneshot::Sender<()>,
    work: JoinHandle<()>,
}

impl Copy {
    async fn start(client: &Client, who: usize, tell: &mpsc::Sender<Handled>) -> Copy {
        let building = client.consumer().group(GROUP).subscribe([TOPIC]).build();
        let mut consumer = tokio::time::timeout(PATIENCE, building).await.expect("it joins in time").unwrap();
        let (stop, mut stopped) = oneshot::channel();
        let tell = tell.clone();
        let work = tokio::spawn(async move {
            loop {
                tokio::select! {
                    record = consumer.next() => {
                        let record = record.unwrap().unwrap();
                        tell.send((who, record.partition, record.offset)).await.unwrap();
                    }
                    _ = &mut stopped => break,
                }
            }
            // Nothing is half done here, so the last record is handled too.
            consumer.commit().await.unwrap();
            consumer.close().await.unwrap();
        });
        Copy { stop, work }
    }

    async fn close(self) {
        self.stop.send(()).unwrap();
        self.work.await.unwrap();
    }
}

/// `caudal consume` as a member, which can be killed.
fn process(address: &str, who: usize, tell: &mpsc::Sender<Handled>) -> Child {
    let mut child = Command::new(binary())
        .args(["consume", TOPIC, "-g", GROUP, "-f", r"%p %o\n"])
        .env("CAUDAL_BROKERS", address)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the binary under test runs");
    let stdout = child.stdout.take().expect("stdout is piped");
    let tell = tell.clone();
    std::thread::spawn(move || {
        for line in BufReader::new(stdout).lines() {
            let line = line.expect("lines of text");
            // The last one of a process that was killed may be cut.
            let Some((partition, offset)) = line.split_once(' ') else { return };
            let (Ok(partition), Ok(offset)) = (partition.parse(), offset.parse()) else { return };
            if tell.blocking_send((who, partition, offset)).is_err() {
                return;
            }
        }
    });
    child
}

#[tokio::test]
async fn three_share_twelve_partitions_one_is_killed_and_no_record_is_lost() {
    let folder = tempfile::tempdir().unwrap();
    let broker = start(&folder.path().join("data"), &[]);
    let client = Client::connect(broker.address()).await.unwrap();
    client.admin().create_topic(NewTopic::new(TOPIC).partitions(12)).await.unwrap();
    let (tell, mut ledger) = Ledger::new();
    let mut members: Vec<Child> = (0..3).map(|who| process(broker.address(), who, &tell)).collect();
    let mut written = 0;
    while (0..3).any(|who| ledger.partitions(who, 0).is_empty()) {
        write(&client, written..written + 120).await;
        written += 120;
        ledger.until(written).await;
    }
    write(&client, written..written + 3000).await;
    members[0].kill().unwrap();
    members[0].wait().unwrap();
    write(&client, written + 3000..written + 6000).await;
    ledger.until(written + 6000).await;
    let mut times: BTreeMap<(i32, i64), Vec<usize>> = BTreeMap::new();
    for (who, partition, offset) in &ledger.all {
        times.entry((*partition, *offset)).or_default().push(*who);
    }
    let twice = times.iter().find(|(_, by)| by.len() > 1 && !by.contains(&0));
    assert_eq!(twice, None, "only what the dead one had not committed is handled again");
    for member in &mut members[1..] {
        member.kill().unwrap();
        member.wait().unwrap();
    }
}

#[tokio::test]
async fn copies_that_come_and_go_in_order_handle_each_record_once() {
    let folder = tempfile::tempdir().unwrap();
    let broker = start(&folder.path().join("data"), &[]);
    let client = Client::connect(broker.address()).await.unwrap();
    client.admin().create_topic(NewTopic::new(TOPIC).partitions(6)).await.unwrap();
    let (tell, mut ledger) = Ledger::new();
    let mut copies = vec![Copy::start(&client, 0, &tell).await];
    for round in 0..5 {
        let writing = write(&client, round * 600..(round + 1) * 600);
        let changing = async {
            copies.push(Copy::start(&client, round + 1, &tell).await);
            copies.remove(0).close().await;
        };
        tokio::join!(writing, changing, ledger.until((round + 1) * 600));
    }
    copies.remove(0).close().await;
    assert_eq!(ledger.all.len(), ledger.places().len(), "none twice");
}

#[tokio::test]
async fn a_member_that_stops_at_the_ends_does_so_while_further_records_come() {
    let folder = tempfile::tempdir().unwrap();
    let broker = start(&folder.path().join("data"), &[]);
    let client = Client::connect(broker.address()).await.unwrap();
    client.admin().create_topic(NewTopic::new(TOPIC)).await.unwrap();
    write(&client, 0..50).await;
    let address = broker.address().to_owned();
    let mut read = tokio::task::spawn_blocking(move || {
        caudal(&address, &["consume", TOPIC, "-g", GROUP, "-o", "start", "-e"], b"").unwrap()
    });
    let producer = client.producer().build().await.unwrap();
    let read = async {
        loop {
            // There is always another one before it has waited.
            tokio::select! {
                out = &mut read => return out.unwrap(),
                sent = producer.send(NewRecord::to(TOPIC).value("more")) => drop(sent.unwrap().await.unwrap()),
            }
        }
    };
    let out = tokio::time::timeout(PATIENCE, read).await.expect("it stops");
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    assert!(out.stdout.iter().filter(|byte| **byte == b'\n').count() >= 50);
}

#[tokio::test]
async fn who_leaves_for_good_keeps_no_partition_under_its_name() {
    let folder = tempfile::tempdir().unwrap();
    let broker = start(&folder.path().join("data"), &[]);
    let client = Client::connect(broker.address()).await.unwrap();
    client.admin().new_topic(TOPIC).partitions(2).create().await.unwrap();
    let join = async |name| {
        // A session that outlives the test.
        let group = GroupConfig::new(GROUP).instance_id(name).session_timeout(10 * PATIENCE);
        client.consumer().group(group).subscribe([TOPIC]).build().await.unwrap()
    };
    let (going, mut staying) = (join("a").await, join("b").await);
    going.leave().await.unwrap();
    write(&client, 0..30).await;
    let mut partitions = BTreeSet::new();
    let both = async {
        while partitions.len() < 2 {
            partitions.insert(staying.next().await.unwrap().unwrap().partition);
        }
    };
    tokio::time::timeout(PATIENCE, both).await.expect("the other one has both partitions");
}

#[tokio::test]
async fn a_coordinator_that_dies_moves_no_partition_and_loses_no_commit() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 3).expect("three brokers start");
    let client = Client::connect(&cluster.addresses()).await.unwrap();
    client.admin().create_topic(NewTopic::new(TOPIC).partitions(6).replicas(3)).await.unwrap();
    let (tell, mut ledger) = Ledger::new();
    let copies = [Copy::start(&client, 0, &tell).await, Copy::start(&client, 1, &tell).await];
    let mut written = 0;
    // Until each has its half.
    let mut since = 0;
    while (0..2).any(|who| ledger.partitions(who, since).len() != 3) {
        since = ledger.all.len();
        write(&client, written..written + 120).await;
        written += 120;
        ledger.until(written).await;
    }
    let before: Vec<_> = (0..2).map(|who| ledger.partitions(who, since)).collect();

    let mut groups = GroupServiceClient::connect(cluster.brokers[0].uri()).await.unwrap();
    let request = FindCoordinatorRequest { group_id: GROUP.to_owned() };
    let address = groups.find_coordinator(request).await.unwrap().into_inner().address;
    let coordinator = cluster.brokers.iter_mut().find(|broker| broker.address() == address).unwrap();
    coordinator.kill().unwrap();
    let since = ledger.all.len();
    write(&client, written..written + 1200).await;
    ledger.until(written + 1200).await;
    let after: Vec<_> = (0..2).map(|who| ledger.partitions(who, since)).collect();
    assert_eq!(before, after, "everybody has what they had");
    for copy in copies {
        copy.close().await;
    }
    assert_eq!(ledger.all.len(), written + 1200, "none twice");

    // Whoever comes now begins after the last one.
    let config = GroupConfig::new(GROUP).auto_commit(None);
    let mut late = client.consumer().group(config).subscribe([TOPIC]).build().await.unwrap();
    write(&client, 0..1).await;
    let record = tokio::time::timeout(PATIENCE, late.next()).await.expect("a record").unwrap().unwrap();
    assert!(!ledger.places().contains(&(record.partition, record.offset)), "it is the new one: {record:?}");
}
