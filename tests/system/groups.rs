//! Consumers that share a group: copies of a service that come, go, and are killed, and brokers that are.

mod concurrent;

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::{Client, GroupConfig, NewRecord};
use caudal_harness::wait::{self};
use caudal_harness::{Cli, Fixture, Process};
use caudal_proto::v1::FindCoordinatorRequest;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_tests::sdk;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

const TOPIC: &str = "orders";
const GROUP: &str = "billing";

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
        while places.len() < records {
            let what = format!("record {} of {records}", places.len() + 1);
            let (who, partition, offset) = wait::done(&what, self.told.recv()).await.expect("somebody works");
            self.all.push((who, partition, offset));
            places.insert((partition, offset));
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
        let mut consumer = wait::done("the member to join", building).await.unwrap();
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
        wait::done("the member to leave", self.work).await.unwrap();
    }
}

/// `caudal consume` as a member, which can be killed.
fn process(cli: &Cli, who: usize, tell: &mpsc::Sender<Handled>) -> Process {
    let member = cli.spawn(["consume", TOPIC, "-g", GROUP, "-f", r"%p %o\n"]);
    let (lines, tell) = (member.lines(), tell.clone());
    std::thread::spawn(move || {
        for line in lines {
            let (partition, offset) = line.split_once(' ').unwrap();
            if tell.blocking_send((who, partition.parse().unwrap(), offset.parse().unwrap())).is_err() {
                return;
            }
        }
    });
    member
}

#[tokio::test(flavor = "multi_thread")]
async fn three_share_twelve_partitions_one_is_killed_and_no_record_is_lost() {
    let broker = Fixture::new().topic("orders -p 12").broker();
    let client = sdk::connect(&broker).await;
    let (tell, mut ledger) = Ledger::new();
    let mut members: Vec<Process> = (0..3).map(|who| process(&broker, who, &tell)).collect();
    let mut written = 0;
    wait::until_async("every member has handled a record", async || {
        write(&client, written..written + 120).await;
        written += 120;
        ledger.until(written).await;
        wait::that([0, 1, 2].map(|who| ledger.partitions(who, 0)), |all| {
            all.iter().all(|own| !own.is_empty())
        })
    })
    .await;
    write(&client, written..written + 3000).await;
    members.remove(0).kill();
    write(&client, written + 3000..written + 6000).await;
    ledger.until(written + 6000).await;
    let mut times: BTreeMap<(i32, i64), Vec<usize>> = BTreeMap::new();
    for (who, partition, offset) in &ledger.all {
        times.entry((*partition, *offset)).or_default().push(*who);
    }
    let twice = times.iter().find(|(_, by)| by.len() > 1 && !by.contains(&0));
    assert_eq!(twice, None, "only what the dead one had not committed is handled again");
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_that_come_and_go_in_order_handle_each_record_once() {
    let broker = Fixture::new().topic("orders -p 6").broker();
    let client = sdk::connect(&broker).await;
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

#[tokio::test(flavor = "multi_thread")]
async fn a_coordinator_that_dies_moves_no_partition_and_loses_no_commit() {
    let mut cluster = Fixture::new().topic("orders -p 6 -r 3").cluster(3);
    let client = sdk::connect(&cluster).await;
    let (tell, mut ledger) = Ledger::new();
    let copies = [Copy::start(&client, 0, &tell).await, Copy::start(&client, 1, &tell).await];
    let mut written = 0;
    let before = wait::until_async("each member has its half", async || {
        let since = ledger.all.len();
        write(&client, written..written + 120).await;
        written += 120;
        ledger.until(written).await;
        wait::that([0, 1].map(|who| ledger.partitions(who, since)), |all| {
            all.iter().all(|own| own.len() == 3)
        })
    })
    .await;

    let mut groups = GroupServiceClient::connect(cluster.brokers[0].uri()).await.unwrap();
    let request = FindCoordinatorRequest { group_id: GROUP.to_owned() };
    let find = async || Ok(groups.find_coordinator(request.clone()).await?.into_inner().address);
    let address = wait::until_async("the group has a coordinator", find).await;
    let coordinator = cluster.brokers.iter_mut().find(|broker| broker.address() == address).unwrap();
    coordinator.kill().unwrap();
    let since = ledger.all.len();
    write(&client, written..written + 1200).await;
    ledger.until(written + 1200).await;
    let after = [0, 1].map(|who| ledger.partitions(who, since));
    assert_eq!(before, after, "everybody has what they had");
    for copy in copies {
        copy.close().await;
    }
    assert_eq!(ledger.all.len(), written + 1200, "none twice");

    // Whoever comes now begins after the last one.
    let config = GroupConfig::new(GROUP).auto_commit(None);
    let mut late = client.consumer().group(config).subscribe([TOPIC]).build().await.unwrap();
    write(&client, 0..1).await;
    let record = wait::done("a record", late.next()).await.unwrap().unwrap();
    assert!(!ledger.places().contains(&(record.partition, record.offset)), "it is the new one: {record:?}");
}
